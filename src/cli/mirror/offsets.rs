//! Translates consumer offsets and commits them at the target.
//!
//! Invariant: a target offset only advances, and only past messages that the group has consumed at the source. The
//! group may therefore run on either side or on both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use raftmq_protocol::mirror::{AllOffsets, COPIES_MAX};
use raftmq_protocol::record::records;
use tokio::time::{Instant, sleep_until};

use super::copier::QueueState;
use super::error::MirrorError;
use super::ledger::{Ledger, Stop};
use super::link::Link;
use super::mark;
use super::site::{Page, Queue, Site};

const INTERVAL: Duration = Duration::from_millis(250);
const AT_ONCE: usize = 64;
/// Maximum pages read per translation and round, so that one translation does not delay the others.
const PAGES_MAX: usize = 32;

/// Fully translated source offsets, by group and queue.
type Settled = BTreeMap<(String, Queue), i64>;

/// A group's progress in one queue.
struct Progress {
    group: String,
    queue: Queue,
    state: Arc<Mutex<QueueState>>,
    at_source: i64,
    has_in_flight: bool,
    at_target: Option<i64>,
}

/// How far a translation got.
enum TranslationProgress {
    /// Complete until the source offset changes.
    Wholly,
    /// The group has consumed messages that are not copied yet.
    AsFarAsCopied,
    /// More messages must be read to finish the translation.
    Partly,
}

pub(super) async fn follow(link: &Link) {
    let mut settled = Settled::new();
    loop {
        let began = Instant::now();
        let outcome = round(link, &mut settled).await;
        if matches!(outcome, Ok(true)) {
            link.state.lock().offsets_read_at = Some(began);
        }
        link.state.lock().offsets_problem =
            outcome.err().map(|error| format!("offsets of groups: {error}"));
        sleep_until(began + INTERVAL).await;
    }
}

/// Returns whether all offsets were translated.
async fn round(link: &Link, settled: &mut Settled) -> Result<bool, MirrorError> {
    let Some(groups) = link.state.lock().groups.clone() else { return Ok(false) };
    let (source, target) = tokio::try_join!(link.source.all_offsets(), link.target.all_offsets())?;
    let all = progress(link, &groups, &source, &target);
    link.state.lock().consuming = all.iter().map(|one| one.group.clone()).collect();
    link.state.lock().popping =
        all.iter().find(|one| one.has_in_flight).map(|one| one.group.clone());
    let before = &std::mem::take(settled);
    let copy = |one: Progress| async move {
        let key = (one.group.clone(), one.queue.clone());
        let is_settled = one.at_target.is_some() && before.get(&key) == Some(&one.at_source);
        let copied =
            if is_settled { Ok(TranslationProgress::Wholly) } else { one.copy_offset(link).await };
        (key, one.at_source, copied)
    };
    let mut outcomes = stream::iter(all).map(copy).buffer_unordered(AT_ONCE);
    let mut is_whole = Ok(true);
    while let Some((key, offset, copied)) = outcomes.next().await {
        match copied {
            Ok(TranslationProgress::Wholly) => drop(settled.insert(key, offset)),
            Ok(TranslationProgress::AsFarAsCopied) => {}
            Ok(TranslationProgress::Partly) => is_whole = is_whole.and(Ok(false)),
            Err(MirrorError::Client(error)) if error.is_transport() => return Err(error.into()),
            Err(error) => is_whole = Err(error),
        }
    }
    is_whole
}

/// The progress of these groups in the queues that are copied.
fn progress(
    link: &Link,
    groups: &BTreeSet<String>,
    source: &AllOffsets,
    target: &AllOffsets,
) -> Vec<Progress> {
    let (queues, mut all) = (link.queues.lock(), Vec::new());
    for (key, offsets) in &source.offset_table {
        let names = key.split_once('@').filter(|(_, group)| groups.contains(*group));
        let Some((topic, group)) = names else { continue };
        for (&id, &at_source) in offsets.iter().filter(|(_, offset)| **offset >= 0) {
            let queue = Queue { topic: topic.into(), id };
            let Some(state) = queues.get(&queue).cloned() else { continue };
            let at_target =
                target.offset_table.get(key).and_then(|offsets| offsets.get(&id)).copied();
            let in_flight = source.first_in_flight.get(key).and_then(|offsets| offsets.get(&id));
            let (at_source, has_in_flight) =
                (in_flight.map_or(at_source, |first| at_source.min(*first)), in_flight.is_some());
            all.push(Progress {
                group: group.to_owned(),
                queue,
                state,
                at_source,
                has_in_flight,
                at_target,
            });
        }
    }
    all
}

impl Progress {
    async fn copy_offset(&self, link: &Link) -> Result<TranslationProgress, MirrorError> {
        let consumed = self.at_source.min(self.state.lock().next);
        let mut offset = self.at_target.unwrap_or(0);
        let is_done = self.translate(link, consumed, &mut offset).await?;
        if Some(offset) > self.at_target {
            link.target.commit(&self.group, &self.queue, offset).await?;
        }
        Ok(match is_done {
            true if consumed == self.at_source => TranslationProgress::Wholly,
            true => TranslationProgress::AsFarAsCopied,
            false => TranslationProgress::Partly,
        })
    }

    /// Advances `offset`, reading messages that the ledgers lack. Returns whether it has advanced as far as possible.
    async fn translate(
        &self,
        link: &Link,
        consumed: i64,
        offset: &mut i64,
    ) -> Result<bool, MirrorError> {
        for _ in 0..PAGES_MAX {
            let stop = self.state.lock().ledgers.translate(consumed, offset);
            let (site, other, from) = match stop {
                Stop::Done => return Ok(true),
                Stop::ReadTarget => (&link.target, &link.source, *offset),
                Stop::ReadSource(from) => (&link.source, &link.target, from),
            };
            let page = site.page(&self.queue, from, COPIES_MAX, false).await?;
            if page.next == from {
                return Ok(page.end <= from);
            }
            let ledgers = &mut self.state.lock().ledgers;
            let ledger =
                if stop == Stop::ReadTarget { &mut ledgers.target } else { &mut ledgers.source };
            self.learn(ledger, from, &page, other)?;
        }
        Ok(false)
    }

    fn learn(
        &self,
        ledger: &mut Ledger,
        mut from: i64,
        page: &Page,
        other: &Site,
    ) -> Result<(), MirrorError> {
        ledger.first = page.first;
        for record in records(&page.records) {
            let record = record?;
            ledger.note_gap(from..record.queue_offset);
            ledger.note(record.queue_offset, mark::origin(&self.queue, &record, &other.name));
            from = record.queue_offset + 1;
        }
        ledger.note_gap(from..page.next);
        Ok(())
    }
}
