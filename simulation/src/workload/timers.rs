//! A producer of timer messages, each with its own delivery time. It recalls some of them.

use std::sync::Arc;
use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::properties::{PropertiesBuilder, TIMER_DELIVER_MS, UNIQ_KEY};
use tokio::time::sleep;

use super::message;
use crate::clients;
use crate::cluster::client_address;
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::timer_delivery::{Recall, TimerTracker};
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The topic of the timer messages.
pub const TIMER_WORKLOAD_TOPIC: &str = "reminders";
/// The maximum delivery delay.
const AHEAD_MAX_MS: u64 = 8_000;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The context of the timer producer.
pub struct TimerWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// Signals the producer when to stop.
    pub history: History,
    /// The scheduled messages and their recalls.
    pub timers: TimerTracker,
    /// The run's events.
    pub trace: Trace,
}

/// Sends timer messages sequentially until the fault phase ends.
pub async fn send_timers(with: TimerWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "reminder");
    let remoting = clients::remoting();
    while !with.history.is_calm() {
        let address =
            client_address(dice.below(with.parameters.groups), dice.below(with.parameters.members));
        let ahead_ms = dice.between(1, AHEAD_MAX_MS).cast_signed();
        let due_ms = raftmq_base::clock::now_ms() + ahead_ms;
        // Record the message first: until the response arrives, it may or may not be stored.
        let number = with.timers.asks(due_ms);
        let command = command(&with.parameters, number, due_ms);
        let answer = remoting.invoke(&address, command, REQUEST_TIMEOUT).await.ok();
        let stored = answer.filter(|answer| answer.code == response::SUCCESS);
        with.trace.note(format_args!("reminder {number}: stored {}", stored.is_some()));
        if let Some(answer) = stored {
            with.timers.is_stored(number);
            let handle = answer.ext_fields.get("recallHandle").map(str::to_owned);
            if let Some(handle) = handle.filter(|_| dice.one_in(3)) {
                sleep(Duration::from_millis(dice.between(0, AHEAD_MAX_MS / 2))).await;
                recall(&with, &remoting, &address, number, &handle).await;
            }
        }
        sleep(Duration::from_millis(dice.between(0, 200))).await;
    }
}

async fn recall(
    with: &TimerWorkload,
    remoting: &RemotingClient,
    address: &str,
    number: u64,
    handle: &str,
) {
    with.timers.recalls(number, Recall::Unknown);
    let mut command = RemotingCommand::request(request::RECALL_MESSAGE);
    command.ext_fields.insert("topic", TIMER_WORKLOAD_TOPIC);
    command.ext_fields.insert("recallHandle", handle);
    let answer = remoting.invoke(address, command, REQUEST_TIMEOUT).await;
    let recalled = answer.is_ok_and(|answer| answer.code == response::SUCCESS);
    if recalled {
        with.timers.recalls(number, Recall::Acknowledged);
    }
    with.trace.note(format_args!("reminder {number}: recalled {recalled}"));
}

fn command(parameters: &Parameters, number: u64, due_ms: i64) -> RemotingCommand {
    let mut properties = PropertiesBuilder::new();
    properties.put(UNIQ_KEY, &format!("reminder-{number}"));
    properties.put(TIMER_DELIVER_MS, &due_ms.to_string());
    let body = message::body(number, parameters.body_bytes_max);
    message::request("reminders", TIMER_WORKLOAD_TOPIC, properties, body)
}
