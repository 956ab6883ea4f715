//! Delivers messages to POP consumers.
//!
//! A POP scans the topic's queues in rotation and then the retry topic's, or the other way round. One log entry records
//! the delivery of everything it finds.
//!
//! Invariant: the messages in a response are in flight under the receipt handles that the response contains.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::pin;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use raftmq_access::Principal;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::header::PopHeader;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::heartbeat::{EXPRESSION_TAG, SUBSCRIBE_ALL};
use raftmq_protocol::pop::{PoppedOffsets, PoppedTopic, ReceiptHandle};
use raftmq_protocol::properties::{self, POP_CK, TAGS};
use raftmq_protocol::record::{self, RecordView, records};
use raftmq_protocol::{light_queue, lite_topic, tags};
use raftmq_state_machine::state::{BatchId, Kind, PopMessages, State};
use raftmq_state_machine::{FetchLimits, FetchResult, FetchStatus};
use tokio::time::{Instant, sleep_until, timeout};

use super::claims::Claim;
use super::target::{Target, message_count};
use crate::access::auth::Admitted;
use crate::clients::filter::{Filter, check_allowed};
use crate::consume::catch_up::Reader;
use crate::consume::commits::OffsetKey;
use crate::consume::offsets::initial_offset;
use crate::consume::transfer_limit::transfer_bytes;
use crate::consume::{Consuming, paced_fetch, retry_owner};
use crate::member::disk::LogDisk;
use crate::member::forward::pop_hold;
use crate::request::answer::Failure;

/// The `initMode` of a group that starts at the latest offset.
pub(super) const INIT_AT_END: i32 = 1;

/// The messages delivered by a POP.
pub struct Popped {
    pub pop_time_ms: i64,
    /// The visibility timeout.
    pub invisible_ms: i64,
    /// How many messages the group has not been given yet.
    pub rest: i64,
    /// The messages of each queue.
    pub queues: Vec<PoppedOffsets>,
    /// The records of each queue.
    pub records: Vec<Bytes>,
    /// Whether the messages are consumed in order.
    pub in_order: bool,
    /// No messages were found, and the POP did not wait because the long-polling table is full.
    pub is_full: bool,
}

/// A pop that has passed all checks.
pub(super) struct CheckedPop<'a> {
    pub(super) asked: &'a PopHeader,
    pub(super) admitted: &'a Admitted,
    /// The request code.
    pub(super) code: i32,
    pub(super) filter: &'a Filter,
    pub(super) pop_time_ms: i64,
    pub(super) reader: Reader,
}

/// A POP's next step after scanning for messages.
pub(super) enum Next {
    /// Respond with the messages found, or long-poll.
    Settled,
    /// Scan again: the messages found were filtered out, or the group's offset changed meanwhile.
    TryAgain,
    /// The disk read is throttled until this time.
    NotBefore(Instant),
}

/// A claimed queue and the messages selected from it.
struct ClaimedQueue<'a> {
    claim: Claim<'a>,
    pop: PopMessages,
    offsets: PoppedOffsets,
    records: Bytes,
    /// Whether the queue has more messages after the selected ones.
    has_more: bool,
}

