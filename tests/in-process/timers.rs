//! Messages with a delivery time, on one broker and in a group.

use std::collections::BTreeSet;

use raftmq_base::clock::now_ms;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::recall_handle::RecallHandle;
use tokio::time::timeout;

use super::ask::{Ask, bodies_of, number, pull_command, records_of, send_command};
use super::cluster::{Cluster, LIMIT};
use super::machine::Machine;

const HOLD_MS: i64 = 15_000;

fn timed(queue_id: i32, body: &str, when: &str, more: &str) -> RemotingCommand {
    let properties = format!("TAGS\u{1}T\u{2}UNIQ_KEY\u{1}U-{body}\u{2}{when}\u{2}{more}");
    send_command("Orders", queue_id, body, &properties)
}

/// Sends a message with retries. A new group accepts timer messages once all its members are up.
async fn send(ask: &Ask, address: &str, command: &RemotingCommand) -> RemotingCommand {
    let sends = async {
        loop {
            let sent = ask.request(address, command.clone()).await;
            if sent.code != response::REQUEST_CODE_NOT_SUPPORTED {
                return sent;
            }
        }
    };
    timeout(LIMIT, sends).await.expect("timers are taken")
}

#[tokio::test]
async fn a_timer_message_is_delivered_unchanged_when_due() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let due_ms = now_ms() + 4_000;
    let when = format!("TIMER_DELIVER_MS\u{1}{due_ms}");
    let sent = send(&ask, at, &timed(2, "x", &when, "")).await;
    assert_eq!(sent.code, 0, "{sent:?}");
    assert_eq!(number(&sent, "queueId"), 2, "the queue it will go to");
    // Both messages are due before the first one, and the second of them is already overdue.
    send(&ask, at, &timed(2, "soon", "TIMER_DELAY_MS\u{1}700", "")).await;
    send(&ask, at, &timed(2, "late", "TIMER_DELIVER_MS\u{1}5", "")).await;
    let mut bodies = Vec::new();
    while bodies.len() < 3 {
        let pulled = ask.request(at, pull_command("Orders", 2, bodies.len() as i64, HOLD_MS)).await;
        assert_eq!(pulled.code, 0, "{pulled:?}");
        for record in records_of(&pulled.body) {
            if record.body == b"x" {
                assert!(record.store_timestamp_ms >= due_ms);
                assert_eq!((record.topic, record.flag, record.queue_id), ("Orders", 7, 2));
                assert_eq!(record.born_timestamp_ms, 1_700_000_000_000);
                assert_eq!(record.property("TAGS"), Some("T"));
                assert_eq!(record.property("UNIQ_KEY"), Some("U-x"));
                assert_eq!(record.property("TIMER_OUT_MS"), Some(due_ms.to_string().as_str()));
            }
        }
        bodies.extend(bodies_of(&pulled.body));
    }
    assert_eq!(bodies, ["late", "soon", "x"]);
}

#[tokio::test]
async fn invalid_or_disabled_timer_sends_are_rejected() {
    let cluster = Cluster::start_with(1, "", "timerMaxDelaySec=100").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    for when in ["TIMER_DELAY_SEC\u{1}101", "TIMER_DELAY_MS\u{1}soon"] {
        let refused = send(&ask, at, &timed(0, "x", when, "")).await;
        assert_eq!(refused.code, response::MESSAGE_ILLEGAL, "{when:?}: {refused:?}");
    }
    let closed = ask.request(at, send_command("rmq_sys_wheel_timer", 0, "x", "")).await;
    assert_eq!(closed.code, response::NO_PERMISSION, "{closed:?}");
    let off = Cluster::start_with(1, "", "timerWheelEnable=false").await;
    off.leader().await;
    let refused =
        ask.request(&off.node(0).address, timed(0, "x", "TIMER_DELAY_SEC\u{1}9", "")).await;
    assert_eq!(refused.code, response::SYSTEM_ERROR);
    assert!(refused.remark.unwrap_or_default().contains("timerWheelEnable"));
}

async fn recall(ask: &Ask, address: &str, topic: &str, handle: &str) -> RemotingCommand {
    let fields = [("producerGroup", "p"), ("topic", topic), ("recallHandle", handle)];
    ask.fields(address, request::RECALL_MESSAGE, &fields).await
}

