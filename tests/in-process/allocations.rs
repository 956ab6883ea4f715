//! Holds the number of allocations for a send. The count covers the whole process, so this test has its own binary.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(dead_code, reason = "the other in-process tests use the rest of their helpers")]

#[path = "ask.rs"]
mod ask;
#[path = "cluster.rs"]
mod cluster;
#[path = "machine.rs"]
mod machine;

use std::alloc::System;

use bytes::BytesMut;
use raftmq_net::remoting::frame;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The list of header fields, the stored properties, and the callback that answers.
const ALLOCATIONS_PER_SEND: usize = 3;
/// Enough sends that the allocations for each entry, read and timer add up to less than one per send.
const WINDOW: usize = 4_000;
const ROUNDS: usize = 5;

#[tokio::test]
async fn the_broker_makes_three_heap_allocations_per_send() {
    let cluster = cluster::Cluster::start(1, "").await;
    let address = &cluster.node(cluster.leader().await).address;
    ask::Ask::new().send_in_the_end(address, "Orders", "creates the topic").await;
    let mut sends = BytesMut::new();
    for (number, queue_id) in (0..WINDOW).zip((0..4).cycle()) {
        let properties =
            format!("UNIQ_KEY\u{1}{number:032}\u{2}WAIT\u{1}true\u{2}TAGS\u{1}new\u{2}");
        frame::encode(&ask::send_command("Orders", queue_id, "body", &properties), &mut sends);
    }
    let mut stream = TcpStream::connect(address).await.unwrap();
    let (mut answer, mut counts) = ([0; 1_024], Vec::new());
    for _ in 0..ROUNDS {
        let region = Region::new(ALLOCATOR);
        stream.write_all(&sends).await.unwrap();
        for _ in 0..WINDOW {
            let length = stream.read_u32().await.unwrap() as usize;
            stream.read_exact(&mut answer[..length]).await.unwrap();
            assert!(
                answer[4..].starts_with(br#"{"code":0,"#),
                "{}",
                answer[..length].escape_ascii()
            );
        }
        let used = region.change();
        counts.push(used.allocations + used.reallocations);
    }
    // Background work only adds to a round, so the lowest count is the closest.
    assert_eq!(counts.iter().min().unwrap() / WINDOW, ALLOCATIONS_PER_SEND, "{counts:?}");
}
