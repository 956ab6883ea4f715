//! Administration of a broker: topics, groups, inspection, leadership.
//!
//! Field names and defaults are those of the official tools.

use super::request_header;

request_header! {
    /// Request 17: creates or updates a topic.
    pub struct CreateTopicHeader {
        topic: String = "topic" required,
        /// Topic whose settings a new one copies; not used.
        default_topic: String = "defaultTopic" (String::new()),
        /// Queues consumers see.
        read_queue_nums: i32 = "readQueueNums" required,
        /// Queues producers see.
        write_queue_nums: i32 = "writeQueueNums" required,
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
    /// Requests 202, 215, 300 and 351, which take a topic name.
    pub struct TopicHeader {
        topic: String = "topic" required,
    }
}

request_header! {
    /// Request 207: deletes a consumer group.
    pub struct DeleteGroupHeader {
        group_name: String = "groupName" required,
        /// Whether to delete the group's offsets too.
        clean_offset: bool = "cleanOffset" (false),
    }
}

request_header! {
    /// Request 352, which takes a group name.
    pub struct GroupHeader {
        group: String = "group" required,
    }
}

request_header! {
    /// Request 204, which takes a producer group name.
    pub struct ProducerGroupHeader {
        producer_group: String = "producerGroup" required,
    }
}

request_header! {
    /// Request 208: queries a consumer group's progress.
    pub struct ConsumeStatsHeader {
        consumer_group: String = "consumerGroup" required,
        /// Only this topic.
        topic: String = "topic" optional,
        /// Only these topics, separated by semicolons.
        topic_list: String = "topicList" optional,
    }
}

request_header! {
    /// Requests 303 and 345, which take a topic and a consumer group.
    pub struct GroupInTopicHeader {
        topic: String = "topic" required,
        group: String = "group" required,
    }
}

request_header! {
    /// Requests 221 and 223: query the offsets that consumers have reached in a topic.
    pub struct ConsumerStatusHeader {
        topic: String = "topic" required,
        group: String = "group" required,
        /// Only the consumer with this client id.
        client_id: String = "clientAddr" optional,
    }
}

request_header! {
    /// Request 222: resets a consumer group's offsets.
    pub struct ResetOffsetHeader {
        topic: String = "topic" required,
        group: String = "group" required,
        /// Target timestamp in milliseconds, or -1 for the end of the queue.
        timestamp: i64 = "timestamp" required,
        /// Whether offsets may also move forwards.
        is_force: bool = "isForce" (false),
        /// Only this queue, -1 for all.
        queue_id: i32 = "queueId" (-1),
        /// Explicit target offset. Overrides `timestamp`.
        offset: i64 = "offset" optional,
    }
}

request_header! {
    /// Request 9002: transfers leadership.
    pub struct TransferLeaderHeader {
        /// Raft id of the new leader. When absent, the leader chooses.
        target: i64 = "target" optional,
    }
}

request_header! {
    /// Request 314: copies a consumer group's offsets to another group.
    pub struct CloneOffsetsHeader {
        /// The group whose offsets are copied.
        src_group: String = "srcGroup" required,
        /// The group to which the offsets are copied.
        dest_group: String = "destGroup" required,
        /// Only this topic.
        topic: String = "topic" optional,
    }
}

request_header! {
    /// Request 315: queries a named counter.
    pub struct StatsHeader {
        /// Name of the counter.
        stats_name: String = "statsName" required,
        /// Topic, or topic and group.
        stats_key: String = "statsKey" required,
    }
}

request_header! {
    /// Request 317: queries the progress of all consumer groups.
    pub struct AllConsumeStatsHeader {
        /// Only topics that are consumed in order.
        is_order: bool = "isOrder" (false),
    }
}

request_header! {
    /// Request 321: reads index entries (units) of a consume queue.
    pub struct QueryConsumeQueueHeader {
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
        /// Queue offset of the first index entry.
        index: i64 = "index" required,
        /// Number of index entries.
        count: i64 = "count" optional,
        /// The consumer group whose subscription filter is evaluated against the index entries.
        consumer_group: String = "consumerGroup" optional,
    }
}
