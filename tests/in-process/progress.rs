//! Consumer offsets: late commits, deliberate rewinds, and resets by an operator.

use std::sync::Arc;

use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, RequestHandler};
use raftmq_protocol::code::{request, response};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::ask::{Ask, Told, heartbeat, number, pull_command};
use super::cluster::{Cluster, LIMIT};

const GROUP: &str = "consumers";

/// The progress of the test's group in one queue of `Orders`.
struct Progress<'a> {
    at: &'a str,
    queue: &'a str,
}

impl Progress<'_> {
    fn commit(&self, offset: i64) -> RemotingCommand {
        RemotingCommand::request(request::UPDATE_CONSUMER_OFFSET)
            .with_ext("consumerGroup", GROUP)
            .with_ext("topic", "Orders")
            .with_ext("queueId", self.queue)
            .with_ext("commitOffset", offset)
    }

    /// Commits an offset and returns the answer's code.
    async fn keep(&self, by: &Ask, offset: i64) -> i32 {
        by.request(self.at, self.commit(offset)).await.code
    }

    /// Commits an offset one-way.
    fn tell(&self, by: &RemotingClient, offset: i64) {
        by.invoke_oneway(self.at, self.commit(offset));
    }

    async fn known(&self, by: &Ask) -> i64 {
        let queue = [("consumerGroup", GROUP), ("topic", "Orders"), ("queueId", self.queue)];
        number(&by.fields(self.at, request::QUERY_CONSUMER_OFFSET, &queue).await, "offset")
    }

    /// Pulls, and returns the response code and the next offset.
    async fn pull(&self, by: &Ask, offset: i64) -> (i32, i64) {
        let queue = self.queue.parse().unwrap();
        let answer = by.request(self.at, pull_command("Orders", queue, offset, 0)).await;
        (answer.code, number(&answer, "nextBeginOffset"))
    }
}

#[tokio::test]
async fn a_one_way_offset_commit_is_visible_to_the_next_query() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    ask.send(at, "Orders", "x").await;
    ask.pull(at, "Orders", 0, 0).await;
    let progress = Progress { at, queue: "0" };
    for offset in 1..20 {
        progress.tell(&ask.client, offset);
        assert_eq!(progress.known(&ask).await, offset);
    }
}

/// A client may write its offset into a pull and then wait for a connection. Meanwhile it may commit a newer
/// offset.
#[tokio::test]
async fn an_offset_commit_piggybacked_on_a_pull_never_rewinds_the_offset() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    ask.send(at, "Orders", "x").await;
    ask.pull(at, "Orders", 0, 0).await;
    let progress = Progress { at, queue: "0" };
    assert_eq!(progress.keep(&ask, 10).await, response::SUCCESS);
    for (carried, then) in [("9", 10), ("11", 11)] {
        let mut pull = pull_command("Orders", 0, 0, 0);
        // Flags: the pull carries a subscription and an offset to commit.
        pull.ext_fields.insert("sysFlag", "5");
        pull.ext_fields.insert("commitOffset", carried);
        assert_eq!(ask.request(at, pull).await.code, 0);
        assert_eq!(progress.known(&ask).await, then, "a pull carries {carried}");
    }
}

#[tokio::test]
async fn a_client_can_commit_a_lower_offset() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    ask.send(at, "Orders", "x").await;
    ask.pull(at, "Orders", 0, 0).await;
    let progress = Progress { at, queue: "0" };
    for offset in [10, 3, 4, 1] {
        assert_eq!(progress.keep(&ask, offset).await, response::SUCCESS);
        assert_eq!(progress.known(&ask).await, offset);
    }
}

