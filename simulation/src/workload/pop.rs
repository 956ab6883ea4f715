//! POP consumers, which ack each message individually, and the producer of their messages.
//!
//! A consumer may never ack a message, shorten or extend its visibility timeout, or ack it too late.

use std::sync::Arc;
use std::time::Duration;

use raftmq_client::{ConsumeFrom, PopConsumer, PopOptions, PoppedMessage};
use raftmq_protocol::code::response;
use raftmq_protocol::properties::{PropertiesBuilder, UNIQ_KEY};
use tokio::time::{Instant, sleep};

use super::{client_options, message};
use crate::clients;
use crate::cluster::client_address;
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::Findings;
use crate::invariants::pop_leases::PopTracker;
use crate::invariants::sent_bytes::DELIVERED;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The topic of the messages.
pub const POP_TOPIC: &str = "parcels";
/// The group of the consumers.
pub const POP_GROUP: &str = "couriers";
/// The visibility timeout.
const INVISIBLE: Duration = Duration::from_secs(4);
/// The time limit of a send.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The context of the POP consumers and their producer.
#[derive(Clone)]
pub struct PopWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The name server's address.
    pub name_server: String,
    /// Signals the clients when to finish.
    pub history: History,
    /// The messages and their leases.
    pub pop_messages: PopTracker,
    /// Collects violations, such as a message delivered at the wrong time.
    pub findings: Findings,
    /// The events of the run.
    pub trace: Trace,
}

/// Sends messages sequentially until the fault phase ends.
pub async fn send_for_pop(with: PopWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "post");
    let remoting = clients::remoting();
    while !with.history.is_calm() {
        let (groups, members) = (with.parameters.groups, with.parameters.members);
        let address = client_address(dice.below(groups), dice.below(members));
        let number = with.pop_messages.posts();
        let mut properties = PropertiesBuilder::new();
        properties.put(UNIQ_KEY, &format!("parcel-{number}"));
        let body = message::body(number, with.parameters.body_bytes_max);
        let command = message::request("post", POP_TOPIC, properties, body);
        let answer = remoting.invoke(&address, command, REQUEST_TIMEOUT).await;
        let is_stored = answer.is_ok_and(|answer| answer.code == response::SUCCESS);
        if is_stored {
            with.pop_messages.is_stored(number);
        }
        with.trace.note(format_args!("parcel {number}: stored {is_stored}"));
        sleep(Duration::from_millis(dice.between(0, 100))).await;
    }
}

/// Consumes until the run ends.
pub async fn consume_by_pop(with: PopWorkload, index: usize) {
    let name = format!("courier-{index}");
    let mut dice = Dice::of(with.parameters.seed, &name);
    let Ok(client) = clients::start(client_options(&with.name_server, &name)).await else { return };
    let mut options = PopOptions::new(POP_GROUP).subscribe(POP_TOPIC, "*");
    options.consumer.consume_from = ConsumeFrom::First;
    options.invisible_time = INVISIBLE;
    options.messages_max = dice.pick(&[1, 4, 32]);
    let Ok(consumer) = PopConsumer::start(&client, options).await else { return };
    loop {
        let asked_at = Instant::now();
        let popped = match consumer.pop(Duration::from_secs(2)).await {
            Ok(popped) => popped,
            Err(error) => {
                with.trace.note(format_args!("{name}: {error}"));
                continue;
            }
        };
        let mut taken = Vec::new();
        for delivery in popped {
            let bytes_max = with.parameters.body_bytes_max;
            let Some(number) = message::number_of(&delivery.message.body, bytes_max) else {
                let what = format!("{name} was given {delivery:?}");
                with.findings.report(DELIVERED, what);
                continue;
            };
            let times = (delivery.popped_at_ms(), delivery.invisible_until_ms());
            with.trace.note(format_args!("{name}: parcel {number}, {times:?}"));
            with.pop_messages.is_given(number, times, &with.findings);
            taken.push((number, delivery));
        }
        for (number, delivery) in taken {
            treat(&with, &consumer, (number, &delivery), asked_at, &mut dice).await;
        }
    }
}

/// Handles a popped message at random: acks it, perhaps late, ignores it, or changes its visibility timeout.
async fn treat(
    with: &PopWorkload,
    consumer: &PopConsumer,
    (number, delivery): (u64, &PoppedMessage),
    asked_at: Instant,
    dice: &mut Dice,
) {
    let whim = if with.history.is_calm() { 0 } else { dice.below(12) };
    match whim {
        10 => return,
        11 => {
            // Until the response arrives, the message may become visible at any time.
            with.pop_messages.is_held(number, delivery.popped_at_ms(), delivery.popped_at_ms());
            let time = Duration::from_millis(dice.between(0, 6_000));
            if let Ok(changed) = consumer.change_invisible_time(delivery, time).await {
                let until_ms = changed.invisible_until_ms();
                with.pop_messages.is_held(number, delivery.popped_at_ms(), until_ms);
            }
            return;
        }
        9 => sleep(Duration::from_millis(dice.between(0, 6_000))).await,
        _ => {}
    }
    let is_acknowledged = match delivery.message.queue_offset % 2 {
        0 => consumer.acknowledge(delivery).await.is_ok(),
        _ => consumer.acknowledge_all(std::slice::from_ref(delivery)).await.is_ok(),
    };
    // Only this margin guarantees that the ack beat the visibility timeout, regardless of the members' clocks.
    let is_in_time = asked_at.elapsed() < INVISIBLE / 2;
    if is_acknowledged && is_in_time && !with.parameters.has_wrong_clocks() {
        with.pop_messages.is_acknowledged(number, delivery.popped_at_ms());
    }
}
