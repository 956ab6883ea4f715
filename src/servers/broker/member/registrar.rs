//! Tracks the changes to send to the name servers, and each name server's progress.
//!
//! Code that changes something reports it here, and `name_servers` sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use raft_log::History;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::hosted::{HOSTED, HostedNameServers};
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep_until, timeout};

use super::topic_changes::TopicChanges;

/// How long [`Registrar::register_now`] waits for slow name servers.
const REGISTER_WAIT: Duration = Duration::from_secs(1);
/// How long after startup a member waits for unresponsive name servers before it bootstraps or leads a group.
pub const NAME_SERVER_WAIT: Duration = Duration::from_secs(3);

/// Maximum number of name servers with which a broker registers.
pub const NAME_SERVERS_MAX: usize = 64;

/// The last known state of one name server.
#[derive(Debug, Clone, Default)]
pub struct NameServerState {
    /// The last change that was sent, successfully or not.
    pub tried: u64,
    /// Whether the name server answered the last request.
    pub answered: bool,
    /// The leader that the name server knows, if it is another member.
    pub leader: Option<String>,
    /// The competing group history that the name server lists instead of this member's.
    pub rival: Option<History>,
}

/// The address of a name server, and its state.
pub type NameServer = (String, watch::Sender<NameServerState>);

/// Collects the changes for the name servers.
pub struct Registrar {
    changes: Mutex<TopicChanges>,
    started: Instant,
    /// The earliest time at which a responding name server has been up long enough to know all running groups.
    warm_at: Mutex<Option<Instant>>,
    /// Sequence number of the latest change to send to the name servers.
    pub wanted: watch::Sender<u64>,
    pub name_servers: watch::Sender<Vec<NameServer>>,
    /// The name servers that take heartbeats, and whether each has answered the last one.
    pub heartbeats: Mutex<BTreeMap<String, bool>>,
    /// Whether a name server has said that a group of this cluster has accounts.
    pub cluster_has_accounts: AtomicBool,
    /// The newest list of each hosting group, and the name server that has sent it.
    hosted: Mutex<BTreeMap<String, (String, HostedNameServers)>>,
}

impl Registrar {
    /// A registrar for the name servers of a configuration.
    pub fn new(config: &BrokerConfig) -> Registrar {
        let known =
            |address: &String| (address.clone(), watch::channel(NameServerState::default()).0);
        let mut changes = TopicChanges::default();
        let first = changes.everything_changed();
        Registrar {
            changes: Mutex::new(changes),
            started: Instant::now(),
            warm_at: Mutex::default(),
            heartbeats: Mutex::default(),
            cluster_has_accounts: AtomicBool::new(false),
            hosted: Mutex::default(),
            wanted: watch::channel(first).0,
            name_servers: watch::Sender::new(config.namesrv_addr.iter().map(known).collect()),
        }
    }

    pub fn all(&self) -> Vec<NameServer> {
        self.name_servers.borrow().clone()
    }

    /// The addresses of the name servers.
    pub fn addresses(&self) -> Vec<String> {
        self.name_servers.borrow().iter().map(|(address, _)| address.clone()).collect()
    }

    /// Replaces the list of name servers. Returns whether it changed.
    pub fn set_addresses(&self, addresses: &[String]) -> bool {
        self.name_servers.send_if_modified(|all| {
            let differs = all.iter().map(|(address, _)| address).ne(addresses);
            if differs {
                let mut before = BTreeMap::from_iter(all.drain(..));
                all.extend(
                    addresses.iter().map(|it| (it.clone(), before.remove(it).unwrap_or_default())),
                );
            }
            differs
        })
    }

    /// Learns of further name servers from the answer of a hosted one.
    pub fn learn_hosted(&self, sender: &str, answer: &RemotingCommand) {
        let told = answer.ext_fields.get(HOSTED).and_then(|it| serde_json::from_str(it).ok());
        let Some(told): Option<HostedNameServers> = told else { return };
        let mut hosted = self.hosted.lock();
        // A recovery may lower the version.
        let is_news = hosted
            .get(&told.broker_name)
            .map_or(hosted.len() < NAME_SERVERS_MAX, |(from, known)| {
                from == sender || known.members_version < told.members_version
            });
        if is_news {
            hosted.insert(told.broker_name.clone(), (sender.to_owned(), told));
        }
    }

