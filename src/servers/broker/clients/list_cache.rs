//! Caches the client id lists of large consumer groups, merged from all members.
//!
//! Invariant: a client gets a list built after its request, or a recent one that includes every change of which this
//! member has notified any client.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::manager::ClientManager;

/// Lifetime of a cached list. The other members are then queried again, even if nothing changed locally.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The cached client list of each large consumer group, shared by concurrent requests.
#[derive(Default)]
pub struct ClientListCache(
    Mutex<HashMap<String, Arc<tokio::sync::Mutex<Option<CachedClientList>>>>>,
);

struct CachedClientList {
    /// The last change on this member that the list includes.
    change: u64,
    made_at: Instant,
    list: Option<Bytes>,
}

impl ClientListCache {
    /// The client ids that this member or another one knows; none if there are none. `make` asks the other members.
    pub async fn of_all(
        &self,
        clients: &ClientManager,
        group: &str,
        make: impl AsyncFnOnce() -> Option<Bytes>,
    ) -> Option<Bytes> {
        if clients.listed_at_least(group).is_none() {
            return make().await;
        }
        let asked_at = Instant::now();
        let known = self.0.lock().entry(group.to_owned()).or_default().clone();
        // Clients that ask while a list is being made wait for the next one and share it.
        let mut known = known.lock().await;
        let is_enough = |known: &&CachedClientList| {
            let has_changes = clients.listed_at_least(group) <= Some(known.change);
            let is_young = known.made_at.elapsed() < CACHE_TTL;
            known.made_at >= asked_at || has_changes && is_young
        };
        if let Some(known) = known.as_ref().filter(is_enough) {
            return known.list.clone();
        }
        let (made_at, change) = (Instant::now(), clients.changes(group));
        let list = make().await;
        *known = Some(CachedClientList { change, made_at, list: list.clone() });
        list
    }

    /// Removes all lists. They are no longer needed once all clients have sent a heartbeat to this member.
    pub fn forget(&self) {
        let mut lists = self.0.lock();
        if !lists.is_empty() {
            *lists = HashMap::new();
        }
    }
}
