//! The state machine of a validated pull.
//!
//! Each function returns the next [`Step`], and only [`run`] acts on it. A pull that finds messages at once is answered
//! on the task that reads its connection.
//!
//! Invariant: every response contains the queue's bounds and a next offset that is safe to commit. A successful
//! response always contains messages. A waiting pull holds no messages in memory.

use std::future::ready;
use std::sync::Arc;

use raftmq_protocol::code::response;
use raftmq_protocol::record;
use raftmq_state_machine::{FetchLimits, FetchResult, FetchStatus, GroupView};
use tokio::time::{Instant, sleep_until};

use crate::clients::Clients;
use crate::clients::filter::Filter;
use crate::clients::shedding::sheds_clients;
use crate::consume::catch_up::Reader;
use crate::consume::long_polling::{Parked, Reason, Woken};
use crate::consume::parked_pull::Pull;
use crate::consume::{Consuming, offsets, paced_fetch};
use crate::group_address::{GroupAddress, check_staying};
use crate::member::{Member, repair_wait};
use crate::policy::restored::offset_after_restore;
use crate::request::answer::{Failure, refuse};
use crate::request::long_names;

/// Maximum number of messages whose properties one pull scans. A new request costs as much as scanning a few hundred,
/// so this exceeds the limit for tag filters.
const EXAMINED_MAX: usize = 3_200;

/// What happens to a pull next.
pub(super) enum Step {
    /// Read the queue, if there is memory for a response.
    Fetch,
    /// Like `Fetch`, for a pull that may not be parked again.
    FetchLast,
    /// Long polling: wait until a message arrives, or until this deadline.
    Park(Instant),
    /// Continue on a task of its own after a short wait.
    Await(Event),
    Respond(i32, FetchResult),
    Fail(Failure),
}

/// What a pull may have to wait for, other than messages.
pub(super) enum Event {
    /// Memory for the response, which is short when other clients read too slowly.
    Room,
    /// The time slot of a throttled disk read. Read-ahead runs meanwhile.
    Turn(Instant),
    /// The repair of the corrupt entry that holds the first message.
    Repair,
    /// Proof that this member still leads, before it answers that an offset is beyond the end.
    Leadership,
}

/// The result of reading a queue.
enum Read {
    Response(i32, FetchResult),
    /// There are no messages, or none up to the queue's end matches the filter.
    AtEnd(FetchResult),
    BeyondEnd(FetchResult),
    Throttled(Instant),
}

/// Advances a pull until it is answered or has to wait.
pub(super) fn run(consuming: &Arc<Consuming>, mut pull: Pull, mut step: Step) {
    loop {
        step = match step {
            Step::Fetch if pull.responder.is_congested() => {
                retry_immediately(&consuming.member, &pull)
            }
            Step::Fetch => match pull.responder.room() {
                Some(bytes) => {
                    after_read(&consuming.clients, read(consuming, &pull, bytes), &mut pull)
                }
                None => Step::Await(Event::Room),
            },
            Step::FetchLast => after_parking(&consuming.group_address, &mut pull),
            Step::Park(deadline) => {
                let Some(rejected) = park(consuming, pull, deadline) else { return };
                pull = rejected;
                Step::FetchLast
            }
            Step::Await(event) => {
                let consuming = consuming.clone();
                tokio::spawn(async move {
                    let step = after_event(&consuming, event, &mut pull).await;
                    run(&consuming, pull, step);
                });
                return;
            }
            Step::Respond(code, fetched) => return respond(consuming, pull, code, &fetched),
            Step::Fail(failure) => return refuse(pull.responder, &failure),
        };
    }
}

/// Answers woken pulls, or parks them again.
pub async fn answer_woken(consuming: Arc<Consuming>) {
    loop {
        for Woken { parked, reason } in consuming.long_polling.woken().await {
            let step = match reason {
                Reason::Arrived => Step::Fetch,
                Reason::Deadline | Reason::Released => Step::FetchLast,
            };
            run(&consuming, parked.pull, step);
        }
    }
}

