//! The gRPC front end returns OK only for operations that took effect, and delivers only the requested messages.

use std::time::Duration;

use bytes::Bytes;
use raftmq_grpc::wire::{
    self, AckMessageEntry, AckMessageRequest, AckMessageResponse, Broker, EndTransactionRequest,
    EndTransactionResponse, FilterExpression, FilterType, Message, MessageQueue, MessageType,
    ReceiveMessageRequest, ReceiveMessageResponse, Received, Resource, SendMessageRequest,
    SendMessageResponse, SendResultEntry, SystemProperties, TransactionResolution,
};
use tokio::runtime::Runtime;

use crate::support::cluster::{BROKER_NAME, Cluster, GRPC_PORT};
use crate::support::grpc::{Channel, OK};
use crate::support::poll;
use crate::support::wire::Wire;

const TOPIC: &str = "Answers";
const GROUP: &str = "askers";
/// The shortest visibility timeout that the protocol allows.
const INVISIBLE: Duration = Duration::from_secs(10);
const BAD_REQUEST: i32 = 40_000;
const INVALID_RECEIPT_HANDLE: i32 = 40_013;
const LIMIT: Duration = Duration::from_secs(60);

/// A cluster with one topic, and a client of a follower's front end.
struct Session {
    runtime: Runtime,
    channel: Channel,
    leader: Wire,
    cluster: Cluster,
    /// Whether the client receives as a push consumer.
    auto_renew: bool,
}

fn named(name: &str) -> Option<Resource> {
    Some(Resource { name: name.to_owned(), ..Resource::default() })
}

impl Session {
    fn start(settings: &str, message_type: &str) -> Session {
        let cluster = Cluster::start_with(&format!("grpcServerPort={GRPC_PORT}\n{settings}"));
        let leader = cluster.await_leader(None).0;
        let create = format!(
            "updateTopic -c RaftCluster -t {TOPIC} -r 1 -w 1 -a +message.type={message_type}"
        );
        cluster.admin(&Vec::from_iter(create.split(' ')));
        let runtime = Runtime::new().unwrap();
        let channel =
            runtime.block_on(Channel::connect(cluster.grpc_addresses()[(leader + 1) % 3]));
        Session { runtime, channel, leader: cluster.connect(leader), cluster, auto_renew: false }
    }

    fn call<R: prost::Message + Default>(
        &self,
        method: &str,
        request: &impl prost::Message,
    ) -> Vec<R> {
        let responses =
            self.runtime.block_on(self.channel.call(method, &request.encode_to_vec(), LIMIT));
        responses.iter().map(|bytes| R::decode(&bytes[..]).unwrap()).collect()
    }

    /// Reconnects to another member. The old connection closes when the result is dropped.
    fn move_to(&mut self, member: usize) -> (Runtime, Channel) {
        let runtime = Runtime::new().unwrap();
        let channel = runtime.block_on(Channel::connect(self.cluster.grpc_addresses()[member % 3]));
        (
            std::mem::replace(&mut self.runtime, runtime),
            std::mem::replace(&mut self.channel, channel),
        )
    }

    /// Sends a message whose body is its id.
    fn send(&self, id: &str, system: SystemProperties) -> SendResultEntry {
        let message = Message {
            topic: named(TOPIC),
            system_properties: Some(SystemProperties { message_id: id.to_owned(), ..system }),
            body: Bytes::from(id.to_owned()),
            ..Message::default()
        };
        let request = SendMessageRequest { messages: vec![message] };
        let mut answer = self.call::<SendMessageResponse>("SendMessage", &request).remove(0);
        assert_eq!(answer.status.as_ref().unwrap().code, OK, "{answer:?}");
        answer.entries.remove(0)
    }

