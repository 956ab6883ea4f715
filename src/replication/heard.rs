//! Keeps the claims of the peers in a file, outside of the path of requests.
//!
//! Invariant: a peer's new process or new term is written within seconds, a newer last entry after
//! about [`ENTRY_PATIENCE`].
//! Nothing waits for these writes.

use std::sync::Arc;

use raft_log::{Disk, HeardFile, HeardOf};
use tokio::time::{Duration, Instant, sleep};

use super::peers::Roster;
use super::peers::peer::PeerTable;

/// How often the claims are compared with the file.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// How long a newer last entry of a peer may stay unwritten.
const ENTRY_PATIENCE: Duration = Duration::from_secs(10);

/// The claims of all peers.
pub(super) fn all(table: &PeerTable) -> HeardOf {
    table.iter().map(|(&id, peer)| (id, peer.heard())).collect()
}

/// Writes changed claims until the task is dropped. `kept` is the content of the file.
pub(super) async fn keep<D: Disk>(roster: Arc<Roster>, file: HeardFile<D>, mut kept: HeardOf) {
    let mut written_at = Instant::now();
    loop {
        sleep(POLL_PERIOD).await;
        let now = all(&roster.table());
        let much =
            now.iter().any(|(id, heard)| kept.get(id).is_none_or(|kept| heard.differs_much(kept)));
        if !much && (now == kept || written_at.elapsed() < ENTRY_PATIENCE) {
            continue;
        }
        // A permanent failure also hits the log, and then the owner ends the member.
        if file.store(&now).await.is_ok() {
            kept = now;
        }
        written_at = Instant::now();
    }
}
