//! What a retired group refuses.
//!
//! A retired group registers its topics as read-only. Sends from clients with a stale route are accepted for
//! `drainTimeoutMs`, then rejected. Retry and dead-letter topics stay writable, so that consumers can finish.

use std::collections::BTreeSet;

use raftmq_config::BrokerConfig;
use raftmq_protocol::code::response;
use raftmq_protocol::names;
use raftmq_state_machine::GroupView;

use crate::member::Member;
use crate::request::answer::Failure;

/// Returns whether this group is retired.
pub fn is_retired(view: &GroupView) -> bool {
    view.with_state(|state| state.retired_at_ms().is_some())
}

/// The time from which this group refuses sends, if it is retired.
pub fn closes_at_ms(view: &GroupView, config: &BrokerConfig) -> Option<i64> {
    let retired_at_ms = view.with_state(|state| state.retired_at_ms())?;
    Some(retired_at_ms.saturating_add_unsigned(config.drain_timeout_ms))
}

/// Rejects a producer's message if this group is retired.
pub fn check_not_retired(member: &Member, topic: &str) -> Result<(), Failure> {
    let is_closed = closes_at_ms(&member.view, &member.config)
        .is_some_and(|at_ms| member.replica.now_ms() >= at_ms);
    if is_closed && !stays_open(topic) {
        let name = &member.config.broker_name;
        let remark = format!("broker group {name} is retired: send to another one");
        return Err(Failure::new(response::NO_PERMISSION, remark));
    }
    Ok(())
}

fn stays_open(topic: &str) -> bool {
    names::is_retry_topic(topic) || names::is_dead_letter_topic(topic)
}

/// Returns a function that says whether retirement closes a topic's route. A pipeline stage needs a writable route
/// for its last outputs.
pub fn closes_route(view: &GroupView) -> impl Fn(&str) -> bool + use<> {
    let outputs = view.with_state(|state| {
        state.retired_at_ms()?;
        Some(BTreeSet::from_iter(state.done_inputs().pipelines().map(|it| it.output_topic.clone())))
    });
    move |topic| outputs.as_ref().is_some_and(|it| !stays_open(topic) && !it.contains(topic))
}