/// A network partition may delay a commit. By the time it arrives, the client has closed that connection and
/// has committed more through another member.
#[tokio::test]
async fn a_rewinding_commit_is_dropped_if_its_client_disconnects_without_unregistering() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let at = cluster.node(0).address.as_str();
    let (tell, mut told) = mpsc::channel(10);
    let handler: Arc<dyn RequestHandler> = Arc::new(Told(tell));
    let ask = Ask { client: RemotingClient::new(ClientOptions::default(), Some(handler)) };
    let mut hear = async || timeout(LIMIT, told.recv()).await.unwrap().unwrap();
    ask.send(at, "Orders", "x").await;
    ask.pull(at, "Orders", 0, 0).await;
    ask.request(at, heartbeat("stays", "*")).await;
    hear().await;
    let (first, second) = (Progress { at, queue: "0" }, Progress { at, queue: "1" });

    for (takes_leave, then) in [(false, 10), (true, 3)] {
        assert_eq!(second.keep(&ask, 10).await, response::SUCCESS);
        let goes = Ask::new();
        goes.request(at, heartbeat("goes", "*")).await;
        hear().await;
        assert_eq!(first.keep(&ask, 10).await, response::SUCCESS);
        first.tell(&goes.client, 3);
        if takes_leave {
            let leave = [("clientID", "goes"), ("consumerGroup", "g1")];
            let left = goes.fields(at, request::UNREGISTER_CLIENT, &leave).await;
            assert_eq!(left.code, response::SUCCESS);
        }
        goes.client.shutdown();
        hear().await;
        // The broker handles rewinding commits in order, so this response shows that the earlier commit was handled.
        assert_eq!(second.keep(&ask, 5).await, response::SUCCESS);
        assert_eq!(first.known(&ask).await, then, "said that it goes: {takes_leave}");
    }
}

/// Resets the group to the beginning of queue 0.
async fn set_back(operator: &Ask, at: &str) {
    let reset = [("topic", "Orders"), ("group", GROUP), ("timestamp", "0"), ("isForce", "true")];
    let put = operator.fields(at, request::INVOKE_BROKER_TO_RESET_OFFSET, &reset).await;
    assert_eq!(put.code, response::SUCCESS);
}

/// C++ clients pull from the new offset at once, before the log records that the group took the reset.
#[tokio::test]
async fn an_offset_reset_redelivers_each_message_once() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, operator) = (Ask::new(), Ask::new());
    let at = cluster.node(0).address.as_str();
    for _ in 0..10 {
        operator.send(at, "Orders", "x").await;
    }
    let progress = Progress { at, queue: "0" };
    assert_eq!(progress.pull(&ask, 0).await, (response::SUCCESS, 10));
    for reset in 1..=20 {
        assert_eq!(progress.keep(&ask, 10).await, response::SUCCESS);
        assert_eq!(progress.known(&operator).await, 10, "before reset {reset}");
        set_back(&operator, at).await;
        let answers = [progress.pull(&ask, 10).await, progress.pull(&ask, 0).await];
        assert_eq!(answers, [(response::PULL_OFFSET_MOVED, 0), (response::SUCCESS, 10)]);
        for _ in 0..3 {
            let next = progress.pull(&ask, 10).await;
            assert_eq!(next, (response::PULL_NOT_FOUND, 10), "behind reset {reset}");
        }
    }
}

/// A consumer that polls without a pause may learn of the reset before the operator gets his answer.
#[tokio::test]
async fn polling_during_offset_resets_redelivers_at_most_once_per_reset() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, operator) = (Ask::new(), Ask::new());
    let at = cluster.node(0).address.as_str();
    for _ in 0..10 {
        operator.send(at, "Orders", "x").await;
    }
    let progress = Progress { at, queue: "0" };
    assert_eq!(progress.pull(&ask, 0).await, (response::SUCCESS, 10));
    let mut given = 0;
    let poll = async {
        let mut offset = 10;
        loop {
            let (code, next) = progress.pull(&ask, offset).await;
            given += i32::from(code == response::SUCCESS);
            offset = next;
        }
    };
    let resets = async {
        for reset in 1..=20 {
            while progress.known(&operator).await != 10 {
                assert_eq!(progress.keep(&ask, 10).await, response::SUCCESS, "after {reset}");
            }
            set_back(&operator, at).await;
        }
    };
    tokio::select! {
        () = poll => unreachable!("it polls for ever"),
        () = resets => {}
    }
    assert!(given <= 20, "the messages were given {given} times for 20 resets");
}

