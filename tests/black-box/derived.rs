//! Corrupts pages of derived data (checkpoint and indexes). No member crashes or assigns a queue offset twice.
//!
//! For more damage and more topics: `RAFTMQ_DERIVED_DAMAGES=200 RAFTMQ_DERIVED_TOPICS=6000 cargo test --release
//! --test black-box derived:: -- --nocapture`

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use raftmq_state_machine::store::checkpoint::{
    CheckpointStore as _, SledCheckpoint, Tally, seal, unseal,
};

const DAMAGES: usize = 8;
const TOPICS: usize = 300;
const LIMIT: Duration = Duration::from_secs(120);
const PAGE_BYTES: u64 = 4096;
/// Requests in flight on the connection.
const PIPELINED: usize = 256;
/// Small extents, so that there are indexes to damage.
const SETTINGS: &str = "extentBytes=1048576\nautoCreateTopicEnable=true\n";

/// A random number generator with a seed (splitmix64).
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % end
    }
}

/// A cluster whose topics all have `sent` messages.
struct Group {
    cluster: Cluster,
    topics: Vec<String>,
    sent: i64,
}

impl Group {
    fn start(topics: usize) -> Group {
        Group::start_with(topics, "")
    }

    fn start_with(topics: usize, settings: &str) -> Group {
        let cluster = Cluster::start_with(&format!("{SETTINGS}{settings}"));
        let topics = (0..topics).map(|number| format!("Derived{number}")).collect();
        let mut group = Group { cluster, topics, sent: 0 };
        let (leader, _) = group.cluster.await_leader(None);
        group.send_to_every_topic(leader);
        group
    }

    /// Sends one message to each topic and checks that it gets the next offset.
    fn send_to_every_topic(&mut self, leader: usize) {
        let mut wire = self.cluster.connect(leader);
        for topics in self.topics.chunks(PIPELINED) {
            for topic in topics {
                wire.request_send(topic, 0, b"one more").unwrap();
            }
            for _ in topics {
                let answer = wire.receive().unwrap().succeeded().unwrap();
                assert_eq!(answer.number("queueOffset"), self.sent, "{answer:?}");
            }
        }
        self.sent += 1;
    }

    fn store(&self, member: usize) -> PathBuf {
        self.cluster.directory().join(format!("store-n{member}"))
    }

    /// Stops a member, which saves its derived data, changes its files, and starts it again.
    fn strike(&mut self, member: usize, strike: impl FnOnce(&Path)) {
        self.cluster.process_mut(member).terminate();
        self.cluster.process_mut(member).wait();
        strike(&self.store(member));
        self.cluster.restart(member);
    }

    /// Transfers the leadership to a member, as soon as it is up to date.
    fn lead(&self, member: usize) {
        let target = format!("n{member}");
        poll::until("the member leads", LIMIT, || {
            let (leader, _) = self.cluster.await_leader(None);
            let asked = self.cluster.address(leader).to_string();
            let leads = leader == member
                || self
                    .cluster
                    .ask_admin(&["transferLeader", "-b", &asked, "-m", &target])
                    .success();
            (leads && self.cluster.leader() == Some(member)).then_some(())
        });
    }
}

fn number_of(variable: &str, usual: usize) -> usize {
    std::env::var(variable).map_or(usual, |text| text.parse().unwrap())
}

/// All pages of derived data, as (file, offset).
fn pages(store: &Path) -> Vec<(PathBuf, u64)> {
    let mut pages = Vec::new();
    for folder in ["checkpoint", "extents"] {
        for entry in std::fs::read_dir(store.join(folder)).unwrap() {
            let entry = entry.unwrap();
            let metadata = entry.metadata().unwrap();
            if metadata.is_file() {
                let offsets = (0..metadata.len()).step_by(PAGE_BYTES as usize);
                pages.extend(offsets.map(|offset| (entry.path(), offset)));
            }
        }
    }
    pages
}

/// Overwrites a random page with noise, zeros, or another page.
fn damage(store: &Path, dice: &mut Dice) -> String {
    let pages = pages(store);
    damage_page(store, &pages, dice.below(pages.len() as u64) as usize, dice)
}

fn damage_page(store: &Path, pages: &[(PathBuf, u64)], number: usize, dice: &mut Dice) -> String {
    let (path, offset) = &pages[number];
    let file = std::fs::File::options().write(true).read(true).open(path).unwrap();
    let bytes = PAGE_BYTES.min(file.metadata().unwrap().len() - offset) as usize;
    let mut content = vec![0; bytes];
    let kind = match dice.below(3) {
        0 => "zeros",
        1 => {
            content.iter_mut().for_each(|byte| *byte = dice.below(256) as u8);
            "noise"
        }
        _ => {
            let (other, from) = &pages[dice.below(pages.len() as u64) as usize];
            let read = std::fs::File::open(other).unwrap().read_at(&mut content, *from).unwrap();
            assert!(read > 0);
            "another page"
        }
    };
    file.write_all_at(&content, *offset).unwrap();
    format!("{kind} at {offset} of {}", path.strip_prefix(store).unwrap().display())
}

