//! Recalls a timed message before consumers see it (370).
//!
//! Invariant: after an acknowledged recall the message is never delivered. The recall is an entry of the log, and a
//! delivery that was prepared without it is void.

use raft_log::Position;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::header::RecallHeader;
use raftmq_protocol::code::response;
use raftmq_protocol::names::{TIMER_TOPIC, is_retry_topic};
use raftmq_protocol::properties::{self, REAL_TOPIC, TIMER_OUT_MS, UNIQ_KEY};
use raftmq_protocol::recall_handle::RecallHandle;
use raftmq_protocol::record::RecordView;
use raftmq_protocol::timer;
use raftmq_protocol::topic::permission;
use raftmq_state_machine::state::TimerPlace;
use raftmq_state_machine::{Advance, GroupView, Guard, KeyQuery, Write, WriteError};

use crate::member::Member;
use crate::policy::permissions::Permissions;
use crate::request::answer::Failure;

/// Maximum number of duplicates of a message that one recall finds. Producer retries create duplicates.
const COPIES_MAX: usize = 64;
/// Maximum number of recalled messages whose time has not come yet. They take about 5 MB of memory.
const RECALLED_MAX: usize = 100_000;

/// Returns the recall handle for the sender of a timer message.
pub fn handle(config: &BrokerConfig, properties: &[u8]) -> Option<String> {
    let text = |key| properties::get(properties, key);
    let topic = text(REAL_TOPIC).filter(|topic| !is_retry_topic(topic))?;
    let handle = RecallHandle {
        topic: topic.to_owned(),
        broker_name: config.broker_name.clone(),
        due_ms: text(TIMER_OUT_MS)?.parse().ok()?,
        unique_key: text(UNIQ_KEY)?.to_owned(),
    };
    Some(handle.encode())
}

/// Recalls a message. Returns its unique key.
///
/// # Errors
/// When the handle names no message that still waits, or recalls are not allowed.
pub async fn recall(member: &Member, header: &RecallHeader) -> Result<String, Failure> {
    let handle = check(member, header)?;
    loop {
        let waiting = find(&member.view, &handle)?;
        if waiting.is_empty() {
            return Err(illegal("no message waits with this handle: it may have been delivered"));
        }
        let (recalled, count) = member.view.with_state(|state| {
            let recalled = state.timers().recalled();
            (waiting.iter().all(|timer| recalled.contains(timer)), recalled.len())
        });
        if recalled {
            return Ok(handle.unique_key);
        }
        if count >= RECALLED_MAX {
            return Err(Failure::unavailable(format!(
                "{RECALLED_MAX} messages are recalled whose time has not come: try again later"
            )));
        }
        let guard = Guard::Advance { advance: Advance::Recall(waiting), due_ms: 0 };
        match member.change(Write::new(guard, [])).await {
            Ok(_) => return Ok(handle.unique_key),
            // One of the timers was delivered or rewritten meanwhile.
            Err(WriteError::Stale) => member.read_barrier().await?,
            Err(error) => return Err(member.why_failed(error)),
        }
    }
}

fn check(member: &Member, header: &RecallHeader) -> Result<RecallHandle, Failure> {
    if !member.config.recall_message_enable {
        let remark = "recall failed, operation is forbidden: recallMessageEnable is false";
        return Err(Failure::new(response::NO_PERMISSION, remark));
    }
    if !member.config.allow_recall_when_broker_not_writeable
        && Permissions::of(member).closed_by(permission::WRITE, None).is_some()
    {
        return Err(Failure::unavailable("recall failed, broker service not available"));
    }
    if member.view.topic(&header.topic).is_none() {
        return Err(Failure::no_topic(&header.topic));
    }
    let handle =
        RecallHandle::decode(&header.recall_handle).map_err(|error| illegal(&error.to_string()))?;
    if handle.topic != header.topic {
        return Err(illegal("topic not match"));
    }
    if handle.broker_name != member.config.broker_name {
        return Err(illegal("the message waits on another broker"));
    }
    if handle.due_ms <= member.replica.wall_clock_ms() {
        return Err(illegal("timestamp invalid: the message is due"));
    }
    Ok(handle)
}

/// The waiting messages that a handle names.
fn find(view: &GroupView, handle: &RecallHandle) -> Result<Vec<TimerPlace>, Failure> {
    let found = view.query_keys(KeyQuery {
        topic: TIMER_TOPIC,
        key: &handle.unique_key,
        messages: COPIES_MAX,
        begin_ms: 0,
        end_ms: i64::MAX,
    })?;
    let progress = view.with_state(|state| state.timers().progress());
    let place = |stored: &bytes::Bytes| {
        let record = RecordView::parse(stored).ok()?;
        let is_named = record.property(UNIQ_KEY) == Some(&handle.unique_key)
            && record.property(REAL_TOPIC) == Some(&handle.topic);
        let place = TimerPlace {
            due_ms: timer::due_of(record.properties),
            position: Position(record.physical_offset.cast_unsigned()),
        };
        (is_named && !progress.has_left(place)).then_some(place)
    };
    Ok(found.records.iter().filter_map(place).collect())
}

fn illegal(reason: &str) -> Failure {
    Failure::new(response::ILLEGAL_OPERATION, format!("recall failed, {reason}"))
}
