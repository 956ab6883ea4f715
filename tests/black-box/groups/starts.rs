//! A consumer group skips no message that was sent after it had subscribed.

use raftmq_protocol::code::{request, response};
use raftmq_protocol::front_end::ONLY_FORWARD;
use serde_json::{Value, json};

use super::{Site, commit, of_billing, send};
use crate::support::wire::{Answer, Wire};

/// No message counts as recent, as in a large log.
const LARGE_LOG: &str = "accessMessageInMemoryMaxRatio=0";

/// Like [`Wire::call`], but passes over the rebalance notices that a consumer gets.
fn call(wire: &mut Wire, code: i32, header: Value, body: &[u8]) -> Answer {
    let opaque = wire.request(code, header, body).unwrap();
    std::iter::repeat_with(|| wire.receive().unwrap()).find(|it| it.opaque == opaque).unwrap()
}

/// Where the broker lets `billing` begin; `None` if the client's setting decides.
fn begin(wire: &mut Wire, topic: &str, queue: i32) -> Option<i64> {
    let answer = call(wire, request::QUERY_CONSUMER_OFFSET, of_billing(topic, queue), b"");
    (answer.code != response::QUERY_NOT_FOUND).then(|| answer.number("offset"))
}

#[test]
fn a_stopped_consumer_group_begins_at_the_first_message_of_an_added_broker_group() {
    let mut site = Site::start(&["a"], LARGE_LOG);
    site.order("updateTopic -c Site -t Orders -r 2 -w 2");
    site.order("updateSubGroup -c Site -g billing");
    commit(&mut site.connect("a"), "Orders", 0, 0);
    site.add("b", "");
    site.order("addBrokerGroup -g b");
    let mut b = site.connect("b");
    for queue in [0, 1, 0, 1] {
        assert_eq!(send(&mut b, "Orders", queue), response::SUCCESS);
    }
    assert_eq!([0, 1].map(|queue| begin(&mut b, "Orders", queue)), [Some(0); 2]);
    commit(&mut b, "Orders", 0, 2);
    site.order("addBrokerGroup -g b");
    assert_eq!(begin(&mut b, "Orders", 0), Some(2));
}

/// Connects a push consumer of `billing`.
fn consumer(site: &Site, name: &str, from: &str) -> Wire {
    let consumer = json!({
        "groupName": "billing", "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
        "consumeFromWhere": from, "subscriptionDataSet": [{"topic": "Refunds", "subString": "*"}],
    });
    let body = json!({"clientID": name, "consumerDataSet": [consumer]}).to_string();
    let mut wire = site.connect("a");
    call(&mut wire, request::HEART_BEAT, json!({}), body.as_bytes()).succeeded().unwrap();
    wire
}

#[test]
fn a_later_instance_that_begins_at_the_end_begins_where_its_queue_stood_at_the_subscription() {
    let site = Site::start(&["a"], LARGE_LOG);
    site.order("updateTopic -c Site -t Refunds -r 2 -w 2");
    let send_to_both = || [0, 1].map(|queue| send(&mut site.connect("a"), "Refunds", queue));
    assert_eq!([send_to_both(), send_to_both()], [[response::SUCCESS; 2]; 2]);
    // A message from the subscription's millisecond counts as later. This takes longer.
    site.order("updateTopic -c Site -t Other");
    drop(consumer(&site, "first", "CONSUME_FROM_LAST_OFFSET"));
    assert_eq!(send_to_both(), [response::SUCCESS; 2]);
    site.order("updateTopic -c Site -t Other");
    commit(&mut site.connect("a"), "Refunds", 0, 3);
    assert_eq!(send_to_both(), [response::SUCCESS; 2]);

    assert_eq!(
        begin(&mut consumer(&site, "second", "CONSUME_FROM_LAST_OFFSET"), "Refunds", 1),
        Some(2)
    );
    assert_eq!(
        begin(&mut consumer(&site, "third", "CONSUME_FROM_FIRST_OFFSET"), "Refunds", 1),
        None
    );
}

#[test]
fn a_topic_that_spreads_to_a_further_group_takes_its_subscribers_along() {
    let mut site = Site::start(&["a"], LARGE_LOG);
    site.order("updateTopic -c Site -t Refunds -r 1 -w 1");
    drop(consumer(&site, "without-an-offset", "CONSUME_FROM_LAST_OFFSET"));
    for group in ["b", "c"] {
        site.add(group, "");
        let place =
            if group == "b" { "-c Site".to_owned() } else { format!("-b {}", site.address(group)) };
        site.order(&format!("updateTopic {place} -t Refunds -r 1 -w 1"));
        let mut wire = site.connect(group);
        assert_eq!([0, 0].map(|queue| send(&mut wire, "Refunds", queue)), [response::SUCCESS; 2]);
        assert_eq!(begin(&mut wire, "Refunds", 0), Some(0), "{group}");
    }
}

#[test]
fn a_start_that_a_tool_commits_never_sets_a_consumer_group_back() {
    let site = Site::start(&["a"], "");
    site.order("updateTopic -c Site -t Orders -r 1 -w 1");
    site.order("updateSubGroup -c Site -g billing");
    let mut wire = site.connect("a");
    assert_eq!([0, 0].map(|queue| send(&mut wire, "Orders", queue)), [response::SUCCESS; 2]);
    commit(&mut wire, "Orders", 0, 2);
    let mut header = of_billing("Orders", 0);
    (header["commitOffset"], header[ONLY_FORWARD]) = (json!("0"), json!("true"));
    call(&mut wire, request::UPDATE_CONSUMER_OFFSET, header, b"").succeeded().unwrap();
    assert_eq!(begin(&mut wire, "Orders", 0), Some(2));
}
