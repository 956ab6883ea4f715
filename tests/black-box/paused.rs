//! The leader is paused for a while, like a process on a suspended machine. Another member takes over. The old
//! leader does not know that when it resumes, but acknowledges no message by itself any more. With a watchdog
//! it is killed.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::process::{Signal, signal};
use crate::support::wire::{SUCCESS, Wire};

const TOPIC: &str = "Paused";
const QUEUES: i32 = 4;
const LATE_SENDS: usize = 100;
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_paused_leader_resumes_as_follower_and_loses_no_acknowledged_send() {
    // The smallest memory budget is enough: full queues refuse requests, and clients try again.
    let mut cluster = Cluster::start_with("memoryBudgetBytes=33554432");
    let (old, _) = cluster.await_leader(None);
    cluster.connect(old).create_topic(TOPIC, QUEUES).unwrap();
    let mut all = Acknowledged::default();
    let load = Load::start(cluster.address(old), TOPIC, QUEUES, 0);
    poll::until("sends acknowledged", LIMIT, || (load.acknowledged() >= 1_000).then_some(()));
    let mut late = cluster.connect(old);
    late.max_offset(TOPIC, 0).unwrap();
    let old_term = cluster.term_of(old);

    cluster.process_mut(old).pause();
    // These requests wait in the socket of the paused leader. It reads them first when it resumes, while it
    // still believes that it leads.
    let waiting = send_late(&mut late);
    let (new, _) = cluster.await_leader(Some(old));
    let other = Load::start(cluster.address(new), TOPIC, QUEUES, 1);
    poll::until("sends acknowledged", LIMIT, || (other.acknowledged() >= 2_000).then_some(()));
    cluster.process_mut(old).resume();

    // The old leader may have forwarded these sends, so an acknowledged one must be stored by the new leader.
    receive_late(&mut late, waiting, &mut all);
    load.finish(&mut all);
    other.finish(&mut all);
    let logs = cluster.await_equal_logs(LIMIT);
    assert_eq!(cluster.leader(), Some(new), "the one that was paused does not take over");
    for log in &logs {
        let leads = log["member"].as_u64() == Some(new as u64 + 1);
        assert_eq!(log["role"], if leads { "Leader" } else { "Follower" }, "{log}");
        assert!(log["term"].as_u64() > Some(old_term), "{log}");
    }
    for member in [new, old] {
        all.assert_stored(&mut cluster.connect(member), TOPIC, QUEUES);
    }
}

#[test]
fn a_frozen_leader_is_killed_by_its_watchdog() {
    let mut cluster = Cluster::start_with("watchdogTimeoutMs=1000");
    let (leader, _) = cluster.await_leader(None);
    let other = (leader + 1) % 3;
    let mut wire = cluster.connect(leader);
    wire.create_topic(TOPIC, QUEUES).unwrap();

    // A watchdog that dies is replaced.
    let process = cluster.process_mut(leader).id();
    let first = await_watchdog(process, None);
    signal(Signal::KILL, first);
    let second = await_watchdog(process, Some(first));

    cluster.process_mut(leader).send_pause();
    let status = cluster.process_mut(leader).wait();
    assert_eq!(status.signal(), Some(9), "{status}");
    await_end(second);
    // The connections of the killed process are closed.
    assert!(wire.max_offset(TOPIC, 0).is_err());
    cluster.await_leader(Some(leader));
    cluster.restart(leader);
    cluster.await_equal_logs(LIMIT);

    // A watchdog ignores SIGTERM, and ends with the process that it watches.
    let process = cluster.process_mut(other).id();
    let watchdog = await_watchdog(process, None);
    signal(Signal::TERM, watchdog);
    assert_eq!(await_watchdog(process, None), watchdog);
    cluster.process_mut(other).terminate();
    assert!(cluster.process_mut(other).wait().success());
    await_end(watchdog);
}

/// The watchdog of a process, other than `not`.
fn await_watchdog(process: u32, not: Option<u32>) -> u32 {
    poll::until("there is a watchdog", LIMIT, || {
        let tasks = std::fs::read_dir(format!("/proc/{process}/task")).ok()?;
        let children = tasks
            .filter_map(|task| std::fs::read_to_string(task.ok()?.path().join("children")).ok());
        let children: Vec<u32> = children
            .flat_map(|line| {
                line.split_whitespace().map(|id| id.parse().unwrap()).collect::<Vec<_>>()
            })
            .collect();
        children.into_iter().find(|child| Some(*child) != not)
    })
}

fn await_end(process: u32) {
    poll::until("it has ended", LIMIT, || {
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat"));
        // An ended process stays a zombie until its parent has read its exit code.
        stat.map_or(true, |stat| stat.contains(") Z ")).then_some(())
    });
}

/// Sends messages and returns their bodies by opaque.
fn send_late(wire: &mut Wire) -> BTreeMap<i32, Vec<u8>> {
    let send = |number: usize| {
        let body = format!("late-{number}").into_bytes();
        let queue = i32::try_from(number).unwrap() % QUEUES;
        (wire.request_send(TOPIC, queue, &body).unwrap(), body)
    };
    (0..LATE_SENDS).map(send).collect()
}

/// Receives an answer to every request, with any code.
fn receive_late(wire: &mut Wire, mut waiting: BTreeMap<i32, Vec<u8>>, all: &mut Acknowledged) {
    while !waiting.is_empty() {
        let answer = wire.receive().unwrap();
        let body = waiting.remove(&answer.opaque).expect("an answer to what was asked");
        if answer.code == SUCCESS {
            all.add(answer.number("queueId") as i32, answer.number("queueOffset"), body);
        }
    }
}
