//! A group of the last release is upgraded member by member under load, goes back, and is upgraded again.
//! No acknowledged message is lost, and all members have equal data, whichever version wrote it.
//!
//! `tests/released/prepare` builds that release from the repository's history. `RAFTMQ_RELEASED=PATH` names a program
//! that is built already.

mod level_floor;
mod newer_level;
mod proofs;
mod same_state;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use raftmq_model::mqtt;
use raftmq_protocol::code::{request, response};
use serde_json::json;

use crate::support::accounts;
use crate::support::cluster::{BROKER_NAME, Cluster, GATEWAYS, built};
use crate::support::every_feature::{self, Leader};
use crate::support::gateways::mqtt_at;
use crate::support::official::say;
use crate::support::poll;
use crate::support::restless::{Consumer, Place, Producers};
use crate::support::steady::STEADY;

const TOPIC: &str = "Upgraded";
const QUEUES: i32 = 4;
const MEMBERS: usize = 3;
const PRODUCERS: usize = 3;
const LIMIT: Duration = Duration::from_secs(60);
/// The highest feature level of the last release, and that of this version.
const RELEASED_LEVEL: u64 = 15;
const LEVEL: u64 = 16;
/// Acknowledged messages between two steps.
const SENDS: u64 = 300;
/// Small segments: every member keeps a snapshot of its state where a segment ends, and these must be equal.
const SETTINGS: &str = "mappedFileSizeCommitLog=1048576\nregisterNameServerPeriod=1000\n\
                        raftSlowSyncMs=0\n";

/// The path of the last release's program.
pub fn released() -> PathBuf {
    let prepare = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/prepare");
    let output = Command::new(prepare).output().unwrap();
    let problem = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "the released version was not built: {problem}");
    String::from_utf8(output.stdout).unwrap().trim().into()
}

/// Stops a member in an orderly way.
fn stop(cluster: &mut Cluster, member: usize) {
    cluster.process_mut(member).terminate();
    let ended = poll::until("it stops", LIMIT, || cluster.process_mut(member).ended());
    assert!(ended.success(), "{ended}: {}", cluster.process(member).tail());
}

/// Hands the leadership to a member, and waits until clients find it.
fn lead(cluster: &Cluster, member: usize) {
    let words = ["transferLeader", "-g", BROKER_NAME, "-m", &format!("n{member}")];
    poll::until("it leads", LIMIT, || cluster.ask_admin(&words).success().then_some(()));
    poll::until("the NameServer knows", LIMIT, || cluster.leader().filter(|it| *it == member));
}

/// A group whose members change versions while clients use it.
struct Upgrade {
    cluster: Cluster,
    producers: Producers,
    consumer: Consumer,
    began: Instant,
}

impl Upgrade {
    /// Starts a group of the last release, and its clients.
    fn start(settings: &str) -> Upgrade {
        let began = Instant::now();
        let cluster = Cluster::start_of(&released(), &format!("{SETTINGS}{settings}"));
        let (leader, _) = cluster.await_leader(None);
        cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
        let members = (0..MEMBERS).map(|member| cluster.address(member)).collect();
        let place = Place { members, topic: TOPIC.to_owned(), queues: QUEUES };
        let consumer = Consumer::start(&place);
        let producers = Producers::start(&place, PRODUCERS);
        let upgrade = Upgrade { cluster, producers, consumer, began };
        upgrade.sends_go_on();
        let begun = || upgrade.levels().filter(|levels| *levels == [RELEASED_LEVEL; MEMBERS]);
        poll::until("the new group has the level of its version", LIMIT, begun);
        upgrade
    }

    fn sends_go_on(&self) {
        let wanted = self.producers.acknowledged() + SENDS;
        let acknowledged = || (self.producers.acknowledged() >= wanted).then_some(());
        poll::until("sends go on", LIMIT, acknowledged);
    }

    /// Stops a member and starts it again with another program.
    fn replace(&mut self, member: usize, program: &Path) {
        stop(&mut self.cluster, member);
        self.cluster.restart_as(member, program);
        self.await_close_followers();
    }

    /// Like `replace`, with an empty disk. The leader's log has lost its beginning, so it has to send a snapshot.
    fn replace_by_snapshot(&mut self, member: usize, program: &Path) {
        let (leader, _) = self.cluster.await_leader(None);
        assert_ne!(leader, member);
        let (term, position) = (self.cluster.term_of(leader), |key: &str| {
            self.cluster.raft_status_of(leader)[key].as_u64().unwrap()
        });
        let end = position("lastPosition");
        poll::until("the log begins at a snapshot that the leader's program wrote", LIMIT, || {
            (position("firstPosition") > end).then_some(())
        });
        stop(&mut self.cluster, member);
        std::fs::remove_dir_all(self.cluster.directory().join(format!("store-n{member}"))).unwrap();
        let earlier_bytes = self.cluster.process(member).output().len();
        self.cluster.restart_as(member, program);
        for line in ["state replaced by a snapshot", "this member is a full member again"] {
            poll::until(line, LIMIT, || {
                self.cluster.process(member).output()[earlier_bytes..].contains(line).then_some(())
            });
        }
        assert_eq!(self.cluster.term_of(leader), term, "another leader may have sent the snapshot");
        let status = ["brokerStatus", "-b", &self.cluster.address(member).to_string()];
        poll::until("the member has indexed the archived segments", LIMIT, || {
            (!self.cluster.admin(&status).contains("tieredUnindexedBytes")).then_some(())
        });
        self.await_close_followers();
    }

