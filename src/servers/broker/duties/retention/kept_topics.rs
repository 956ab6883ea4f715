//! Per-topic retention and compaction on the leader: expires messages early, or rewrites them so that they outlive the
//! log's retention.
//!
//! Invariant: retention deletes a segment only after all its live messages were rewritten, and no topic gains a
//! retention rule in between.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use raft_log::{Position, Term};
use raftmq_base::log_throttle::LogThrottle;
use raftmq_state_machine::state::{Expire, Kind, TopicRules};
use raftmq_state_machine::{Boundary, GroupView, Guard, Keeps, KeyTable, Rewrite, Write};
use tokio::sync::MutexGuard;
use tokio::time::{Duration, Instant, sleep, sleep_until};

use super::Retention;
use super::pins::unacked_blocking_expiry;
use crate::consume::catch_up::CatchUp;
use crate::member::propose::WritePermit;
use crate::member::{Member, repair_wait};
use crate::policy::WritePolicy;
use crate::policy::retention_hold::expired_until_ms;
use crate::policy::retention_time::reserved_ms;
use crate::request::answer::Failure;
use crate::static_topics;

/// The interval at which new keys of compacted topics are read.
const READ_PERIOD: Duration = Duration::from_millis(200);
/// Minimum size of a throttled read. A shorter read has reached the end of its queue.
const PACED_BYTES_MIN: usize = 64 << 10;
/// Read rate limit for rewriting messages under a light send load. Far below the consumers' limit, because every member
/// writes and indexes the messages again.
const REWRITE_BYTES_PER_SECOND: u64 = 16 << 20;
/// If rewritten messages take more than this many eighths of the log, deleting segments frees no space.
const EIGHTHS_MAX: u64 = 7;

/// What the leader keeps between two rewrites of live messages.
#[derive(Default)]
pub struct Rewrites {
    warned: Mutex<LogThrottle>,
    turns: OnceLock<CatchUp>,
}

/// The ids of the queues of a topic that have had messages.
pub(super) fn queue_ids(view: &GroupView, topic: &str) -> std::ops::Range<i32> {
    let count = view
        .with_state(|state| state.topics().get(topic).map_or(0, |it| it.queues.as_slice().len()));
    0..i32::try_from(count).unwrap_or(i32::MAX)
}

/// Reads the keys of compacted topics while this member leads in that term.
pub async fn follow_keys(retention: Arc<Retention>, term: Term) {
    let member = &retention.member;
    while member.leads_in(term) {
        for (topic, _) in member.view.all_rules().iter().filter(|(_, rules)| rules.is_compacted) {
            if let Err(failure) = read_keys(&retention, topic, term).await {
                tracing::debug!(%topic, failure.remark, "keys are read again later");
            }
        }
        sleep(READ_PERIOD).await;
        retention.policy.kept_topics.drop_unused_tables(member);
    }
    retention.policy.kept_topics.drop_unused_tables(member);
}

/// Updates a topic's key table to the current end of each queue.
async fn read_keys(retention: &Retention, topic: &Arc<str>, term: Term) -> Result<(), Failure> {
    let member = &retention.member;
    for queue_id in queue_ids(&member.view, topic) {
        let until = member.view.max_offset(topic, queue_id);
        let read_on = |table: &mut KeyTable| table.read_on(&member.view, (topic, queue_id), until);
        let step =
            || Ok(retention.policy.kept_topics.with_table(member, (topic, term), read_on)??);
        while let Some(bytes) = repair_wait::retry(|| ready(step())).await? {
            pace(&member.view, &retention.catch_up, bytes).await;
        }
    }
    Ok(())
}

/// Throttles after a read, so that sends are not starved.
async fn pace(view: &GroupView, turns: &CatchUp, bytes: usize) {
    let sent = view.traffic().put.totals();
    let turn = (bytes >= PACED_BYTES_MIN).then(|| turns.turn(Instant::now(), sent, bytes, true));
    match turn.flatten() {
        Some(turn) => sleep_until(turn).await,
        None => tokio::task::yield_now().await,
    }
}

