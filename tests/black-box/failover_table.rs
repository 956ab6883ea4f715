//! What Java clients notice when one of three nodes with three groups is killed, is paused until its
//! watchdog kills it, or is stopped. `tests/clients/failover-table N` repeats each fault N times and prints
//! the table; the tests run each fault once, on a busy machine and with stock clients on an idle one. Another
//! test replaces all three nodes, and one switches to their standbys.
//!
//! Whatever the times are, no acknowledged message is lost. A message is stored twice only if its producer did
//! not learn the outcome of its first attempt.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::fleet::Fleet;
use crate::support::nodes::{GROUPS, Nodes};
use crate::support::process::Process;
use crate::support::{official, poll};

/// From the fault to the end of a round. Longer than every timeout of a producer.
const ROUND: Duration = Duration::from_secs(5);
/// Stock clients ask for routes every 30 s.
const ROUTES_RENEWED: Duration = Duration::from_secs(35);
const ANSWER_LIMIT: Duration = Duration::from_secs(300);
const FAULTS: [&str; 3] = ["kill -9", "SIGSTOP", "SIGTERM"];
const SIDES: [&str; 2] = ["default", "tuned"];
/// The time that all attempts of a send may take by default. If an election on a busy machine takes longer,
/// sends may fail.
const SEND_MS: u64 = 3_000;
/// Far above the times on an idle machine, because the test may run on a busy one.
const GAP_MS_MAX: u64 = 20_000;

/// The clients keep every message until the end.
const HEAP_MIB: usize = 256;
const HEAP_MIB_A_TIME: usize = 32;