#[tokio::test]
async fn a_recalled_timer_message_is_not_delivered_after_failover() {
    let mut cluster = Cluster::start_with(3, "", "recallMessageEnable=true").await;
    let leader = cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(leader).address.clone());
    let due_ms = now_ms() + 6_000;
    let when = format!("TIMER_DELIVER_MS\u{1}{due_ms}");
    let mut handles = Vec::new();
    for body in ["a", "recalled", "b"] {
        let sent = send(&ask, &at, &timed(0, body, &when, "")).await;
        handles.push(sent.ext_fields.get("recallHandle").unwrap().to_owned());
    }
    let handle = RecallHandle::decode(&handles[1]).unwrap();
    assert_eq!((&*handle.topic, &*handle.broker_name), ("Orders", "broker-a"));
    assert_eq!((handle.due_ms, &*handle.unique_key), (due_ms, "U-recalled"));
    // A follower forwards the recall. Send it twice, like a client that retries after a lost response.
    let other = cluster.node(cluster.follower().await).address.clone();
    for _ in 0..2 {
        let recalled = recall(&ask, &other, "Orders", &handles[1]).await;
        assert_eq!(recalled.code, 0, "{recalled:?}");
        assert_eq!(recalled.ext_fields.get("msgId"), Some("U-recalled"));
    }
    let unknown = RecallHandle { unique_key: "nobody".to_owned(), ..handle }.encode();
    for (topic, handle, code) in [
        ("Orders", unknown.as_str(), response::ILLEGAL_OPERATION),
        ("Orders", "no handle", response::ILLEGAL_OPERATION),
        ("TBW102", &handles[0], response::ILLEGAL_OPERATION),
        ("Nothing", &handles[0], response::TOPIC_NOT_EXIST),
    ] {
        assert_eq!(recall(&ask, &at, topic, handle).await.code, code, "{topic} {handle}");
    }
    cluster.kill(leader);
    let at = cluster.node(cluster.leader().await).address.clone();
    let mut bodies = Vec::new();
    while bodies.len() < 2 {
        let pulled =
            ask.request(&at, pull_command("Orders", 0, bodies.len() as i64, HOLD_MS)).await;
        bodies.extend(bodies_of(&pulled.body));
    }
    assert_eq!(bodies, ["a", "b"]);
    let late = recall(&ask, &at, "Orders", &handles[0]).await;
    assert_eq!(late.code, response::ILLEGAL_OPERATION, "{late:?}");
}

#[tokio::test]
async fn message_recall_is_disabled_by_default() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let sent = send(&ask, at, &timed(0, "x", "TIMER_DELAY_SEC\u{1}60", "")).await;
    let handle = sent.ext_fields.get("recallHandle").unwrap();
    assert_eq!(recall(&ask, at, "Orders", handle).await.code, response::NO_PERMISSION);
}

#[tokio::test]
async fn timer_messages_survive_segment_removal_and_failover() {
    const COUNT: usize = 30;
    // Segments are deleted as soon as they are full, regardless of age.
    let machine = Machine { used_percent: 86, ..Machine::default() };
    let lines =
        "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\nrecallMessageEnable=true\n";
    let mut cluster = Cluster::start_on(machine, 3, "", lines).await;
    let leader = cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(leader).address.clone());
    let due_ms = now_ms() + 20_000;
    let when = format!("TIMER_DELIVER_MS\u{1}{due_ms}");
    let mut sent = Vec::new();
    for n in 0..COUNT {
        sent.push(send(&ask, &at, &timed(0, &n.to_string(), &when, "")).await);
    }
    let last = OffsetMessageId::decode(sent[COUNT - 1].ext_fields.get("msgId").unwrap()).unwrap();
    let (last, filler) = (last.offset.to_string(), "-".repeat(100_000));
    let gone = async {
        let view = [("offset", last.as_str())];
        while ask.fields(&at, request::VIEW_MESSAGE_BY_ID, &view).await.code == 0 {
            assert_eq!(ask.send(&at, "Filler", &filler).await.code, 0);
            tokio::task::yield_now().await;
        }
    };
    timeout(LIMIT, gone).await.expect("their segment is given up");
    assert!(now_ms() < due_ms, "this machine is too slow for the test");
    let handle = sent[0].ext_fields.get("recallHandle").unwrap();
    assert_eq!(recall(&ask, &at, "Orders", handle).await.code, 0, "the copy is found");
    cluster.kill(leader);
    let at = cluster.node(cluster.leader().await).address.clone();
    let mut bodies: Vec<String> = Vec::new();
    while bodies.len() < COUNT - 1 {
        let pulled =
            ask.request(&at, pull_command("Orders", 0, bodies.len() as i64, HOLD_MS)).await;
        for record in if pulled.code == 0 { records_of(&pulled.body) } else { Vec::new() } {
            assert!(record.store_timestamp_ms >= due_ms);
        }
        bodies.extend(bodies_of(&pulled.body));
    }
    let once: BTreeSet<String> = bodies.iter().cloned().collect();
    assert_eq!((once.len(), once.contains("0")), (COUNT - 1, false), "{bodies:?}");
}

#[tokio::test]
async fn the_delay_of_a_transactional_timer_message_starts_at_commit() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let half = "PGROUP\u{1}p\u{2}TRAN_MSG\u{1}true\u{2}";
    let sent = send(&ask, at, &timed(0, "x", "TIMER_DELAY_MS\u{1}1500", half)).await;
    let id = OffsetMessageId::decode(sent.ext_fields.get("msgId").unwrap()).unwrap();
    let (offset, position) = (number(&sent, "queueOffset").to_string(), id.offset.to_string());
    let committed_ms = now_ms();
    let fields = [
        ("producerGroup", "p"),
        ("tranStateTableOffset", &offset),
        ("commitLogOffset", &position),
        ("commitOrRollback", "8"),
    ];
    assert_eq!(ask.fields(at, request::END_TRANSACTION, &fields).await.code, 0);
    let pulled = ask.request(at, pull_command("Orders", 0, 0, HOLD_MS)).await;
    assert_eq!(bodies_of(&pulled.body), ["x"]);
    let came_ms = records_of(&pulled.body)[0].store_timestamp_ms;
    assert!(came_ms >= committed_ms + 1_500, "after {} ms", came_ms - committed_ms);
}