/// Pops messages. If there are none, long-polls for the requested time, or until the consumer is `gone`.
pub async fn pop(
    consuming: &Consuming,
    asked: &PopHeader,
    admitted: &Admitted,
    gone: impl Future<Output = ()>,
) -> Result<Popped, Failure> {
    let member = &consuming.member;
    let (group, topic, queue_id) = (&*asked.consumer_group, &*asked.topic, asked.queue_id);
    let target = Target { group, topic, queue_id, in_order: asked.order };
    target.check(member).await?;
    if member.view.is_light_queue(topic) {
        let remark = format!(
            "{topic} is a light queue: messages can only be pulled from it, or popped as a lite topic"
        );
        return Err(Failure::invalid(remark));
    }
    let (filter, count) = (check(&member.config, asked)?, message_count(asked.max_msg_nums)?);
    let (waiting_pops, deadline) =
        (&consuming.popping.waiting, Instant::now() + pop_hold(asked.poll_ms));
    let (mut gone, mut reader) = (pin!(gone), Reader::Waits);
    loop {
        let waiting = waiting_pops.enter(target.interest());
        let checked = CheckedPop {
            asked,
            admitted,
            code: request::POP_MESSAGE,
            filter: &filter,
            pop_time_ms: member.replica.now_ms(),
            reader,
        };
        let (mut popped, next) = match try_pop(consuming, target, &checked, count).await {
            Err(failure) if failure.code == response::NO_PERMISSION => {
                // The message that has woken this POP is left for another consumer of the group.
                drop(waiting);
                waiting_pops.wake_one(target.group, target.topic);
                return Err(failure);
            }
            outcome => outcome?,
        };
        let is_over = Instant::now() >= deadline || member.is_stopping() || !member.serving();
        match next {
            Next::NotBefore(turn) if !member.is_stopping() => {
                // Deregister while throttled, so that new messages wake another POP.
                drop(waiting);
                tokio::select! {
                    biased;
                    () = &mut gone => return Ok(popped),
                    () = sleep_until(turn) => {}
                }
                reader = Reader::HasWaited;
                continue;
            }
            Next::TryAgain if !is_over => {
                // The topic or the group may be gone.
                target.check(member).await?;
                continue;
            }
            _ => {}
        }
        if !popped.queues.is_empty() || is_over {
            if popped.rest > 0 && !popped.queues.is_empty() {
                waiting_pops.wake_one(target.group, target.topic);
            }
            return Ok(popped);
        }
        let Some(waiting) = waiting else {
            popped.is_full = true;
            return Ok(popped);
        };
        tokio::select! {
            biased;
            () = &mut gone => return Ok(popped),
            // Woken or timed out, the loop scans once more.
            _ = timeout(target.patience(member, deadline), waiting.woken()) => {}
        }
    }
}

/// Pops the messages available now, if any, without long polling.
async fn try_pop(
    consuming: &Consuming,
    target: Target<'_>,
    checked: &CheckedPop<'_>,
    left: usize,
) -> Result<(Popped, Next), Failure> {
    let mut queues = target.queues_in_turn(consuming);
    consuming.member.view.with_state(|state| queues.omit_consumed(state, target.group));
    let queues = queues.iter().map(|(kind, topic, queue_id)| {
        let (group, topic) = (target.group.to_owned(), topic.to_owned());
        (kind, OffsetKey { group, topic, queue_id })
    });
    let (handed_out, mut next) = take_from(consuming, checked, queues, left).await?;
    let (queues, records) = handed_out.into_iter().unzip();
    let popped = Popped {
        pop_time_ms: checked.pop_time_ms,
        invisible_ms: checked.asked.invisible_ms,
        rest: target.rest(&consuming.member),
        queues,
        records,
        in_order: target.in_order,
        is_full: false,
    };
    if matches!(next, Next::TryAgain) && popped.rest == 0 {
        next = Next::Settled;
    }
    Ok((popped, next))
}

/// Pops the messages available now from `queues`, in that order.
pub(super) async fn take_from(
    consuming: &Consuming,
    checked: &CheckedPop<'_>,
    queues: impl Iterator<Item = (PoppedTopic, OffsetKey)>,
    mut left: usize,
) -> Result<(Vec<(PoppedOffsets, Bytes)>, Next), Failure> {
    let (mut taken, mut bytes_left) = (Vec::new(), consuming.member.config.max_transfer_bytes);
    let (mut next, mut damage) = (Next::Settled, None);
    for (kind, key) in queues {
        if left == 0 || bytes_left == 0 {
            break;
        }
        let queue_bytes = bytes_left.min(transfer_bytes(&consuming.member.config, left));
        let limits = FetchLimits::of_pull(left, queue_bytes);
        let reader = if taken.is_empty() { checked.reader } else { Reader::CannotWait };
        let found = match take(consuming, checked, kind, key, limits, reader).await {
            // The other queues do not wait for the repair.
            Err(failure) if failure.awaits_repair => {
                damage = Some(failure);
                continue;
            }
            found => found?,
        };
        match found {
            Ok(None) => {}
            Ok(Some(queue)) => {
                left -= queue.offsets.offsets.len();
                bytes_left = bytes_left.saturating_sub(queue.records.len());
                taken.push(queue);
            }
            Err(turn) => {
                // If the POP already has messages, leave the throttled ones to the next POP.
                if taken.is_empty() {
                    next = Next::NotBefore(turn);
                }
                break;
            }
        }
    }
    let has_proposed = !taken.is_empty();
    if let Some(failure) = damage.filter(|_| !has_proposed && matches!(next, Next::Settled)) {
        return Err(failure);
    }
    let handed_out = hand_out(consuming, taken).await?;
    if has_proposed && handed_out.is_empty() {
        next = Next::TryAgain;
    }
    Ok((handed_out, next))
}

