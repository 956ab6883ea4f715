//! Queue locks of consumers in order, over the wire: a queue has one holder at a time, a new leader knows it,
//! and the lock is free soon after the holder's connection has closed.

use std::time::Duration;

use crate::support::cluster::{BROKER_NAME, Cluster};
use crate::support::poll;
use crate::support::wire::{SUCCESS, Wire};
use serde_json::{Value, json};

const TOPIC: &str = "Locked";
const GROUP: &str = "in-order";
const QUEUES: i32 = 4;
const HEART_BEAT: i32 = 34;
const NOTIFY_CONSUMER_IDS_CHANGED: i32 = 40;
const LOCK_BATCH_MQ: i32 = 41;
const UNLOCK_BATCH_MQ: i32 = 42;
const NONE: [i64; 0] = [];
/// Less than the 30 s for which a client relies on a lock.
const SOON: Duration = Duration::from_secs(25);

/// A consumer of the group, connected to one broker.
struct Client {
    id: &'static str,
    wire: Wire,
    notices: usize,
}

impl Client {
    fn join(cluster: &Cluster, member: usize, id: &'static str) -> Client {
        let mut client = Client { id, wire: cluster.connect(member), notices: 0 };
        let body = json!({
            "clientID": id, "producerDataSet": [],
            "consumerDataSet": [{
                "groupName": GROUP, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
                "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "unitMode": false,
                "subscriptionDataSet": [{
                    "topic": TOPIC, "subString": "*", "tagsSet": [], "codeSet": [],
                    "subVersion": 1, "expressionType": "TAG", "classFilterMode": false,
                }],
            }],
        });
        client.call(HEART_BEAT, &body);
        client
    }

    /// Sends a request and returns the answer's body. Counts the broker's notices that arrive before it.
    fn call(&mut self, code: i32, body: &Value) -> Vec<u8> {
        let body = serde_json::to_vec(body).unwrap();
        let opaque = self.wire.request(code, json!({}), &body).unwrap();
        loop {
            let answer = self.wire.receive().unwrap();
            if answer.opaque == opaque && answer.code != NOTIFY_CONSUMER_IDS_CHANGED {
                assert_eq!(answer.code, SUCCESS, "{}", answer.remark);
                return answer.body;
            }
            assert_eq!(answer.code, NOTIFY_CONSUMER_IDS_CHANGED);
            assert_eq!(answer.ext["consumerGroup"], GROUP);
            self.notices += 1;
        }
    }

    fn batch(&self, queues: impl IntoIterator<Item = i32>) -> Value {
        let queue = |id| json!({"brokerName": BROKER_NAME, "queueId": id, "topic": TOPIC});
        let queues: Vec<Value> = queues.into_iter().map(queue).collect();
        json!({"clientId": self.id, "consumerGroup": GROUP, "mqSet": queues})
    }

    /// Asks for the locks of all queues and returns those that the client holds now.
    fn lock(&mut self) -> Vec<i64> {
        let body = self.call(LOCK_BATCH_MQ, &self.batch(0..QUEUES));
        let answer: Value = serde_json::from_slice(&body).unwrap();
        let locked = answer["lockOKMQSet"].as_array().unwrap();
        locked.iter().map(|queue| queue["queueId"].as_i64().unwrap()).collect()
    }

    fn unlock(&mut self, queue: i32) {
        self.call(UNLOCK_BATCH_MQ, &self.batch([queue]));
    }
}

#[test]
fn a_queue_lock_survives_failover_and_is_released_when_its_holder_disconnects() {
    let mut cluster = Cluster::start_with("queueLockReturnMs=300");
    let (old, _) = cluster.await_leader(None);
    cluster.connect(old).create_topic(TOPIC, QUEUES).unwrap();
    let (mut first, mut second) =
        (Client::join(&cluster, old, "first"), Client::join(&cluster, old, "second"));
    assert_eq!(first.lock(), [0, 1, 2, 3]);
    assert_eq!(second.lock(), NONE);
    let follower = (old + 1) % 3;
    assert_eq!(Client::join(&cluster, follower, "second").lock(), NONE, "asked at a follower");

    cluster.kill(old);
    let (new, _) = cluster.await_leader(Some(old));
    let (mut first, mut second) =
        (Client::join(&cluster, new, "first"), Client::join(&cluster, new, "second"));
    assert_eq!(second.lock(), NONE, "the new leader knows who has them");
    assert_eq!(first.lock(), [0, 1, 2, 3]);
    first.unlock(3);
    assert_eq!(second.lock(), [3]);
    assert_eq!(first.lock(), [0, 1, 2]);

    let told = second.notices;
    drop(first);
    let all = poll::until("the queues of a client that is gone", SOON, || {
        let locked = second.lock();
        // Another task of the broker sends the notices, so they may come after the locks are free.
        (locked.len() > 1 && second.notices >= told + 2).then_some(locked)
    });
    assert_eq!(all, [0, 1, 2, 3]);
    // A notice about the consumers that joined may arrive late.
    assert!(second.notices <= told + 3, "told that it left, and that its queues are free");
}

#[test]
fn a_client_that_reconnects_within_the_grace_period_keeps_its_queue_locks() {
    let cluster = Cluster::start_with("queueLockReturnMs=60000");
    let (leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    let mut first = Client::join(&cluster, leader, "first");
    let mut second = Client::join(&cluster, leader, "second");
    assert_eq!(first.lock(), [0, 1, 2, 3]);
    let told = second.notices;
    drop(first);
    poll::until("word of the close", SOON, || {
        assert_eq!(second.lock(), NONE);
        (second.notices > told).then_some(())
    });
    let mut first = Client::join(&cluster, leader, "first");
    assert_eq!(second.lock(), NONE);
    assert_eq!(first.lock(), [0, 1, 2, 3]);
}
