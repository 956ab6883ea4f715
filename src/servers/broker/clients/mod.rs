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

use std::sync::Arc;

use raftmq_access::Principal;
use raftmq_net::remoting::Connection;

use self::drain::Drain;
use self::front_ends::FrontEnds;
use self::list_cache::ClientListCache;
use self::lost_pulls::LostPulls;
use self::manager::ClientManager;
use self::shedding::LeaderContact;
use crate::access::AccessControl;
use crate::member::Member;

/// What this member knows about its clients.
pub struct Clients {
    pub member: Arc<Member>,
    access: Arc<AccessControl>,

    /// Connected clients.
    pub manager: ClientManager,
    /// The clients of front ends for other protocols.
    pub front_ends: FrontEnds,
    /// Cached client lists of large consumer groups, used while other members must be queried too.
    pub list_cache: ClientListCache,
    /// Tracks consumers that may be waiting on pulls lost with a previous connection.
    pub lost_pulls: LostPulls,
    /// The clients that a graceful shutdown waits for.
    pub drain: Drain,
    /// Tracks whether this member is partitioned from its group.
    pub leader_contact: LeaderContact,
}

impl Clients {
    pub fn new(member: Arc<Member>, access: Arc<AccessControl>) -> Clients {
        Clients {
            member,
            access,
            manager: ClientManager::new(true),
            front_ends: FrontEnds::default(),
            list_cache: ClientListCache::default(),
            lost_pulls: LostPulls::default(),
            drain: Drain::default(),
            leader_contact: LeaderContact::default(),
        }
    }

    /// Returns whether this member knows that the user of a connection is gone or disabled, or its password invalid.
    pub fn is_revoked(&self, connection: &Connection) -> bool {
        self.manager.user_of(connection.id()).is_some_and(|signer| {
            let AccessControl { authorizer, member, .. } = &*self.access;
            self.access.has_current_accounts()
                && authorizer.renewed(&member.accounts(), &signer, || self.access.now_ms()).is_err()
        })
    }

    /// Returns the current principal of a connection's client, to authorize a broker-initiated push. `code` is the
    /// request that needs the same permissions. Returns `None` if the user is gone, its password is not valid any
    /// more, or this member's accounts are stale.
    pub fn principal_on(&self, connection: &Connection, code: i32) -> Option<Principal> {
        let known = self.manager.user_of(connection.id());
        let Some(signer) = known else { return Some(Principal::UNRESTRICTED) };
        if !self.member.serving() && !self.access.has_current_accounts() {
            return None;
        }
        let caller = self
            .access
            .authorizer
            .renewed(&self.member.accounts(), &signer, || self.access.now_ms())
            .ok()?;
        Some(self.access.authorizer.principal(&caller, code, connection.peer_addr().ip()))
    }
}