/// Validates the POP-specific fields, and returns the filter.
fn check(config: &BrokerConfig, asked: &PopHeader) -> Result<Filter, Failure> {
    if asked.invisible_ms < 0 {
        let remark = format!("invisibleTime is {}, but must not be negative", asked.invisible_ms);
        return Err(Failure::invalid(remark));
    }
    let expression = asked.expression.as_deref().filter(|text| !text.is_empty());
    let kind = asked.expression_type.as_deref().filter(|text| !text.is_empty());
    let kind = kind.filter(|_| expression.is_some()).unwrap_or(EXPRESSION_TAG);
    check_allowed(config, kind)?;
    Ok(Filter::parse(kind, expression.unwrap_or(SUBSCRIBE_ALL))?)
}

/// Claims a queue and selects its next messages. Returns `None` if there is nothing to do or another POP holds the
/// claim. If the disk read is throttled, returns the time to retry at.
async fn take<'a>(
    consuming: &'a Consuming,
    checked: &CheckedPop<'_>,
    kind: PoppedTopic,
    key: OffsetKey,
    limits: FetchLimits,
    reader: Reader,
) -> Result<Result<Option<ClaimedQueue<'a>>, Instant>, Failure> {
    let member = &consuming.member;
    let claimed = consuming.popping.claims.claim(key);
    let Some((claim, forecast)) = claimed else { return Ok(Ok(None)) };
    let OffsetKey { group, topic, queue_id } = &claim.key;
    if consuming.commits.unsettled(&claim.key) {
        // The group has just consumed by pull: wait until its pending offset commit is applied.
        consuming.commits.settled(Some(&claim.key)).await;
    }
    let attempt_id =
        checked.asked.order.then(|| checked.asked.attempt_id.clone().unwrap_or_default());
    let proposed = forecast.map_or(0, |forecast| forecast.messages);
    let (applied, is_blocked) = member.view.with_state(|state| {
        let offset = state.offsets().get(group, topic, *queue_id);
        let in_flight = state.popped().message_count(group, topic, *queue_id) + proposed;
        let is_full = in_flight >= member.config.pop_in_flight_max;
        (offset, is_full || awaits_ordered_ack(state, &claim.key, checked, attempt_id.as_deref()))
    });
    if is_blocked {
        return Ok(Ok(None));
    }
    let committed = forecast.map(|forecast| forecast.offset).or(applied);
    let bounds = member.view.bounds(topic, *queue_id)?;
    let begin = match committed {
        Some(offset) => offset.clamp(bounds.min, bounds.max),
        None if kind == PoppedTopic::Retry || checked.asked.init_mode != INIT_AT_END => bounds.min,
        None => initial_offset(consuming, &claim.key, true)?.unwrap_or(bounds.max),
    };
    let place = (&**topic, *queue_id, begin);
    let fetched = match paced_fetch::fetch(consuming, place, limits, checked.filter, reader)? {
        Ok(fetched) => fetched,
        Err(turn) => return Ok(Err(turn)),
    };
    let until = match fetched.status {
        FetchStatus::Found | FetchStatus::NoMatchedMessage => fetched.next_begin_offset,
        _ => begin,
    };
    let Some(records) = deliverable(consuming, checked, kind, fetched)? else {
        return Ok(Ok(None));
    };
    if is_about_to_be_deleted(&member.disk, &records) {
        return Ok(Ok(None));
    }
    let offsets = offsets(&records, topic);
    if committed == Some(until) && offsets.is_empty() {
        return Ok(Ok(None));
    }
    let start_offset = offsets.first().copied().unwrap_or(until);
    let distance = |offset: &i64| u32::try_from(offset - start_offset).unwrap_or(u32::MAX);
    let pop = PopMessages {
        group: group.clone(),
        topic: topic.clone(),
        queue_id: *queue_id,
        from: committed,
        // For an ordered POP, the offset advances only on ack.
        until: if checked.asked.order { start_offset } else { until },
        pop_time_ms: checked.pop_time_ms,
        invisible_ms: checked.asked.invisible_ms,
        start_offset,
        distances: offsets.iter().map(distance).collect(),
        attempt_id,
    };
    let (queue_id, attempts) = (*queue_id, Vec::new());
    let offsets = PoppedOffsets { topic: kind, queue_id, start_offset, offsets, attempts };
    let records = match kind {
        PoppedTopic::Normal => records,
        PoppedTopic::Retry => renamed(&member.config, &records, &checked.asked.topic, &pop),
    };
    Ok(Ok(Some(ClaimedQueue { claim, pop, offsets, records, has_more: until < bounds.max })))
}

