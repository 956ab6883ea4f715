//! Copies one queue in order, with one batch in flight.
//!
//! Invariant: after any failure, copying resumes from the progress stored at the target. A message that can be neither
//! copied nor parked blocks its queue and is never skipped.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_protocol::code::response;
use raftmq_protocol::mirror::COPIES_MAX;
use raftmq_protocol::names;
use raftmq_protocol::properties::PROPERTIES_BYTES_MAX;
use raftmq_protocol::record::{RecordParts, RecordView, records};
use tokio::time::{Instant, sleep};

use super::error::MirrorError;
use super::fingerprint::{self, Fingerprint};
use super::ledger::Ledgers;
use super::link::Link;
use super::site::{Page, Queue};
use super::writer::{Batch, Writer};
use super::{mark, parking};

/// Maximum lag at which a mirror counts as caught up.
pub(super) const CAUGHT_UP_LAG_MAX: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(250);
/// No further page is added to a batch of this size.
const BATCH_BYTES: usize = 128 << 10;

/// Mirroring progress of one queue.
#[derive(Default)]
pub(super) struct QueueState {
    /// The offset of the source below which all is copied.
    pub next: i64,
    /// The end of the source's queue at the last pull.
    pub end: i64,
    /// Messages that this process has copied.
    pub copied: u64,
    /// Messages that the source removed before they were copied.
    pub expired: i64,
    pub problem: Option<String>,
    pub ledgers: Ledgers,
    /// A source end offset not yet reached, and when it was observed. Its age gives the lag without broker clocks.
    goal: Option<(i64, Instant)>,
    reached_in_time: bool,
    /// The last message below `next` that this process has read.
    last: Option<Fingerprint>,
}

impl QueueState {
    pub fn is_in_step(&self) -> bool {
        self.reached_in_time
            && self.goal.is_none_or(|(_, seen)| seen.elapsed() <= CAUGHT_UP_LAG_MAX)
    }

    fn reach(&mut self, next: i64) {
        self.next = next;
        self.problem = None;
        if let Some((_, seen)) = self.goal.take_if(|(end, _)| *end <= next) {
            self.reached_in_time = seen.elapsed() <= CAUGHT_UP_LAG_MAX;
        }
    }
}

struct Copier<'a> {
    link: &'a Link,
    queue: &'a Queue,
    state: &'a Mutex<QueueState>,
    writer: Writer<'a>,
    /// Batch size limit. Reduced when the target rejects a batch as too large.
    messages_max: usize,
    /// Messages of the current batch that are already parked. The batch may be retried many times.
    parked: Vec<Fingerprint>,
}

pub(super) async fn follow(link: Arc<Link>, queue: Queue, state: Arc<Mutex<QueueState>>) {
    let (link, queue, state) = (&*link, &queue, &*state);
    let mut copier = Copier {
        link,
        queue,
        state,
        writer: Writer::new(link, queue),
        messages_max: COPIES_MAX,
        parked: Vec::new(),
    };
    loop {
        let Err(error) = copier.copy().await;
        if matches!(&error, MirrorError::Client(error) if error.code() == Some(response::MESSAGE_ILLEGAL))
        {
            copier.messages_max = copier.messages_max.div_ceil(4);
        }
        state.lock().problem = Some(format!("{queue}: {error}"));
        sleep(PAUSE_AFTER_FAILURE).await;
    }
}

