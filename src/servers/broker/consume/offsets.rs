//! Offsets: the progress of groups, and the first and last offset of queues.
//!
//! Only the leader serves these requests, after confirming its leadership. A response thus never comes from a lagging
//! member, and never makes a client rewind.
//!
//! Invariant: a response includes every commit that was accepted before the request. "No offset" is answered only if
//! the group certainly has none.

use std::sync::Arc;

use raftmq_net::remoting::header::{
    self, GetMaxOffsetHeader, QueryConsumerOffsetHeader, QueueHeader, SearchOffsetHeader,
    UpdateConsumerOffsetHeader,
};
use raftmq_net::remoting::{RemotingCommand, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::front_end::ONLY_FORWARD;
use raftmq_protocol::mirror::AllOffsets;
use raftmq_protocol::{lite_topic, names};
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::{Boundary, GroupView};
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant, timeout};

use super::commits::{CommitReply, OffsetKey};
use super::{COMMITS_BACK_MAX, Consuming};
use crate::member::Member;
use crate::member::forward::{is_forwarded, lead_or_forward, no_leader};
use crate::member::topics::check_queue;
use crate::request::answer::{Failure, Outcome, refuse, respond, success};
use crate::request::fields::header;
use crate::request::long_names::whole_topic;

/// How many times a late commit waits for other commits of its queue before it is refused.
const LATE_TRIES: usize = 3;

/// How long a backward offset commit is held to see whether its connection closes.
const ABANDONED_WITHIN: Duration = Duration::from_millis(500);

/// Handles an offset commit.
pub fn commit(consuming: &Arc<Consuming>, request: Request) {
    let member = &consuming.member;
    let began = Instant::now();
    let is_only_forward = request.command.ext_fields.get(ONLY_FORWARD).is_some();
    if !member.serving() || is_forwarded(&request.command) || is_only_forward {
        return take_late(consuming, request, began);
    }
    let (key, offset) = match parse_commit(&member.view, &request.command) {
        Ok(commit) => commit,
        Err(failure) => return refuse(request.responder, &failure),
    };
    match newest(consuming, &key) {
        Some(newest) if offset < newest && may_be_overtaken(consuming, &request, &key) => {
            commit_back(consuming, request, (key, offset), newest, began)
        }
        _ => take(consuming, request, key, offset, began),
    }
}

/// Whether another commit may have overtaken this one while it was delayed on its connection.
fn may_be_overtaken(consuming: &Consuming, request: &Request, key: &OffsetKey) -> bool {
    let is_newer = |opened_at| consuming.commits.times.is_before(key, opened_at, Instant::now());
    consuming.commits.unsettled(key)
        || request.connection.is_abandoned()
        || !request.connection.opened_at().is_some_and(is_newer)
}

/// The last offset that a group has committed, whether it is applied or not.
fn newest(consuming: &Consuming, key: &OffsetKey) -> Option<i64> {
    consuming
        .commits
        .newest(key)
        .or_else(|| consuming.member.view.offset(&key.group, &key.topic, key.queue_id))
}

/// Handles a commit that moves the offset backwards. The consumer may intend this, but the commit may also have been
/// delayed on an abandoned connection while the client committed a higher offset through another member. In that case
/// the connection closes right after the commit, so the commit is held briefly to see whether it does.
fn commit_back(
    consuming: &Arc<Consuming>,
    request: Request,
    (key, offset): (OffsetKey, i64),
    from: i64,
    began: Instant,
) {
    let Ok(room) = consuming.commits_back.clone().try_acquire_owned() else {
        let remark = format!(
            "{COMMITS_BACK_MAX} commits of lower offsets are already waiting; try again later"
        );
        return refuse(request.responder, &Failure::new(response::SYSTEM_BUSY, remark));
    };
    let consuming = consuming.clone();
    // A waiting request must not keep the connection's read buffer.
    let request = Request { command: request.command.detached(), ..request };
    tokio::spawn(async move {
        let _room = room;
        // The checks below apply whether or not the wait timed out.
        drop(timeout(ABANDONED_WITHIN, request.connection.closing()).await);
        let is_abandoned = request.connection.is_abandoned() && !consuming.member.is_stopping();
        let has_advanced = newest(&consuming, &key).is_some_and(|newest| from < newest);
        match (is_abandoned, has_advanced) {
            (true, _) => request.responder.respond(success()),
            // The higher offset may never be committed, if this member is partitioned.
            (false, true) => take_late(&consuming, request, began),
            (false, false) => take(&consuming, request, key, offset, began),
        }
    });
}