fn after_read(clients: &Clients, read: Result<Read, Failure>, pull: &mut Pull) -> Step {
    let fetched = match read {
        Err(failure) if failure.awaits_repair => return Step::Await(Event::Repair),
        Err(failure) => return Step::Fail(failure),
        Ok(Read::Response(code, fetched)) => return Step::Respond(code, fetched),
        Ok(Read::Throttled(turn)) => return Step::Await(Event::Turn(turn)),
        // After an empty response the consumer would pull here again at once.
        Ok(_) if pull.deadline.is_some() && sheds_clients(clients) => {
            let remark = "this member is cut off or stopping; pull at another";
            return Step::Fail(Failure::unavailable(remark));
        }
        Ok(Read::BeyondEnd(_)) if clients.member.serving() => {
            return Step::Await(Event::Leadership);
        }
        Ok(Read::BeyondEnd(fetched)) => fetched,
        Ok(Read::AtEnd(fetched)) => {
            // Do not rescan messages that the filter has rejected.
            pull.offset = pull.offset.max(fetched.next_begin_offset);
            fetched
        }
    };
    match pull.deadline {
        Some(deadline) if !clients.member.is_stopping() => Step::Park(deadline),
        _ => no_messages(pull, fetched),
    }
}

fn after_parking(group_address: &GroupAddress, pull: &mut Pull) -> Step {
    pull.deadline = None;
    match check_staying(group_address) {
        Err(failure) => Step::Fail(failure),
        Ok(())
            if group_address.member.view.topic(&pull.topic).is_none()
                && group_address.member.serving() =>
        {
            Step::Fail(Failure::no_topic(&pull.topic))
        }
        Ok(()) => Step::Fetch,
    }
}

async fn after_event(consuming: &Consuming, event: Event, pull: &mut Pull) -> Step {
    let member = &consuming.member;
    match event {
        Event::Room => {
            if pull.responder.until_room().await.is_none() {
                return retry_immediately(member, pull);
            }
        }
        Event::Turn(turn) => {
            pull.reader = Reader::HasWaited;
            sleep_until(turn).await;
        }
        Event::Repair => {
            pull.reader = Reader::HasWaited;
            // Only a probe: the memory available for the response is known only after the wait.
            let probe = || ready(read(consuming, pull, usize::MAX).map(drop));
            if let Err(failure) = repair_wait::retry(probe).await {
                return Step::Fail(failure);
            }
        }
        Event::Leadership => {
            let leads = member.read_barrier().await.is_ok();
            pull.deadline = None;
            return match read(consuming, pull, usize::MAX) {
                Ok(Read::BeyondEnd(fetched)) if leads => offset_moved(member, pull, fetched),
                Ok(Read::BeyondEnd(fetched)) => no_messages(pull, fetched),
                other => after_read(&consuming.clients, other, pull),
            };
        }
    }
    match offsets::pending_reset(consuming, &pull.key()) {
        // An operator has reset the group meanwhile. The client learns the new offset with its next pull.
        Some(offset) if offset != pull.requested_offset => retry_immediately(member, pull),
        _ => Step::Fetch,
    }
}

/// Searches for messages of up to `bytes_max` bytes, but returns at least one message.
fn read(consuming: &Consuming, pull: &Pull, bytes_max: usize) -> Result<Read, Failure> {
    let Pull { topic, queue_id, offset, limits, .. } = pull;
    let scanned = match &pull.filter {
        Filter::Properties(_) => EXAMINED_MAX,
        Filter::All | Filter::Tags(_) => limits.scanned,
    };
    let limits = FetchLimits { bytes: limits.bytes.min(bytes_max), scanned, ..*limits };
    let place = (&**topic, *queue_id, *offset);
    let mut fetched = match paced_fetch::fetch(consuming, place, limits, &pull.filter, pull.reader)?
    {
        Ok(fetched) => fetched,
        Err(turn) => return Ok(Read::Throttled(turn)),
    };
    let principal =
        pull.admitted.consumer_now(&consuming.access, pull.code, (&pull.traffic.group, topic))?;
    if fetched.status == FetchStatus::Found && principal.checks_each_message_of(topic) {
        fetched.records = consuming.access.readable(&principal, topic, fetched.records)?;
        fetched.message_count = record::records(&fetched.records).count();
        if fetched.message_count == 0 {
            fetched.status = FetchStatus::NoMatchedMessage;
        }
    }
    Ok(match fetched.status {
        FetchStatus::Found => Read::Response(response::SUCCESS, fetched),
        FetchStatus::NoMatchedMessage if fetched.next_begin_offset == fetched.max_offset => {
            Read::AtEnd(fetched)
        }
        FetchStatus::NoMatchedMessage | FetchStatus::MessageWasRemoving | FetchStatus::NotYet => {
            Read::Response(response::PULL_RETRY_IMMEDIATELY, fetched)
        }
        FetchStatus::OffsetTooSmall | FetchStatus::OffsetReset => {
            Read::Response(response::PULL_OFFSET_MOVED, fetched)
        }
        FetchStatus::OffsetOverflowOne => Read::AtEnd(fetched),
        FetchStatus::OffsetOverflowBadly => Read::BeyondEnd(fetched),
        FetchStatus::NoMatchedLogicQueue | FetchStatus::NoMessageInQueue => match pull.offset {
            0 => Read::AtEnd(fetched),
            offset if offset < 0 => Read::Response(response::PULL_OFFSET_MOVED, fetched),
            _ => Read::BeyondEnd(fetched),
        },
    })
}

