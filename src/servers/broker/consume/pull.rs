//! Handles pulls: returns the messages of a queue, now or when new ones arrive.
//!
//! Every member serves pulls from its applied entries. If only the leader can decide, a follower does not guess. It
//! asks the leader about a topic or group that it does not know. Only the leader answers that an offset beyond the
//! end has "moved", after it has made sure that it still leads. A follower that is behind holds such a pull, and
//! then answers that there are no messages.
//!
//! Invariant: every response contains the queue's bounds and a next offset that is safe to commit. A successful
//! response always contains messages.

use std::future::ready;
use std::sync::Arc;

use raftmq_access::Principal;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::header::PullHeader;
use raftmq_net::remoting::{Language, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::light_queue;
use raftmq_protocol::record;
use raftmq_protocol::topic::permission;
use raftmq_state_machine::traffic::GroupTraffic;
use raftmq_state_machine::{FetchLimits, FetchResult, FetchStatus, GroupView};
use tokio::time::{Duration, Instant, sleep_until};

use super::catch_up::Reader;
use super::commits::OffsetKey;
use super::filter::Filter;
use super::long_polling::{Parked, Reason, Woken};
use super::offsets::{self, check_queue};
use super::parked_pull::Pull;
use super::pull_filter;
use super::{Consuming, paced_fetch};
use crate::answer::{Failure, refuse, respond};
use crate::core::Core;
use crate::failover::sheds_clients;
use crate::forward::{forward_pull, is_forwarded, no_leader};
use crate::group_address::check_staying;
use crate::permissions::{ClosedBy, Permissions};
use crate::static_topics;
use crate::storage::restored::offset_after_restore;
use crate::{long_names, repair_wait};

/// The longest time for which a pull is held, whatever its client asks. The client's own time limit is thirty
/// seconds.
const HOLD_MAX: Duration = Duration::from_secs(20);

/// Maximum number of messages whose properties one pull scans. A new request costs as much as scanning a few hundred,
/// so this exceeds the limit for tag filters.
const EXAMINED_MAX: usize = 3_200;

const FLAG_COMMIT_OFFSET: i32 = 1;
const FLAG_SUSPEND: i32 = 2;

/// The values of `forbiddenType`: which setting forbids a pull.
const FORBIDDEN_BY_BROKER: i32 = 1;
const FORBIDDEN_BY_GROUP: i32 = 2;
const FORBIDDEN_BY_TOPIC: i32 = 3;

/// What to do with a pull after its queue was searched.
enum PullAction {
    Answer(i32, FetchResult),
    /// There are no messages, or none up to the queue's end matches the filter.
    Wait(FetchResult),
    /// The offset is beyond the end.
    Beyond(FetchResult),
    /// The disk read is throttled until this time.
    NotBefore(Instant),
    Fail(Failure),
}

/// Handles a pull request.
pub fn handle(core: &Arc<Core>, request: Request, principal: Principal) {
    if let Err(failure) =
        static_topics::check_translated(&core.view, &request.command).and(check_staying(core))
    {
        return refuse(request.responder, &failure);
    }
    let header = PullHeader::decode(&request.command.ext_fields).map_err(Failure::from);
    match header.and_then(|header| check(core, &header, request.command.language)) {
        // Only the leader can record that the group has seen its offset reset.
        Ok(CheckedPull { reset: Some(_), .. }) if !core.serving() => {
            refused(core, request, principal, no_leader());
        }
        // A removed or stalled member gets no more messages, and clients may keep its address for half a minute.
        Ok(_) if !core.serving() && !core.is_member() || core.forwards_pulls() => {
            refused(core, request, principal, no_leader())
        }
        // This follower lacks rewritten messages that the leader has, so the consumer would skip them.
        Ok(checked) if !core.serving() && lacks_carried(&core.view, &checked.topic) => {
            refused(core, request, principal, no_leader());
        }
        Ok(mut checked) => {
            let connection_id = request.connection.id();
            let reset = checked.reset.take();
            let put = match &reset {
                Some((key, offset)) => {
                    core.consuming.reset_notices.heard(key, connection_id, *offset);
                    Some(*offset)
                }
                None => missed_reset(core, &checked, connection_id),
            };
            if put.is_some() {
                checked.commit = None;
            }
            let pull = checked.into_pull(core, request, principal);
            match (put, reset) {
                (None, _) => fetch_first(core, pull),
                (Some(offset), Some((key, _))) if offset == pull.requested_offset => {
                    core.consuming.commits.take_reset(key, offset);
                    fetch_first(core, pull);
                }
                (Some(offset), _) => redirect_to_reset(core, pull, offset),
            }
        }
        Err(failure) => refused(core, request, principal, failure),
    }
}

fn lacks_carried(view: &GroupView, topic: &str) -> bool {
    view.rules(topic).is_some_and(|rules| rules.has_own_retention()) && view.lacks_kept_log()
}

/// Returns the group's current offset, if this consumer may have missed an offset reset.
fn missed_reset(core: &Core, checked: &CheckedPull, connection_id: u64) -> Option<i64> {
    if core.consuming.reset_notices.is_empty() || !core.serving() {
        return None;
    }
    let (group, topic) = (checked.traffic.group.to_string(), checked.topic.clone());
    let key = OffsetKey { group, topic, queue_id: checked.queue_id };
    let committed =
        offsets::missed_reset(&core.view, &core.consuming, &key, connection_id, checked.offset);
    core.consuming.reset_notices.heard(&key, connection_id, committed.unwrap_or(checked.offset));
    committed
}

/// Handles a refused pull. The leader may know the topic or group, or the group has to be created first.
fn refused(core: &Arc<Core>, request: Request, principal: Principal, failure: Failure) {
    let unknown_here = matches!(
        failure.code,
        response::TOPIC_NOT_EXIST
            | response::SUBSCRIPTION_GROUP_NOT_EXIST
            | response::SUBSCRIPTION_NOT_EXIST
            | response::SUBSCRIPTION_NOT_LATEST
            | response::INVALID_PARAMETER
            | response::SERVICE_NOT_AVAILABLE
    );
    if !core.serving() && unknown_here {
        if is_forwarded(&request.command) {
            // A member that was just elected may not have applied its log yet.
            return refuse(request.responder, &no_leader());
        }
        let core = core.clone();
        // The request may be held for long, so it must not keep the connection's read buffer.
        let request = Request { command: request.command.detached(), ..request };
        tokio::spawn(async move {
            let peer = request.connection.peer_addr();
            match forward_pull(&core, &request.command, peer).await {
                Some(outcome) => respond(request.responder, outcome),
                None => handle(&core, request, principal),
            }
        });
        return;
    }
    let group = request.command.ext_fields.get("consumerGroup").unwrap_or_default();
    let missing = failure.code == response::SUBSCRIPTION_GROUP_NOT_EXIST;
    if missing && core.serving() && core.accepts_group(group) {
        let core = core.clone();
        tokio::spawn(async move {
            let group = request.command.ext_fields.get("consumerGroup").unwrap_or_default();
            match core.group_or_create(group).await {
                Ok(_) => handle(&core, request, principal),
                Err(failure) => refuse(request.responder, &failure),
            }
        });
        return;
    }
    refuse(request.responder, &failure);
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
    fn into_pull(self, core: &Core, request: Request, principal: Principal) -> Pull {
        if let Some((key, offset)) = self.commit
            && core.serving()
        {
            let known = |key: &OffsetKey| core.view.offset(&key.group, &key.topic, key.queue_id);
            core.consuming.commits.commit_by_pull(key, offset, known);
        }
        Pull {
            responder: request.responder,
            connection_id: request.connection.id(),
            principal,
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

fn check(core: &Core, header: &PullHeader<'_>, language: Language) -> Result<CheckedPull, Failure> {
    let PullHeader { consumer_group: group, topic, queue_id, sys_flag, .. } = *header;
    let topic_ref = core.view.topic(topic);
    let closed_by =
        Permissions::of(core).closed_by(permission::READ, topic_ref.as_ref().map(|it| &*it.config));
    if let Some(ClosedBy::Group) = closed_by {
        let remark =
            format!("the broker[{}] pulling message is forbidden", core.identity.told_address);
        return Err(forbidden(FORBIDDEN_BY_BROKER, remark));
    }
    let (group_config, reset) =
        core.view.group_in_queue(group, topic, queue_id).ok_or_else(|| Failure::no_group(group))?;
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
    let filter = pull_filter::of(core, header, language, group_config.consume_broadcast_enable)?;
    let commits = sys_flag & FLAG_COMMIT_OFFSET != 0 && header.commit_offset >= 0;
    let key = || OffsetKey { group: group.to_owned(), topic: topic.to_owned(), queue_id };
    // There may be very many light queues, so they share their counters.
    let is_light = core.view.is_light_queue(topic);
    let counted_topic = if is_light { light_queue::PREFIX } else { topic };
    Ok(CheckedPull {
        topic: topic.to_owned(),
        queue_id,
        offset: header.queue_offset,
        limits: limits(&core.config, header.max_msg_nums, header.max_msg_bytes),
        filter,
        hold: hold(core, header),
        commit: commits.then(|| (key(), header.commit_offset)),
        topic_sys_flag: topic_config.topic_sys_flag,
        group_sys_flag: group_config.group_sys_flag,
        traffic: core.view.traffic().of_group(group, counted_topic),
        reset: reset.and_then(|_| {
            let key = key();
            offsets::pending_reset(&core.view, &core.consuming, &key).map(|offset| (key, offset))
        }),
    })
}

fn limits(config: &BrokerConfig, messages: i32, bytes: Option<i32>) -> FetchLimits {
    let messages = usize::try_from(messages).unwrap_or(0).clamp(1, config.max_transfer_count);
    let asked = bytes.and_then(|bytes| usize::try_from(bytes).ok()).filter(|bytes| *bytes > 0);
    let bytes_max = config.max_transfer_bytes;
    FetchLimits::of_pull(messages, asked.unwrap_or(bytes_max).min(bytes_max))
}

fn hold(core: &Core, header: &PullHeader<'_>) -> Option<Duration> {
    if header.sys_flag & FLAG_SUSPEND == 0 {
        return None;
    }
    Some(if core.settings().long_polling_enable {
        let asked_ms = u64::try_from(header.suspend_timeout_ms).unwrap_or(0);
        Duration::from_millis(asked_ms).min(HOLD_MAX)
    } else {
        Duration::from_millis(core.config.short_polling_time_ms)
    })
}

/// Searches for messages of up to `bytes_max` bytes, but returns at least one message.
fn try_fetch(core: &Core, pull: &Pull, bytes_max: usize) -> PullAction {
    let Pull { topic, queue_id, offset, limits, .. } = pull;
    let scanned = match &pull.filter {
        Filter::Properties(_) => EXAMINED_MAX,
        Filter::All | Filter::Tags(_) => limits.scanned,
    };
    let limits = FetchLimits { bytes: limits.bytes.min(bytes_max), scanned, ..*limits };
    let place = (&**topic, *queue_id, *offset);
    let mut fetched = match paced_fetch::fetch(core, place, limits, &pull.filter, pull.reader) {
        Ok(Ok(fetched)) => fetched,
        Ok(Err(turn)) => return PullAction::NotBefore(turn),
        Err(error) => return PullAction::Fail(Failure::from(error)),
    };
    if fetched.status == FetchStatus::Found && pull.principal.checks_each_message_of(topic) {
        fetched.records = match core.readable(&pull.principal, topic, fetched.records) {
            Ok(records) => records,
            Err(failure) => return PullAction::Fail(failure),
        };
        fetched.message_count = record::records(&fetched.records).count();
        if fetched.message_count == 0 {
            fetched.status = FetchStatus::NoMatchedMessage;
        }
    }
    match fetched.status {
        FetchStatus::Found => PullAction::Answer(response::SUCCESS, fetched),
        FetchStatus::NoMatchedMessage if fetched.next_begin_offset == fetched.max_offset => {
            PullAction::Wait(fetched)
        }
        FetchStatus::NoMatchedMessage | FetchStatus::MessageWasRemoving | FetchStatus::NotYet => {
            PullAction::Answer(response::PULL_RETRY_IMMEDIATELY, fetched)
        }
        FetchStatus::OffsetTooSmall | FetchStatus::OffsetReset => {
            PullAction::Answer(response::PULL_OFFSET_MOVED, fetched)
        }
        FetchStatus::OffsetOverflowOne => PullAction::Wait(fetched),
        FetchStatus::OffsetOverflowBadly => PullAction::Beyond(fetched),
        FetchStatus::NoMatchedLogicQueue | FetchStatus::NoMessageInQueue => match pull.offset {
            0 => PullAction::Wait(fetched),
            offset if offset < 0 => PullAction::Answer(response::PULL_OFFSET_MOVED, fetched),
            _ => PullAction::Beyond(fetched),
        },
    }
}

fn fetch_first(core: &Arc<Core>, pull: Pull) {
    if pull.responder.is_congested() {
        return ask_again(core, pull);
    }
    match pull.responder.room() {
        Some(bytes) => answer_or_wait(core, pull, bytes),
        None => fetch_when_writable(core, pull),
    }
}

/// Waits for response buffer memory, then fetches. The memory is short when other clients read too slowly.
fn fetch_when_writable(core: &Arc<Core>, pull: Pull) {
    let core = core.clone();
    tokio::spawn(async move {
        match pull.responder.until_room().await {
            Some(bytes) if !was_reset(&core.view, &core.consuming, &pull) => {
                answer_or_wait(&core, pull, bytes)
            }
            _ => ask_again(&core, pull),
        }
    });
}

fn answer_or_wait(core: &Arc<Core>, pull: Pull, bytes_max: usize) {
    match try_fetch(core, &pull, bytes_max) {
        PullAction::Fail(failure) if failure.awaits_repair => fetch_after_repair(core, pull),
        verdict => follow(core, pull, verdict),
    }
}

/// Retries a pull after the corrupt entry that holds its first message is repaired.
fn fetch_after_repair(core: &Arc<Core>, mut pull: Pull) {
    pull.reader = Reader::HasWaited;
    let core = core.clone();
    tokio::spawn(async move {
        // Only a probe: the memory available for the response is known only after the wait.
        let probe = || match try_fetch(&core, &pull, usize::MAX) {
            PullAction::Fail(failure) => ready(Err(failure)),
            _ => ready(Ok(())),
        };
        match repair_wait::retry(probe).await {
            Err(failure) => fail(pull, &failure),
            Ok(()) if was_reset(&core.view, &core.consuming, &pull) => ask_again(&core, pull),
            Ok(()) => fetch_first(&core, pull),
        }
    });
}

fn follow(core: &Arc<Core>, mut pull: Pull, verdict: PullAction) {
    match verdict {
        PullAction::Answer(code, fetched) => answer(core, pull, code, &fetched),
        PullAction::Fail(failure) => fail(pull, &failure),
        PullAction::NotBefore(turn) => fetch_again(core, pull, turn),
        // After an empty response the consumer would pull here again at once.
        PullAction::Wait(_) | PullAction::Beyond(_)
            if pull.deadline.is_some() && sheds_clients(core) =>
        {
            fail(
                pull,
                &Failure::unavailable("this member is cut off or stopping; pull at another"),
            );
        }
        PullAction::Wait(fetched) => {
            // Do not rescan messages that the filter has rejected.
            pull.offset = pull.offset.max(fetched.next_begin_offset);
            match pull.deadline {
                Some(deadline) if !core.is_stopping() => park(core, pull, deadline),
                _ => respond_empty(core, pull, fetched),
            }
        }
        PullAction::Beyond(_) if core.serving() => confirm_beyond(core, pull),
        PullAction::Beyond(fetched) => match pull.deadline {
            Some(deadline) if !core.is_stopping() => park(core, pull, deadline),
            _ => respond_empty(core, pull, fetched),
        },
    }
}

/// Sends an empty "retry immediately" response, so that no more messages are buffered for a client that parks many
/// pulls and does not read the responses.
fn ask_again(core: &Core, pull: Pull) {
    let later = without_messages(&core.view, &pull, FetchStatus::NoMatchedMessage, pull.offset);
    answer(core, pull, response::PULL_RETRY_IMMEDIATELY, &later);
}

/// Builds an empty fetch result without reading the queue.
fn without_messages(view: &GroupView, pull: &Pull, status: FetchStatus, next: i64) -> FetchResult {
    FetchResult {
        status,
        records: bytes::Bytes::new(),
        message_count: 0,
        next_begin_offset: next,
        min_offset: view.min_offset(&pull.topic, pull.queue_id).unwrap_or(0),
        max_offset: view.max_offset(&pull.topic, pull.queue_id),
    }
}

/// Redirects a consumer to the offset to which an operator reset its group.
fn redirect_to_reset(core: &Core, pull: Pull, offset: i64) {
    let moved = without_messages(&core.view, &pull, FetchStatus::OffsetReset, offset);
    answer(core, pull, response::PULL_OFFSET_MOVED, &moved);
}

/// Makes sure that this member still leads before it answers that an offset is beyond the end.
fn confirm_beyond(core: &Arc<Core>, mut pull: Pull) {
    let core = core.clone();
    tokio::spawn(async move {
        let confirmed = core.read_barrier().await.is_ok();
        match try_fetch(&core, &pull, usize::MAX) {
            PullAction::Beyond(mut fetched) if confirmed => {
                let restored = offset_after_restore(
                    &core.view,
                    &core.replica,
                    &pull.traffic.group,
                    &pull.topic,
                    pull.queue_id,
                );
                fetched.next_begin_offset = restored.unwrap_or(fetched.next_begin_offset);
                answer(&core, pull, response::PULL_OFFSET_MOVED, &fetched);
            }
            PullAction::Beyond(fetched) => respond_empty(&core, pull, fetched),
            PullAction::Wait(fetched) => {
                pull.offset = pull.offset.max(fetched.next_begin_offset);
                respond_empty(&core, pull, fetched);
            }
            PullAction::Answer(code, fetched) => answer(&core, pull, code, &fetched),
            PullAction::Fail(failure) => fail(pull, &failure),
            PullAction::NotBefore(turn) => fetch_again(&core, pull, turn),
        }
    });
}

/// Fetches again when the throttling delay ends. Read-ahead runs meanwhile, and the pull holds no messages in memory.
fn fetch_again(core: &Arc<Core>, mut pull: Pull, turn: Instant) {
    pull.reader = Reader::HasWaited;
    let core = core.clone();
    tokio::spawn(async move {
        sleep_until(turn).await;
        match was_reset(&core.view, &core.consuming, &pull) {
            // The client learns the new offset with its next pull.
            true => ask_again(&core, pull),
            false => fetch_first(&core, pull),
        }
    });
}

/// Returns whether an operator has reset the group since the pull arrived.
fn was_reset(view: &GroupView, consuming: &Consuming, pull: &Pull) -> bool {
    let reset = offsets::pending_reset(view, consuming, &pull.key());
    reset.is_some_and(|offset| offset != pull.requested_offset)
}

fn park(core: &Arc<Core>, pull: Pull, deadline: Instant) {
    let (topic, queue_id, offset) = (pull.topic.clone(), pull.queue_id, pull.offset);
    let connection_id = pull.connection_id;
    let parked = Parked { topic: topic.clone(), queue_id, offset, deadline, connection_id, pull };
    match core.consuming.long_polling.park(parked) {
        // A message may have arrived before the pull was parked, without waking it.
        Ok(()) => {
            let max_offset = core.view.max_offset(&topic, queue_id);
            if max_offset > offset {
                core.consuming.long_polling.arrived(&topic, queue_id, max_offset);
            } else if max_offset < offset && core.serving() {
                // This member has begun to lead meanwhile.
                core.consuming.long_polling.release_all();
            }
        }
        Err(parked) => fetch_last(core, parked.pull),
    }
}

/// Answers woken pulls, or parks them again.
pub async fn answer_woken(core: Arc<Core>) {
    loop {
        for Woken { parked, reason } in core.consuming.long_polling.woken().await {
            match reason {
                Reason::Arrived => fetch_first(&core, parked.pull),
                Reason::Deadline | Reason::Released => fetch_last(&core, parked.pull),
            }
        }
    }
}

/// Answers a pull that may not wait any longer.
pub fn fetch_last(core: &Arc<Core>, mut pull: Pull) {
    pull.deadline = None;
    if let Err(failure) = check_staying(core) {
        return fail(pull, &failure);
    }
    if core.view.topic(&pull.topic).is_none() && core.serving() {
        let failure = Failure::no_topic(&pull.topic);
        return fail(pull, &failure);
    }
    fetch_first(core, pull);
}

fn respond_empty(core: &Core, pull: Pull, mut fetched: FetchResult) {
    // On a lagging member, only the client's own offset is sure not to rewind it. The client still advances past
    // messages that were filtered out.
    fetched.next_begin_offset = pull.offset;
    let code = if pull.offset > pull.requested_offset {
        response::PULL_RETRY_IMMEDIATELY
    } else {
        response::PULL_NOT_FOUND
    };
    answer(core, pull, code, &fetched);
}

fn answer(core: &Core, pull: Pull, code: i32, fetched: &FetchResult) {
    let stats = &core.stats;
    let records;
    let bodies = if code == response::SUCCESS {
        stats.get_found.count(1, 0);
        let (messages, bytes) = (fetched.message_count, fetched.records.len());
        core.view.traffic().handed_out(&pull.traffic, messages, bytes);
        if core.serving() {
            core.consuming.pulled.note(&pull.traffic, pull.queue_id, fetched.next_begin_offset);
        }
        records = long_names::retried(&pull.topic, &fetched.records);
        std::slice::from_ref(&records)
    } else {
        stats.get_missed.count(1, 0);
        &[]
    };
    pull.responder.respond_parts(code, Some(fetched.status.name()), bodies, |fields| {
        fields.put("suggestWhichBrokerId", 0);
        fields.put("nextBeginOffset", fetched.next_begin_offset);
        fields.put("minOffset", fetched.min_offset);
        fields.put("maxOffset", fetched.max_offset);
        fields.put("topicSysFlag", pull.topic_sys_flag);
        fields.put("groupSysFlag", pull.group_sys_flag);
    });
}

fn fail(pull: Pull, failure: &Failure) {
    refuse(pull.responder, failure);
}
