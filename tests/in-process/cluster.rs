//! Starts brokers, each in its own runtime, so that a test can end one as `kill -9` would.

use std::cell::RefCell;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft_log::Fatal;
use raftmq_broker::Broker;
use raftmq_broker::StartOptions;
use raftmq_config::{BrokerConfig, Configuration};
use raftmq_replication::{Listen, ReplicaStatus};
use raftmq_test_support::ports::HeldPorts;
use raftmq_test_support::steady::STEADY;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;

use super::machine::{Machine, TestHost};

/// A test that waits longer than this has failed.
pub const LIMIT: Duration = Duration::from_secs(60);

/// The brokers of more tests could exceed the usual limit of 1,024 open files, which they share.
const TESTS_AT_ONCE_MAX: usize = 6;

/// A group of brokers.
pub struct Cluster {
    machines: Vec<Machine>,
    directories: Vec<TempDir>,
    configs: Vec<String>,
    nodes: Vec<Option<Node>>,
    fatal_errors: Arc<Mutex<Vec<Fatal>>>,
    /// Holds the ports of the Raft connections.
    _ports: HeldPorts,
}

/// A running member.
pub struct Node {
    runtime: Runtime,
    broker: Broker,
    used_percent: Arc<AtomicU8>,
    /// Where clients reach the member.
    pub address: String,
    /// The member's current Raft status.
    pub status: watch::Receiver<ReplicaStatus>,
}

impl Cluster {
    /// Starts `members` brokers that register with `name_servers`.
    pub async fn start(members: usize, name_servers: &str) -> Cluster {
        Cluster::start_with(members, name_servers, "").await
    }

    /// Like `start`, with more lines in every member's configuration.
    pub async fn start_with(members: usize, name_servers: &str, lines: &str) -> Cluster {
        Cluster::start_on(Machine::default(), members, name_servers, lines).await
    }

    /// Like `start_with`, on a machine with other memory or disk use.
    pub async fn start_on(
        machine: Machine,
        members: usize,
        name_servers: &str,
        lines: &str,
    ) -> Cluster {
        Cluster::start_on_each(vec![machine; members], name_servers, lines).await
    }

    /// Like `start_with`, with one member on each of these machines.
    pub async fn start_on_each(machines: Vec<Machine>, name_servers: &str, lines: &str) -> Cluster {
        let members = machines.len();
        Cluster::start_first(members, machines, name_servers, lines).await
    }

    /// Starts only the first `running` of a group's members. `restart` starts the others.
    pub async fn start_some(running: usize, members: usize) -> Cluster {
        Cluster::start_first(running, vec![Machine::default(); members], "", "").await
    }

    async fn start_first(
        running: usize,
        machines: Vec<Machine>,
        name_servers: &str,
        lines: &str,
    ) -> Cluster {
        await_turn().await;
        let members = machines.len();
        let ports = HeldPorts::new(members);
        let numbers = ports.numbers().into_iter().enumerate();
        let peers: Vec<String> =
            numbers.map(|(n, port)| format!("n{n}-127.0.0.1:{port}")).collect();
        let peers = peers.join(";");
        let directories: Vec<_> = (0..members).map(|_| TempDir::new().unwrap()).collect();
        // Use a unique cluster name, because members of an earlier test may still connect to a reused port.
        let unique = directories[0].path().file_name().unwrap().to_string_lossy();
        let name = format!("TestCluster{}", unique.trim_start_matches('.'));
        let config = |n: usize, directory: &TempDir| {
            format!(
                "brokerClusterName={name}\nbrokerName=broker-a\nbrokerIP1=127.0.0.1\n\
                 bindAddress=127.0.0.1\nlistenPort=0\nnamesrvAddr={name_servers}\n\
                 dLegerGroup=broker-a\ndLegerPeers={peers}\ndLegerSelfId=n{n}\n\
                 storePathRootDir={}\nmappedFileSizeCommitLog=8388608\n{STEADY}{lines}\n",
                directory.path().display()
            )
        };
        let configs = directories.iter().enumerate().map(|(n, dir)| config(n, dir)).collect();
        let nodes = Vec::new();
        let mut cluster = Cluster {
            machines,
            directories,
            configs,
            nodes,
            fatal_errors: Arc::default(),
            _ports: ports,
        };
        for n in 0..members {
            let node = if n < running { Some(cluster.start_node(n).await) } else { None };
            cluster.nodes.push(node);
        }
        cluster
    }

    /// Adds lines to a member's file, and restarts it.
    pub async fn restart_with(&mut self, n: usize, lines: &str) {
        self.stop(n).await;
        self.configs[n].push_str(lines);
        self.restart(n).await;
    }