    /// The next member must not stop before the last one has caught up.
    fn await_close_followers(&self) {
        poll::until("all members follow closely", LIMIT, || {
            let members = self.cluster.raft_status()?;
            let close = |member: &serde_json::Value| {
                let number = |key: &str| member[key].as_u64().unwrap_or(0);
                member["leader"].is_u64() && number("applied") + 100 > number("lastIndex")
            };
            (members.len() == MEMBERS && members.iter().all(close)).then_some(())
        });
        self.sends_go_on();
    }

    fn lead(&self, member: usize) {
        lead(&self.cluster, member);
        self.sends_go_on();
    }

    /// Replaces the members one by one. While both versions run, a member of each version leads once.
    fn replace_all(&mut self, program: &Path) {
        self.replace(0, program);
        self.lead(0);
        self.lead(1);
        self.replace(1, program);
        self.replace(2, program);
    }

    fn leader(&self) -> Leader {
        Leader::of(&self.cluster, self.cluster.await_leader(None).0)
    }

    fn raise_level(&self) {
        self.cluster.admin(&["raiseFeatureLevel", "-c", "RaftCluster"]);
        let raised = || self.levels().filter(|levels| *levels == [LEVEL; MEMBERS]);
        poll::until("all members have the new level", LIMIT, raised);
        self.sends_go_on();
    }

    /// The group's feature level, as each member reports it.
    fn levels(&self) -> Option<Vec<u64>> {
        let members = self.cluster.raft_status()?;
        members.iter().map(|member| member["featureLevel"].as_u64()).collect()
    }

    /// Stops the clients, and compares what they were told with what each member has.
    fn finish(self) -> Cluster {
        let Upgrade { mut cluster, producers, consumer, began } = self;
        let (leader, _) = cluster.await_leader(None);
        let (all, longest) = producers.finish();
        cluster.await_equal_logs(LIMIT);
        let consumed = consumer.finish();
        for (queue, reached) in (0..QUEUES).zip(&consumed.reached) {
            assert_eq!(cluster.connect(leader).max_offset(TOPIC, queue).unwrap(), *reached);
        }
        for member in 0..MEMBERS {
            all.assert_stored(&mut cluster.connect(member), TOPIC, QUEUES);
        }
        cluster.kill_all();
        say(&format!(
            "rolling upgrade: {} acknowledged, 0 lost, {} consumed again, longest gap of a producer {} ms, {} s in all",
            all.len(),
            consumed.again,
            longest.as_millis(),
            began.elapsed().as_secs()
        ));
        cluster
    }
}

#[test]
fn members_of_the_last_release_and_of_this_version_work_in_one_group() {
    let (earlier, mut upgrade) = (released(), Upgrade::start(GATEWAYS));
    // A checkpoint stores so large an item in chunks.
    let payload = "large".repeat(4_000);
    let retained = mqtt::Publish { is_retained: true, ..mqtt::Publish::new("large", &payload, 1) };
    let answer = mqtt_at(upgrade.leader().mqtt, mqtt::Connect::default()).ask(&retained.encode());
    assert_eq!(answer, Some(mqtt::Packet::Ack(mqtt::PUBACK, 1, 0)));
    // The name server comes last, so that each version's members register with the other's.
    for program in [built(), &earlier] {
        upgrade.replace_all(program);
        upgrade.cluster.replace_name_server(program);
        let of_all = || upgrade.levels().filter(|levels| levels.len() == MEMBERS);
        assert_eq!(
            poll::until("all members register again", LIMIT, of_all),
            [RELEASED_LEVEL; MEMBERS]
        );
        let mut device = mqtt_at(upgrade.leader().mqtt, mqtt::Connect::default());
        device.ask(&mqtt::subscribe("large", 1));
        let packet = device.next();
        assert!(
            matches!(packet, Some(mqtt::Packet::Publish(it)) if it.payload == payload.as_bytes())
        );
    }
    upgrade.replace(0, built());
    // The release knows no level above the group's, so only a leader of this version can refuse the request.
    upgrade.lead(0);
    let refused = upgrade.cluster.ask_admin(&["raiseFeatureLevel", "-c", "RaftCluster"]);
    assert!(!refused.success() && refused.problem.contains("upgrade it first"), "{refused:?}");
    upgrade.replace(1, built());
    upgrade.replace(2, built());
    assert_eq!(upgrade.levels().unwrap(), [RELEASED_LEVEL; MEMBERS]);
    let doctor = upgrade.cluster.ask_admin(&["doctor"]);
    assert!(doctor.success() && doctor.printed.contains("it can still go back"), "{doctor:?}");
    upgrade.raise_level();

    // A member of the release now says why it cannot take part, and the group goes on without it.
    let late = (upgrade.cluster.await_leader(None).0 + 1) % MEMBERS;
    upgrade.cluster.kill(late);
    upgrade.cluster.spawn_as(late, &earlier);
    poll::until("it says why it cannot go on", LIMIT, || {
        let said = |why| upgrade.cluster.process(late).said(why).then_some(());
        said("newer version wrote it").or_else(|| said("a newer one has run here"))
    });
    upgrade.sends_go_on();
    upgrade.cluster.kill(late);
    upgrade.cluster.restart(late);
    assert_equal_snapshots(upgrade.finish().directory());
}

