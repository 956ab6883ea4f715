//! Handles pulls: returns the messages of a queue, now or when new ones arrive.
//!
//! Every member serves pulls from its applied entries. If only the leader can decide, a follower does not guess. It
//! asks the leader about a topic or group that it does not know. Only the leader answers that an offset beyond the
//! end has "moved", after it has made sure that it still leads. A follower that is behind holds such a pull, and
//! then answers that there are no messages.
//!
//! This module validates a pull; [`serve`] answers it.

mod serve;

use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::header::PullHeader;
use raftmq_net::remoting::{Language, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::light_queue;
use raftmq_protocol::topic::permission;
use raftmq_state_machine::FetchLimits;
use raftmq_state_machine::traffic::GroupTraffic;
use tokio::time::{Duration, Instant};

use self::serve::Step;
use super::catch_up::Reader;
use super::commits::OffsetKey;
use super::parked_pull::Pull;
use super::transfer_limit::transfer_bytes;
use super::{Consuming, offsets, pull_filter};
use crate::access::auth::{self, Admitted};
use crate::clients::filter::Filter;
use crate::group_address::check_staying;
use crate::member::Member;
use crate::member::forward::{forward_pull, is_forwarded, no_leader};
use crate::member::logical_queues::check_translated;
use crate::member::topics::check_queue;
use crate::policy::permissions::{ClosedBy, Permissions};
use crate::request::answer::{Failure, refuse, respond};

pub use self::serve::answer_woken;

/// The longest time for which a pull is held, whatever its client asks. The client's own time limit is thirty
/// seconds.
const HOLD_MAX: Duration = Duration::from_secs(20);

const FLAG_COMMIT_OFFSET: i32 = 1;
const FLAG_SUSPEND: i32 = 2;

/// The values of `forbiddenType`: which setting forbids a pull.
const FORBIDDEN_BY_BROKER: i32 = 1;
const FORBIDDEN_BY_GROUP: i32 = 2;
const FORBIDDEN_BY_TOPIC: i32 = 3;

/// Handles a pull request.
pub fn handle(consuming: &Arc<Consuming>, request: Request, admitted: Admitted) {
    let member = &consuming.member;
    if let Err(failure) = check_translated(&member.view, &request.command)
        .and(check_staying(&consuming.group_address))
    {
        return refuse(request.responder, &failure);
    }
    let leads = member.serving();
    // The sender wants the leader's answer. A former leader may lag behind it, and a member that was just elected may
    // not have applied its log yet.
    if !leads && is_forwarded(&request.command) {
        return refuse(request.responder, &no_leader());
    }
    let header = PullHeader::decode(&request.command.ext_fields).map_err(Failure::from);
    match header.and_then(|header| check(consuming, &header, request.command.language)) {
        Ok(checked) if !leads && needs_leader(member, &checked) => {
            refused(consuming, request, admitted, no_leader(), leads);
        }
        Ok(mut checked) => {
            let connection_id = request.connection.id();
            let reset = checked.reset.take();
            let put = match &reset {
                Some((key, offset)) => {
                    consuming.reset_notices.heard(key, connection_id, *offset);
                    Some(*offset)
                }
                None => missed_reset(consuming, &checked, connection_id),
            };
            if put.is_some() {
                checked.commit = None;
            }
            let pull = checked.into_pull(consuming, request, admitted);
            let step = match (put, reset) {
                (None, _) => Step::Fetch,
                (Some(offset), Some((key, _))) if offset == pull.requested_offset => {
                    consuming.commits.take_reset(key, offset);
                    Step::Fetch
                }
                (Some(offset), _) => serve::redirect_to_reset(member, &pull, offset),
            };
            serve::run(consuming, pull, step);
        }
        Err(failure) => refused(consuming, request, admitted, failure, leads),
    }
}

/// Returns whether a follower has to forward this valid pull.
fn needs_leader(member: &Member, checked: &CheckedPull) -> bool {
    // Only the leader can record that the group has seen its offset reset.
    checked.reset.is_some()
        // A removed or stalled member gets no more messages, and clients may keep its address for half a minute.
        || !member.is_member()
        || member.forwards_pulls()
        // The leader may have the messages of the segments that this follower lacks.
        || member.view.lacks_kept_log()
}

/// Returns the group's current offset, if this consumer may have missed an offset reset.
fn missed_reset(consuming: &Consuming, checked: &CheckedPull, connection_id: u64) -> Option<i64> {
    if consuming.reset_notices.is_empty() || !consuming.member.serving() {
        return None;
    }
    let (group, topic) = (checked.traffic.group.to_string(), checked.topic.clone());
    let key = OffsetKey { group, topic, queue_id: checked.queue_id };
    let committed = offsets::missed_reset(consuming, &key, connection_id, checked.offset);
    consuming.reset_notices.heard(&key, connection_id, committed.unwrap_or(checked.offset));
    committed
}

/// Handles a refused pull. The leader may know the topic or group, or the group has to be created first.
///
/// `leads` is the role in which the pull was validated. Reading it again could forward a pull a second time.
fn refused(
    consuming: &Arc<Consuming>,
    request: Request,
    admitted: Admitted,
    failure: Failure,
    leads: bool,
) {
    let unknown_here = matches!(
        failure.code,
        response::TOPIC_NOT_EXIST
            | response::SUBSCRIPTION_GROUP_NOT_EXIST
            | response::SUBSCRIPTION_NOT_EXIST
            | response::SUBSCRIPTION_NOT_LATEST
            | response::INVALID_PARAMETER
            | response::SERVICE_NOT_AVAILABLE
    );
    let group = request.command.ext_fields.get("consumerGroup").unwrap_or_default().to_owned();
    let may_succeed = match leads {
        true => {
            failure.code == response::SUBSCRIPTION_GROUP_NOT_EXIST
                && consuming.member.accepts_group(&group)
        }
        false => unknown_here,
    };
    if !may_succeed {
        return refuse(request.responder, &failure);
    }
    let consuming = consuming.clone();
    // The request may be held for long, so it must not keep the connection's read buffer.
    let mut request = Request { command: request.command.detached(), ..request };
    // This member may have led when the pull arrived, and the leader must not take the pull for this member's own.
    auth::sent_by(&mut request.command, &admitted);
    tokio::spawn(async move {
        let outcome = match leads {
            true => consuming.member.group_or_create(&group).await.err().map(Err),
            false => {
                forward_pull(&consuming.member, &request.command, request.connection.peer_addr())
                    .await
            }
        };
        match outcome {
            Some(outcome) => respond(request.responder, outcome),
            None => handle(&consuming, request, admitted),
        }
    });
}

/// The parameters of a validated pull.
struct CheckedPull {
    topic: String,
    queue_id: i32,
    offset: i64,
    limits: FetchLimits,
    filter: Filter,
    hold: Option<Duration>,
    commit: Option<(OffsetKey, i64)>,
    topic_sys_flag: i32,
    group_sys_flag: i32,
    traffic: Arc<GroupTraffic>,
    /// The target offset of a pending reset, which the group has not pulled from yet.
    reset: Option<(OffsetKey, i64)>,
}

impl CheckedPull {
    fn into_pull(self, consuming: &Consuming, request: Request, admitted: Admitted) -> Pull {
        if let Some((key, offset)) = self.commit
            && consuming.member.serving()
        {
            let known = |key: &OffsetKey| {
                consuming.member.view.offset(&key.group, &key.topic, key.queue_id)
            };
            consuming.commits.commit_by_pull(key, offset, known);
        }
        Pull {
            responder: request.responder,
            connection_id: request.connection.id(),
            admitted,
            code: request.command.code,
            topic: self.topic,
            queue_id: self.queue_id,
            offset: self.offset,
            requested_offset: self.offset,
            limits: self.limits,
            filter: self.filter,
            deadline: self.hold.map(|hold| Instant::now() + hold),
            topic_sys_flag: self.topic_sys_flag,
            group_sys_flag: self.group_sys_flag,
            traffic: self.traffic,
            reader: Reader::Waits,
        }
    }
}

fn forbidden(by: i32, remark: String) -> Failure {
    Failure { forbidden_type: Some(by), ..Failure::new(response::NO_PERMISSION, remark) }
}

fn check(
    consuming: &Consuming,
    header: &PullHeader<'_>,
    language: Language,
) -> Result<CheckedPull, Failure> {
    let member = &consuming.member;
    let PullHeader { consumer_group: group, topic, queue_id, sys_flag, .. } = *header;
    let topic_ref = member.view.topic(topic);
    let closed_by = Permissions::of(member)
        .closed_by(permission::READ, topic_ref.as_ref().map(|it| &*it.config));
    if let Some(ClosedBy::Group) = closed_by {
        let remark = format!(
            "the broker[{}] pulling message is forbidden",
            member.identity.advertised_address
        );
        return Err(forbidden(FORBIDDEN_BY_BROKER, remark));
    }
    let (group_config, reset) = member
        .view
        .group_in_queue(group, topic, queue_id)
        .ok_or_else(|| Failure::no_group(group))?;
    if !group_config.consume_enable {
        let remark = format!("subscription group no permission, {group}");
        return Err(forbidden(FORBIDDEN_BY_GROUP, remark));
    }
    let topic_ref = topic_ref.ok_or_else(|| Failure::no_topic(topic))?;
    let topic_config = &topic_ref.config;
    if let Some(ClosedBy::Topic) = closed_by {
        let remark = format!("the topic[{topic}] pulling message is forbidden");
        return Err(forbidden(FORBIDDEN_BY_TOPIC, remark));
    }
    check_queue(queue_id, topic_config.read_queue_nums, topic)?;
    let filter = pull_filter::of(
        &consuming.clients,
        header,
        language,
        group_config.consume_broadcast_enable,
    )?;
    let commits = sys_flag & FLAG_COMMIT_OFFSET != 0 && header.commit_offset >= 0;
    let key = || OffsetKey { group: group.to_owned(), topic: topic.to_owned(), queue_id };
    // There may be very many light queues, so they share their counters.
    let is_light = member.view.is_light_queue(topic);
    let counted_topic = if is_light { light_queue::PREFIX } else { topic };
    Ok(CheckedPull {
        topic: topic.to_owned(),
        queue_id,
        offset: header.queue_offset,
        limits: limits(&member.config, header.max_msg_nums, header.max_msg_bytes),
        filter,
        hold: hold(member, header),
        commit: commits.then(|| (key(), header.commit_offset)),
        topic_sys_flag: topic_config.topic_sys_flag,
        group_sys_flag: group_config.group_sys_flag,
        traffic: member.view.traffic().of_group(group, counted_topic),
        reset: reset.and_then(|_| {
            let key = key();
            offsets::pending_reset(consuming, &key).map(|offset| (key, offset))
        }),
    })
}

fn limits(config: &BrokerConfig, messages: i32, bytes: Option<i32>) -> FetchLimits {
    let messages = usize::try_from(messages).unwrap_or(0).clamp(1, config.max_transfer_count);
    // Java's pull consumers have the largest number as their default.
    let asked = bytes.filter(|bytes| (1..i32::MAX).contains(bytes));
    let bytes = match asked.and_then(|bytes| usize::try_from(bytes).ok()) {
        Some(asked) => asked.min(config.max_transfer_bytes),
        None => transfer_bytes(config, messages),
    };
    FetchLimits::of_pull(messages, bytes)
}

fn hold(member: &Member, header: &PullHeader<'_>) -> Option<Duration> {
    if header.sys_flag & FLAG_SUSPEND == 0 {
        return None;
    }
    Some(if member.settings().long_polling_enable {
        let asked_ms = u64::try_from(header.suspend_timeout_ms).unwrap_or(0);
        Duration::from_millis(asked_ms).min(HOLD_MAX)
    } else {
        Duration::from_millis(member.config.short_polling_time_ms)
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raftmq_config::{Configuration as _, Environment, Properties};

    use super::*;

    #[test]
    fn a_pull_with_a_stock_clients_defaults_gets_rocketmqs_256_kib() {
        let (mut config, _) =
            BrokerConfig::with_warnings(&Properties::default(), &Environment::fixed()).unwrap();
        // Go, Java's push consumer, and Java's lite pull consumer.
        for (messages, bytes) in [(32, None), (32, Some(256 << 10)), (10, Some(i32::MAX))] {
            assert_eq!(limits(&config, messages, bytes).bytes, 256 << 10);
        }
        for (messages, bytes) in [(33, None), (500, Some(i32::MAX)), (32, Some(2 << 20))] {
            assert_eq!(limits(&config, messages, bytes).bytes, 1 << 20);
        }
        for configured in [64 << 10, 4 << 20] {
            config.max_transfer_bytes = configured;
            assert_eq!(limits(&config, 32, None).bytes, configured);
        }
    }
}