type Figures = BTreeMap<String, u64>;
/// The statistics of each round, by fault and client settings.
type Rounds = BTreeMap<(&'static str, String), Vec<Figures>>;

#[test]
fn producers_and_consumers_pause_only_briefly_when_a_node_dies() {
    let home = official::prepared_java();
    play_faults(&home, &[]);
}

#[test]
fn stock_producers_fail_no_send_when_one_of_three_nodes_dies() {
    let home = official::prepared_java();
    for (case, rounds) in play_faults(&home, &[("FAILOVER_STOCK", "true")]) {
        assert_eq!(sum(&rounds, "failed"), 0, "{case:?}");
        let longest = sorted(&rounds, "gap_ms").pop().unwrap();
        assert!(longest < SEND_MS, "{case:?}: {rounds:?}");
    }
}

/// The clients get `variables` as their environment.
fn play_faults(home: &Path, variables: &[(&str, &str)]) -> Rounds {
    let times = std::env::var("RAFTMQ_FAILOVERS").map_or(1, |times| times.parse().unwrap());
    let mut nodes = Nodes::start_with("watchdogTimeoutMs=500\n");
    for side in SIDES {
        nodes.create_topic(&format!("FailoverTable-{side}"), "2");
    }
    let mut clients =
        start_clients(home, nodes.directory(), &nodes.name_servers(), times, variables);
    let mut rounds = Rounds::new();
    for round in 0..times * FAULTS.len() {
        let fault = FAULTS[round % FAULTS.len()];
        for (side, figures) in strike(&mut nodes, &mut clients, fault, round / FAULTS.len() % 3) {
            rounds.entry((fault, side)).or_default().push(figures);
        }
    }
    judge(&mut clients, &rounds);
    rounds
}

#[test]
fn all_nodes_are_replaced_under_client_load_without_message_loss() {
    let home = official::prepared_java();
    let mut fleet = Fleet::bootstrap(&GROUPS, 3);
    for side in SIDES {
        fleet.order(&format!("updateTopic -c RaftCluster -t FailoverTable-{side} -r 2 -w 2"));
    }
    // Spread the leaders: a producer whose route lists only one machine has nowhere to retry.
    for (machine, group) in GROUPS.iter().enumerate() {
        fleet.order(&format!("transferLeader -g {group} -m n{machine}"));
    }
    let mut clients = start_clients(&home, fleet.directory(), &fleet.name_servers(), 4, &[]);
    let mut rounds = Rounds::new();
    for old in 0..3 {
        clients.say("mark");
        clients.await_line("MARKED", ANSWER_LIMIT);
        replace(&mut fleet, old);
        for (side, figures) in ask(&mut clients, "report", "ROUND") {
            rounds.entry(("replaced", side)).or_default().push(figures);
        }
    }
    judge(&mut clients, &rounds);
}

#[test]
fn stock_producers_see_no_send_failure_when_the_site_is_switched_to_the_standby_site() {
    let home = official::prepared_java();
    let times = std::env::var("RAFTMQ_FAILOVERS").map_or(1, |times| times.parse().unwrap());
    let mut fleet = Fleet::bootstrap(&GROUPS, 3);
    for side in SIDES {
        fleet.order(&format!("updateTopic -c RaftCluster -t FailoverTable-{side} -r 2 -w 2"));
    }
    (3..6).for_each(|machine| fleet.start(machine));
    for group in GROUPS {
        fleet.order(&format!("addStandby -g {group} -m {}", fleet.peers(group, 3..6)));
    }
    fleet.order("waitUntilBack");
    let mut clients = start_clients(
        &home,
        fleet.directory(),
        &fleet.name_servers(),
        3 * times,
        &[("FAILOVER_STOCK", "true")],
    );
    let mut rounds = Rounds::new();
    for site in ["n3;n4;n5", "n0;n1;n2"].iter().cycle().take(times) {
        clients.say("mark");
        clients.await_line("MARKED", ANSWER_LIMIT);
        for group in GROUPS {
            fleet.order(&format!("switchSite -g {group} --to {site}"));
        }
        poll::until_time(Instant::now() + ROUTES_RENEWED);
        for (side, figures) in ask(&mut clients, "report", "ROUND") {
            assert_eq!(figures["failed"], 0, "{side}\n{}", clients.tail());
            rounds.entry(("switched", side)).or_default().push(figures);
        }
    }
    judge(&mut clients, &rounds);
}

/// Replaces a machine in all groups, and kills a leader in the middle of that.
fn replace(fleet: &mut Fleet, old: usize) {
    let new = old + 3;
    fleet.start(new);
    let commands = GROUPS.map(|group| {
        format!("replaceMember -g {group} -m n{old} --with {}", fleet.peers(group, [new]))
    });
    // The killed leader's group starts last, so that its membership change is still in progress.
    let leader = fleet.await_leader(GROUPS[old]);
    for later in 1..=3 {
        fleet.order(&format!("{} --noWait", commands[(old + later) % 3]));
    }
    fleet.kill(leader);
    fleet.await_leader(GROUPS[old]);
    fleet.start(leader);
    for (group, command) in GROUPS.iter().zip(commands) {
        fleet.order(&command);
        fleet.await_members(group, &[old + 1, old + 2, new]);
    }
    fleet.order(&format!("transferLeader -g {} -m n{new}", GROUPS[old]));
    poll::until_time(Instant::now() + ROUTES_RENEWED);
    fleet.kill(old);
}

/// Starts the clients with enough heap for the given number of repetitions of the three faults.
fn start_clients(
    home: &Path,
    directory: &Path,
    name_servers: &str,
    times: usize,
    variables: &[(&str, &str)],
) -> Process {
    let directory = directory.join("client");
    std::fs::create_dir(&directory).unwrap();
    let heap_mib = HEAP_MIB + times * HEAP_MIB_A_TIME;
    let mut command =
        official::java_within(heap_mib, home, "FailoverTable", &directory, name_servers);
    command.envs(variables.iter().copied());
    let clients = Process::spawn("Java client", command, &directory.join("table.log"));
    clients.await_line("READY", ANSWER_LIMIT);
    clients
}

/// Ends the clients, prints the table and checks it.
fn judge(clients: &mut Process, rounds: &Rounds) {
    let ends = ask(clients, "end", "END");
    print(rounds, &ends);
    for (side, end) in &ends {
        assert_eq!(end["lost"], 0, "{side}: acknowledged and lost\n{}", clients.tail());
        assert_eq!(end["unexplained"], 0, "{side}: stored twice without a cause");
    }
    for ((fault, side), rounds) in rounds {
        let failed = rounds.iter().filter(|round| round["gap_ms"] < SEND_MS);
        let failed: u64 = failed.map(|round| round["failed"]).sum();
        assert_eq!(failed, 0, "{fault}, {side}\n{}", clients.tail());
        let longest = sorted(rounds, "gap_ms").pop();
        assert!(longest < Some(GAP_MS_MAX), "{fault}, {side}: no send for {longest:?} ms");
    }
}

/// Causes one fault, returns what the clients noticed, and brings the node back.
fn strike(
    nodes: &mut Nodes,
    clients: &mut Process,
    fault: &str,
    node: usize,
) -> Vec<(String, Figures)> {
    clients.say("mark");
    clients.await_line("MARKED", ANSWER_LIMIT);
    let end = Instant::now() + ROUND;
    match fault {
        "kill -9" => nodes.process_mut(node).kill(),
        "SIGSTOP" => nodes.process_mut(node).send_pause(),
        _ => nodes.process_mut(node).terminate(),
    }
    nodes.await_deposed(node);
    poll::until_or_none(ROUND, || (Instant::now() >= end).then_some(()));
    let figures = ask(clients, "report", "ROUND");
    // The watchdog kills a paused process, so every fault ends the process.
    nodes.process_mut(node).wait();
    nodes.restart(node);
    nodes.await_spread();
    figures
}

/// Sends a command to the clients and returns their answers, one for each set of settings.
fn ask(clients: &mut Process, command: &str, kind: &str) -> Vec<(String, Figures)> {
    clients.say(command);
    let deadline = Instant::now() + ANSWER_LIMIT;
    let mut answers = Vec::new();
    while let Some(line) = clients.next_line(deadline) {
        if line == "DONE" {
            break;
        }
        let Some(fields) = line.strip_prefix(kind) else { continue };
        let mut side = String::new();
        let mut figures = Figures::new();
        for (name, value) in fields.split_whitespace().filter_map(|field| field.split_once('=')) {
            match value.parse() {
                Ok(number) => drop(figures.insert(name.to_owned(), number)),
                Err(_) => value.clone_into(&mut side),
            }
        }
        answers.push((side, figures));
    }
    assert_eq!(answers.len(), SIDES.len(), "answers to {command}\n{}", clients.tail());
    answers
}

fn sorted(rounds: &[Figures], name: &str) -> Vec<u64> {
    let mut values: Vec<u64> = rounds.iter().map(|round| round[name]).collect();
    values.sort_unstable();
    values
}

fn sum(rounds: &[Figures], name: &str) -> u64 {
    rounds.iter().map(|round| round[name]).sum()
}

fn print(rounds: &Rounds, ends: &[(String, Figures)]) {
    let say = official::say;
    say(
        "| fault | settings | times | failed sends | longest gap of a producer, p50 / max | consumers go on, p50 / max | messages later than 2 s |",
    );
    say("|---|---|---|---|---|---|---|");
    for ((fault, side), rounds) in rounds {
        let spread = |name: &str| {
            let values = sorted(rounds, name);
            format!("{} / {} ms", values[(values.len() - 1) / 2], values[values.len() - 1])
        };
        let (times, failed, late) = (rounds.len(), sum(rounds, "failed"), sum(rounds, "late"));
        let (gap, go_on) = (spread("gap_ms"), spread("go_on_ms"));
        say(&format!("| {fault} | {side} | {times} | {failed} | {gap} | {go_on} | {late} |"));
    }
    for (side, end) in ends {
        say(&format!("{side}: {end:?}"));
    }
}