/// Returns whether an ordered POP of another attempt still holds the queue.
fn awaits_ordered_ack(
    state: &State,
    key: &OffsetKey,
    checked: &CheckedPop<'_>,
    attempt_id: Option<&str>,
) -> bool {
    state.popped().in_order(&key.group, &key.topic, key.queue_id).is_some_and(|popped| {
        let is_repeated = attempt_id.is_some_and(|id| popped.is_repeated_by(id));
        popped.visible_at_ms() > checked.pop_time_ms && !is_repeated
    })
}

/// Returns the fetched records that are meant for this consumer, or `None` if it must leave the queue alone. Fails if
/// the consumer has lost its rights. Nothing of the POP is proposed yet, so its messages stay visible.
fn deliverable(
    consuming: &Consuming,
    checked: &CheckedPop<'_>,
    kind: PoppedTopic,
    fetched: FetchResult,
) -> Result<Option<Bytes>, Failure> {
    let (group, topic) = (&*checked.asked.consumer_group, &*checked.asked.topic);
    let principal =
        checked.admitted.consumer_now(&consuming.access, checked.code, (group, topic))?;
    if fetched.status != FetchStatus::Found {
        return Ok(Some(Bytes::new()));
    }
    // Lite topics hold only messages of their parent topic.
    let is_lite = checked.code == request::POP_LITE_MESSAGE;
    let principal = if is_lite { Principal::UNRESTRICTED } else { principal };
    let own = own_copies((group, topic), kind, fetched.records);
    match consuming.access.readable(&principal, topic, own) {
        // A denied retry stays, and does not block the topic's own queues.
        Err(_) if kind == PoppedTopic::Retry => Ok(None),
        own => Ok(Some(with_named_tags(checked, own?))),
    }
}

/// Drops messages whose tag matches a subscribed one only by hash collision. gRPC clients do not re-check tags.
fn with_named_tags(checked: &CheckedPop<'_>, stored: Bytes) -> Bytes {
    let (Filter::Tags(_), Some(expression)) = (checked.filter, &checked.asked.expression) else {
        return stored;
    };
    let named: BTreeSet<&str> = tags::split_expression(expression).collect();
    only(stored, |record| record.property(TAGS).is_some_and(|tag| named.contains(tag)))
}

/// Drops other groups' retry messages from a shared retry topic's records.
pub(super) fn own_copies((group, topic): (&str, &str), kind: PoppedTopic, stored: Bytes) -> Bytes {
    if kind == PoppedTopic::Normal && !retry_owner::may_be_shared(group, topic) {
        return stored;
    }
    only(stored, |record| !retry_owner::is_foreign(record, group, topic))
}

