//! Finds a message that was delivered to a consumer, even if retention has since rewritten it at another position.

use bytes::Bytes;
use raft_log::Position;
use raftmq_protocol::code::response;
use raftmq_protocol::properties::UNIQ_KEY;
use raftmq_protocol::record::RecordView;
use raftmq_state_machine::{GroupView, KeyQuery};

use crate::request::answer::Failure;

/// Maximum number of messages with one id that are compared.
pub const SAME_ID_MAX: usize = 64;

/// Returns the record that a consumer group received from `position`. If retention has deleted that position, looks up
/// the rewritten copy by message id, unless the id is ambiguous.
pub fn find(
    view: &GroupView,
    group: &str,
    position: Position,
    id: Option<&str>,
) -> Result<Option<Bytes>, Failure> {
    let in_place = view.read_message_at(position)?;
    let Some(id) = id.filter(|_| in_place.is_none() && position < view.min_position()) else {
        return Ok(in_place);
    };
    let consumed = view.topics_of_group(group);
    let is_carried = |record: RecordView<'_>| {
        let until = view.with_state(|state| {
            Some(state.kept_queues().get(record.topic, record.queue_id)?.rewritten_until())
        });
        record.property(UNIQ_KEY) == Some(id) && Some(record.queue_offset) < until
    };
    let mut found = Vec::new();
    for topic in
        view.all_rules().into_keys().filter(|it| consumed.is_empty() || consumed.contains(it))
    {
        if view.topic(&topic).is_some_and(|known| known.created_position <= position) {
            let query = KeyQuery {
                topic: &topic,
                key: id,
                messages: SAME_ID_MAX,
                begin_ms: 0,
                end_ms: i64::MAX,
            };
            found.extend(view.query_keys(query)?.records);
        }
    }
    found.retain(|stored| RecordView::parse(stored).is_ok_and(is_carried));
    Ok(found.pop().filter(|_| found.is_empty()))
}

/// The record of the message that begins at an offset of the log.
pub fn stored_at(view: &GroupView, offset: i64) -> Result<Bytes, Failure> {
    let position = u64::try_from(offset).ok().map(Position);
    let found = position.map(|position| view.read_message_at(position)).transpose()?;
    found.flatten().ok_or_else(|| {
        let remark = format!("can not find message by the offset: {offset}");
        Failure::new(response::SYSTEM_ERROR, remark)
    })
}
