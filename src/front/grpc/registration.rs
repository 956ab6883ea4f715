//! Tells brokers which clients use this front end, so that operators see them.
//!
//! Invariant: a leader knows of a change within seconds, however many clients come and go.

use std::sync::{Arc, Weak};

use raftmq_protocol::body::FrontEndClients;
use tokio::time::{Duration, sleep};

use super::Front;

/// How often brokers are told the same again. They forget a front end that is silent for two minutes.
const INTERVAL: Duration = Duration::from_secs(30);
/// The shortest time between two of these calls.
const PAUSE: Duration = Duration::from_secs(1);

/// Tells brokers of all changes, until the front end ends.
pub async fn tell_brokers(front: Weak<Front>) {
    let Some((clients, mut routes)) =
        front.upgrade().map(|front| (Arc::clone(&front.clients), front.gateway.route_changes()))
    else {
        return;
    };
    let mut has_told = false;
    let mut wait = INTERVAL;
    loop {
        tokio::select! {
            biased;
            () = clients.changed() => {}
            // A new leader knows nothing yet.
            _ = routes.changed() => {}
            () = sleep(wait) => {}
        }
        let Some(front) = front.upgrade() else { return };
        let by_group = clients.by_group();
        // A front end that never had a client has nothing to say.
        has_told |= by_group != FrontEndClients::default();
        if has_told {
            wait = if front.gateway.tell_clients(&by_group).await { INTERVAL } else { PAUSE };
        }
        drop(front);
        sleep(PAUSE).await;
    }
}