#[test]
fn an_upgrade_and_its_rollback_lose_nothing_with_a_snapshot_in_each_direction() {
    let (earlier, archive) = (released(), tempfile::tempdir().unwrap());
    let mut upgrade = Upgrade::start(&format!(
        "{STEADY}mappedFileSizeCommitLog=262144\nextentBytes=65536\ntieredStoreFilePath={}\narchiveIntervalMs=100\n\
         tieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax=786432\ncleanResourceInterval=200\n",
        archive.path().display()
    ));
    for program in [built(), &earlier] {
        // Member 1 runs the other version in both rounds.
        upgrade.lead(1);
        upgrade.replace_by_snapshot(0, program);
        upgrade.lead(0);
        upgrade.replace(1, program);
        upgrade.replace(2, program);
        upgrade.cluster.replace_name_server(program);
    }
    upgrade.finish();
}

#[test]
fn a_group_of_the_last_release_is_upgraded_with_every_feature_on() {
    let shared = tempfile::tempdir().unwrap();
    let settings = format!("{STEADY}{GATEWAYS}{}", every_feature::settings(shared.path()));
    let mut upgrade = Upgrade::start(&settings);
    upgrade.leader().write_at(RELEASED_LEVEL, 1 << 20);
    for member in 0..MEMBERS {
        upgrade.replace(member, built());
        for leader in [member, (member + 1) % MEMBERS] {
            upgrade.lead(leader);
            upgrade.leader().check_at(RELEASED_LEVEL);
        }
    }
    upgrade.raise_level();
    upgrade.leader().check_at(RELEASED_LEVEL);
    upgrade.finish();
}

/// Compares the snapshots that members keep at the ends of segments.
fn assert_equal_snapshots(directory: &Path) {
    let snapshots = |member: usize| -> BTreeMap<String, Vec<u8>> {
        let log = directory.join(format!("store-n{member}/dledger-n{member}"));
        let files = std::fs::read_dir(log).unwrap().map(|file| file.unwrap().path());
        let snapshots = files.filter(|path| path.extension().is_some_and(|ext| ext == "snapshot"));
        let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
        snapshots.map(|path| (name(&path), std::fs::read(&path).unwrap())).collect()
    };
    let first = snapshots(0);
    assert!(!first.is_empty(), "no segment was filled");
    for member in 1..MEMBERS {
        let other = snapshots(member);
        assert_eq!(first.keys().collect::<Vec<_>>(), other.keys().collect::<Vec<_>>());
        for (name, bytes) in &first {
            assert!(other[name] == *bytes, "{name} differs on member {member}");
        }
    }
}

#[test]
fn acls_are_enforced_in_a_mixed_group_with_the_last_release() {
    let ann = ("ann", "ann-secret");
    let mut cluster = Cluster::start_of(&released(), &format!("{STEADY}{}", accounts::SETTINGS));
    accounts::create_user(ann, |words| cluster.ask_admin(words));
    let order = |cluster: &Cluster, line: &str| cluster.admin(&Vec::from_iter(line.split(' ')));
    order(&cluster, "createAcl -c RaftCluster -s User:ann -r Topic:Own -a Pub,Sub -d Allow");
    let upgraded = (cluster.await_leader(None).0 + 1) % MEMBERS;
    cluster.kill(upgraded);
    cluster.restart(upgraded);
    for _leader_of in ["the release", "this version"] {
        for member in 0..MEMBERS {
            let mut wire = cluster.connect(member);
            let mut send = |topic: &str| {
                let fields = json!({"a": "p", "b": topic, "c": "TBW102", "d": "1", "e": "0", "f": "0", "g": "1", "h": "0"});
                wire.call_as(ann, request::SEND_MESSAGE_V2, fields, b"x").unwrap()
            };
            let sent =
                poll::until("ann may send", LIMIT, || Some(send("Own")).filter(|it| it.code == 0));
            assert_eq!(send("Other").code, response::NO_PERMISSION);
            let position = i64::from_str_radix(&sent.ext["msgId"][16..], 16).unwrap();
            let fields = json!({"topic": "Own", "offset": position.to_string()});
            poll::until("ann may view her message", LIMIT, || {
                let viewed =
                    wire.call_as(ann, request::VIEW_MESSAGE_BY_ID, fields.clone(), b"").unwrap();
                assert_ne!(viewed.code, response::NO_PERMISSION, "{viewed:?}");
                (viewed.code == 0).then_some(())
            });
        }
        lead(&cluster, upgraded);
    }
}

#[test]
fn the_documented_upgrade_procedure_fails_no_send() {
    crate::procedures::upgrade_from(&released());
}
