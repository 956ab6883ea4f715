//! Names of properties that users cannot set, because brokers and clients use them.
//!
//! Invariant: a user property with a non-reserved name is delivered unchanged.

/// RocketMQ's reserved property names.
const RESERVED: &[&str] = &[
    "1ST_POP_TIME",
    "ARRIVE_TIME",
    "BORN_TIMESTAMP",
    "BUYER_ID",
    "CLUSTER",
    "CONSUME_START_TIME",
    "CORRECTION_FLAG",
    "CORRELATION_ID",
    "DELAY",
    "DLQ_ORIGIN_MESSAGE_ID",
    "DLQ_ORIGIN_TOPIC",
    "DUP_INFO",
    "EXTEND_UNIQ_INFO",
    "INNER_MULTI_QUEUE_OFFSET",
    "INSTANCE_ID",
    "KEYS",
    "MAX_OFFSET",
    "MAX_RECONSUME_TIMES",
    "MIN_OFFSET",
    "MQ2_FLAG",
    "MSG_REGION",
    "MSG_TYPE",
    "ORIGIN_MESSAGE_ID",
    "PGROUP",
    "POP_CK",
    "POP_CK_OFFSET",
    "PUSH_REPLY_TIME",
    "REAL_QID",
    "REAL_TOPIC",
    "RECONSUME_TIME",
    "REPLY_TO_CLIENT",
    "RETRY_TOPIC",
    "TAGS",
    "TIMER_DELAY_LEVEL",
    "TIMER_DELAY_MS",
    "TIMER_DELAY_SEC",
    "TIMER_DELIVER_MS",
    "TIMER_DEL_UNIQKEY",
    "TIMER_DEQUEUE_MS",
    "TIMER_ENQUEUE_MS",
    "TIMER_OUT_MS",
    "TIMER_ROLL_TIMES",
    "TRACE_ON",
    "TRANSFER_FLAG",
    "TRAN_MSG",
    "TRAN_PREPARED_QUEUE_OFFSET",
    "TTL",
    "UNIQ_KEY",
    "WAIT",
    "_SYS_MSG_PRIORITY_",
    "__BORNHOST",
    "__CRC32#",
];

/// Property names that are not reserved, but that a server sets itself. Sends that use them are accepted, as in
/// RocketMQ.
const INTERNAL: &[&str] = &[
    "CHECK_IMMUNITY_TIME_IN_SECONDS",
    "ORIGIN_GROUP",
    "RAFTMQ_FIRST_PLACE",
    "TRACE_CONTEXT",
    "TRANSACTION_CHECK_TIMES",
    "__LITE_TOPIC",
    "__SHARDINGKEY",
    "__transactionId__",
];

/// Whether a send with a user's property of this name is refused.
pub fn is_reserved(name: &str) -> bool {
    RESERVED.binary_search(&name).is_ok()
}

/// Returns whether a property is hidden from the user properties that consumers see.
pub fn is_internal(name: &str) -> bool {
    INTERNAL.binary_search(&name).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_and_internal_property_lists_are_sorted_and_disjoint() {
        assert!(RESERVED.is_sorted() && INTERNAL.is_sorted());
        assert!(RESERVED.iter().all(|name| is_reserved(name) && !is_internal(name)));
        assert!(!is_reserved("colour") && !is_reserved("keys"));
    }
}
