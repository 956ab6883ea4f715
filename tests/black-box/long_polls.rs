//! A thousand gRPC receives wait for the messages of one topic at the same time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

use crate::support::cluster::{BROKER_NAME, Cluster, GRPC_PORT};
use crate::support::grpc::{Channel, MESSAGE_NOT_FOUND, OK, Receive, Received};
use crate::support::poll;
use crate::support::pop::PopGroup;
use crate::support::wire::Wire;

const TOPIC: &str = "LongPolls";
const GROUP: &str = "waiters";
const QUEUES: i32 = 4;
const RECEIVES: usize = 1_000;
const LIMIT: Duration = Duration::from_secs(120);
/// Each receive takes one message. What is received does not come again during the test.
const RECEIVE: Receive<'_> = Receive {
    group: GROUP,
    topic: TOPIC,
    broker: BROKER_NAME,
    batch_size: 1,
    invisible: Duration::from_secs(600),
    polling: Duration::from_secs(15),
    // Real clients add 3 s to the polling time, which is too little on a machine that runs many tests at once.
    deadline: Duration::from_secs(45),
};

/// Receives until all receivers together have all messages. On a busy machine, a call may end before that.
async fn receive_all(channel: Channel, messages: Arc<AtomicUsize>) -> Vec<Received> {
    let (mut all, began) = (Vec::new(), Instant::now());
    while messages.load(Ordering::SeqCst) < RECEIVES && began.elapsed() < LIMIT {
        let received = channel.receive(RECEIVE).await;
        messages.fetch_add(received.bodies.len(), Ordering::SeqCst);
        all.push(received);
    }
    all
}

/// Connects to a member, and receives a first message. After that the member knows the topic and the group.
fn connect(runtime: &Runtime, cluster: &Cluster, member: usize, leader: &mut Wire) -> Channel {
    let channel = runtime.block_on(Channel::connect(cluster.grpc_addresses()[member]));
    leader.request_send(TOPIC, 0, b"first").unwrap();
    leader.receive().unwrap().succeeded().unwrap();
    let receive = || runtime.block_on(channel.receive(RECEIVE)).bodies.pop();
    assert_eq!(poll::until("the first message comes", LIMIT, receive), b"first");
    channel
}

#[test]
fn a_thousand_concurrent_long_polls_receive_each_message_once() {
    // On a busy machine, the pop of a call that has ended may still wait beside that of the next call.
    let cluster =
        Cluster::start_with(&format!("popPollingSize=10000\ngrpcServerPort={GRPC_PORT}\n"));
    let mut leader = cluster.connect(cluster.await_leader(None).0);
    leader.create_topic(TOPIC, QUEUES).unwrap();

    let runtime = Runtime::new().unwrap();
    let (mut receivers, messages) = (Vec::new(), Arc::new(AtomicUsize::new(0)));
    // One connection to each member. Two of them pass the calls on to the leader.
    for channel in [0, 1, 2].map(|member| connect(&runtime, &cluster, member, &mut leader)) {
        let count = (RECEIVES - receivers.len()).min(RECEIVES.div_ceil(3));
        let receiver = |_| runtime.spawn(receive_all(channel.clone(), Arc::clone(&messages)));
        receivers.extend((0..count).map(receiver));
    }
    let group =
        PopGroup { group: GROUP, topic: TOPIC, invisible_ms: 0, poll_ms: 0, attempt_id: None };
    poll::until("all receives wait", LIMIT, || {
        (group.waiting(&mut leader) >= RECEIVES as i64).then_some(())
    });

    for number in 0..RECEIVES {
        let queue = number as i32 % QUEUES;
        leader.request_send(TOPIC, queue, number.to_string().as_bytes()).unwrap();
    }
    for _ in 0..RECEIVES {
        leader.receive().unwrap().succeeded().unwrap();
    }

    let mut bodies = BTreeSet::new();
    for receiver in receivers {
        for received in runtime.block_on(receiver).unwrap() {
            assert!(received.took < RECEIVE.deadline, "after the deadline: {received:?}");
            let (code, count) = (received.code, received.bodies.len());
            assert!([(OK, 1), (MESSAGE_NOT_FOUND, 0)].contains(&(code, count)), "{received:?}");
            for body in received.bodies {
                assert!(bodies.insert(body.clone()), "{body:?} came twice");
            }
        }
    }
    assert_eq!(bodies.len(), RECEIVES, "messages");
}
