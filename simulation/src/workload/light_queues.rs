//! A producer that sends to light queues, and a client that reads these queues from random members.

use std::sync::Arc;
use std::time::Duration;

use raftmq_protocol::code::response;
use raftmq_protocol::light_queue;
use raftmq_protocol::properties::{INNER_MULTI_DISPATCH, PropertiesBuilder, UNIQ_KEY};
use raftmq_protocol::record::records;
use tokio::time::sleep;

use super::message;
use crate::clients;
use crate::cluster::client_address;
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::Findings;
use crate::invariants::light_queues::{LightMessage, LightQueues, Sent};
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The topic of the messages.
pub const LIGHT_PARENT_TOPIC: &str = "readings";
/// The light queues.
pub const LIGHT_QUEUES: [&str; 4] = ["%LMQ%all", "%LMQ%north", "%LMQ%south", "%LMQ%seldom"];
/// The time limit of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The context of the light queue clients.
#[derive(Clone)]
pub struct LightQueueWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// Signals the clients when to finish.
    pub history: History,
    /// What was sent and read.
    pub light_queues: LightQueues,
    /// Collects violations, such as a gap in a reader's messages.
    pub findings: Findings,
    /// The run's events.
    pub trace: Trace,
}

/// Sends messages sequentially until the fault phase ends.
pub async fn send_light(with: LightQueueWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "sensor");
    let remoting = clients::remoting();
    while !with.history.is_calm() {
        let group = dice.below(with.parameters.groups);
        let address = client_address(group, dice.below(with.parameters.members));
        let region = 1 + dice.below(2);
        let mut queues = vec![LIGHT_QUEUES[0], LIGHT_QUEUES[region]];
        if dice.one_in(20) {
            queues.push(LIGHT_QUEUES[3]);
        }
        let number =
            with.light_queues.sends(Sent { group, queues: queues.clone(), is_stored: false });
        let mut properties = PropertiesBuilder::new();
        properties.put(UNIQ_KEY, &format!("reading-{number}"));
        properties.put(INNER_MULTI_DISPATCH, &queues.join(","));
        let body = message::body(number, with.parameters.body_bytes_max);
        let command = message::request("sensors", LIGHT_PARENT_TOPIC, properties, body);
        let answer = remoting.invoke(&address, command, REQUEST_TIMEOUT).await;
        let is_stored = answer.is_ok_and(|answer| answer.code == response::SUCCESS);
        if is_stored {
            with.light_queues.is_stored(number);
        }
        with.trace.note(format_args!("reading {number}: stored {is_stored}"));
        sleep(Duration::from_millis(dice.between(0, 100))).await;
    }
}

/// Reads one light queue after the other, each from where it stopped, until the run ends.
pub async fn read_light(with: LightQueueWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "reader");
    let remoting = clients::remoting();
    let mut next = vec![[0; LIGHT_QUEUES.len()]; with.parameters.groups];
    loop {
        let (group, queue) = (dice.below(with.parameters.groups), dice.below(LIGHT_QUEUES.len()));
        let address = client_address(group, dice.below(with.parameters.members));
        let next = &mut next[group][queue];
        let command =
            message::pull("%LMQ%reader", LIGHT_QUEUES[queue], light_queue::QUEUE_ID, *next);
        if let Ok(answer) = remoting.invoke(&address, command, REQUEST_TIMEOUT).await {
            let begin = answer.ext_fields.get("nextBeginOffset").and_then(|text| text.parse().ok());
            match answer.code {
                response::SUCCESS => {
                    let given = given(&with.parameters, LIGHT_QUEUES[queue], &answer.body);
                    with.light_queues.gives(group, queue, *next, &given, &with.findings);
                    *next += given.len() as i64;
                }
                // Retention has removed messages.
                response::PULL_OFFSET_MOVED => *next = begin.unwrap_or(*next).max(*next),
                _ => {}
            }
        }
        sleep(Duration::from_millis(dice.between(0, 200))).await;
    }
}

/// Parses the messages of a pull response, with their offsets in a light queue.
pub fn given(parameters: &Parameters, queue: &str, body: &[u8]) -> Vec<LightMessage> {
    let given = records(body).map_while(Result::ok).map(|record| {
        let place = light_queue::places(record.properties).find(|(name, _)| *name == queue);
        LightMessage {
            offset: place.map_or(-1, |(_, offset)| offset),
            number: message::number_of(record.body, parameters.body_bytes_max),
        }
    });
    given.collect()
}
