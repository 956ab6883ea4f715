//! Writes copies to one target queue and retrieves the mirroring progress.
//!
//! raftmq stores copies and progress in one entry. RocketMQ supports only ordinary sends, so progress is recovered from
//! the copies' origin marks. A bookmark, stored as the offsets of two groups, gives the start of that scan.

use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use raftmq_client::{Ask, ClientError};
use raftmq_protocol::code::request;
use raftmq_protocol::mirror::COPIES_MAX;
use raftmq_protocol::names::{
    self, AUTO_CREATE_TOPIC, CLIENT_INNER_PRODUCER_GROUP, SYSTEM_GROUP_PREFIX,
};
use raftmq_protocol::record::{RecordView, records};
use raftmq_protocol::{properties, sysflag};
use tokio::time::{Instant, sleep};

use super::error::MirrorError;
use super::fingerprint::Fingerprint;
use super::link::Link;
use super::mark;
use super::site::Queue;

const BOOKMARK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a pull that got nothing although there are messages.
const PAUSE: Duration = Duration::from_millis(50);
/// Properties that would delay an already delivered message again at the target.
pub(super) const WAITING_PROPERTIES: [&str; 5] = [
    properties::DELAY,
    properties::TRAN_MSG,
    properties::TIMER_DELAY_SEC,
    properties::TIMER_DELAY_MS,
    properties::TIMER_DELIVER_MS,
];
/// The system flags that describe the content of a message.
pub(super) const CONTENT_FLAGS: i32 = sysflag::COMPRESSED | sysflag::COMPRESSION_TYPE_MASK;

/// The copies for a part of the source's queue.
pub(super) struct Batch {
    pub span: Range<i64>,
    pub records: BytesMut,
    /// The source offset of each copy.
    pub origins: Vec<i64>,
    /// The last message in the span.
    pub last: Option<Fingerprint>,
}

pub(super) struct Writer<'a> {
    link: &'a Link,
    queue: &'a Queue,
    bookmarked_at: Instant,
}

/// The groups for the bookmarks in RocketMQ: one has offsets of the source, the other has offsets of the target.
pub(super) fn bookmark_groups(link: &Link) -> [String; 2] {
    ["FROM", "TO"].map(|side| format!("{SYSTEM_GROUP_PREFIX}MIRROR_{side}_{}", link.source.name))
}

impl<'a> Writer<'a> {
    pub fn new(link: &'a Link, queue: &'a Queue) -> Writer<'a> {
        Writer { link, queue, bookmarked_at: Instant::now() }
    }

    /// The offset of the source below which all is copied.
    pub async fn progress(&mut self) -> Result<i64, MirrorError> {
        if !self.link.target.is_raftmq {
            return self.progress_by_marks().await;
        }
        Ok(self
            .link
            .target
            .call(&self.ask(request::GET_MIRROR_PROGRESS))
            .await?
            .number("offset")?)
    }

    /// Stores a batch. Returns the copies' target offsets, or an empty list if the target does not report them.
    pub async fn store(&mut self, batch: &Batch) -> Result<Vec<i64>, MirrorError> {
        if !self.link.target.is_raftmq {
            return self.send_each(batch).await;
        }
        let ask = self
            .ask(request::STORE_COPIES)
            .with("from", batch.span.start)
            .with("until", batch.span.end)
            .with_body(Bytes::copy_from_slice(&batch.records));
        let first = self.link.target.call(&ask).await?.number("queueOffset");
        Ok(first.map(|first| (first..).take(batch.origins.len()).collect()).unwrap_or_default())
    }

    fn ask(&self, code: i32) -> Ask {
        self.queue.ask(code).with("origin", &self.link.source.name)
    }

    async fn progress_by_marks(&mut self) -> Result<i64, MirrorError> {
        let (Link { source, target, .. }, queue) = (self.link, self.queue);
        let [from_group, to_group] = bookmark_groups(self.link);
        let mut at = target.committed(&to_group, queue).await?;
        let mut progress = target.committed(&from_group, queue).await?;
        let end = target.end(queue).await?;
        while at < end {
            let page = target.page(queue, at, COPIES_MAX, false).await?;
            for record in records(&page.records) {
                let origin = mark::origin(queue, &record?, &source.name);
                progress = progress.max(origin.map_or(0, |origin| origin + 1));
            }
            if page.next >= page.end {
                break;
            } else if page.next == at {
                sleep(PAUSE).await;
            }
            at = page.next;
            if self.bookmarked_at.elapsed() >= BOOKMARK_INTERVAL {
                self.bookmark(progress, at).await?;
            }
        }
        Ok(progress)
    }

    /// Sends the copies individually, because messages in a batch would share one born timestamp and compression.
    async fn send_each(&mut self, batch: &Batch) -> Result<Vec<i64>, MirrorError> {
        let target = &self.link.target;
        let mut offsets = Vec::with_capacity(batch.origins.len());
        for record in records(&batch.records) {
            offsets.push(target.call(&self.send(&record?)).await?.number("queueOffset")?);
        }
        if self.bookmarked_at.elapsed() >= BOOKMARK_INTERVAL {
            self.bookmark(batch.span.end, target.end(self.queue).await?).await?;
        }
        // RocketMQ may turn a retry into a dead letter, and then answers with an offset of another queue.
        if names::is_retry_topic(&self.queue.topic) {
            offsets.clear();
        }
        Ok(offsets)
    }

    fn send(&self, copy: &RecordView<'_>) -> Ask {
        let properties = properties::without(copy.properties, &WAITING_PROPERTIES);
        self.queue
            .ask(request::SEND_MESSAGE)
            .with("producerGroup", CLIENT_INNER_PRODUCER_GROUP)
            .with("defaultTopic", AUTO_CREATE_TOPIC)
            .with("defaultTopicQueueNums", self.queue.id + 1)
            .with("sysFlag", copy.sys_flag & CONTENT_FLAGS)
            .with("bornTimestamp", copy.born_timestamp_ms)
            .with("flag", copy.flag)
            .with("properties", String::from_utf8_lossy(&properties))
            .with("reconsumeTimes", copy.reconsume_times)
            .with("maxReconsumeTimes", i32::MAX)
            .with_body(Bytes::copy_from_slice(copy.body))
    }

    /// Saves the bookmark, source progress first. Losing the second commit only causes extra reading.
    async fn bookmark(&mut self, progress: i64, read_until: i64) -> Result<(), ClientError> {
        let [from_group, to_group] = bookmark_groups(self.link);
        self.link.target.commit(&from_group, self.queue, progress).await?;
        self.link.target.commit(&to_group, self.queue, read_until).await?;
        self.bookmarked_at = Instant::now();
        Ok(())
    }
}
