//! Determines which group owns a message in a retry topic that several groups share.
//!
//! Names of groups and topics may contain `_`. So `%RETRY%pay_eu_Orders` is the POP retry topic of group `pay_eu` for
//! `Orders`, that of group `pay` for `eu_Orders`, and the retry topic of group `pay_eu_Orders`. Clients derive these
//! names themselves, so the groups share the topic, and each copy names its group.
//!
//! Invariant: a retry message is withheld from a group only if it is known to belong to another group.

use std::sync::Arc;

use bytes::Bytes;
use raftmq_protocol::filter::PropertyFilter;
use raftmq_protocol::names;
use raftmq_protocol::properties::{self, ORIGIN_GROUP, PROPERTIES_BYTES_MAX, RETRY_TOPIC};
use raftmq_protocol::record::RecordView;

use crate::clients::filter::Filter;

/// Records the owning group in a retry message's properties, if other groups may share the retry topic.
pub fn mark(properties: &mut Bytes, retry_topic: &str, group: &str) {
    if !names::is_retry_topic(retry_topic) || !retry_topic.contains('_') {
        return;
    }
    let marked = properties::with(properties, ORIGIN_GROUP, group);
    *properties = match marked.len() <= PROPERTIES_BYTES_MAX {
        true => marked.freeze(),
        false => properties::without(properties, &[ORIGIN_GROUP]).freeze(),
    };
}

/// Returns whether a record in the POP retry topic of a group and a topic, or in the group's own retry topic, is
/// another group's.
pub fn is_foreign(record: &RecordView<'_>, group: &str, topic: &str) -> bool {
    if let Some(owner) = record.property(ORIGIN_GROUP) {
        return owner != group;
    }
    // Earlier releases did not record the group, but the retry topic's name and the original topic determine it.
    let first = record.property(RETRY_TOPIC).filter(|first| *first != topic);
    let before = first.and_then(|first| record.topic.strip_suffix(first));
    !names::is_retry_topic(topic) && before.is_some_and(|before| before.ends_with('_'))
}

/// Returns whether a topic is the group's own retry topic, and may be the POP retry topic of other groups.
pub fn may_be_shared(group: &str, topic: &str) -> bool {
    names::group_of_retry_topic(topic) == Some(group) && group.contains('_')
}

/// Returns the filter for pulls from a group's own retry topic, or `None` if the group's name is not safe in an
/// expression.
pub fn own_copies(group: &str) -> Option<Filter> {
    names::validate_group(group).ok()?;
    let expression = format!("{ORIGIN_GROUP} IS NULL OR {ORIGIN_GROUP} = '{group}'");
    PropertyFilter::parse(&expression).ok().map(|filter| Filter::Properties(Arc::new(filter)))
}
