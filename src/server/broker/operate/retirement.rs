//! Retires a broker group, and says what it still holds.
//!
//! A retired group registers its topics as read-only. Sends of clients with an old route are taken for
//! `drainTimeoutMs`, and refused from then on. Retry and dead letter topics stay open, so that consumers can finish.
//!
//! Invariant: once [`Remains::takes_sends_for_ms`] is zero, no producer adds a message that the remains do not count.

use std::collections::BTreeSet;

use raftmq_engine::state::{Kind, SetRetired, State, level};
use raftmq_net::remoting::{FieldError, RemotingCommand};
use raftmq_protocol::code::response;
use raftmq_protocol::remains::{LISTED_MAX, Remains};
use raftmq_protocol::topic::permission;
use raftmq_protocol::{gateway, names};

use crate::broker::answer::{Failure, Outcome, success, success_json};
use crate::broker::consume::backlog::{self, Progress};
use crate::broker::core::Core;
use crate::broker::lead::feature_level;

/// A send that has passed its checks is stored or refused within this time.
const SEND_LIMIT_MS: i64 = 3_000;

impl Core {
    /// Whether this group is retired.
    pub fn is_retired(&self) -> bool {
        self.view.with_state(|state| state.retired_at_ms().is_some())
    }

    /// The time from which this group refuses sends, if it is retired.
    fn closes_at_ms(&self) -> Option<i64> {
        let retired_at_ms = self.view.with_state(|state| state.retired_at_ms())?;
        Some(retired_at_ms.saturating_add_unsigned(self.extras.added.drain_timeout_ms))
    }

    /// Refuses a producer's message if this group is retired.
    pub fn check_not_retired(&self, topic: &str) -> Result<(), Failure> {
        let is_closed = self.closes_at_ms().is_some_and(|at_ms| self.replica.now_ms() >= at_ms);
        if is_closed && !stays_open(topic) {
            let name = &self.config.broker_name;
            let remark = format!("broker group {name} is retired: send to another one");
            return Err(Failure::new(response::NO_PERMISSION, remark));
        }
        Ok(())
    }
}

fn stays_open(topic: &str) -> bool {
    names::is_retry_topic(topic) || names::is_dead_letter_topic(topic)
}

/// Gives the permission with which this group registers a topic. A stage needs the route to send its last outputs.
pub fn routed_permission(core: &Core) -> impl Fn(&str, i32) -> i32 + use<> {
    let outputs = core.view.with_state(|state| {
        state.retired_at_ms()?;
        Some(BTreeSet::from_iter(state.done_inputs().pipelines().map(|it| it.output_topic.clone())))
    });
    move |topic, perm| match &outputs {
        Some(outputs) if !stays_open(topic) && !outputs.contains(topic) => {
            perm & !permission::WRITE
        }
        _ => perm,
    }
}

/// Retires this group, or takes that back.
pub async fn set(core: &Core, command: &RemotingCommand) -> Outcome {
    let field = "retired";
    let is_retired = command.ext_fields.get_bool(field)?.ok_or(FieldError::Missing { field })?;
    feature_level::require(core.view.level(), level::RETIREMENT, "retiring a broker group")?;
    core.read_barrier().await?;
    if is_retired != core.is_retired() {
        core.propose(Kind::SetRetired(SetRetired { is_retired }).into()).await?;
        tracing::info!(broker = core.config.broker_name, is_retired, "retirement changed");
    }
    core.registrar.register_now().await;
    Ok(success())
}

/// What would be lost with this group.
pub async fn remains(core: &Core) -> Outcome {
    let now_ms = core.replica.now_ms();
    core.consuming.commits.settled(None).await;
    core.read_barrier().await?;
    // A message moves from a transaction or a timer to its topic, and on to a retry topic. If the state changes
    // meanwhile, a count may miss it, so each count that finds nothing is made twice.
    let mut remains = count(core)?;
    if remains == Remains::default() {
        remains = count(core)?;
    }
    let closes_at_ms = core.closes_at_ms();
    remains.retired = closes_at_ms.is_some();
    remains.takes_sends_for_ms =
        closes_at_ms.map_or(0, |at_ms| (at_ms.saturating_add(SEND_LIMIT_MS) - now_ms).max(0));
    success_json(&remains)
}

fn count(core: &Core) -> Result<Remains, Failure> {
    let view = &core.view;
    let queue_ids = |topic: &str| 0..view.topic(topic).map_or(0, |it| it.config.queue_nums());
    let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let open_transactions = number(view.with_state(|state| state.transactions().count()));
    let delayed = queue_ids(names::SCHEDULE_TOPIC)
        .map(|id| (view.max_offset(names::SCHEDULE_TOPIC, id) - view.schedule_next(id)).max(0));
    let waiting = delayed.sum::<i64>() + i64::try_from(view.timers_waiting()).unwrap_or(0);
    let mut remains = Remains { open_transactions, waiting, ..Remains::default() };
    let mut read = BTreeSet::new();
    for (group, _) in view.groups().0 {
        for topic in view.with_state(|state| backlog::topics_of(state, &group)) {
            let mut lag = 0;
            for id in queue_ids(&topic) {
                let kept = view.bounds(&topic, id)?;
                let progress = view.with_state(|state| {
                    Progress::in_queue(state, &group, (&topic, id), (kept.min, kept.max))
                });
                lag += progress.lag().min(kept.max - kept.min);
            }
            remains.unconsumed += lag;
            if lag > 0 && remains.unconsumed_by.len() < LISTED_MAX {
                let topic = core.whole_topic(&topic).into_owned();
                remains.unconsumed_by.push((group.to_string(), topic, lag));
            }
            read.insert(topic);
        }
    }
    // Each such queue has a message at least. Later ones may be settled.
    for (queue, first) in view.with_state(State::held_queues) {
        let lag = view.with_state(|state| state.light_queues().next_offset(&queue)) - first;
        remains.unconsumed += lag;
        if remains.unconsumed_by.len() < LISTED_MAX {
            remains.unconsumed_by.push((queue, gateway::AMQP_TOPIC.to_owned(), lag));
        }
    }
    for topic in view.topics().0 {
        let name = &*topic.name;
        let is_for_operators = name == names::TRANSACTION_GIVEN_UP_TOPIC;
        if read.contains(name) || (core.is_system_topic(name) && !is_for_operators) {
            continue;
        }
        let mut kept = 0;
        for id in queue_ids(name) {
            kept += view.bounds(name, id).map(|bounds| bounds.max - bounds.min)?;
        }
        remains.unread += kept;
        if kept > 0 && remains.unread_by.len() < LISTED_MAX {
            remains.unread_by.push((core.whole_topic(name).into_owned(), kept));
        }
    }
    Ok(remains)
}
