//! Writes messages that can be found in a member's log, and flips bits there.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::cluster::Cluster;
use super::load::{Acknowledged, Load};
use super::poll;

pub const TOPIC: &str = "Kept";
pub const MARKED_TOPIC: &str = "Marked";
pub const MARK: &[u8] = b"this text stands nowhere else in the log";
/// Even with the smallest memory budget the log keeps its last 8 MiB in memory. This filler is larger, so older
/// entries are read from the file.
pub const FILLER_BODIES: usize = 4;
const FILLER_BODY_BYTES: usize = 3 << 20;
pub const QUEUES: i32 = 4;
pub const LIMIT: Duration = Duration::from_secs(60);
pub const MEMBERS: usize = 3;

pub fn create_topics(cluster: &Cluster, leader: usize) {
    for topic in [TOPIC, MARKED_TOPIC] {
        cluster.connect(leader).create_topic(topic, QUEUES).unwrap();
    }
}

pub fn send_some(cluster: &Cluster, leader: usize, round: usize, all: &mut Acknowledged) {
    let load = Load::start(cluster.address(leader), TOPIC, QUEUES, round);
    poll::until("sends acknowledged", LIMIT, || (load.acknowledged() >= 1_000).then_some(()));
    load.finish(all);
}

pub fn send_marked(cluster: &Cluster, leader: usize, mark: &[u8]) {
    let mut connection = cluster.connect(leader);
    connection.request_send(MARKED_TOPIC, 0, mark).unwrap();
    connection.receive().unwrap().succeeded().unwrap();
}

pub fn send_filler(cluster: &Cluster, leader: usize, bodies: usize) {
    let mut connection = cluster.connect(leader);
    for _ in 0..bodies {
        connection.request_send(MARKED_TOPIC, 1, &vec![b'.'; FILLER_BODY_BYTES]).unwrap();
        connection.receive().unwrap().succeeded().unwrap();
    }
}

/// The first segment of a member's log.
pub fn segment(cluster: &Cluster, member: usize) -> PathBuf {
    cluster.directory().join(format!("store-n{member}/dledger-n{member}/{:020}", 0))
}

/// Asserts that the logs of all members are equal up to the end of `text`.
pub fn assert_equal_bytes(cluster: &Cluster, text: &[u8]) {
    let logs: Vec<Vec<u8>> = (0..MEMBERS)
        .map(|member| {
            let mut content = std::fs::read(segment(cluster, member)).unwrap();
            content.truncate(find(&content, text) + text.len());
            content
        })
        .collect();
    assert!(logs.iter().all(|log| *log == logs[0]), "the logs differ");
}

/// Flips a bit of `text` in the segment.
pub fn flip_a_bit_of(segment: &Path, text: &[u8]) {
    let content = std::fs::read(segment).unwrap();
    flip(segment, &content, find(&content, text));
}

/// Flips a bit in the header of the entry that contains `text`.
pub fn flip_a_bit_before(segment: &Path, text: &[u8]) {
    let content = std::fs::read(segment).unwrap();
    let text = find(&content, text);
    let header = content[..text].windows(4).rposition(|window| window == b"RMQE").unwrap();
    flip(segment, &content, header + 24);
}

fn find(content: &[u8], text: &[u8]) -> usize {
    content.windows(text.len()).position(|window| window == text).unwrap()
}

fn flip(segment: &Path, content: &[u8], at: usize) {
    let file = std::fs::File::options().write(true).open(segment).unwrap();
    file.write_all_at(&[content[at] ^ 1], at as u64).unwrap();
}
