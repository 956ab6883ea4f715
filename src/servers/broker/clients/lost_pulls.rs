//! Unblocks consumers that are waiting on pulls lost with their previous connection.
//!
//! The Go client always waits 30 s for such a pull; the Java client does if a write, not a read, hit the connection
//! reset. Both commit offsets every 5 s, so the symptom is a commit for a queue never pulled on that connection. The
//! broker then triggers a rebalance and returns a client list that omits the consumer, which drops its queues. A second
//! rebalance makes it take them again, with new pulls.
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
use raftmq_protocol::names::RETRY_PREFIX;
use tokio::time::{Duration, Instant, sleep};

use super::Clients;
use super::shedding::sheds_clients;
use crate::member::forward::{POLL_PERIOD, is_forwarded};
use crate::request::answer::success_with;

/// How long a new connection is watched. After that, the client's lost pulls have timed out anyway.
const WATCHED_FOR: Duration = Duration::from_secs(30);
/// How long to wait for a Go client's pull after its offset commit for the queue.
const GO_PULL_WAIT: Duration = Duration::from_millis(500);
/// How long to wait for a Java client's pull. It retries a failed pull after one second.
const JAVA_PULL_WAIT: Duration = Duration::from_millis(1_500);
/// How long the consumer is omitted from the client list. It requests the list once per topic.
const UNLISTED_FOR: Duration = Duration::from_secs(1);
/// Maximum number of queues that are watched on one connection.
const QUEUES_MAX: usize = 4_096;
/// Placeholder client id, because clients ignore an empty list.
const NOBODY: &str = "raftmq@rebalance";

/// The connections of consumers, by id.
#[derive(Default)]
pub struct LostPulls(Mutex<BTreeMap<u64, Watched>>);

struct Watched {
    since: Instant,
    /// Whether each queue was pulled, keyed by a hash of group and queue. False means only a commit was seen.
    queues: BTreeMap<u64, bool>,
    /// Whether a topic other than a retry topic was pulled. A Go client that drops and retakes its retry queue stops
    /// committing its other queues, so their lost pulls show only here.
    pulls_topic: bool,
    rebalanced: BTreeSet<String>,
    unlisted: BTreeSet<String>,
}

impl LostPulls {
    /// Forgets a connection that has ended.
    pub fn connection_closed(&self, id: u64) {
        self.0.lock().remove(&id);
    }

    /// Returns a client list that omits the caller, if the caller must drop its queues.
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

/// Records a pull or an offset commit. Only behind a load balancer does a consumer reconnect before its pulls time out.
pub fn note(clients: &Arc<Clients>, command: &RemotingCommand, connection: &Arc<Connection>) {
    let pull_wait = match command.language {
        Language::GO => GO_PULL_WAIT,
        Language::JAVA => JAVA_PULL_WAIT,
        _ => return,
    };
    if clients.member.group_address().is_none() || is_forwarded(command) {
        return;
    }
    let names = ["consumerGroup", "topic", "queueId"].map(|name| command.ext_fields.get(name));
    let Some(group) = names[0].filter(|group| clients.member.accepts_group(group)) else { return };
    let mut hasher = DefaultHasher::new();
    names.hash(&mut hasher);
    let (queue, mut connections) = (hasher.finish(), clients.lost_pulls.0.lock());
    let watched = connections.entry(connection.id()).or_insert_with(|| Watched {
        since: Instant::now(),
        queues: BTreeMap::new(),
        pulls_topic: false,
        rebalanced: BTreeSet::new(),
        unlisted: BTreeSet::new(),
    });
    if watched.since.elapsed() >= WATCHED_FOR {
        return watched.queues.clear();
    }
    let is_pull = command.code != request::UPDATE_CONSUMER_OFFSET;
    watched.pulls_topic |=
        is_pull && names[1].is_some_and(|topic| !topic.starts_with(RETRY_PREFIX));
    if let Some(was_pulled) = watched.queues.get_mut(&queue) {
        *was_pulled |= is_pull;
    } else if watched.queues.len() < QUEUES_MAX {
        watched.queues.insert(queue, is_pull);
        if !is_pull {
            tokio::spawn(rebalance(
                Arc::clone(clients),
                Arc::clone(connection),
                group.to_owned(),
                queue,
                pull_wait,
            ));
        }
    }
}

async fn rebalance(
    clients: Arc<Clients>,
    connection: Arc<Connection>,
    group: String,
    queue: u64,
    pull_wait: Duration,
) {
    sleep(pull_wait).await;
    // A consumer whose connection ends before the second notice has no queues until its own rebalance, 20 s later.
    if sheds_clients(&clients) {
        return;
    }
    let begins = clients.lost_pulls.with(&connection, |watched| {
        (watched.queues.get(&queue) == Some(&false) || !watched.pulls_topic)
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
    while began.elapsed() < UNLISTED_FOR && !sheds_clients(&clients) {
        sleep(POLL_PERIOD).await;
    }
    clients.lost_pulls.with(&connection, |watched| watched.unlisted.remove(&group));
    connection.send_oneway(notice);
}