    /// Completes a list by the hosted name servers. A removed member's stays only while it answers.
    pub fn with_hosted(&self, listed: &[String]) -> Vec<String> {
        let hosted = self.hosted.lock();
        if hosted.is_empty() {
            return listed.to_vec();
        }
        let is_former =
            |address: &String| hosted.values().any(|(_, it)| it.former.contains(address));
        let heartbeats = self.heartbeats.lock();
        let answering = self.all().into_iter().filter(|(address, known)| {
            let known = known.borrow();
            (known.answered || known.tried == 0) && heartbeats.get(address) != Some(&false)
        });
        let mut all = BTreeSet::from_iter(answering.map(|it| it.0).filter(is_former));
        all.extend(listed.iter().filter(|it| !is_former(it)).cloned());
        all.extend(hosted.values().flat_map(|(_, it)| it.present.clone()));
        all.into_iter().take(NAME_SERVERS_MAX).collect()
    }

    /// Schedules a full re-registration, without waiting for it.
    pub fn changed(&self) {
        self.tell_of(|changes| changes.everything_changed());
    }

    /// Reports that topics were created, changed or removed. Does not wait for the new registration.
    pub fn topics_changed(&self, topics: &[Arc<str>]) {
        self.tell_of(|changes| changes.topics_changed(topics));
    }

    fn tell_of(&self, change: impl FnOnce(&mut TopicChanges) -> u64) -> u64 {
        let mut changes = self.changes.lock();
        let number = change(&mut changes);
        self.wanted.send_replace(number);
        number
    }

    /// The topics that changed after a given change; none if anything else may have changed too.
    pub fn topics_since(&self, change: u64) -> Option<BTreeSet<Arc<str>>> {
        self.changes.lock().since(change)
    }

    /// Registers again, and waits briefly until the request was sent to every name server.
    pub async fn register_now(&self) {
        self.asked(self.tell_of(|changes| changes.everything_changed())).await;
    }

    /// Sends these topics, and waits briefly until the request was sent to every name server.
    pub async fn register_topics_now(&self, topics: &[Arc<str>]) {
        self.asked(self.tell_of(|changes| changes.topics_changed(topics))).await;
    }

    async fn asked(&self, number: u64) {
        let all = async {
            for (_, known) in self.all() {
                // Cannot fail, because the sender is held here.
                let _ = known.subscribe().wait_for(|known| known.tried >= number).await;
            }
        };
        // A slower name server learns of the change a moment later.
        let _ = timeout(REGISTER_WAIT, all).await;
    }

    /// Waits until every name server has been asked, and one of them has answered.
    pub async fn first_answers(&self) {
        let mut list = self.name_servers.subscribe();
        loop {
            tokio::select! {
                biased;
                () = self.answers_of_present_list() => return,
                _ = list.changed() => {}
            }
        }
    }

    async fn answers_of_present_list(&self) {
        let name_servers = self.all();
        let mut all: Vec<_> = name_servers.iter().map(|(_, known)| known.subscribe()).collect();
        for known in &mut all {
            // Cannot fail, because the sender is held here.
            let _ = known.wait_for(|known| known.tried > 0).await;
        }
        let answers = all
            .iter_mut()
            .map(|known| Box::pin(async { drop(known.wait_for(|known| known.answered).await) }));
        if !name_servers.is_empty() {
            futures_util::future::select_all(answers).await;
        }
    }

    /// Records that a name server needs `time` more before it knows all running groups.
    pub fn note_warm_up_left(&self, time: Duration) {
        let (at, mut warm_at) = (Instant::now() + time, self.warm_at.lock());
        *warm_at = Some(warm_at.map_or(at, |known| known.min(at)));
    }