/// Expires messages past their topic's retention time, and looks after the moved queues of static topics, while this
/// member leads in `term`.
pub async fn expire(retention: Arc<Retention>, term: Term) {
    let member = &retention.member;
    while member.leads_in(term) {
        for (topic, rules) in member.view.all_rules() {
            let mut outcome = expire_topic(&retention.policy, &topic).await;
            if rules.mapping.is_some() {
                outcome = outcome
                    .and(static_topics::begin_moved_queues(&retention.static_topics, &topic).await)
                    .and(static_topics::shorten_lists(&retention.static_topics, &topic).await);
            }
            if let Err(failure) = outcome {
                tracing::debug!(%topic, failure.remark, "topic retention will be retried");
            }
        }
        sleep(Duration::from_millis(member.config.clean_resource_interval_ms)).await;
    }
}

async fn expire_topic(policy: &WritePolicy, topic: &str) -> Result<(), Failure> {
    let member = &policy.member;
    let _turn = policy.kept_topics.turn.lock().await;
    let (known, rules) = (member.view.topic(topic), member.view.rules(topic));
    let Some((known, reserve_ms)) = known.zip(rules.and_then(|rules| rules.reserve_ms)) else {
        return Ok(());
    };
    let now_ms = member.replica.now_ms();
    let oldest_ms = expired_until_ms(member, reserve_ms);
    let (mut offsets, mut popped) = (BTreeMap::new(), None);
    for queue_id in queue_ids(&member.view, topic) {
        let min = member.view.min_offset(topic, queue_id)?;
        if member
            .view
            .store_time(topic, queue_id, min)?
            .is_none_or(|first_ms| first_ms >= oldest_ms)
        {
            continue;
        }
        let first_young =
            member.view.offset_by_time(topic, queue_id, oldest_ms, Boundary::Lower)?;
        let popped = popped.get_or_insert_with(|| {
            member.view.with_state(|state| unacked_blocking_expiry(state, now_ms))
        });
        let popped = popped.get(&(topic.to_owned(), queue_id)).into_iter().flatten().copied();
        let first = popped.filter(|offset| *offset >= min).fold(first_young, i64::min);
        offsets.extend((first > min).then_some((queue_id, first)));
    }
    if !offsets.is_empty() {
        let expire =
            Expire { topic: topic.to_owned(), created_position: known.created_position.0, offsets };
        member.propose(Kind::Expire(expire).into()).await?;
    }
    Ok(())
}

/// Returns the topics that are compacted, or have a longer retention than the log.
pub(super) fn long_lived_topics(member: &Member) -> BTreeMap<Arc<str>, Arc<TopicRules>> {
    let log_ms = reserved_ms(member.settings().file_reserved_time_hours);
    let mut topics = member.view.all_rules();
    topics.retain(|_, rules| rules.is_compacted || rules.reserve_ms.is_some_and(|ms| ms > log_ms));
    topics
}

/// Rewrites the live messages below `position`. Returns the position up to which the log may be deleted while the guard
/// is held. Stops early after rewriting a segment's worth, because a full disk has no space for more.
pub async fn rewrite_below(
    retention: &Retention,
    position: Position,
) -> Option<(Position, MutexGuard<'_, ()>)> {
    let member = &retention.member;
    let rewritten = async {
        inject_bug!(RetainsBeforeCarry => return Ok((position, retention.policy.kept_topics.turn.lock().await)));
        let (term, segment_bytes) =
            (member.status.borrow().term, member.config.mapped_file_size_commit_log);
        check_rewrite_frees_space(&retention.policy, 0)?;
        let (mut reached, mut bytes) = (member.view.min_position(), 0);
        while reached < position && bytes < segment_bytes {
            reached = position.min(Position((reached.0 + 1).next_multiple_of(segment_bytes)));
            bytes += rewrite_topics(retention, reached, term).await?;
        }
        let turn = retention.policy.kept_topics.turn.lock().await;
        // Second pass under the lock: a topic may have gained a retention rule meanwhile.
        rewrite_topics(retention, reached, term).await?;
        Ok::<_, Failure>((reached.min(position), turn))
    };
    let tell = |failure: &Failure| {
        if !failure.not_leader && retention.rewrites.warned.lock().is_due("rewrite".to_owned()) {
            tracing::warn!(%position, reason = failure.remark, "retention is blocked by long-lived topics");
        }
    };
    rewritten.await.inspect_err(tell).ok()
}

