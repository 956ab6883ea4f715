//! Timer messages with individual delays from zero to one minute.
//!
//! Sends are not retried. After a lost response the next message has a new body, so each body is stored at most once.

use std::net::SocketAddr;
use std::time::Duration;

use raftmq_base::clock::now_ms;

use super::verdict::{Promise, Promises, Told};
use crate::support::line::Line;
use crate::support::plan::Plan;
use crate::support::poll;

pub const TOPIC: &str = "Timers";
/// The longest time that a message waits.
const LONGEST: Duration = Duration::from_secs(60);

/// Sends one producer's share of the messages to its group, and returns the expected outcomes.
pub fn send(producer: usize, members: Vec<SocketAddr>, queues: i32, plan: Plan) -> Promises {
    let mut line = Line::new(members, producer);
    let mut promises = Promises::new();
    let share = plan.share(producer);
    let mut accepted = 0;
    while accepted < share {
        poll::until_time(plan.time_of(accepted, share));
        let body = format!("timer-{producer}-{}", promises.len());
        let due_ms = now_ms() + wait_ms(accepted, plan);
        let queue = accepted as i32 % queues;
        line.begin(TOPIC, queue, &[("TIMER_DELIVER_MS", &due_ms.to_string())], &body);
        let told = if line.answer().is_some() { Told::Accepted } else { Told::Nothing };
        accepted += usize::from(told == Told::Accepted);
        promises.insert(body, Promise::new(told, due_ms, due_ms.max(now_ms())));
    }
    promises
}

/// Returns a message's delay, at most half the duration of the load.
fn wait_ms(number: usize, plan: Plan) -> i64 {
    // Does not divide the longest delay, so that short and long delays are interleaved.
    const STEP_MS: u128 = 7_919;
    let longest_ms = LONGEST.min(plan.duration() / 2).as_millis();
    i64::try_from(number as u128 * STEP_MS % longest_ms).unwrap()
}