/// During a rebalance a queue may have two consumers, of which only one has learnt of the reset.
#[tokio::test]
async fn a_stale_commit_from_a_second_consumer_does_not_undo_an_offset_reset() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (one, other, operator) = (Ask::new(), Ask::new(), Ask::new());
    let at = cluster.node(0).address.as_str();
    for _ in 0..10 {
        operator.send(at, "Orders", "x").await;
    }
    let progress = Progress { at, queue: "0" };
    assert_eq!(progress.pull(&one, 0).await, (response::SUCCESS, 10));
    assert_eq!(progress.pull(&other, 0).await, (response::SUCCESS, 10));
    assert_eq!(progress.keep(&other, 9).await, response::SUCCESS);

    let reset = [
        ("topic", "Orders"),
        ("group", GROUP),
        ("timestamp", "0"),
        ("queueId", "0"),
        ("offset", "2"),
        ("isForce", "true"),
    ];
    let put = operator.fields(at, request::INVOKE_BROKER_TO_RESET_OFFSET, &reset).await;
    assert_eq!(put.code, response::SUCCESS);
    assert_eq!(progress.pull(&one, 10).await, (response::PULL_OFFSET_MOVED, 2));
    assert_eq!(progress.pull(&one, 2).await, (response::SUCCESS, 10));
    assert_eq!(progress.keep(&one, 3).await, response::SUCCESS);
    assert_eq!(progress.known(&operator).await, 3);

    assert_eq!(progress.keep(&other, 9).await, response::SYSTEM_BUSY);
    progress.tell(&other.client, 9);
    assert_eq!(progress.pull(&other, 10).await, (response::PULL_OFFSET_MOVED, 3));
    assert_eq!(progress.known(&operator).await, 3);
    assert_eq!(progress.pull(&one, 9).await, (response::SUCCESS, 10), "it knows");
    assert_eq!(progress.pull(&other, 3).await, (response::SUCCESS, 10));
    assert_eq!(progress.keep(&other, 9).await, response::SUCCESS, "it has been told");
    assert_eq!(progress.known(&operator).await, 9);
    let late = Ask::new();
    assert_eq!(progress.pull(&late, 10).await, (response::PULL_OFFSET_MOVED, 9));
    assert_eq!(progress.keep(&one, 10).await, response::SUCCESS);
    let later = Ask::new();
    assert_eq!(progress.keep(&later, 12).await, response::SUCCESS, "the group is past it");
}

#[tokio::test]
async fn an_offset_reset_rewinds_a_running_consumer_even_if_it_equals_the_committed_offset() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (consumer, operator) = (Ask::new(), Ask::new());
    let at = cluster.node(0).address.as_str();
    for _ in 0..10 {
        operator.send(at, "Orders", "x").await;
    }
    let progress = Progress { at, queue: "0" };
    assert_eq!(progress.pull(&consumer, 0).await, (response::SUCCESS, 10));

    assert_eq!(progress.keep(&operator, 2).await, response::SUCCESS);
    let queue = [("topic", "Orders"), ("group", GROUP), ("queueId", "0")];
    let reset = [&queue[..], &[("timestamp", "0"), ("offset", "2"), ("isForce", "false")]].concat();
    let put = operator.fields(at, request::INVOKE_BROKER_TO_RESET_OFFSET, &reset).await;
    assert_eq!(put.code, response::SUCCESS);
    assert_eq!(progress.pull(&consumer, 10).await, (response::PULL_OFFSET_MOVED, 2));
}
