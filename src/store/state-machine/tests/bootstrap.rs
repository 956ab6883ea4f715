//! A group counts as new from its bootstrap by this version until its feature level is raised.

use super::*;
use crate::state::{CommandBatch, payload};

#[test]
fn a_raft_group_reports_itself_newly_bootstrapped_until_its_feature_level_is_raised() {
    let disk = Disk::new();
    disk.log.append(Term(1), Bytes::new());
    let mut node = Node::start(disk);
    assert!(node.group.view.is_new().unwrap());
    node.create_topic("t");
    node.send("t", 0, "early");
    let mut node = node.restart();
    node.send("t", 0, "later");
    assert!(node.group.view.is_new().unwrap());
    assert!(Node::start(node.disk.log_only()).group.view.is_new().unwrap());
    node.command(Command::raise_level(1));
    assert!(!node.group.view.is_new().unwrap());
}

#[test]
fn a_raft_group_from_an_earlier_release_is_not_reported_as_newly_bootstrapped() {
    let create = Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6));
    let (disk, mut first) = (Disk::new(), BytesMut::new());
    payload::begin(
        &CommandBatch { commands: vec![create], store_timestamp_ms: 1_000 },
        0,
        &mut first,
    );
    disk.log.append(Term(1), first.freeze());
    let (mut old, mut new) = (Node::start(disk), Node::new());
    new.create_topic("t");
    assert_eq!(old.group.view.digest(), new.group.view.digest());
    old.send("t", 0, "upgraded");
    assert!(!old.group.view.is_new().unwrap());
}
