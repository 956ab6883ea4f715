//! Identifies topics with state that copying their messages does not transfer.
//!
//! Invariant: neither the status nor a comparison calls such a topic complete, unless the operator has accepted it.

use std::collections::BTreeSet;

use raftmq_protocol::topic::TopicConfig;

use super::link::Link;

const STATIC: &str =
    "it is static, and its copies lie in ordinary queues, without their order across a move";
const MARKED: &str = "its exactly-once marks are not copied, so an input that is consumed again gets a second output";
pub(super) const WRITTEN_ON_BOTH_SIDES: &str =
    "it is compacted: with writes on both sides, a late copy replaces a newer value";

/// What the target lacks of a topic of the source. `marked` are the topics with exactly-once marks there.
pub(super) fn of(
    link: &Link,
    topic: &TopicConfig,
    is_static: bool,
    marked: &BTreeSet<String>,
) -> Vec<&'static str> {
    let all = [
        (is_static, STATIC),
        (marked.contains(&topic.topic_name), MARKED),
        (link.is_both_ways && topic.is_compacted(), WRITTEN_ON_BOTH_SIDES),
    ];
    let holding = all.into_iter().filter(|(holds, _)| *holds && !link.accepts(&topic.topic_name));
    holding.map(|(_, omission)| omission).collect()
}
