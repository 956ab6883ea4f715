//! Reads and stores the mapping of a static topic.

use std::sync::Arc;

use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::static_topic::Mapping;
use raftmq_protocol::topic::TopicConfig;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::{Command, EnabledRules};

use super::moved::Queue;
use super::{Logical, StaticTopics};
use crate::member::Member;
use crate::request::answer::Failure;

pub fn mapping_of(view: &GroupView, topic: &str) -> Option<Mapping> {
    view.rules(topic)?.mapping.clone()
}

pub async fn store(
    member: &Member,
    config: &TopicConfig,
    rules: EnabledRules,
    mapping: &Mapping,
) -> Result<(), Failure> {
    let rules = EnabledRules { mapping_json: Some(mapping.encode().into()), ..rules };
    Ok(member.propose(Command::upsert_topic_with(config, rules)).await?)
}

/// Removes earlier physical queues from the mapping once retention has emptied them, so that their groups can be
/// retired.
pub async fn shorten_lists(static_topics: &Arc<StaticTopics>, topic: &str) -> Result<(), Failure> {
    let member = &static_topics.member;
    let Some(before) = mapping_of(&member.view, topic) else { return Ok(()) };
    let mut mapping = before.clone();
    for (queue_id, _) in before.led_queues() {
        let Some(items @ [first, next, ..]) = before.led_items(queue_id) else { continue };
        let queue =
            Queue { static_topics, logical: &Logical { topic: topic.to_owned(), queue_id }, items };
        let bound = |code| queue.bound(first, code);
        if next.is_decided()
            && bound(request::GET_MIN_OFFSET).await? >= bound(request::GET_MAX_OFFSET).await?
        {
            mapping.hosted_queues.insert(queue_id, items[1..].to_vec());
        }
    }
    if mapping == before {
        return Ok(());
    }
    let _turn = static_topics.policy.kept_topics.turn.lock().await;
    match member.view.topic(topic).filter(|_| mapping_of(&member.view, topic) == Some(before)) {
        Some(known) => store(member, &known.config, EnabledRules::default(), &mapping).await,
        None => Ok(()),
    }
}