/// Parks a pull, or returns it if no more pulls are accepted.
fn park(consuming: &Consuming, pull: Pull, deadline: Instant) -> Option<Pull> {
    let (topic, queue_id, offset) = (pull.topic.clone(), pull.queue_id, pull.offset);
    let connection_id = pull.connection_id;
    let parked = Parked { topic: topic.clone(), queue_id, offset, deadline, connection_id, pull };
    if let Err(rejected) = consuming.long_polling.park(parked) {
        return Some(rejected.pull);
    }
    // A message may have arrived before the pull was parked, without waking it.
    let max_offset = consuming.member.view.max_offset(&topic, queue_id);
    if max_offset > offset {
        consuming.long_polling.arrived(&topic, queue_id, max_offset);
    } else if max_offset < offset && consuming.member.serving() {
        // This member has begun to lead meanwhile.
        consuming.long_polling.release_all();
    }
    None
}

/// An empty response, so that no more messages are buffered for a client that parks many pulls and does not read the
/// responses.
fn retry_immediately(member: &Member, pull: &Pull) -> Step {
    let later = without_messages(&member.view, pull, FetchStatus::NoMatchedMessage, pull.offset);
    Step::Respond(response::PULL_RETRY_IMMEDIATELY, later)
}

/// Redirects a consumer to the offset to which an operator reset its group.
pub(super) fn redirect_to_reset(member: &Member, pull: &Pull, offset: i64) -> Step {
    let moved = without_messages(&member.view, pull, FetchStatus::OffsetReset, offset);
    Step::Respond(response::PULL_OFFSET_MOVED, moved)
}

fn offset_moved(member: &Member, pull: &Pull, mut fetched: FetchResult) -> Step {
    let Pull { traffic, topic, queue_id, .. } = pull;
    let restored =
        offset_after_restore(&member.view, &member.replica, &traffic.group, topic, *queue_id);
    fetched.next_begin_offset = restored.unwrap_or(fetched.next_begin_offset);
    Step::Respond(response::PULL_OFFSET_MOVED, fetched)
}

fn no_messages(pull: &Pull, mut fetched: FetchResult) -> Step {
    // On a lagging member, only the client's own offset is sure not to rewind it. The client still advances past
    // messages that were filtered out.
    fetched.next_begin_offset = pull.offset;
    let code = if pull.offset > pull.requested_offset {
        response::PULL_RETRY_IMMEDIATELY
    } else {
        response::PULL_NOT_FOUND
    };
    Step::Respond(code, fetched)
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

fn respond(consuming: &Consuming, pull: Pull, code: i32, fetched: &FetchResult) {
    let member = &consuming.member;
    let stats = &member.stats;
    let records;
    let bodies = if code == response::SUCCESS {
        debug_assert!(!fetched.records.is_empty(), "a successful response has messages");
        debug_assert!(fetched.next_begin_offset > pull.offset, "a successful pull advances");
        stats.get_found.count(1, 0);
        let (messages, bytes) = (fetched.message_count, fetched.records.len());
        member.view.traffic().handed_out(&pull.traffic, messages, bytes);
        if member.serving() {
            consuming.pulled.note(&pull.traffic, pull.queue_id, fetched.next_begin_offset);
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