#[test]
fn a_corrupt_checkpoint_or_index_page_causes_no_crash_and_no_duplicate_offset() {
    let damages = number_of("RAFTMQ_DERIVED_DAMAGES", DAMAGES);
    let mut group = Group::start(number_of("RAFTMQ_DERIVED_TOPICS", TOPICS));
    let mut dice = Dice(7);
    // Many pages hold nothing that is still used. So the first time all pages are damaged, which makes sure
    // that a used one is hit.
    let (leader, _) = group.cluster.await_leader(None);
    group.strike((leader + 1) % 3, |store| {
        let pages = pages(store);
        (0..pages.len()).for_each(|number| drop(damage_page(store, &pages, number, &mut dice)));
    });
    for strike in 1..=damages {
        let (leader, _) = group.cluster.await_leader(None);
        let victim = (leader + 1 + dice.below(2) as usize) % 3;
        let mut what = String::new();
        group.strike(victim, |store| what = damage(store, &mut dice));
        println!("{strike} of {damages}: n{victim}, {what}");
        group.lead(victim);
        group.send_to_every_topic(victim);
    }
    group.cluster.await_equal_logs(LIMIT);
    let mut rebuilt = 0;
    for member in 0..3 {
        assert_eq!(group.cluster.process_mut(member).ended(), None, "n{member}");
        let output = group.cluster.process(member).output();
        assert!(!output.contains("void"), "{}", group.cluster.process(member).tail());
        rebuilt += output.lines().filter(|line| line.contains("made again")).count();
    }
    println!(
        "{damages} damaged pages, members ended: 0, offsets given twice: 0, made again: {rebuilt}"
    );
    assert!(rebuilt > 0, "all pages were damaged once");
}

/// Removes topics from the checkpoint and reseals it, simulating memory corruption before the write. The file passes
/// its integrity check.
fn forget_topics(store: &Path) {
    let dir = store.join("checkpoint");
    let mut checkpoint = SledCheckpoint::open(&dir).unwrap();
    let (kept, _) = unseal(checkpoint.load().unwrap()).unwrap();
    let is_topic = |key: &[u8]| key.starts_with(b"\x01Derived1");
    let pieces: Vec<_> = kept
        .entries
        .into_iter()
        .filter(|(key, _)| !is_topic(key))
        .map(|(key, value)| (key, Some(value)))
        .collect();
    let mut tally = Tally::default();
    tally.take(&pieces);
    checkpoint.wipe().unwrap();
    checkpoint.save(&pieces, kept.applied).unwrap();
    checkpoint.save(&[seal(tally.digest(), kept.applied)], kept.applied).unwrap();
}

#[test]
fn a_member_with_diverged_state_rebuilds_it_before_leading() {
    let mut group = Group::start(20);
    // A follower that has not applied the creation of the topics would have none to remove.
    group.cluster.await_equal_logs(LIMIT);
    let (leader, _) = group.cluster.await_leader(None);
    let victim = (leader + 1) % 3;
    group.strike(victim, forget_topics);
    group.lead(victim);
    group.send_to_every_topic(victim);
    assert!(group.cluster.process(victim).said("this member's state differs from the group's"));
    group.cluster.await_equal_logs(LIMIT);
    for member in 0..3 {
        assert_eq!(group.cluster.process_mut(member).ended(), None, "n{member}");
        assert!(!group.cluster.process(member).said("is void"), "n{member}");
    }
}

fn indexes(store: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(store.join("extents")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "index")).collect()
}

#[test]
fn key_queries_recover_from_a_corrupt_index_without_a_restart() {
    const HEADER_BYTES: u64 = 92;
    let group = Group::start_with(1, "logScrubIntervalMs=100\n");
    let (leader, _) = group.cluster.await_leader(None);
    let topic = group.topics[0].as_str();
    let sent = group.cluster.admin(&["sendMessage", "-t", topic, "-p", "x", "-k", "order-1"]);
    assert!(sent.contains("SEND_OK"), "{sent}");
    let mut wire = group.cluster.connect(leader);
    while indexes(&group.store(leader)).is_empty() {
        wire.request_send(topic, 0, &vec![0; 300_000]).unwrap();
        wire.receive().unwrap().succeeded().unwrap();
    }
    let ask = || group.cluster.admin(&["queryMsgByKey", "-t", topic, "-k", "order-1"]);
    let found = ask();
    assert_eq!(found.lines().count(), 2, "{found}");
    // The members keep running while their indexes are overwritten.
    for path in (0..3).flat_map(|member| indexes(&group.store(member))) {
        let file = std::fs::File::options().write(true).open(path).unwrap();
        let bytes = file.metadata().unwrap().len() - HEADER_BYTES;
        file.write_all_at(&vec![0; bytes as usize], HEADER_BYTES).unwrap();
    }
    poll::until("the key is found again", LIMIT, || (ask() == found).then_some(()));
}