/// Commits an offset, unless an operator's reset prevents it.
fn take(consuming: &Arc<Consuming>, request: Request, key: OffsetKey, offset: i64, began: Instant) {
    if is_reset_pending(consuming, &key) {
        // This member may no longer lead, so the current leader has to decide.
        return take_late(consuming, request, began);
    }
    if missed_reset(consuming, &key, request.connection.id(), offset).is_some() {
        let remark =
            "the group's offset was reset; query the offset or pull before the next commit";
        return refuse(request.responder, &Failure::new(response::SYSTEM_BUSY, remark));
    }
    if request.command.is_oneway() {
        return consuming.commits.commit(key, offset, None);
    }
    let own = consuming.clone();
    let reply: CommitReply = Box::new(move |outcome| match outcome {
        Ok(()) => request.responder.respond(success()),
        Err(Refusal::NotLeader { .. }) => {
            take_late(&own, request, began);
        }
        Err(refusal) => refuse(request.responder, &refusal.into()),
    });
    consuming.commits.commit(key, offset, Some(reply));
}

/// Hands an offset commit to the current leader. It is treated as possibly stale, because it may have been delayed.
fn take_late(consuming: &Arc<Consuming>, request: Request, began: Instant) {
    let consuming = consuming.clone();
    let Request { command, connection, responder } = request;
    tokio::spawn(async move {
        let (peer, run) = (connection.peer_addr(), || commit_and_wait(&consuming, &command));
        respond(responder, lead_or_forward(&consuming.member, &command, peer, began, run).await);
    });
}

/// Handles a commit that did not come directly from its client, and never moves the offset back. It may have been stuck
/// at a paused or partitioned member while the client timed out and committed a higher offset elsewhere.
async fn commit_and_wait(consuming: &Consuming, command: &RemotingCommand) -> Outcome {
    let (key, offset) = parse_commit(&consuming.member.view, command)?;
    let (tell, told) = oneshot::channel();
    let mut reply: CommitReply = Box::new(move |outcome| {
        // Sending on the channel fails if the request was cancelled.
        let _ = tell.send(outcome);
    });
    // The group may take the reset during the waits below, and this offset from before it would then undo it.
    let precedes_reset = is_reset_pending(consuming, &key);
    for _ in 0..LATE_TRIES {
        consuming.commits.settled(Some(&key)).await;
        // The answers below need no proposal, so this member has to make sure that it still leads.
        consuming.member.read_barrier().await?;
        if precedes_reset || is_reset_pending(consuming, &key) {
            return Ok(success());
        }
        let known = || consuming.member.view.offset(&key.group, &key.topic, key.queue_id);
        match consuming.commits.commit_late(key.clone(), offset, reply, known) {
            Ok(()) => {
                told.await.unwrap_or(Err(Refusal::Unknown))?;
                return Ok(success());
            }
            Err(back) => reply = back,
        }
    }
    // The outcome of another commit for the queue is unknown, which also happens when this member loses leadership.
    Err(no_leader())
}

/// Returns whether an offset reset is pending: the group has not pulled from the new offset yet. Until it does, commits
/// are ignored, and none may be buffered that would reach the log after the reset is adopted.
fn is_reset_pending(consuming: &Consuming, key: &OffsetKey) -> bool {
    inject_bug!(CommitsUndoResets => return false);
    pending_reset(consuming, key).is_some()
}