    /// Waits up to 5 s for messages with these tags.
    fn receive(&self, tags: &str) -> Vec<SystemProperties> {
        let seconds =
            |seconds: u64| Some(wire::Duration { seconds: seconds.cast_signed(), nanos: 0 });
        let broker = Some(Broker { name: BROKER_NAME.to_owned(), ..Broker::default() });
        let request = ReceiveMessageRequest {
            group: named(GROUP),
            message_queue: Some(MessageQueue {
                topic: named(TOPIC),
                broker,
                ..MessageQueue::default()
            }),
            filter_expression: Some(FilterExpression {
                kind: FilterType::Tag.into(),
                expression: tags.to_owned(),
            }),
            batch_size: 32,
            auto_renew: self.auto_renew,
            invisible_duration: seconds(INVISIBLE.as_secs()),
            long_polling_timeout: seconds(5),
            ..ReceiveMessageRequest::default()
        };
        let parts = self.call::<ReceiveMessageResponse>("ReceiveMessage", &request);
        let messages = parts.into_iter().filter_map(|part| match part.content {
            Some(Received::Message(message)) => message.system_properties,
            _ => None,
        });
        messages.collect()
    }

    fn await_messages(&self, tags: &str) -> Vec<SystemProperties> {
        poll::until("messages come", LIMIT, || {
            Some(self.receive(tags)).filter(|some| !some.is_empty())
        })
    }

    fn acknowledge(&self, message: &SystemProperties) -> i32 {
        let receipt_handle = message.receipt_handle.clone().unwrap();
        let entries =
            vec![AckMessageEntry { message_id: message.message_id.clone(), receipt_handle }];
        let request = AckMessageRequest { group: named(GROUP), topic: named(TOPIC), entries };
        self.call::<AckMessageResponse>("AckMessage", &request).remove(0).status.unwrap().code
    }

    fn begin(&self, id: &str) -> SendResultEntry {
        let message_type = MessageType::Transaction.into();
        self.send(id, SystemProperties { message_type, ..SystemProperties::default() })
    }

    fn end(&self, half: &SendResultEntry, resolution: TransactionResolution) -> i32 {
        let request = EndTransactionRequest {
            topic: named(TOPIC),
            message_id: half.message_id.clone(),
            transaction_id: half.transaction_id.clone(),
            resolution: resolution.into(),
            ..EndTransactionRequest::default()
        };
        self.call::<EndTransactionResponse>("EndTransaction", &request)
            .remove(0)
            .status
            .unwrap()
            .code
    }
}

#[test]
fn end_transaction_is_idempotent_and_rejects_the_opposite_outcome() {
    use TransactionResolution::{Commit, Rollback};
    let mut session = Session::start("", "TRANSACTION");
    let (paid, cancelled) = (session.begin("paid"), session.begin("cancelled"));
    assert_eq!(
        [Commit, Commit, Rollback].map(|end| session.end(&paid, end)),
        [OK, OK, BAD_REQUEST]
    );
    assert_eq!(
        [Rollback, Rollback, Commit].map(|end| session.end(&cancelled, end)),
        [OK, OK, BAD_REQUEST]
    );
    assert_eq!(session.leader.max_offset(TOPIC, 0).unwrap(), 1);
}

#[test]
fn commit_after_rollback_fails_even_if_a_committed_messages_key_equals_its_message_id() {
    use TransactionResolution::{Commit, Rollback};
    let session = Session::start("", "TRANSACTION");
    let cancelled = session.begin("cancelled");
    assert_eq!(session.end(&cancelled, Rollback), OK);
    let (message_type, keys) = (MessageType::Transaction.into(), vec!["cancelled".to_owned()]);
    let notice = session
        .send("notice", SystemProperties { message_type, keys, ..SystemProperties::default() });
    assert_eq!(session.end(&notice, Commit), OK);
    assert_eq!(session.end(&cancelled, Commit), BAD_REQUEST);
}

