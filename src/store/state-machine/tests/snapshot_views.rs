//! A snapshot is written from a view, while the state goes on changing.

use super::*;
use crate::store::checkpoint::CheckpointStore as _;

fn with_topics(count: usize) -> Node {
    let mut node = Node::new();
    (0..count).for_each(|number| node.create_topic(&format!("t{number}")));
    node
}

#[test]
fn a_view_keeps_the_state_of_its_entry() {
    let mut node = with_topics(20);
    let (view, expected) = (node.group.machine.snapshot_view(), node.group.machine.snapshot());
    node.send("t3", 0, "later");
    node.create_topic("later");
    node.command(Command::delete_topic("t7"));
    let mut written = Vec::new();
    view.write_to(&mut written).unwrap();
    assert!(written == expected && written != node.group.machine.snapshot());
}

#[test]
fn the_checkpoint_does_not_pass_a_snapshot_that_is_not_written_yet() {
    let mut node = with_topics(1);
    let saved = |disk: &Disk| disk.checkpoint.clone().load().map(|it| it.applied);
    let (view, before) = (node.group.machine.snapshot_view(), saved(&node.disk));
    while node.disk.log.tail().0 < 8 * EXTENT_BYTES {
        node.send("t0", 0, &long("filler"));
    }
    let disk = node.disk.clone();
    drop(node);
    assert_eq!(saved(&disk), before, "a restart replays across the snapshot's boundary");
    drop((view, Node::start(disk.clone())));
    assert!(saved(&disk) > before);
}

#[test]
fn the_size_of_the_state_is_that_of_its_items_after_changes_and_restarts() {
    let of_items = |node: &Node| {
        let lengths = |state: &crate::state::State| {
            state.entries().map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>()
        };
        node.group.view.with_state(lengths)
    };
    let mut node = with_topics(20);
    let full_bytes = node.group.view.state_bytes();
    assert_eq!(full_bytes, of_items(&node));
    node.command(Command::delete_topic("t7"));
    assert!(node.group.view.state_bytes() == of_items(&node) && of_items(&node) < full_bytes);
    let node = node.restart();
    assert_eq!(node.group.view.recent_state_bytes(), of_items(&node));
}

#[test]
fn a_snapshot_that_is_cut_off_inside_an_item_does_not_decode() {
    let snapshot = with_topics(2).group.machine.snapshot();
    let decodes = |bytes: &usize| crate::state::State::restore(&snapshot[..*bytes]).is_ok();
    assert_eq!((0..=snapshot.len()).filter(decodes).count(), 3, "after each of its three items");
}
