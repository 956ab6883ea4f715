//! Copies from another cluster are stored once.

use std::ops::Range;

use raftmq_protocol::mirror::progress_name;

use super::*;
use crate::state::level;

fn offer(node: &mut Node, span: Range<i64>, bodies: &[&str]) {
    let messages = bodies.iter().map(|body| message(body, "", "")).collect();
    let due = DueMessages { topic: "t".into(), queue_id: 0, messages };
    let progress = progress_name("east").into();
    node.propose(Copies { progress, span, due, reply: Box::new(drop) }.into());
}

fn with_topic() -> Node {
    let mut node = Node::new();
    node.command(Command::raise_level(level::MIRRORS));
    node.create_topic("t");
    node
}

#[test]
fn repeated_copies_are_stored_once_at_the_offsets_of_their_origin() {
    let mut node = with_topic();
    for _ in 0..2 {
        offer(&mut node, 0..42, &["a", "b"]);
        offer(&mut node, 0..43, &["a", "b", "c"]);
        node.sequence();
    }
    // The leader dies with the entry in flight.
    let mut node = node.restart();
    offer(&mut node, 0..42, &["a", "b"]);
    offer(&mut node, 43..44, &["too early"]);
    offer(&mut node, 42..43, &["c"]);
    node.settle();
    assert_eq!(node.bounds("t", 0), (40, 43));
    assert_eq!(bodies(&node.fetch("t", 0, 40).records), ["a", "b", "c"]);
    assert!(node.group.view.offsets().0.is_empty(), "a mirror is no consumer group");
}

#[test]
fn copies_follow_what_producers_have_sent() {
    let mut node = with_topic();
    node.offer("t", 0, &[message("sent", "", "")]);
    for (span, copies) in [(0..41, &["a"][..]), (41..50, &[]), (50..51, &["b"])] {
        offer(&mut node, span, copies);
        node.settle();
    }
    assert_eq!(bodies(&node.fetch("t", 0, 0).records), ["sent", "a", "b"]);
}
