//! Preserves a topic's retention rules when a logical queue moves. A move starts in the destination group, and its
//! requests carry no topic attributes.
//!
//! Invariant: unless forced, a queue moves only if the destination group has the same retention as the source.

use std::collections::BTreeSet;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::retention::RESERVE_TIME;
use raftmq_protocol::static_topic::Mapping;
use raftmq_protocol::topic::TopicConfig;
use raftmq_protocol::topic_policy::TopicPolicy;
use raftmq_state_machine::state::EnabledRules;

use crate::other_groups::{OtherGroups, queue_owners};
use crate::request::answer::Failure;

/// A group from which a queue moves here.
pub struct Origin {
    broker_name: String,
    config: TopicConfig,
}

/// Fetches the topic's settings from each group from which the new mapping moves a queue to this one.
pub async fn origins(
    other_groups: &OtherGroups,
    mapping: &Mapping,
    earlier: Option<&Mapping>,
) -> Result<Vec<Origin>, Failure> {
    let mut broker_names = BTreeSet::new();
    for (logical, _) in mapping.led_queues() {
        let known = earlier.and_then(|earlier| earlier.led_items(logical)?.last());
        if let Some([.., former, last]) = mapping.led_items(logical)
            && known.is_none_or(|known| known.generation < last.generation)
        {
            broker_names.insert(former.broker_name.clone());
        }
    }
    let mut origins = Vec::new();
    for broker_name in broker_names {
        let ask =
            RemotingCommand::request(request::GET_TOPIC_CONFIG).with_ext("topic", &mapping.topic);
        let answer = queue_owners::ask(other_groups, &mapping.topic, &broker_name, ask).await?;
        match TopicConfig::decode(&answer.body) {
            Ok(config) if answer.code == response::SUCCESS => {
                origins.push(Origin { broker_name, config })
            }
            _ => {
                let remark = answer.remark.unwrap_or_default();
                return Err(Failure::unavailable(format!(
                    "{broker_name} did not give its settings of the topic: {remark}; try again"
                )));
            }
        }
    }
    Ok(origins)
}

/// Copies the source groups' retention to a topic that is new here, and rejects a move that would break a topic rule.
pub fn keep_rules(
    origins: &[Origin],
    is_new: bool,
    config: &mut TopicConfig,
    rules: &mut EnabledRules,
) -> Result<(), Failure> {
    if let Some(time) =
        origins.first().and_then(|origin| origin.config.attributes.get(RESERVE_TIME))
        && is_new
    {
        config.attributes.entry(RESERVE_TIME.to_owned()).or_insert_with(|| time.clone());
        rules.confirms_reserve_time = config.reserve_ms().is_some();
    }
    for Origin { broker_name, config: former } in origins {
        let TopicPolicy {
            deduplicates,
            is_compacted,
            reserve_ms,
            message_type: _,
            has_batch_queues: _,
        } = TopicPolicy::of(former);
        let reason = if is_compacted || config.is_compacted() {
            "the topic is compacted, and deleted keys would come back from there. Copy it to a new topic"
        } else if deduplicates {
            "its keys of deduplication would stay there. Stop the producers, and remove the attribute dedup first"
        } else if reserve_ms != config.reserve_ms() {
            "the topic has another reserve.time there. Set the same in both groups first"
        } else {
            continue;
        };
        let topic = &config.topic_name;
        return Err(Failure::invalid(format!(
            "a queue of {topic} cannot move from {broker_name}: {reason}"
        )));
    }
    Ok(())
}
