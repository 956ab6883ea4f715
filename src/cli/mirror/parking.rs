//! Sets aside messages whose properties are too long for an origin mark. Unmarked copies could loop between sites.
//!
//! Invariant: the copier skips such a message only after the target has stored all its bytes in [`TOPIC`].

use bytes::BytesMut;
use raftmq_protocol::properties;
use raftmq_protocol::record::{RecordParts, RecordView};
use raftmq_protocol::topic::{TopicConfig, permission};

use super::error::MirrorError;
use super::link::Link;
use super::site::Queue;
use super::writer::{Batch, Writer};

/// Target topic for parked messages. Created on first use and kept until an operator deletes it.
pub(super) const TOPIC: &str = "RAFTMQ_MIRROR_PARKED";

/// Stores a source record as the body of a message whose key gives the record's source location.
pub(super) async fn park(
    link: &Link,
    from: &Queue,
    stored: &RecordView<'_>,
) -> Result<(), MirrorError> {
    let config = TopicConfig::new(TOPIC, 1, permission::READ | permission::WRITE);
    link.target.admin.update_topic(&link.target.leader(), &config, None).await?;
    let key = format!("{}:{}:{}:{}", link.source.name, from.topic, from.id, stored.queue_offset);
    let parked = RecordParts {
        topic: TOPIC,
        queue_id: 0,
        sys_flag: 0,
        body: stored.bytes,
        properties: &properties::with(b"", properties::KEYS, &key),
        ..stored.parts()
    };
    let (queue, mut records) = (Queue { topic: TOPIC.into(), id: 0 }, BytesMut::new());
    parked.check()?;
    parked.encode(&mut records);
    let mut writer = Writer::new(link, &queue);
    let next = writer.progress().await?;
    writer
        .store(&Batch { span: next..next + 1, records, origins: vec![next], last: None })
        .await
        .map(drop)
}
