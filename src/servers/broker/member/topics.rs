//! Facts about this group's topics and queues that several parts of the broker need.

use raftmq_config::BrokerConfig;
use raftmq_protocol::body::TopicConfigSerializeWrapper;
use raftmq_protocol::names;
use raftmq_protocol::topic::TopicConfig;
use raftmq_state_machine::GroupView;
use serde_json::json;

use crate::request::answer::Failure;
use crate::request::long_names::whole_topic;

/// Returns whether a topic is a system topic: its name is reserved in every cluster, or the brokers of this cluster
/// create it.
pub fn is_system_topic(config: &BrokerConfig, topic: &str) -> bool {
    let cluster = &config.broker_cluster_name;
    names::is_system_topic(topic)
        || [cluster.as_str(), &config.broker_name].contains(&topic)
        || names::is_reply_topic(topic, cluster)
        || trace_topic_name(config) == Some(topic)
}

/// The topic for traces, if this group has one from its first start on.
pub fn trace_topic_name(config: &BrokerConfig) -> Option<&str> {
    config.trace_topic_enable.then_some(config.msg_trace_topic_name.as_str())
}

/// All topics, with the version of their table.
pub fn topic_table(view: &GroupView) -> TopicConfigSerializeWrapper {
    let (topics, version) = view.topics();
    let named = topics.into_iter().map(|topic| {
        let topic_name = whole_topic(view, &topic.name).into_owned();
        (topic_name.clone(), TopicConfig { topic_name, ..(*topic.config).clone() })
    });
    // Read the mappings after the topics, so that the topic table's version is never newer than a mapping.
    let routed = view.all_rules().into_iter().filter_map(|(topic, rules)| {
        Some((topic.to_string(), json!(rules.mapping.as_ref()?.for_route())))
    });
    TopicConfigSerializeWrapper {
        data_version: version,
        topic_queue_mapping_info_map: routed.collect(),
        topic_config_table: named.collect(),
        ..TopicConfigSerializeWrapper::default()
    }
}

/// Checks that a topic has a queue with this id.
pub fn check_queue(queue_id: i32, queue_nums: i32, topic: &str) -> Result<(), Failure> {
    if (0..queue_nums).contains(&queue_id) {
        return Ok(());
    }
    let remark = format!("queueId {queue_id} is illegal, topic [{topic}] has {queue_nums} queues");
    Err(Failure::invalid(remark))
}

/// Returns the queue for a delayed message addressed to `queue_id`. If the topic has shrunk meanwhile, nobody reads
/// that queue, so another is chosen.
pub fn remaining_queue(config: &TopicConfig, queue_id: i32) -> i32 {
    if queue_id < config.queue_nums() {
        return queue_id;
    }
    let both = config.read_queue_nums.min(config.write_queue_nums);
    let queues = both.max(1);
    if config.has_priorities() { queues - 1 } else { queue_id % queues }
}