fn only(stored: Bytes, is_kept: impl Fn(&RecordView<'_>) -> bool) -> Bytes {
    if records(&stored).map_while(Result::ok).all(|record| is_kept(&record)) {
        return stored;
    }
    let kept = records(&stored).map_while(Result::ok).filter(is_kept);
    Vec::from_iter(kept.map(|record| record.bytes)).concat().into()
}

/// Returns whether retention is about to delete the first of these records. Retention waits for unacked messages, so a
/// consumer lagging this far could block it until the disk is full.
fn is_about_to_be_deleted(disk: &LogDisk, stored: &[u8]) -> bool {
    let below = disk.leaving_below().0;
    let first = || records(stored).next().and_then(Result::ok);
    below > 0 && first().is_some_and(|record| record.physical_offset.cast_unsigned() < below)
}

/// The offset of each record in a queue of `topic`.
fn offsets(mut stored: &[u8], topic: &str) -> Vec<i64> {
    if light_queue::is_light(topic) {
        // A record's offset field is for its own topic's queue. Its light queue offsets are in its properties.
        let records = records(stored).map_while(Result::ok);
        return records.filter_map(|one| light_queue::offset_in(one.properties, topic)).collect();
    }
    let mut offsets = Vec::new();
    while let Some((_, offset, bytes)) = record::place_of(stored).filter(|place| place.2 > 0) {
        offsets.push(offset);
        stored = stored.get(bytes..).unwrap_or_default();
    }
    offsets
}

/// Rewrites retry messages to carry the topic that the consumer requested. Only the receipt handle says where a message
/// is stored.
fn renamed(config: &BrokerConfig, stored: &Bytes, topic: &str, pop: &PopMessages) -> Bytes {
    let mut out = BytesMut::with_capacity(stored.len() + stored.len() / 4);
    for record in records(stored).map_while(Result::ok) {
        let handle = ReceiptHandle {
            start_offset: pop.start_offset,
            pop_time_ms: pop.pop_time_ms,
            invisible_ms: pop.invisible_ms,
            revive_queue_id: 0,
            topic: PoppedTopic::Retry,
            broker_name: config.broker_name.clone(),
            queue_id: pop.queue_id,
            queue_offset: Some(record.queue_offset),
        };
        let properties = properties::with(record.properties, POP_CK, &handle.to_string());
        let mut parts = record.parts();
        (parts.topic, parts.properties) = (topic, &properties);
        match parts.check() {
            Ok(()) => parts.encode(&mut out),
            // The receipt handle does not fit in the properties. Clients then derive it from the topic name.
            Err(_) => out.extend_from_slice(record.bytes),
        }
    }
    out.freeze()
}

/// Records the deliveries in the log. Returns the messages that are now in flight.
async fn hand_out(
    consuming: &Consuming,
    mut taken: Vec<ClaimedQueue<'_>>,
) -> Result<Vec<(PoppedOffsets, Bytes)>, Failure> {
    let member = &consuming.member;
    // All commands are proposed together, so that they share one entry.
    let proposed: Vec<_> = taken
        .iter_mut()
        .map(|ClaimedQueue { claim, pop, has_more, .. }| {
            let outcome = member.propose(Kind::PopMessages(pop.clone()).into());
            // An ordered POP keeps its claim: whether the next one may proceed is known only once the entry is applied.
            if pop.attempt_id.is_none() {
                claim.proposed(pop.until, pop.distances.len());
                // Wake the next POP now, so that it can share the entry. Woken after the commit, each would need its
                // own fsync.
                if *has_more {
                    consuming.popping.waiting.wake_one(&pop.group, &pop.topic);
                }
            }
            outcome
        })
        .collect();
    let mut refused = None;
    let mut out = Vec::new();
    for (outcome, ClaimedQueue { claim, pop, mut offsets, records, .. }) in
        join_all(proposed).await.into_iter().zip(taken)
    {
        if let Err(refusal) = outcome {
            claim.failed();
            refused = Some(refusal);
            continue;
        }
        let OffsetKey { group, topic, queue_id } = &claim.key;
        let id = BatchId { pop_time_ms: pop.pop_time_ms, start_offset: pop.start_offset };
        // A pull consumer or an operator may have changed the group's offset meanwhile.
        let is_in_flight = member.view.with_state(|state| {
            let in_order = state.popped().in_order(group, topic, *queue_id);
            if let Some(popped) = in_order.filter(|popped| popped.id == id) {
                offsets.attempts = popped.attempts().map(|(_, attempts)| attempts).collect();
                return true;
            }
            state.popped().batch(group, topic, *queue_id, id).is_some()
        });
        if offsets.offsets.is_empty() {
            continue;
        }
        if is_in_flight {
            let traffic = member.view.traffic();
            let (messages, bytes) = (offsets.offsets.len(), records.len());
            let counted_topic = lite_topic::parts(topic).map_or(&**topic, |(parent, _)| parent);
            traffic.handed_out(&traffic.of_group(group, counted_topic), messages, bytes);
            out.push((offsets, records));
        } else {
            claim.failed();
        }
    }
    match refused {
        // Messages whose proposal has an unknown outcome are redelivered after their visibility timeout.
        Some(refusal) if out.is_empty() => Err(refusal.into()),
        _ => Ok(out),
    }
}
