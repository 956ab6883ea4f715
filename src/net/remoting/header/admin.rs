//! Administration of a broker: topics, groups, inspection, leadership.
//!
//! Invariant: field names and defaults are those of the official tools.

use super::request_header;

request_header! {
    /// 17: creates or changes a topic.
    pub struct CreateTopicHeader {
        /// Name.
        topic: String = "topic" required,
        /// Topic whose settings a new one copies; not used.
        default_topic: String = "defaultTopic" (String::new()),
        /// Queues consumers see.
        read_queue_nums: i32 = "readQueueNums" required,
        /// Queues producers see.
        write_queue_nums: i32 = "writeQueueNums" required,
        /// Permission bits.
        perm: i32 = "perm" required,
        /// `SINGLE_TAG` or `MULTI_TAG`.
        topic_filter_type: String = "topicFilterType" ("SINGLE_TAG".to_owned()),
        /// Bits: 1 unit, 2 unit subscription.
        topic_sys_flag: i32 = "topicSysFlag" (0),
        /// Whether the topic is globally ordered.
        order: bool = "order" (false),
        /// `+key=value` or `-key`, separated by commas.
        attributes: String = "attributes" optional,
        /// Allows changes that are otherwise refused.
        force: bool = "force" (false),
    }
}

request_header! {
    /// 202, 215, 300 and 351: about one topic.
    pub struct TopicHeader {
        /// Name.
        topic: String = "topic" required,
    }
}

request_header! {
    /// 207: deletes a group.
    pub struct DeleteGroupHeader {
        /// Name.
        group_name: String = "groupName" required,
        /// Whether to delete the group's offsets too.
        clean_offset: bool = "cleanOffset" (false),
    }
}

request_header! {
    /// 352: about one group.
    pub struct GroupHeader {
        /// Name.
        group: String = "group" required,
    }
}

request_header! {
    /// 204: about one group of producers.
    pub struct ProducerGroupHeader {
        /// Name.
        producer_group: String = "producerGroup" required,
    }
}

request_header! {
    /// 208: the progress of a group.
    pub struct ConsumeStatsHeader {
        /// Group.
        consumer_group: String = "consumerGroup" required,
        /// Only this topic.
        topic: String = "topic" optional,
        /// Only these topics, separated by semicolons.
        topic_list: String = "topicList" optional,
    }
}

request_header! {
    /// 303 and 345: about a group in a topic.
    pub struct GroupInTopicHeader {
        /// Topic.
        topic: String = "topic" required,
        /// Group.
        group: String = "group" required,
    }
}

request_header! {
    /// 221 and 223: the offsets that consumers have reached in a topic.
    pub struct ConsumerStatusHeader {
        /// Topic.
        topic: String = "topic" required,
        /// Group.
        group: String = "group" required,
        /// Only the consumer with this client id.
        client_id: String = "clientAddr" optional,
    }
}

request_header! {
    /// 222: resets a group's offsets.
    pub struct ResetOffsetHeader {
        /// Topic.
        topic: String = "topic" required,
        /// Group.
        group: String = "group" required,
        /// Milliseconds, -1 for the end.
        timestamp: i64 = "timestamp" required,
        /// Whether offsets may also move forwards.
        is_force: bool = "isForce" (false),
        /// Only this queue, -1 for all.
        queue_id: i32 = "queueId" (-1),
        /// This offset, instead of the one for `timestamp`.
        offset: i64 = "offset" optional,
    }
}

request_header! {
    /// 9002: hands leadership over.
    pub struct TransferLeaderHeader {
        /// Raft id of the new leader. When absent, the leader chooses.
        target: i64 = "target" optional,
    }
}

request_header! {
    /// 314: copies a group's offsets to another group.
    pub struct CloneOffsetsHeader {
        /// The group whose offsets are copied.
        src_group: String = "srcGroup" required,
        /// The group that gets them.
        dest_group: String = "destGroup" required,
        /// Only this topic.
        topic: String = "topic" optional,
    }
}

request_header! {
    /// 315: the value of a named counter.
    pub struct StatsHeader {
        /// Name of the counter.
        stats_name: String = "statsName" required,
        /// Topic, or topic and group.
        stats_key: String = "statsKey" required,
    }
}

request_header! {
    /// 317: the progress of every group.
    pub struct AllConsumeStatsHeader {
        /// Only topics that are consumed in order.
        is_order: bool = "isOrder" (false),
    }
}

request_header! {
    /// 321: units of a queue.
    pub struct QueryConsumeQueueHeader {
        /// Topic.
        topic: String = "topic" required,
        /// Queue.
        queue_id: i32 = "queueId" required,
        /// Offset of the first unit.
        index: i64 = "index" required,
        /// Number of units.
        count: i64 = "count" optional,
        /// The group whose subscription the units are compared with.
        consumer_group: String = "consumerGroup" optional,
    }
}
