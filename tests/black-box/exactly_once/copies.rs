//! Duplicates: a producer sends each message two or three times to a deduplicating topic, as if responses were lost.
//!
//! The first two attempts go concurrently to different members. The producer retries until one is acknowledged.

use std::net::SocketAddr;

use raftmq_base::clock::now_ms;

use super::verdict::{Place, Promise, Promises, Told};
use crate::support::line::Line;
use crate::support::nodes::GROUPS;
use crate::support::plan::Plan;
use crate::support::poll;
use crate::support::wire::Answer;

pub const TOPIC: &str = "Deduplicated";

/// Sends one producer's share of the messages to its group, and returns the expected outcomes.
pub fn send(producer: usize, members: Vec<SocketAddr>, queues: i32, plan: Plan) -> Promises {
    let mut lines = [0, 1].map(|member| Line::new(members.clone(), member));
    let place = |answer: Answer| Place {
        group: GROUPS[producer % GROUPS.len()],
        queue: answer.number("queueId") as i32,
        offset: answer.number("queueOffset"),
    };
    let mut promises = Promises::new();
    let share = plan.share(producer);
    for number in 0..share {
        poll::until_time(plan.time_of(number, share));
        let body = format!("copy-{producer}-{number}");
        // The key has the same length as the ids that official clients generate.
        let key = format!("{producer:08X}{number:024X}");
        let mut promise = Promise::new(Told::Accepted, 0, 0);
        let mut sent = 0;
        while sent < 2 + number % 2 || promise.places.is_empty() {
            let at_once = if sent == 0 { 2 } else { 1 };
            let used = &mut lines[..at_once];
            for line in &mut *used {
                line.begin(TOPIC, number as i32 % queues, &[("UNIQ_KEY", &key)], &body);
            }
            promise.places.extend(used.iter_mut().filter_map(Line::answer).map(place));
            if promise.due_ms == 0 && !promise.places.is_empty() {
                promise.due_ms = now_ms();
            }
            sent += at_once;
        }
        promises.insert(body, promise);
    }
    promises
}
