//! Retires (decommissions) a broker group, and reports the data it still holds.
//!
//! A retired group registers its topics as read-only. Sends from clients with a stale route are accepted for
//! `drainTimeoutMs`, then rejected. Retry and dead-letter topics stay writable, so that consumers can finish.
//!
//! Invariant: once [`Remains::takes_sends_for_ms`] is zero, no producer adds a message that the report does not count.

use std::collections::BTreeSet;

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{FieldError, RemotingCommand};
use raftmq_protocol::code::response;
use raftmq_protocol::names;
use raftmq_protocol::remains::Remains;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::{Kind, SetRetired, level};

use crate::core::Core;
use crate::duties::retention::inventory::LiveDataKind;
use crate::duties::role::feature_level;
use crate::request::answer::{Failure, Outcome, success, success_json};

/// A send that has passed its checks is stored or refused within this time.
const SEND_LIMIT_MS: i64 = 3_000;

/// Returns whether this group is retired.
pub fn is_retired(view: &GroupView) -> bool {
    view.with_state(|state| state.retired_at_ms().is_some())
}

/// The time from which this group refuses sends, if it is retired.
fn closes_at_ms(view: &GroupView, config: &BrokerConfig) -> Option<i64> {
    let retired_at_ms = view.with_state(|state| state.retired_at_ms())?;
    Some(retired_at_ms.saturating_add_unsigned(config.drain_timeout_ms))
}

/// Rejects a producer's message if this group is retired.
pub fn check_not_retired(core: &Core, topic: &str) -> Result<(), Failure> {
    let is_closed =
        closes_at_ms(&core.view, &core.config).is_some_and(|at_ms| core.replica.now_ms() >= at_ms);
    if is_closed && !stays_open(topic) {
        let name = &core.config.broker_name;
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

/// Retires this group, or reverts its retirement.
pub async fn set(core: &Core, command: &RemotingCommand) -> Outcome {
    let field = "retired";
    let is_retired = command.ext_fields.get_bool(field)?.ok_or(FieldError::Missing { field })?;
    feature_level::require(core.view.level(), level::RETIREMENT, "retiring a broker group")?;
    core.read_barrier().await?;
    if is_retired != self::is_retired(&core.view) {
        core.propose(Kind::SetRetired(SetRetired { is_retired }).into()).await?;
        tracing::info!(broker = core.config.broker_name, is_retired, "retirement changed");
    }
    core.registrar.register_now().await;
    Ok(success())
}

/// Reports the data that would be lost if this group were removed.
pub async fn remains(core: &Core) -> Outcome {
    let now_ms = core.replica.now_ms();
    core.consuming.commits.settled(None).await;
    core.read_barrier().await?;
    // A message moves from a transaction or a timer to its topic, and on to a retry topic. If the state changes
    // meanwhile, a count may miss it, so each count that finds nothing is made twice.
    let mut remains = count(core)?;
    if remains.unconsumed + remains.waiting + remains.open_transactions == 0 {
        remains = count(core)?;
    }
    let closes_at_ms = closes_at_ms(&core.view, &core.config);
    remains.retired = closes_at_ms.is_some();
    remains.takes_sends_for_ms =
        closes_at_ms.map_or(0, |at_ms| (at_ms.saturating_add(SEND_LIMIT_MS) - now_ms).max(0));
    success_json(&remains)
}

fn count(core: &Core) -> Result<Remains, Failure> {
    let mut remains = Remains::default();
    LiveDataKind::ALL.iter().try_for_each(|kind| kind.count(core, &mut remains))?;
    Ok(remains)
}