    /// If all responding name servers have just started, waits until one knows all running groups, then registers
    /// again.
    pub async fn await_warm_name_server(&self) {
        let warm_at = *self.warm_at.lock();
        if let Some(warm_at) = warm_at.filter(|at| *at > Instant::now()) {
            sleep_until(warm_at).await;
            self.register_now().await;
        }
    }

    /// Returns whether the name servers allow this member to lead. After startup they first get a chance to reject its
    /// history; otherwise a group bootstrapped by mistake would accept sends until they respond.
    pub fn allows_leading(&self) -> bool {
        let name_servers = self.all();
        let all = || name_servers.iter().map(|(_, known)| known.borrow());
        let were_asked = all().any(|known| known.answered) || all().all(|known| known.tried > 0);
        (were_asked || self.started.elapsed() >= NAME_SERVER_WAIT) && self.rival().is_none()
    }

    /// Returns the competing history listed instead of this member's, if no name server lists this member.
    pub fn rival(&self) -> Option<History> {
        let all: Vec<NameServerState> =
            self.all().iter().map(|(_, known)| known.borrow().clone()).collect();
        let is_unlisted = all.iter().all(|known| known.tried > 0 && !known.answered);
        all.into_iter().find_map(|known| known.rival).filter(|_| is_unlisted)
    }

    /// The name servers that have accepted this member, and still answer.
    pub fn reached(&self) -> Vec<String> {
        let heartbeats = self.heartbeats.lock();
        let accepted = self.all().into_iter().filter(|(_, known)| known.borrow().answered);
        accepted.map(|it| it.0).filter(|address| heartbeats.get(address) != Some(&false)).collect()
    }

    /// Returns whether every name server that answers knows another member as leader.
    pub fn leader_is_elsewhere(&self) -> bool {
        self.all().iter().all(|(_, known)| {
            let known = known.borrow();
            !known.answered || known.leader.is_some()
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use raftmq_config::Configuration as _;

    fn with_two_name_servers() -> Registrar {
        Registrar::new(&BrokerConfig::from_text("namesrvAddr=a:9876;b:9876").unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_may_lead_once_one_name_server_registration_succeeds_or_all_fail() {
        let registrar = with_two_name_servers();
        let tried = |at: usize, answered| {
            registrar.all()[at].1.send_replace(NameServerState {
                tried: 1,
                answered,
                ..NameServerState::default()
            })
        };
        assert!(!registrar.allows_leading());
        tried(0, false);
        assert!(!registrar.allows_leading());
        tried(0, true);
        assert!(registrar.allows_leading());
        tried(0, false);
        tried(1, false);
        assert!(registrar.allows_leading());
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_may_lead_after_a_timeout_if_no_name_server_answers() {
        let registrar = with_two_name_servers();
        tokio::time::advance(NAME_SERVER_WAIT).await;
        assert!(registrar.allows_leading());
    }

    #[test]
    fn hosted_name_servers_come_with_their_members_and_go_when_they_stop_answering() {
        let config = BrokerConfig::from_text("namesrvAddr=a:1;b:1;own:1").unwrap();
        let registrar = Registrar::new(&config);
        let after = |sender, version, present: &str| {
            let told =
                format!(r#"{{"membersVersion":{version},"present":[{present}],"former":["b:1"]}}"#);
            registrar.learn_hosted(
                sender,
                &RemotingCommand::response(0).with_ext(HOSTED, told.as_str()),
            );
            registrar.set_addresses(&registrar.with_hosted(&config.namesrv_addr));
            registrar.addresses().join(" ")
        };
        assert_eq!(after("a:1", 3, r#""a:1","c:1""#), "a:1 b:1 c:1 own:1");
        assert_eq!(after("b:1", 2, r#""a:1""#), "a:1 b:1 c:1 own:1", "an older list");
        registrar.heartbeats.lock().insert("b:1".to_owned(), false);
        assert_eq!(after("a:1", 3, r#""a:1","c:1""#), "a:1 c:1 own:1");
    }
}
