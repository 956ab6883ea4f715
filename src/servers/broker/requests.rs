//! The table of request codes: which member carries a request out, and what it is for.

use raftmq_protocol::code::request;

/// Which member carries out a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandledBy {
    /// The member that received the request.
    Anyone,
    /// The member that received the request. A follower catches up before it returns an error.
    AnyoneCurrent,
    /// The leader. Other members forward the request.
    Leader,
}

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Message traffic, which counts against quotas. Clients send it to one address of their route, so a drain waits
    /// for them.
    Traffic,
    /// An operator's change, for the audit log. Clients commit offsets and create topics too, which is not recorded.
    Change,
    /// A member status query, which operators need most while there is no leader.
    Status,
    Other,
}

impl HandledBy {
    /// Returns which member handles a request code; `None` if it is unknown or runs on the connection's reader task.
    pub fn of(code: i32) -> Option<HandledBy> {
        row(code).0
    }
}

impl Purpose {
    /// The purpose of the requests with this code.
    pub fn of(code: i32) -> Purpose {
        row(code).1
    }
}

fn row(code: i32) -> (Option<HandledBy>, Purpose) {
    match code {
        request::SEND_MESSAGE
        | request::SEND_MESSAGE_V2
        | request::SEND_BATCH_MESSAGE
        | request::PULL_MESSAGE
        | request::LITE_PULL_MESSAGE => (None, Purpose::Traffic),
        request::POP_MESSAGE | request::POP_LITE_MESSAGE => {
            (Some(HandledBy::Leader), Purpose::Traffic)
        }
        request::UPDATE_AND_CREATE_TOPIC
        | request::UPDATE_AND_CREATE_TOPIC_LIST
        | request::UPDATE_AND_CREATE_STATIC_TOPIC
        | request::DELETE_TOPIC_IN_BROKER
        | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
        | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
        | request::DELETE_SUBSCRIPTIONGROUP
        | request::INVOKE_BROKER_TO_RESET_OFFSET
        | request::CLONE_GROUP_OFFSET
        | request::SET_MESSAGE_REQUEST_MODE
        | request::DELETE_EXPIRED_COMMITLOG
        | request::RESUME_CHECK_HALF_MESSAGE
        | request::TRANSFER_LEADER
        | request::RAISE_FEATURE_LEVEL
        | request::CHANGE_MEMBERS
        | request::ADD_STANDBYS
        | request::SWITCH_SITE
        | request::SET_RETIRED
        | request::UPDATE_GATEWAY
        | request::AUTH_CREATE_USER
        | request::AUTH_UPDATE_USER
        | request::AUTH_DELETE_USER
        | request::AUTH_CREATE_ACL
        | request::AUTH_UPDATE_ACL
        | request::AUTH_DELETE_ACL => (Some(HandledBy::Leader), Purpose::Change),
        request::UPDATE_BROKER_CONFIG => (Some(HandledBy::Anyone), Purpose::Change),
        request::GET_BROKER_CLUSTER_INFO => (None, Purpose::Status),
        request::RAFT_STATUS | request::GET_BROKER_RUNTIME_INFO | request::GET_BROKER_CONFIG => {
            (Some(HandledBy::Anyone), Purpose::Status)
        }
        request::QUERY_CONSUMER_OFFSET
        | request::CONSUMER_SEND_MSG_BACK
        | request::END_TRANSACTION
        | request::RECALL_MESSAGE
        | request::STORE_COPIES
        | request::GET_MIRROR_PROGRESS
        | request::GET_ALL_CONSUMER_OFFSET
        | request::SEARCH_OFFSET_BY_TIMESTAMP
        | request::GET_MAX_OFFSET
        | request::GET_MIN_OFFSET
        | request::GET_EARLIEST_MSG_STORETIME
        | request::GET_TOPIC_STATS_INFO
        | request::GET_CONSUME_STATS
        | request::GET_BROKER_CONSUME_STATS
        | request::QUERY_CONSUME_TIME_SPAN
        | request::LOCK_BATCH_MQ
        | request::UNLOCK_BATCH_MQ
        | request::QUERY_ASSIGNMENT
        | request::PEEK_MESSAGE
        | request::NOTIFICATION
        | request::POLLING_INFO
        | request::ACK_MESSAGE
        | request::BATCH_ACK_MESSAGE
        | request::CHANGE_MESSAGE_INVISIBLETIME
        | request::GET_REMAINS
        | request::GET_READ_INDEX
        | request::AUTH_GET_USER
        | request::AUTH_LIST_USER
        | request::AUTH_GET_ACL
        | request::AUTH_LIST_ACL
        | request::GET_AUDIT_LOG
        | request::NOTE_CHANGE => (Some(HandledBy::Leader), Purpose::Other),
        request::QUERY_MESSAGE
        | request::VIEW_MESSAGE_BY_ID
        | request::QUERY_CONSUME_QUEUE
        | request::GET_TOPIC_CONFIG
        | request::GET_SUBSCRIPTIONGROUP_CONFIG
        | request::LITE_SUBSCRIPTION_CTL => (Some(HandledBy::AnyoneCurrent), Purpose::Other),
        request::UNREGISTER_CLIENT
        | request::CHECK_CLIENT_CONFIG
        | request::GET_CONSUMER_LIST_BY_GROUP
        | request::NOTE_CONSUMERS_CHANGED
        | request::GET_CONSUMER_CONNECTION_LIST
        | request::GET_PRODUCER_CONNECTION_LIST
        | request::GET_ALL_PRODUCER_INFO
        | request::GET_CONSUMER_RUNNING_INFO
        | request::CONSUME_MESSAGE_DIRECTLY
        | request::INVOKE_BROKER_TO_GET_CONSUMER_STATUS
        | request::QUERY_SUBSCRIPTION_BY_CONSUMER
        | request::QUERY_TOPICS_BY_CONSUMER
        | request::GET_ALL_TOPIC_CONFIG
        | request::GET_SYSTEM_TOPIC_LIST_FROM_BROKER
        | request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG
        | request::QUERY_TOPIC_CONSUME_BY_WHO
        | request::VIEW_BROKER_STATS_DATA
        | request::GET_BROKER_HA_STATUS
        | request::GET_BROKER_EPOCH_CACHE
        | request::CLEAN_EXPIRED_CONSUMEQUEUE
        | request::CLEAN_UNUSED_TOPIC
        | request::SEND_REPLY_MESSAGE
        | request::SEND_REPLY_MESSAGE_V2
        | request::CHECK_TRANSACTION_STATE
        | request::COMPARE_STATE
        | request::GET_HELD_CONNECTIONS
        | request::CHECK_ACCESS => (Some(HandledBy::Anyone), Purpose::Other),
        _ => (None, Purpose::Other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_create_update_or_delete_request_is_classified_for_auditing() {
        for code in (0..10_000).filter(|code| HandledBy::of(*code).is_some()) {
            let name = request::name(code).unwrap_or_default();
            if ["UPDATE_", "DELETE_", "CREATE_"].iter().any(|verb| name.contains(verb)) {
                assert_eq!(Purpose::of(code), Purpose::Change, "{name}");
            }
        }
    }
}
