//! Frees consumers that wait for pulls which were lost with their former connection.
//!
//! Go's client always waits half a minute for such a pull. Java's does when a write, and not a read, met the reset.
//! Both commit their offsets every five seconds, so the sign is a commit for a queue that was never pulled on its
//! connection. The consumer is then told to rebalance, gets a list of its group without itself, and drops its queues.
//! At a second notice it takes them again, with new pulls.
//!
//! Invariant: this happens at most once for each group of a connection, and no other client gets that list.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_net::remoting::{Connection, Language, RemotingCommand};
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::time::{Duration, Instant, sleep};

use crate::broker::answer::success_with;
use crate::broker::core::Core;
use crate::broker::forward::{POLL_PERIOD, is_forwarded};

/// On an older connection the client has given up its lost pulls by itself.
const WATCHED_FOR: Duration = Duration::from_secs(30);
/// How long after a commit the queue's pull may still come.
const GO_PULL_WAIT: Duration = Duration::from_millis(500);
/// Java's client repeats a failed pull after a second.
const JAVA_PULL_WAIT: Duration = Duration::from_millis(1_500);
/// For how long the lists lack the consumer. It asks once for each of its topics.
const UNLISTED_FOR: Duration = Duration::from_secs(1);
/// The most queues that are watched on one connection.
const QUEUES_MAX: usize = 4_096;
/// Clients ignore an empty list.
const NOBODY: &str = "raftmq@rebalance";

/// The connections of consumers, by id.
#[derive(Default)]
pub struct LostPulls(Mutex<BTreeMap<u64, Watched>>);

struct Watched {
    since: Instant,
    /// Whether a queue was pulled, by a hash of its group and name. The others only had a commit.
    queues: BTreeMap<u64, bool>,
    rebalanced: BTreeSet<String>,
    unlisted: BTreeSet<String>,
}

impl LostPulls {
    /// Forgets a connection that has ended.
    pub fn connection_closed(&self, id: u64) {
        self.0.lock().remove(&id);
    }

    /// The answer to a request for the list of a group, if its sender is to drop its queues.
    pub fn list_without(
        &self,
        connection: &Connection,
        command: &RemotingCommand,
    ) -> Option<RemotingCommand> {
        let group = command.ext_fields.get("consumerGroup")?;
        let is_unlisted = self.0.lock().get(&connection.id())?.unlisted.contains(group);
        is_unlisted.then(|| {
            success_with(ConsumerIdList { consumer_id_list: vec![NOBODY.to_owned()] }.encode())
        })
    }

    fn with<T>(&self, connection: &Connection, act: impl FnOnce(&mut Watched) -> T) -> Option<T> {
        self.0.lock().get_mut(&connection.id()).map(act)
    }
}

/// Notes a pull or a commit. Only behind a balancer does a consumer come back before its pulls time out.
pub fn note(core: &Arc<Core>, command: &RemotingCommand, connection: &Arc<Connection>) {
    let pull_wait = match command.language {
        Language::GO => GO_PULL_WAIT,
        Language::JAVA => JAVA_PULL_WAIT,
        _ => return,
    };
    if core.group_address().is_none() || is_forwarded(command) {
        return;
    }
    let names = ["consumerGroup", "topic", "queueId"].map(|name| command.ext_fields.get(name));
    let Some(group) = names[0].filter(|group| core.accepts_group(group)) else { return };
    let mut hasher = DefaultHasher::new();
    names.hash(&mut hasher);
    let (queue, mut connections) = (hasher.finish(), core.lost_pulls.0.lock());
    let watched = connections.entry(connection.id()).or_insert_with(|| Watched {
        since: Instant::now(),
        queues: BTreeMap::new(),
        rebalanced: BTreeSet::new(),
        unlisted: BTreeSet::new(),
    });
    if watched.since.elapsed() >= WATCHED_FOR {
        return watched.queues.clear();
    }
    let is_pull = command.code != request::UPDATE_CONSUMER_OFFSET;
    if let Some(was_pulled) = watched.queues.get_mut(&queue) {
        *was_pulled |= is_pull;
    } else if watched.queues.len() < QUEUES_MAX {
        watched.queues.insert(queue, is_pull);
        if !is_pull {
            tokio::spawn(rebalance(
                Arc::clone(core),
                Arc::clone(connection),
                group.to_owned(),
                queue,
                pull_wait,
            ));
        }
    }
}

async fn rebalance(
    core: Arc<Core>,
    connection: Arc<Connection>,
    group: String,
    queue: u64,
    pull_wait: Duration,
) {
    sleep(pull_wait).await;
    // A consumer whose connection ends before the second notice has no queues until its own rebalance, 20 s later.
    if core.sheds_clients() {
        return;
    }
    let begins = core.lost_pulls.with(&connection, |watched| {
        watched.queues.get(&queue) == Some(&false)
            && watched.rebalanced.insert(group.clone())
            && watched.unlisted.insert(group.clone())
    });
    if begins != Some(true) {
        return;
    }
    tracing::info!(group, client = %connection.peer_addr(), "a consumer waits for lost pulls, and is rebalanced");
    let notice = RemotingCommand::request(request::NOTIFY_CONSUMER_IDS_CHANGED)
        .with_ext("consumerGroup", group.as_str());
    connection.send_oneway(notice.clone());
    let began = Instant::now();
    while began.elapsed() < UNLISTED_FOR && !core.sheds_clients() {
        sleep(POLL_PERIOD).await;
    }
    core.lost_pulls.with(&connection, |watched| watched.unlisted.remove(&group));
    connection.send_oneway(notice);
}