/// Fails if rewriting would free almost no space, because the topics' rewritten messages plus `other_bytes` fill most
/// of the log.
pub(super) fn check_rewrite_frees_space(
    policy: &WritePolicy,
    other_bytes: u64,
) -> Result<(), Failure> {
    let member = &policy.member;
    let live = policy.kept_topics.sizes();
    let kept_bytes = long_lived_topics(member).into_keys().map(|topic| {
        let rewritten = member.view.with_state(|state| state.kept_queues().rewritten_bytes(&topic));
        live.get(&topic).map_or(rewritten, |(_, live_bytes)| rewritten.min(*live_bytes))
    });
    let log_bytes = member.view.max_position().0.saturating_sub(member.view.min_position().0);
    match (other_bytes + kept_bytes.sum::<u64>()) / EIGHTHS_MAX > log_bytes / 8 {
        true => Err(Failure::unavailable(
            "live messages fill the log; if the disk fills, shorten reserve.time or delete keys",
        )),
        false => Ok(()),
    }
}

/// Rewrites the live messages below `below` for all long-lived topics. Returns the bytes rewritten.
async fn rewrite_topics(
    retention: &Retention,
    below: Position,
    term: Term,
) -> Result<u64, Failure> {
    let mut bytes = 0;
    for (topic, rules) in long_lived_topics(&retention.member) {
        if rules.is_compacted {
            read_keys(retention, &topic, term).await?;
        }
        for queue_id in queue_ids(&retention.member.view, &topic) {
            bytes += rewrite_queue(
                retention,
                (&topic, queue_id),
                rules.is_compacted.then_some(term),
                below,
            )
            .await?;
        }
    }
    Ok(bytes)
}

/// Rewrites one queue's live messages. `compacted_in` is the term of the key table, if the topic is compacted.
async fn rewrite_queue(
    retention: &Retention,
    (topic, queue_id): (&Arc<str>, i32),
    compacted_in: Option<Term>,
    below: Position,
) -> Result<u64, Failure> {
    let member = &retention.member;
    let deleted_before_ms =
        member.replica.now_ms().saturating_sub(member.settings().compaction_deletion_reserved_ms);
    let read = |offset| {
        let next =
            |keeps: Keeps<'_>| member.view.next_carried((topic, queue_id), offset, below, keeps);
        let Some(term) = compacted_in else { return Ok(next(Keeps::All)?) };
        let newest = |table: &mut KeyTable| next(Keeps::Newest { table, deleted_before_ms });
        Ok(retention.policy.kept_topics.with_table(member, (topic, term), newest)??)
    };
    let (mut offset, mut all_bytes) = (0, 0);
    while let Some(mut rewritten) = repair_wait::retry(|| ready(read(offset))).await? {
        let deleted = std::mem::take(&mut rewritten.deleted);
        (offset, all_bytes) = (rewritten.until, all_bytes + rewritten.bytes as u64);
        store(retention, rewritten).await?;
        if let Some(term) = compacted_in {
            retention
                .policy
                .kept_topics
                .with_table(member, (topic, term), |table| table.forget(queue_id, &deleted))?;
        }
    }
    Ok(all_bytes)
}

/// Appends one entry of rewritten messages, then throttles.
pub(super) async fn store(
    retention: &Retention,
    Rewrite { part, read_bytes, .. }: Rewrite,
) -> Result<(), Failure> {
    let member = &retention.member;
    let write = Write::new(Guard::Rewrite(Box::new(part)), []);
    member.write(WritePermit::ACCEPTED, write).await.map_err(|error| member.why_failed(error))?;
    let turns = retention
        .rewrites
        .turns
        .get_or_init(|| CatchUp::new(REWRITE_BYTES_PER_SECOND, Instant::now()));
    pace(&member.view, turns, read_bytes).await;
    Ok(())
}
