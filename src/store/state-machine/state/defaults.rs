//! The default topics and consumer groups, which a broker group's first leader creates.
//!
//! The defaults are created by ordinary, idempotent proposals, so the state stays a function of the log.

use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::names;
use raftmq_protocol::topic::{TopicConfig, permission};

/// The settings that determine a new broker group's default topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DefaultTopics<'a> {
    pub cluster_name: &'a str,
    /// Name of the broker group.
    pub broker_name: &'a str,
    /// Whether producers may create topics by sending to them.
    pub auto_create_topic_enable: bool,
    /// Maximum number of queues of an auto-created topic.
    pub default_topic_queue_nums: i32,
}

/// Returns the topic in which delayed messages wait, a queue for each level.
pub fn schedule_topic() -> TopicConfig {
    TopicConfig::new(names::SCHEDULE_TOPIC, 18, permission::READ_WRITE)
}

/// Returns the topic for message traces.
pub fn trace_topic(name: &str) -> TopicConfig {
    TopicConfig::new(name, 1, permission::READ_WRITE)
}

/// Returns the topics that exist from the start, whatever the settings. [`trace_topic`] is not among them.
pub fn default_topics(settings: &DefaultTopics<'_>) -> Vec<TopicConfig> {
    let inherited = permission::READ_WRITE | permission::INHERIT;
    let system = |name: &str, queues| TopicConfig::new(name, queues, permission::READ_WRITE);
    let mut topics = vec![
        // Tools check liveness by sending to the topics named after the cluster and the broker.
        TopicConfig::new(settings.cluster_name, 16, inherited),
        TopicConfig::new(settings.broker_name, 1, inherited),
        system("SELF_TEST_TOPIC", 1),
        system("OFFSET_MOVED_EVENT", 1),
        system("BenchmarkTest", 1024),
        schedule_topic(),
        system(&names::reply_topic(settings.cluster_name), 1),
        system(names::TRANSACTION_HALF_TOPIC, 1),
        system(names::TRANSACTION_OP_TOPIC, 1),
    ];
    if settings.auto_create_topic_enable {
        let queues = settings.default_topic_queue_nums;
        topics.push(TopicConfig::new(names::AUTO_CREATE_TOPIC, queues, inherited));
    }
    topics
}

/// Consumer groups that exist from the start.
pub fn default_groups() -> Vec<SubscriptionGroupConfig> {
    names::SYSTEM_GROUPS.into_iter().map(SubscriptionGroupConfig::new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_topic_exists_only_if_topic_auto_creation_is_enabled() {
        let mut settings = DefaultTopics {
            cluster_name: "c",
            broker_name: "b",
            auto_create_topic_enable: true,
            default_topic_queue_nums: 8,
        };
        let model = |settings: &DefaultTopics<'_>| {
            default_topics(settings).into_iter().find(|t| t.topic_name == names::AUTO_CREATE_TOPIC)
        };
        let topic = model(&settings).expect("there when on");
        assert_eq!((topic.write_queue_nums, topic.perm), (8, 7));
        settings.auto_create_topic_enable = false;
        assert_eq!(model(&settings), None);
    }
}