/// Returns the target offset of a pending reset. The leader treats a reset as adopted as soon as the group pulls from
/// the new offset, before the log records that.
pub fn pending_reset(consuming: &Consuming, key: &OffsetKey) -> Option<i64> {
    // Read before the state: a reset that is no longer listed here is already applied.
    let taken = consuming.commits.taken_reset(key);
    let reset = consuming.member.view.reset(&key.group, &key.topic, key.queue_id);
    reset.filter(|offset| taken != Some(*offset))
}

/// Returns a group's current offset, if a consumer at `offset` may have missed an offset reset.
pub fn missed_reset(
    consuming: &Consuming,
    key: &OffsetKey,
    connection_id: u64,
    offset: i64,
) -> Option<i64> {
    if consuming.reset_notices.is_empty() {
        return None;
    }
    let committed = consuming.member.view.offset(&key.group, &key.topic, key.queue_id)?;
    let now = Instant::now();
    consuming
        .reset_notices
        .has_missed(key, connection_id, offset, committed, now)
        .then_some(committed)
}

fn parse_commit(view: &GroupView, command: &RemotingCommand) -> Result<(OffsetKey, i64), Failure> {
    let header: UpdateConsumerOffsetHeader = header(command)?;
    let (group, topic, queue_id) = (header.consumer_group, header.topic, header.queue_id);
    let offset = header.commit_offset;
    if offset < 0 {
        return Err(Failure::invalid(format!(
            "commitOffset is {offset}, but must not be negative"
        )));
    }
    check_commit(view, &group, &topic, queue_id)?;
    Ok((OffsetKey { group, topic, queue_id }, offset))
}

fn check_commit(view: &GroupView, group: &str, topic: &str, queue_id: i32) -> Result<(), Failure> {
    if view.group(group).is_none() {
        return Err(Failure::no_group(group));
    }
    let known = view.topic(topic).ok_or_else(|| Failure::no_topic(topic))?;
    check_queue(queue_id, known.config.queue_nums(), topic)
}

/// The committed offset of a group in a queue, for a client that is connected to this member.
pub async fn query(
    consuming: &Consuming,
    asked: QueryConsumerOffsetHeader,
    connection_id: u64,
) -> Result<i64, Failure> {
    let member = &consuming.member;
    let zero_allowed = asked.set_zero_if_not_found.unwrap_or(true);
    let (group, topic, queue_id) = (asked.consumer_group, asked.topic, asked.queue_id);
    let key = OffsetKey { group, topic, queue_id };
    if consuming.commits.unsettled(&key) {
        consuming.commits.settled(Some(&key)).await;
    }
    member.read_barrier().await?;
    if let Some(offset) = member.view.offset(&key.group, &key.topic, queue_id) {
        consuming.reset_notices.heard(&key, connection_id, offset);
        return Ok(offset);
    }
    // Clients read a retry topic from its start, whatever their setting.
    let begins_at_end = !names::is_retry_topic(&key.topic)
        && consuming.clients.manager.begins_at_end(&key.group, connection_id);
    if let Some(first) = initial_offset(consuming, &key, begins_at_end)?.filter(|_| zero_allowed) {
        return Ok(first);
    }
    let remark = "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first";
    Err(Failure::new(response::QUERY_NOT_FOUND, remark))
}

/// The applied offsets of all groups.
pub(crate) async fn all(member: &Member) -> Result<AllOffsets, Failure> {
    member.read_barrier().await?;
    let key = |topic: &str, group: &str| format!("{}@{group}", whole_topic(&member.view, topic));
    let rows = member.view.offsets().0.into_iter();
    let rows = rows.map(|(group, topic, queues)| (key(&topic, &group), queues));
    let mut all = AllOffsets { offset_table: rows.collect(), ..AllOffsets::default() };
    // In-flight messages are read after the offsets, so every POP that has advanced one of the offsets is seen.
    let in_flight = member.view.with_state(|state| {
        Vec::from_iter(
            state.popped().queues().filter_map(|(queue, _)| state.popped().first_in(&queue)),
        )
    });
    for first in in_flight {
        all.first_in_flight
            .entry(key(&first.topic, &first.group))
            .or_default()
            .insert(first.queue_id, first.offset);
    }
    let subscribed =
        member.view.with_state(|it| Vec::from_iter(it.subscribed_without_offsets().cloned()));
    all.subscribed.extend(subscribed.iter().map(|(group, topic)| key(topic, group)));
    let marked = member.view.with_state(|state| {
        Vec::from_iter(state.done_inputs().pipelines().map(|it| it.topic.clone()))
    });
    all.marked_topics
        .extend(marked.iter().map(|topic| whole_topic(&member.view, topic).into_owned()));
    Ok(all)
}

