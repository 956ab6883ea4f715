//! Tracks the clients connected to this member, and sends them rebalance notifications.

pub mod drain;
pub mod filter;
pub mod front_ends;
pub mod heartbeat;
pub mod ids;
pub mod kept_subscriptions;
pub mod list_cache;
pub mod lost_pulls;
pub mod manager;
#[cfg(test)]
mod manager_tests;
pub mod notify;
mod notify_pass;
pub mod shedding;

use self::front_ends::FrontEnds;
use self::list_cache::ClientListCache;
use self::lost_pulls::LostPulls;
use self::manager::ClientManager;

/// What this member knows about its clients.
pub struct Clients {
    /// Connected clients.
    pub manager: ClientManager,
    /// The clients of front ends for other protocols.
    pub front_ends: FrontEnds,
    /// Cached client lists of large consumer groups, used while other members must be queried too.
    pub list_cache: ClientListCache,
    /// Tracks consumers that may be waiting on pulls lost with a previous connection.
    pub lost_pulls: LostPulls,
}

impl Clients {
    pub fn new() -> Clients {
        Clients {
            manager: ClientManager::new(true),
            front_ends: FrontEnds::default(),
            list_cache: ClientListCache::default(),
            lost_pulls: LostPulls::default(),
        }
    }
}