#[test]
fn committing_a_transaction_abandoned_after_max_checks_fails() {
    let checks = "transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=1\n";
    let mut session = Session::start(checks, "TRANSACTION");
    let half = session.begin("slow");
    poll::until("the transaction is given up", LIMIT, || {
        let given_up = session.leader.max_offset("TRANS_CHECK_MAX_TIME_TOPIC", 0);
        given_up.is_ok_and(|count| count == 1).then_some(())
    });
    assert_eq!(session.end(&half, TransactionResolution::Commit), BAD_REQUEST);
    assert_eq!(session.leader.max_offset(TOPIC, 0).unwrap(), 0);
}

#[test]
fn the_tag_filter_excludes_a_tag_with_a_colliding_hash() {
    let session = Session::start("", "NORMAL");
    // "Aa" and "BB" have the same hash in Java.
    for (id, tag) in [("1", "BB"), ("2", "Aa"), ("3", "BB"), ("4", "Aa"), ("5", "BB")] {
        session.send(
            id,
            SystemProperties { tag: Some(tag.to_owned()), ..SystemProperties::default() },
        );
    }
    let ids = session.await_messages("Aa").into_iter().map(|message| message.message_id);
    assert_eq!(Vec::from_iter(ids), ["2", "4"]);
}

#[test]
fn an_acknowledgement_after_the_invisible_time_fails() {
    let session = Session::start("", "NORMAL");
    session.send("slow", SystemProperties::default());
    let first = session.await_messages("*").remove(0);
    let again = session.await_messages("*").remove(0);
    assert_eq!((&*first.message_id, &*again.message_id), ("slow", "slow"));
    assert_eq!(session.acknowledge(&again), OK);
    assert_eq!(session.acknowledge(&first), INVALID_RECEIPT_HANDLE);
}

#[test]
fn a_fifo_message_is_dead_lettered_after_max_attempts_and_unblocks_its_queue() {
    let mut session = Session::start("", "FIFO");
    session.cluster.admin(&[
        "updateSubGroup",
        "-c",
        "RaftCluster",
        "-g",
        GROUP,
        "-o",
        "true",
        "-r",
        "0",
    ]);
    let in_order = || SystemProperties {
        message_type: MessageType::Fifo.into(),
        message_group: Some("account".to_owned()),
        ..SystemProperties::default()
    };
    session.send("bad", in_order());
    assert_eq!(session.await_messages("*")[0].message_id, "bad");
    session.send("good", in_order());
    let next = session.await_messages("*").into_iter().map(|message| message.message_id);
    assert_eq!(Vec::from_iter(next), ["good"]);
    assert_eq!(session.leader.max_offset(&format!("%DLQ%{GROUP}"), 0).unwrap(), 1);
}

#[test]
fn an_unacked_grpc_push_message_is_redelivered_on_disconnect_and_ackable_at_any_broker() {
    let mut session = Session { auto_renew: true, ..Session::start("", "NORMAL") };
    let leader = session.cluster.await_leader(None).0;
    session.send("leased", SystemProperties::default());
    session.await_messages("*");
    assert_eq!(session.receive("*"), [], "the first lease was renewed");

    // The same client is back at the same front end, and may never have seen the message.
    let ended_at = std::time::Instant::now();
    drop(session.move_to(leader + 1));
    let again = session.await_messages("*").remove(0);
    assert!(ended_at.elapsed() < LIMIT / 2, "it was not released");
    assert_eq!(session.receive("*"), []);

    let _still_open = session.move_to(leader + 2);
    assert_eq!(session.acknowledge(&again), OK);
    assert_eq!(session.acknowledge(&again), INVALID_RECEIPT_HANDLE, "it is not in flight any more");
}

#[test]
fn a_grpc_send_reaches_the_new_leader_while_the_name_server_is_unreachable() {
    let mut session = Session::start("", "NORMAL");
    let leader = session.cluster.await_leader(None).0;
    session.send("before", SystemProperties::default());
    session.cluster.name_server_mut().pause();
    session.cluster.process_mut(leader).pause();
    session.send("after", SystemProperties::default());
    session.cluster.process_mut(leader).resume();
    session.cluster.name_server_mut().resume();
}
