//! Searches a topic for messages by a text in their bodies and by an SQL92 expression, a step at a time.
//!
//! The search uses pulls. It needs read permission, commits no offsets, and is throttled like a lagging consumer.
//!
//! Invariant: a step either succeeds and advances its range past the scanned messages, or changes nothing.

use bytes::Bytes;
use memchr::memmem::Finder;
use raftmq_client::{Admin, ClientError, StoredMessage};
use raftmq_grpc::decompressed;
use raftmq_protocol::code::response;
use raftmq_protocol::filter::{FilterError, PropertyFilter};
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::record::{RecordView, records};
use raftmq_protocol::sysflag;
use serde::{Deserialize, Serialize};
use tokio::time::{Duration, Instant, sleep};

/// Pull timeout. Longer than a broker may keep a reader queued.
const PULL_LIMIT: Duration = Duration::from_secs(10);
/// How long to wait for a responsive leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The offset range `first..end` of a queue.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Span {
    pub queue: MessageQueue,
    pub first: i64,
    pub end: i64,
}

impl Span {
    /// Returns each queue's offset range for a time range.
    pub async fn all(
        admin: &Admin,
        topic: &str,
        (begin_ms, end_ms): (Option<i64>, Option<i64>),
    ) -> Result<Vec<Span>, ClientError> {
        let mut spans = Vec::new();
        for queue in admin.readable_queues(topic).await? {
            let (mut first, mut end) = admin.offsets_of(&queue).await?;
            if let Some(time_ms) = begin_ms {
                first = admin.offset_at(&queue, time_ms).await?;
            }
            if let Some(time_ms) = end_ms {
                end = admin.offset_at(&queue, time_ms).await?;
            }
            spans.push(Span { queue, first, end });
        }
        Ok(spans)
    }

    /// Returns the number of messages in the range.
    pub fn count(&self) -> i64 {
        self.end.saturating_sub(self.first).max(0)
    }
}

/// Returns the decompressed body, or `None` if it is not compressed or decompression fails.
pub fn plain_body(body: &[u8], sys_flag: i32) -> Option<Bytes> {
    let is_compressed = sys_flag & sysflag::COMPRESSED != 0;
    is_compressed.then(|| decompressed(body, sys_flag & sysflag::COMPRESSION_TYPE_MASK))?
}

/// A search, and the leader that it reads from.
pub struct Search<'a> {
    admin: &'a Admin,
    text: Option<Finder<'a>>,
    filter: Option<PropertyFilter>,
    /// A broker name with its address.
    leader: Option<(String, String)>,
}

impl<'a> Search<'a> {
    /// Creates a search for messages that contain `text` and match `sql`. With neither, all messages match.
    pub fn new(
        admin: &'a Admin,
        text: Option<&'a str>,
        sql: Option<&str>,
    ) -> Result<Self, FilterError> {
        let filter = sql.map(PropertyFilter::parse).transpose()?;
        Ok(Search { admin, text: text.map(Finder::new), filter, leader: None })
    }

    /// Scans the next messages of a range and returns the matches.
    pub async fn step(&mut self, span: &mut Span) -> Result<Vec<StoredMessage>, ClientError> {
        let (read, next_offset) = self.read(span).await?;
        let mut found = Vec::new();
        for record in records(&read) {
            let record = record?;
            if record.queue_offset < span.end && self.wants(&record) {
                found.extend(Admin::messages_in(
                    &read.slice_ref(record.bytes),
                    &span.queue.broker_name,
                )?);
            }
        }
        // If the offset does not advance, the queue was deleted or truncated during the search.
        span.first = if next_offset > span.first { next_offset.min(span.end) } else { span.end };
        Ok(found)
    }

    fn wants(&self, record: &RecordView<'_>) -> bool {
        let has_text = |text: &Finder<'_>| {
            text.find(plain_body(record.body, record.sys_flag).as_deref().unwrap_or(record.body))
                .is_some()
        };
        self.filter.as_ref().is_none_or(|filter| filter.selects(record.properties))
            && self.text.as_ref().is_none_or(has_text)
    }

    /// Pulls messages, and retries on errors that a failover may cause.
    async fn read(&mut self, span: &Span) -> Result<(Bytes, i64), ClientError> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let may_pass = |error: &ClientError| {
            error.is_transport()
                || matches!(error, ClientError::NoLeader(_))
                || error.code() == Some(response::SERVICE_NOT_AVAILABLE)
        };
        loop {
            match self.read_once(span).await {
                Err(error) if may_pass(&error) && Instant::now() < deadline => self.leader = None,
                outcome => return outcome,
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read_once(
        &mut self,
        Span { queue, first, .. }: &Span,
    ) -> Result<(Bytes, i64), ClientError> {
        let name = &queue.broker_name;
        let address = match self.leader.take().filter(|(known, _)| known == name) {
            Some((_, address)) => address,
            None => {
                let brokers = self.admin.route(&queue.topic).await?.broker_datas;
                let leader =
                    brokers.iter().find(|it| it.broker_name == *name).and_then(|it| it.master());
                leader.ok_or_else(|| ClientError::NoLeader(name.clone()))?.to_owned()
            }
        };
        let (_, address) = self.leader.insert((name.clone(), address));
        self.admin.records_at(address, (queue, *first), PULL_LIMIT).await
    }
}
