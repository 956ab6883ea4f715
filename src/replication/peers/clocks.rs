//! What the clocks of the peers show.
//!
//! The answer to every handshake says it. While a connection lasts, this member asks again by a handshake on another
//! one, because an answer that waits behind entries would say little about the clock.

use std::sync::Arc;

use tokio::time::{Duration, sleep};

use super::dial::connect;
use super::identity::Identity;
use super::peer::Peer;
use crate::clock_reading::Reading;
use crate::wire::Purpose;

/// How long a peer's clock may be wrong before the others notice.
const ASK_EVERY: Duration = Duration::from_secs(5);

/// Asks a peer for its clock until the task is dropped.
pub(super) async fn ask(identity: Arc<Identity>, peer: Arc<Peer>) {
    loop {
        sleep(ASK_EVERY).await;
        // A peer that never said its clock runs an earlier version.
        if peer.connected() && peer.clock().is_some() {
            // In all versions a connection for repairs may end without a request. If the peer does not answer, its last
            // reading counts.
            let _ = connect(&identity, &peer, Purpose::Repair).await;
        }
    }
}

impl Peer {
    /// The peer said what its clock shows.
    pub(crate) fn learn_clock(&self, reading: Reading) {
        let mut known = self.clock.lock();
        *known = Some(known.map_or(reading, |known| known.or_newer(reading)));
    }
}
