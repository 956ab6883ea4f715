//! What clients need to write traces.

use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::properties::{self, PROPERTIES_BYTES_MAX, PropertiesBuilder};
use raftmq_protocol::route::TopicList;

use super::ask::{Ask, records_of, send_command};
use super::cluster::Cluster;

/// Java's consumers write no trace of a message that does not name a region.
#[tokio::test]
async fn stored_messages_get_the_msg_region_property() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let text = |value: &str| {
        let mut text = PropertiesBuilder::new();
        text.put("a", value);
        String::from_utf8(text.build().to_vec()).unwrap()
    };
    let other_region = "MSG_REGION\u{1}north\u{2}";
    let longest = text(&"x".repeat(PROPERTIES_BYTES_MAX - 100));
    for properties in ["", &text("1"), other_region, &longest] {
        let sent = ask.request(at, send_command("Orders", 0, "body", properties)).await;
        assert_eq!(sent.code, response::SUCCESS, "{:?}", sent.remark);
        assert_eq!(sent.ext_fields.get(properties::MSG_REGION), Some("DefaultRegion"));
        assert_eq!(sent.ext_fields.get(properties::TRACE_ON), Some("true"));
    }
    let pulled = ask.pull(at, "Orders", 0, 0).await;
    let regions: Vec<_> = records_of(&pulled.body)
        .iter()
        .map(|record| record.property(properties::MSG_REGION).unwrap_or_default().to_owned())
        .collect();
    // The last message's properties have no space left for the region.
    assert_eq!(regions, ["DefaultRegion", "DefaultRegion", "north", ""]);
}

#[tokio::test]
async fn trace_on_false_tells_producers_and_consumers_to_write_no_trace() {
    let cluster = Cluster::start_with(1, "", "traceOn=false").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let sent = ask.send(at, "Orders", "body").await;
    assert_eq!(sent.ext_fields.get(properties::TRACE_ON), Some("false"));
    let pulled = ask.pull(at, "Orders", 0, 0).await;
    assert_eq!(records_of(&pulled.body)[0].property(properties::TRACE_ON), Some("false"));
}

#[tokio::test]
async fn the_trace_topic_is_created_with_the_configured_name_unless_disabled() {
    for (lines, known, unknown) in [
        ("", "RMQ_SYS_TRACE_TOPIC", "Traces"),
        ("msgTraceTopicName=Traces", "Traces", "RMQ_SYS_TRACE_TOPIC"),
        ("traceTopicEnable=false", "SELF_TEST_TOPIC", "RMQ_SYS_TRACE_TOPIC"),
    ] {
        let cluster = Cluster::start_with(1, "", lines).await;
        cluster.leader().await;
        let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
        // The system topics are created together, and precede any send in the log.
        let topics = loop {
            let answer = ask.fields(at, request::GET_SYSTEM_TOPIC_LIST_FROM_BROKER, &[]).await;
            let topics = TopicList::decode(&answer.body).unwrap().topic_list;
            if !topics.is_empty() {
                break topics;
            }
            assert_eq!(ask.send(at, "Orders", "x").await.code, 0);
        };
        assert!(topics.iter().any(|topic| topic == known), "{lines}: {topics:?}");
        assert!(!topics.iter().any(|topic| topic == unknown), "{lines}: {topics:?}");
        let deleted = ask.fields(at, request::DELETE_TOPIC_IN_BROKER, &[("topic", known)]).await;
        assert_eq!(deleted.code, response::INVALID_PARAMETER, "{lines}");
    }
}
