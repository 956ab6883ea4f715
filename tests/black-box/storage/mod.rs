//! Backups, restores, tiered storage and encryption, with real processes.

mod admission;
mod backup;
mod damage;
mod encryption;
mod histories;
mod large_state;
mod missing_files;
mod operator_errors;
mod restarts;
mod restore;
mod tiered;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::support::admin::Answer;
use crate::support::cluster::{BROKER_NAME, Cluster, built};
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::steady::STEADY;

const LIMIT: Duration = Duration::from_secs(120);
const TOPIC: &str = "Ledger";
const QUEUES: i32 = 4;
/// A few seconds of sends fill many segments.
pub const SMALL_SEGMENTS: &str = "mappedFileSizeCommitLog=1048576\nextentBytes=262144\n\
                                  archiveIntervalMs=100\ncleanResourceInterval=200\n";

const FILE: &str = "broker-n0.conf";
const TIERS: &str = "tieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax=3145728\n";

/// A directory for an archive and a key file. It outlives the machines of a test.
pub struct Vault(tempfile::TempDir);

impl Vault {
    pub fn new() -> Vault {
        let vault = Vault(tempfile::tempdir().unwrap());
        std::fs::create_dir(vault.archive()).unwrap();
        vault.write_key(1);
        vault
    }

    pub fn archive(&self) -> PathBuf {
        self.0.path().join("archive")
    }

    fn objects(&self, folder: &str) -> Vec<PathBuf> {
        files_below(&self.archive())
            .into_iter()
            .filter(|it| it.to_str().unwrap().contains(folder))
            .collect()
    }

    fn write_key(&self, number: u8) {
        let new = self.0.path().join("new.key");
        std::fs::write(&new, format!("{number:064x}\n")).unwrap();
        std::fs::rename(new, self.0.path().join("master.key")).unwrap();
    }

    pub fn archive_line(&self) -> String {
        format!("tieredStoreFilePath={}\n", self.archive().display())
    }

    pub fn key_line(&self) -> String {
        format!("encryptionKeyFile={}\n", self.0.path().join("master.key").display())
    }
}

/// Runs the program in the cluster's directory.
fn raftmq(cluster: &Cluster, words: &[&str]) -> Answer {
    let output =
        Command::new(built()).args(words).current_dir(cluster.directory()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Answer {
        code: output.status.code().unwrap(),
        printed: text(output.stdout),
        problem: text(output.stderr),
    }
}

/// A value of a member's runtime information.
fn fact(cluster: &Cluster, member: usize, key: &str) -> Option<String> {
    let printed =
        cluster.ask_admin(&["brokerStatus", "-b", &cluster.address(member).to_string()]).printed;
    let pairs = printed.lines().filter_map(|line| line.split_once(": "));
    pairs.into_iter().find(|(name, _)| name.trim() == key).map(|(_, value)| value.trim().to_owned())
}

fn leader(cluster: &Cluster) -> usize {
    cluster.await_leader(None).0
}

/// Sends at least `count` messages of 1 KiB.
fn send(cluster: &Cluster, round: usize, count: u64, all: &mut Acknowledged) {
    let load = Load::start(cluster.address(leader(cluster)), TOPIC, QUEUES, round);
    poll::until("the sends are acknowledged", LIMIT, || {
        (load.acknowledged() >= count).then_some(())
    });
    load.finish(all);
}

fn await_archived(cluster: &Cluster) {
    poll::until("the archive has the whole log", LIMIT, || {
        (fact(cluster, leader(cluster), "archiveBehindBytes")? == "0").then_some(())
    });
}

/// A group of three with an archive and the topic.
fn archived_group(program: &Path, vault: &Vault, settings: &str) -> Cluster {
    let cluster = Cluster::start_of(
        program,
        &format!("{STEADY}{SMALL_SEGMENTS}{}restoreQuietMs=0\n{settings}", vault.archive_line()),
    );
    cluster.connect(leader(&cluster)).create_topic(TOPIC, QUEUES).unwrap();
    cluster
}

/// Waits until no member has the log's first bytes on its disk.
fn await_tiered(cluster: &Cluster, bytes: u64) {
    poll::until("segments leave the disks", LIMIT, || {
        cluster
            .raft_status()?
            .iter()
            .all(|status| status["firstPosition"].as_u64() >= Some(bytes))
            .then_some(())
    });
}

/// Runs a command with the first member's file, and checks its exit code and a part of its output.
fn expect(cluster: &Cluster, line: &str, code: i32, part: &str) -> String {
    let said = raftmq(cluster, &Vec::from_iter(line.split(' ').chain(["-c", FILE])));
    let text = format!("{}{}", said.printed, said.problem);
    assert!(said.code == code && text.contains(part), "{line}: {said:?}");
    text
}

fn await_indexes(cluster: &Cluster) {
    poll::until("the first member has its indexes", LIMIT, || {
        fact(cluster, 0, "tieredBytes")
            .filter(|_| fact(cluster, 0, "tieredUnindexedBytes").is_none())
    });
}

fn store(cluster: &Cluster, member: usize) -> PathBuf {
    cluster.directory().join(format!("store-n{member}"))
}

/// Kills all members, and removes their stores.
fn destroy(cluster: &mut Cluster) {
    cluster.kill_all();
    for store in (0..3).map(|member| store(cluster, member)).filter(|store| store.exists()) {
        std::fs::remove_dir_all(store).unwrap();
    }
}

/// Starts the restored first member, and waits until clients find it.
fn start_restored(cluster: &mut Cluster) {
    cluster.restart(0);
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
    poll::until("the restored member leads", LIMIT, || {
        cluster.leader().filter(|leader| *leader == 0)
    });
}

/// All files below a directory.
pub fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let below = |path: PathBuf| if path.is_dir() { files_below(&path) } else { vec![path] };
    let mut files = Vec::from_iter(entries.flat_map(|entry| below(entry.path())));
    files.sort();
    files
}
