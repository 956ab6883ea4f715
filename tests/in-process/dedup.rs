//! Deduplicating topics: valid values of the attribute, and which messages count as duplicates.

use bytes::BytesMut;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::batch;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use tokio::time::timeout;

use super::ask::{Ask, bodies_of, number, pull_command, send_command};
use super::cluster::{Cluster, LIMIT};

const HOLD_MS: i64 = 15_000;

async fn set_attributes(ask: &Ask, at: &str, topic: &str, attributes: &str) -> RemotingCommand {
    let fields = [
        ("topic", topic),
        ("readQueueNums", "4"),
        ("writeQueueNums", "4"),
        ("perm", "6"),
        ("attributes", attributes),
    ];
    ask.fields(at, request::UPDATE_AND_CREATE_TOPIC, &fields).await
}

/// Creates a deduplicating topic. A new group accepts that once all its members are up.
async fn create_topic(ask: &Ask, at: &str, topic: &str) {
    let creates = async {
        loop {
            let answer = set_attributes(ask, at, topic, "+dedup=true").await;
            if answer.code == response::SUCCESS {
                return;
            }
            assert_eq!(answer.code, response::REQUEST_CODE_NOT_SUPPORTED, "{answer:?}");
        }
    };
    timeout(LIMIT, creates).await.expect("the attribute is taken");
}

fn keyed(queue_id: i32, body: &str, more: &str) -> RemotingCommand {
    send_command("Orders", queue_id, body, &format!("UNIQ_KEY\u{1}U-{body}\u{2}{more}"))
}

/// Queue, queue offset and message ids.
fn place(answer: &RemotingCommand) -> (i64, i64, String) {
    assert_eq!(answer.code, response::SUCCESS, "{answer:?}");
    let ids = answer.ext_fields.get("msgId").unwrap().to_owned();
    (number(answer, "queueId"), number(answer, "queueOffset"), ids)
}

fn batch_of(queue_id: i32, bodies: &[&str]) -> RemotingCommand {
    let mut command = send_command("Orders", queue_id, "", "");
    let mut body = BytesMut::new();
    for text in bodies {
        let properties = format!("UNIQ_KEY\u{1}U-{text}\u{2}");
        batch::encode(0, text.as_bytes(), properties.as_bytes(), &mut body);
    }
    command.code = request::SEND_BATCH_MESSAGE;
    command.ext_fields.insert("m", true);
    command.body = body.freeze();
    command
}

#[tokio::test]
async fn duplicate_single_batch_and_delayed_sends_return_the_original_offset() {
    let cluster = Cluster::start_with(1, "", "messageDelayLevel=1s").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    create_topic(&ask, at, "Orders").await;

    let first = place(&ask.request(at, keyed(1, "a", "")).await);
    assert_eq!(place(&ask.request(at, keyed(2, "a", "")).await), first);

    // Send a batch with one already stored message, then the same batch again.
    let batch = place(&ask.request(at, batch_of(3, &["a", "b", "c"])).await);
    assert_eq!((batch.0, batch.1), (first.0, first.1), "it begins with the place of a");
    assert_eq!(batch.2.split(',').next(), Some(first.2.as_str()));
    assert_eq!(place(&ask.request(at, batch_of(0, &["a", "b", "c"])).await), batch);
    let pulled = ask.request(at, pull_command("Orders", 3, 0, 0)).await;
    assert_eq!(bodies_of(&pulled.body), ["b", "c"]);

    // A duplicate of a delayed message is detected both before and after delivery.
    let delay = "DELAY\u{1}1\u{2}";
    let delayed = place(&ask.request(at, keyed(0, "late", delay)).await);
    assert_eq!(place(&ask.request(at, keyed(2, "late", delay)).await), delayed);
    let pulled = ask.request(at, pull_command("Orders", 0, 0, HOLD_MS)).await;
    assert_eq!(bodies_of(&pulled.body), ["late"]);
    assert_eq!(place(&ask.request(at, keyed(2, "late", delay)).await), delayed);

    let runtime = ask.fields(at, request::GET_BROKER_RUNTIME_INFO, &[]).await;
    let runtime = String::from_utf8_lossy(&runtime.body).into_owned();
    assert!(runtime.contains("\"dedupCopiesTotal\":\"7\""), "{runtime}");
    assert!(runtime.contains("\"dedupWindowNowMs\":\"600000\""), "{runtime}");
}

#[tokio::test]
async fn a_message_sent_back_for_retry_is_not_deduplicated() {
    let cluster = Cluster::start_with(1, "", "messageDelayLevel=1s 1s 1s 1s").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    create_topic(&ask, at, "Orders").await;
    let (_, _, id) = place(&ask.request(at, keyed(0, "a", "")).await);
    let position = OffsetMessageId::decode(&id).unwrap().offset.to_string();
    let back = [
        ("offset", position.as_str()),
        ("group", "g1"),
        ("delayLevel", "1"),
        ("originTopic", "Orders"),
    ];
    for times in 0..2 {
        let answer = ask.fields(at, request::CONSUMER_SEND_MSG_BACK, &back).await;
        assert_eq!(answer.code, response::SUCCESS, "{answer:?}");
        let pulled = ask.request(at, pull_command("%RETRY%g1", 0, times, HOLD_MS)).await;
        assert_eq!(bodies_of(&pulled.body), ["a"]);
    }
}

#[tokio::test]
async fn an_invalid_dedup_attribute_is_rejected() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    create_topic(&ask, at, "Orders").await;
    for (topic, attributes, remark) in [
        ("Orders", "+dedup=yes", "true or false"),
        ("%RETRY%g1", "+dedup=true", "keep their unique keys"),
    ] {
        let answer = set_attributes(&ask, at, topic, attributes).await;
        assert_eq!(answer.code, response::INVALID_PARAMETER, "{answer:?}");
        assert!(answer.remark.as_ref().is_some_and(|text| text.contains(remark)), "{answer:?}");
    }
    // Without the attribute, duplicates are stored.
    assert_eq!(set_attributes(&ask, at, "Orders", "-dedup").await.code, response::SUCCESS);
    let offsets = [
        place(&ask.request(at, keyed(0, "a", "")).await).1,
        place(&ask.request(at, keyed(0, "a", "")).await).1,
    ];
    assert_eq!(offsets, [0, 1]);
}
