//! The pinned producer sends to one fixed machine and ignores routes, like a producer with a stale route.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftmq_protocol::code::response;
use raftmq_protocol::properties::PropertiesBuilder;
use tokio::time::sleep;

use super::message;
use crate::clients;
use crate::cluster::{Cluster, client_address};
use crate::invariants::no_split_brain::{AckedSend, PinnedProducerAcks};

/// The topic of the pinned producer client's messages.
pub const PINNED_TOPIC: &str = "testimony";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between sends. Short, because a split-brain group may serve only briefly.
const PAUSE: Duration = Duration::from_millis(100);
const SMALL_BODY_BYTES_MAX: usize = 256;

/// Sends one message after the other, for ever. While `sends_small_bodies` is set, it leaves out the large ones.
pub async fn send_pinned(
    cluster: Arc<Cluster>,
    group: usize,
    machine: usize,
    pinned_acks: PinnedProducerAcks,
    sends_small_bodies: Arc<AtomicBool>,
) {
    let (client, address) = (clients::remoting(), client_address(group, machine));
    loop {
        let (number, counts) = pinned_acks.sends(machine);
        let body = message::body(number, cluster.parameters.body_bytes_max);
        // The checks derive a body from its number, so a body cannot be shortened.
        if body.len() > SMALL_BODY_BYTES_MAX && sends_small_bodies.load(Ordering::Relaxed) {
            continue;
        }
        let command = message::request("witnesses", PINNED_TOPIC, PropertiesBuilder::new(), body);
        let answer = client.invoke(&address, command, REQUEST_TIMEOUT).await.ok();
        if let Some(answer) = answer.filter(|answer| answer.code == response::SUCCESS && counts) {
            let position = message::position_in(&answer);
            cluster.trace.note(format_args!("witness: n{machine} has {number} at {position}"));
            pinned_acks.is_told(AckedSend { number, machine, position });
        }
        sleep(PAUSE).await;
    }
}