    /// Sets the disk usage that a member sees.
    pub fn set_disk_use(&mut self, n: usize, used_percent: u8) {
        self.machines[n].used_percent = used_percent;
        self.nodes[n]
            .iter()
            .for_each(|node| node.used_percent.store(used_percent, Ordering::Relaxed));
    }

    /// The directory of a member's log.
    pub fn log_directory(&self, n: usize) -> std::path::PathBuf {
        BrokerConfig::from_text(&self.configs[n]).unwrap().directories().first
    }

    async fn start_node(&self, n: usize) -> Node {
        assert!(self.directories[n].path().exists());
        let settings = BrokerConfig::from_text(&self.configs[n]).unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let used_percent = Arc::new(AtomicU8::new(self.machines[n].used_percent));
        let host = TestHost {
            machine: self.machines[n],
            used_percent: Arc::clone(&used_percent),
            fatal_errors: Arc::clone(&self.fatal_errors),
        };
        let started = runtime.spawn(async move {
            let listen = Listen::Address(settings.own_peer().address());
            let options = StartOptions { listen: Some(listen), ..StartOptions::default() };
            raftmq_broker::start(&host, settings, options).await.unwrap()
        });
        let broker = started.await.unwrap();
        Node {
            runtime,
            address: broker.address().to_string(),
            status: broker.status(),
            broker,
            used_percent,
        }
    }

    pub fn node(&self, n: usize) -> &Node {
        self.nodes[n].as_ref().unwrap()
    }

    /// Waits until one of the running members serves as leader and all others follow it.
    pub async fn leader(&self) -> usize {
        let mut told: Vec<_> =
            self.nodes.iter().flatten().map(|node| node.status.clone()).collect();
        let agreed = async {
            loop {
                // Compares the members' states at one moment. If they were read one by one, a leader could be
                // deposed in between.
                let status = told.iter_mut().map(|status| status.borrow_and_update().clone());
                if let Some(leader) = agreed(&status.collect::<Vec<_>>()) {
                    return leader;
                }
                let news = told.iter_mut().map(|status| Box::pin(status.changed()));
                futures_util::future::select_all(news).await.0.unwrap();
            }
        };
        timeout(LIMIT, agreed).await.expect("a leader that all agree on")
    }

    /// A running member that does not lead.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len()).find(|n| *n != leader && self.nodes[*n].is_some()).unwrap()
    }

    /// Ends a member as `kill -9` would: its tasks stop wherever they are.
    pub fn kill(&mut self, n: usize) {
        let node = self.nodes[n].take().unwrap();
        end(node.runtime);
    }

    /// Shuts a member down gracefully, as SIGTERM would.
    pub async fn stop(&mut self, n: usize) {
        let node = self.nodes[n].take().unwrap();
        node.runtime.spawn(node.broker.shutdown()).await.unwrap();
        end(node.runtime);
    }

    /// Starts a stopped member again.
    pub async fn restart(&mut self, n: usize) {
        let node = self.start_node(n).await;
        self.nodes[n] = Some(node);
    }
}

/// Waits until the calling test may start brokers. It keeps the permit until its thread ends, so a test with several
/// clusters cannot wait for itself.
async fn await_turn() {
    static PERMITS: Semaphore = Semaphore::const_new(TESTS_AT_ONCE_MAX);
    thread_local!(static PERMIT: RefCell<Option<SemaphorePermit<'static>>> = const { RefCell::new(None) });
    if PERMIT.with_borrow(Option::is_none) {
        raftmq_base::open_files::raise_limit();
        PERMIT.set(Some(PERMITS.acquire().await.unwrap()));
    }
}

/// Returns the leader that all running members agree on, if it is serving.
fn agreed(members: &[ReplicaStatus]) -> Option<usize> {
    let leader = members.first()?.leader?;
    let serves = members.iter().any(|status| status.member == leader && status.serving);
    let all = members.iter().all(|status| status.leader == Some(leader));
    (serves && all).then(|| usize::try_from(leader).unwrap() - 1)
}

/// Returns when all tasks of the member have ended and its ports and files are free.
#[allow(clippy::disallowed_methods, reason = "a thread that polls tasks must not wait")]
fn end(runtime: Runtime) {
    let ended = std::thread::spawn(move || runtime.shutdown_timeout(LIMIT));
    ended.join().unwrap();
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Stop the members before removing their directories, because a failed write is fatal.
        for node in self.nodes.drain(..).flatten() {
            end(node.runtime);
        }
        let errors = self.fatal_errors.lock().unwrap();
        if !errors.is_empty() {
            eprintln!("fatal errors of members: {errors:?}");
            assert!(std::thread::panicking(), "a member had a fatal error");
        }
    }
}
