//! A send or a setting either takes effect or is rejected. It is never silently ignored.

use raftmq_protocol::code::{request, response};

use super::ask::{Ask, records_of, send_command};
use super::cluster::Cluster;

#[tokio::test]
async fn a_send_with_an_empty_body_or_a_timer_delete_key_is_rejected() {
    let (cluster, ask) = (Cluster::start(1, "").await, Ask::new());
    let at = &cluster.node(cluster.leader().await).address;
    let cancels = "TIMER_DELAY_SEC\u{1}1\u{2}TIMER_DEL_UNIQKEY\u{1}key\u{2}";
    ask.send_in_the_end(at, "Orders", "only").await;
    for (body, properties) in [("", ""), ("cancel", cancels)] {
        let answer = ask.request(at, send_command("Orders", 0, body, properties)).await;
        assert_eq!(answer.code, response::MESSAGE_ILLEGAL, "{answer:?}");
    }
    assert_eq!(ask.bodies(at, "Orders").await, ["only"]);
}

#[tokio::test]
async fn a_republished_message_is_stored_without_its_pop_receipt_handle() {
    let (cluster, ask) = (Cluster::start(1, "").await, Ask::new());
    let at = &cluster.node(cluster.leader().await).address;
    let popped = "POP_CK\u{1}0 1 2 0 0 b 0 0\u{2}UNIQ_KEY\u{1}K1\u{2}colour\u{1}red\u{2}";
    let answer = ask.request(at, send_command("Orders", 0, "again", popped)).await;
    assert_eq!((answer.code, answer.ext_fields.get("transactionId")), (0, Some("K1")));
    let pulled = ask.pull(at, "Orders", 0, 0).await.body;
    let record = &records_of(&pulled)[0];
    assert_eq!((record.property("POP_CK"), record.property("colour")), (None, Some("red")));
}

#[tokio::test]
async fn topic_creation_rejects_unknown_unsupported_or_invalid_attributes() {
    let (cluster, ask) = (Cluster::start(1, "").await, Ask::new());
    let at = &cluster.node(cluster.leader().await).address;
    for (change, code) in [
        ("+dedupe=true", response::INVALID_PARAMETER),
        ("+message.type=FIFOO", response::INVALID_PARAMETER),
        ("+reserve.time=soon", response::INVALID_PARAMETER),
        ("+lite.topic.expiration=10", response::INVALID_PARAMETER),
        ("+cleanup.policy=DELETE", response::SUCCESS),
    ] {
        let fields = [
            ("topic", "Orders"),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", "1"),
            ("writeQueueNums", "1"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
            ("attributes", change),
        ];
        let answer = ask.fields(at, request::UPDATE_AND_CREATE_TOPIC, &fields).await;
        let shown = ask.fields(at, request::GET_TOPIC_CONFIG, &fields[..1]).await;
        assert_eq!((answer.code, shown.code == 0), (code, code == 0), "{change}: {answer:?}");
    }
}