impl Copier<'_> {
    async fn copy(&mut self) -> Result<!, MirrorError> {
        let mut next = self.resume().await?;
        loop {
            let is_in_step = self.state.lock().is_in_step();
            let _turn = if is_in_step { None } else { self.link.catching_up.acquire().await.ok() };
            let (batch, expired) = self.read(next, is_in_step).await?;
            if !batch.span.is_empty() {
                let offsets = self.writer.store(&batch).await?;
                self.stored(&batch, &offsets, expired);
            } else if self.state.lock().end > next {
                // The source has messages that it does not hand out yet.
                sleep(PAUSE_AFTER_FAILURE).await;
            }
            next = batch.span.end;
            self.state.lock().reach(next);
        }
    }

    async fn resume(&mut self) -> Result<i64, MirrorError> {
        let _turn = self.link.catching_up.acquire().await;
        let next = self.writer.progress().await?;
        self.check_source(next).await?;
        let mut state = self.state.lock();
        if next < state.next {
            // The target's topic was deleted.
            state.ledgers = Ledgers::default();
        }
        (state.next, state.goal, state.reached_in_time) = (next, None, false);
        Ok(next)
    }

    /// Checks that the source has not reassigned copied offsets. That happens if its topic is recreated, or if RocketMQ
    /// loses the end of the queue in a crash.
    async fn check_source(&self, next: i64) -> Result<(), MirrorError> {
        let mut last = self.state.lock().last;
        if last.is_none() && next > 0 && !self.link.accepts(&self.queue.topic) {
            last = fingerprint::of_last_copy(self.link, self.queue).await?;
        }
        let Some(last @ Fingerprint { offset, .. }) = last.filter(|it| it.offset < next) else {
            return Ok(());
        };
        self.state.lock().last = Some(last);
        let page = self.link.source.page(self.queue, offset, 1, false).await?;
        match records(&page.records).next().transpose()? {
            // Compaction may have removed that message. The pull then returns a later one.
            Some(record)
                if record.queue_offset == offset && Fingerprint::of(&record, offset) != last =>
            {
                Err(MirrorError::Rewritten(offset))
            }
            None if page.end <= offset => Err(MirrorError::Shrunk { end: page.end, copied: next }),
            _ => Ok(()),
        }
    }

    /// Reads the next batch. Also returns how many messages expired at the source since the previous batch.
    async fn read(&mut self, from: i64, waits: bool) -> Result<(Batch, i64), MirrorError> {
        let mut batch =
            Batch { span: from..from, records: BytesMut::new(), origins: Vec::new(), last: None };
        let mut read = 0;
        loop {
            let (at, room) = (batch.span.end, self.messages_max - read);
            let page = self.link.source.page(self.queue, at, room, waits && read == 0).await?;
            if page.end < at {
                return Err(MirrorError::Shrunk { end: page.end, copied: at });
            }
            let mut too_long = Vec::new();
            read += self.add(&page, &mut batch, &mut too_long)?;
            for record in too_long {
                let fingerprint = Fingerprint::of(&record, record.queue_offset);
                if !self.parked.contains(&fingerprint) {
                    parking::park(self.link, self.queue, &record).await?;
                    self.parked.push(fingerprint);
                }
            }
            let is_full = read >= self.messages_max || batch.records.len() >= BATCH_BYTES;
            if is_full || page.records.is_empty() || page.next >= page.end {
                let expired = if from == 0 { 0 } else { page.next - from - read as i64 };
                return Ok((batch, expired));
            }
        }
    }

    /// Adds the copies of a page to a batch. Returns the number of messages in the page.
    fn add<'a>(
        &self,
        page: &'a Page,
        batch: &mut Batch,
        too_long: &mut Vec<RecordView<'a>>,
    ) -> Result<usize, MirrorError> {
        let Copier { link, queue, .. } = self;
        let topic = &names::kept_topic(queue.topic.to_string());
        let (mut state, mut count) = (self.state.lock(), 0);
        state.end = page.end;
        state.goal.get_or_insert((page.end, Instant::now()));
        for record in records(&page.records) {
            let record = record?;
            count += 1;
            batch.last = Some(Fingerprint::of(&record, record.queue_offset));
            state
                .ledgers
                .source
                .note(record.queue_offset, mark::origin(queue, &record, &link.target.name));
            if !link.takes(queue, &record) {
                continue;
            }
            if !record.body_is_intact() {
                return Err(MirrorError::Damaged(record.queue_offset));
            }
            let properties = &mark::marked(queue, &record, &link.source.name);
            if properties.len() > PROPERTIES_BYTES_MAX {
                too_long.push(record);
                continue;
            }
            let copy = RecordParts { topic, properties, ..record.parts() };
            copy.check()?;
            copy.encode(&mut batch.records);
            batch.origins.push(record.queue_offset);
        }
        batch.span.end = page.next;
        Ok(count)
    }

    fn stored(&mut self, batch: &Batch, offsets: &[i64], expired: i64) {
        self.parked.retain(|it| it.offset >= batch.span.end);
        self.messages_max = COPIES_MAX.min(self.messages_max + 1);
        let mut state = self.state.lock();
        state.last = batch.last.or(state.last);
        state.copied += batch.origins.len() as u64;
        for (offset, origin) in offsets.iter().zip(&batch.origins) {
            state.ledgers.target.note(*offset, Some(*origin));
        }
        if expired > 0 {
            state.expired += expired;
            output::diagnostic(format_args!(
                "mirror: {} removed {expired} messages of {} before they were copied",
                self.link.source.name, self.queue
            ));
        }
    }
}