/// Returns where a group without an offset begins in a queue; `None` if its client's setting decides.
///
/// Clients notice a new queue only after a while. Those that begin at the end would skip all messages that were sent
/// until then, or until another instance of the group takes the queue.
pub(super) fn initial_offset(
    consuming: &Consuming,
    key: &OffsetKey,
    begins_at_end: bool,
) -> Result<Option<i64>, Failure> {
    let view = &consuming.member.view;
    let OffsetKey { group, topic, queue_id } = key;
    let (bounds, units) = view.units(topic, *queue_id, 0, 1)?;
    // Offsets end with a lite topic, so even a long-time subscriber may have none. It must not skip recent messages
    // because retention has removed older ones.
    let is_whole = bounds.min <= view.first_offset(topic, *queue_id) || lite_topic::is_queue(topic);
    let distance_bytes =
        units.first().map_or(0, |first| view.max_position().0.saturating_sub(first.position.0));
    // RocketMQ too starts every group at a first message that is still in memory.
    if is_whole && distance_bytes <= consuming.memory_reach_bytes {
        return Ok(Some(bounds.min));
    }
    let Some(start) = view.with_state(|state| state.subscription_start(group, topic)) else {
        return Ok(None);
    };
    let is_younger = *queue_id >= start.queue_count
        || view
            .store_time(topic, *queue_id, bounds.min)?
            .is_none_or(|oldest_ms| oldest_ms >= start.at_ms);
    Ok(match (is_younger, begins_at_end) {
        (true, _) => Some(bounds.min),
        (false, true) => {
            Some(view.offset_by_time(topic, *queue_id, start.at_ms, Boundary::Lower)?)
        }
        (false, false) => None,
    })
}

/// The offset that the next message gets.
pub async fn max(member: &Member, queue: &GetMaxOffsetHeader) -> Result<i64, Failure> {
    member.read_barrier().await?;
    Ok(member.view.max_offset(&queue.topic, queue.queue_id))
}

/// Returns the offset of the oldest retained message.
pub async fn min(member: &Member, queue: &QueueHeader) -> Result<i64, Failure> {
    member.read_barrier().await?;
    Ok(member.view.min_offset(&queue.topic, queue.queue_id)?)
}

/// The offset for a store time.
pub async fn search_by_time(member: &Member, asked: &SearchOffsetHeader) -> Result<i64, Failure> {
    let boundary = match asked.boundary() {
        header::Boundary::Lower => Boundary::Lower,
        header::Boundary::Upper => Boundary::Upper,
    };
    member.read_barrier().await?;
    Ok(member.view.offset_by_time(&asked.topic, asked.queue_id, asked.timestamp, boundary)?)
}

/// Returns the store time of the oldest retained message, or -1 if there is none.
pub async fn earliest_time_ms(member: &Member, queue: &QueueHeader) -> Result<i64, Failure> {
    member.read_barrier().await?;
    let first = member.view.min_offset(&queue.topic, queue.queue_id)?;
    Ok(store_time_ms(&member.view, &queue.topic, queue.queue_id, first)?.unwrap_or(-1))
}

/// The store time of a message, if it is still kept.
pub fn store_time_ms(
    view: &GroupView,
    topic: &str,
    queue_id: i32,
    offset: i64,
) -> Result<Option<i64>, Failure> {
    Ok(view.store_time(topic, queue_id, offset)?)
}
