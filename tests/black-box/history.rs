//! A group has one history: misconfigured members do not bootstrap a second group, and a command recovers from quorum
//! loss.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::cluster::built;
use crate::support::fleet::Fleet;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::wire::{SUCCESS, Wire};

pub const GROUP: &str = "broker-a";
pub const TOPIC: &str = "History";
pub const QUEUES: i32 = 4;
pub const LIMIT: Duration = Duration::from_secs(120);
const IS_LOST: &str = "this member's directory is new, but its group is not";

/// A group with the messages that it has acknowledged, and that all of its members hold.
pub fn served(initial_members: usize) -> (Fleet, Acknowledged) {
    let fleet = Fleet::bootstrap(&[GROUP], initial_members);
    fleet.order(&format!("updateTopic -c RaftCluster -t {TOPIC} -r {QUEUES} -w {QUEUES}"));
    let mut acknowledged = Acknowledged::default();
    send(&fleet, 0, &mut acknowledged);
    (0..initial_members).for_each(|machine| await_copy(&fleet, machine));
    (fleet, acknowledged)
}

/// Sends some hundred messages to the leader.
pub fn send(fleet: &Fleet, round: usize, acknowledged: &mut Acknowledged) {
    let load = Load::start(fleet.address(GROUP, fleet.await_leader(GROUP)), TOPIC, QUEUES, round);
    poll::until("sends are acknowledged", LIMIT, || (load.acknowledged() >= 200).then_some(()));
    load.finish(acknowledged);
}

fn status(fleet: &Fleet, machine: usize, field: &str) -> u64 {
    let printed = fleet.order(&format!("raftStatus -o json -b {}", fleet.address(GROUP, machine)));
    serde_json::from_str::<serde_json::Value>(&printed).unwrap()[0]["status"][field]
        .as_u64()
        .unwrap()
}

/// Waits until a member has applied all that is committed now.
pub fn await_copy(fleet: &Fleet, machine: usize) {
    let commit = status(fleet, fleet.await_leader(GROUP), "commit");
    let has_all = || (status(fleet, machine, "applied") >= commit).then_some(());
    poll::until("the member has the log", LIMIT, has_all);
}

pub fn assert_served(fleet: &Fleet, machines: &[usize], acknowledged: &Acknowledged) {
    let leader = fleet.address(GROUP, fleet.await_members(GROUP, machines));
    acknowledged.assert_stored(&mut Wire::connect(leader).unwrap(), TOPIC, QUEUES);
}

fn await_said(fleet: &Fleet, machine: usize, part: &str) {
    poll::until(part, LIMIT, || fleet.process(machine).said(part).then_some(()));
}

fn store(fleet: &Fleet, machine: usize) -> PathBuf {
    fleet.directory().join(format!("n{machine}"))
}

pub fn lose_disk(fleet: &mut Fleet, machine: usize) {
    fleet.kill(machine);
    std::fs::remove_dir_all(store(fleet, machine)).unwrap();
}

/// Returns settings that make a member bootstrap a group with these initial members.
fn initial_members(fleet: &Fleet, machines: &[usize]) -> String {
    format!("dLegerPeers={}\nraftJoinsGroup=false\n", fleet.peers(GROUP, machines.iter().copied()))
}

/// Runs a subcommand on the files of some machines. Returns its success and all that it printed.
pub fn run(fleet: &Fleet, words: &str, machines: &[usize], typed: &str) -> (bool, String) {
    let mut command = Command::new(built());
    command.args(words.split(' '));
    for machine in machines {
        command.arg("-c").arg(fleet.directory().join(format!("n{machine}-{GROUP}.conf")));
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // A command that does not prompt may have exited already.
    let _ = child.stdin.take().unwrap().write_all(typed.as_bytes());
    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// The messages in the store of a stopped member.
fn inspected(fleet: &Fleet, machine: usize) -> Acknowledged {
    listed(fleet, machine, &format!("-t {TOPIC}"))
}

pub fn listed(fleet: &Fleet, machine: usize, flags: &str) -> Acknowledged {
    let (is_done, said) = run(fleet, &format!("inspect {flags} -o json"), &[machine], "");
    assert!(is_done, "{said}");
    let mut held = Acknowledged::default();
    for line in said.lines().filter(|line| line.starts_with('{')) {
        let message: serde_json::Value = serde_json::from_str(line).unwrap();
        let [queue, offset] = ["queueId", "queueOffset"].map(|key| message[key].as_i64().unwrap());
        held.add(queue as i32, offset, message["body"].as_str().unwrap().into());
    }
    held
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn replacement_nodes_listed_as_initial_peers_do_not_bootstrap_a_second_raft_group() {
    let (mut fleet, acknowledged) = served(3);
    // Without a name server, the rejection by n0 is the only sign that the group exists.
    let settings = initial_members(&fleet, &[0, 3, 4]) + "namesrvAddr=\n";
    for machine in [3, 4] {
        fleet.start_with(machine, &settings);
        await_said(&fleet, machine, IS_LOST);
    }
    for machine in [3, 4] {
        fleet.kill(machine);
        fleet.start_with(machine, &initial_members(&fleet, &[0, 3, 4]));
    }
    let new = fleet.peers(GROUP, [3, 4]);
    fleet.order(&format!("replaceMember -g {GROUP} -m n1;n2 --with {new}"));
    fleet.kill(0);
    assert_served(&fleet, &[3, 4], &acknowledged);
}

#[test]
fn the_bootstrap_member_rejoins_its_expanded_group_after_disk_loss() {
    let (mut fleet, mut acknowledged) = served(1);
    (1..3).for_each(|machine| fleet.start(machine));
    fleet.order(&format!("addMember -g {GROUP} -m {}", fleet.peers(GROUP, [1, 2])));
    fleet.await_members(GROUP, &[0, 1, 2]);
    lose_disk(&mut fleet, 0);
    // Member 0's file lists only itself and its peers are paused, so only the name server can reveal the existing
    // group.
    (1..3).for_each(|machine| fleet.process_mut(machine).pause());
    fleet.start(0);
    await_said(&fleet, 0, IS_LOST);
    (1..3).for_each(|machine| fleet.process_mut(machine).resume());
    send(&fleet, 1, &mut acknowledged);
    assert_served(&fleet, &[0, 1, 2], &acknowledged);
}

#[test]
fn an_accidentally_bootstrapped_group_is_fenced_and_never_merged() {
    let (mut fleet, acknowledged) = served(3);
    // These two reach neither a member nor a name server, so nothing stops them from bootstrapping a group.
    for machine in [3, 4] {
        fleet.start_with(machine, &(initial_members(&fleet, &[3, 4]) + "namesrvAddr=\n"));
    }
    (3..5).for_each(|machine| await_said(&fleet, machine, "the group's history"));
    let add = format!("addMember -g {GROUP} -m {} --noWait", fleet.peers(GROUP, [3, 4]));
    fleet.order(&add);
    let doctor_says = |fleet: &Fleet, part: &str| {
        poll::until(part, LIMIT, || fleet.admin("doctor").printed.contains(part).then_some(()));
    };
    doctor_says(&fleet, "whose log belongs to another history");
    fleet.order(&format!("removeMember -g {GROUP} -m n3"));

    fleet.kill(3);
    fleet.start_with(3, &initial_members(&fleet, &[3, 4]));
    fleet.await_role(GROUP, 3, "Fenced");
    doctor_says(&fleet, "is fenced");
    assert_served(&fleet, &[0, 1, 2], &acknowledged);
}

#[test]
fn init_bootstraps_a_group_whose_name_is_still_in_the_name_server() {
    let (mut fleet, _) = served(1);
    fleet.start_with(1, &initial_members(&fleet, &[1]));
    await_said(&fleet, 1, IS_LOST);
    (0..2).for_each(|machine| fleet.kill(machine));
    let (is_done, said) = run(&fleet, "init", &[0], "");
    assert!(!is_done && said.contains("belongs to a group already"), "{said}");
    let (is_done, said) = run(&fleet, "init", &[1], "");
    assert!(is_done, "{said}");
    fleet.start_with(1, &initial_members(&fleet, &[1]));
    assert_eq!(fleet.await_leader(GROUP), 1);
}

/// `RAFTMQ_RECOVERIES` asks for more rounds than one.
#[test]
fn recovery_from_one_survivor_of_three_fences_the_old_members() {
    let rounds = std::env::var("RAFTMQ_RECOVERIES").map_or(1, |count| count.parse().unwrap());
    (0..rounds).for_each(recover_from_one_survivor);
}

fn recover_from_one_survivor(round: usize) {
    let (mut fleet, acknowledged) = served(3);
    // In turn a follower, the other follower and the leader survive.
    let leader = fleet.await_leader(GROUP);
    let survivor = (leader + 1 + round) % 3;
    let old = Vec::from_iter((0..3).filter(|machine| *machine != survivor));
    let load = Load::start(fleet.address(GROUP, leader), TOPIC, QUEUES, 1);
    poll::until("sends go on", LIMIT, || (load.acknowledged() >= 200).then_some(()));
    old.iter().for_each(|machine| fleet.kill(*machine));
    assert!(!run(&fleet, "recover --yes", &[survivor], "").0, "the survivor runs");
    fleet.kill(survivor);
    load.finish(&mut Acknowledged::default());
    // The survivor need not have the last acknowledged messages, but must keep all that it has.
    let mut held = inspected(&fleet, survivor);
    assert!(held.len() >= acknowledged.len());
    let (is_done, said) = run(&fleet, "recover", &[survivor], "yes\n");
    assert!(!is_done && said.contains("nothing was changed"), "{said}");
    let (is_done, said) = run(&fleet, "recover", &[survivor], &format!("{GROUP}\n"));
    assert!(is_done && said.contains("generation 1"), "{said}");

    fleet.start(survivor);
    let members = [survivor, 3, 4];
    for machine in [3, 4] {
        let peers = fleet.peers(GROUP, members);
        fleet.start_with(machine, &format!("dLegerPeers={peers}\n"));
    }
    fleet.await_leader(GROUP);
    fleet.order(&format!("addMember -g {GROUP} -m {}", fleet.peers(GROUP, [3, 4])));
    send(&fleet, 2, &mut held);

    // The old members form a quorum of the old history. In odd rounds they can learn of the recovery only from the name
    // server.
    if round % 2 == 1 {
        fleet.kill(survivor);
    }
    old.iter().for_each(|machine| fleet.start(*machine));
    for machine in &old {
        let mut wire = Wire::connect(fleet.address(GROUP, *machine)).unwrap();
        wire.request_send(TOPIC, 0, b"to the old history").unwrap();
        assert_ne!(wire.receive().unwrap().code, SUCCESS);
        fleet.await_role(GROUP, *machine, "Fenced");
        await_said(&fleet, *machine, "this member is fenced");
    }
    if round % 2 == 1 {
        fleet.start(survivor);
    }
    assert_served(&fleet, &members, &held);
    fleet.kill(old[0]);
    assert!(inspected(&fleet, old[0]).len() >= acknowledged.len(), "it keeps its data");
    assert!(run(&fleet, "inspect", &old[..1], "").1.contains("fenced by"));
    let (is_done, said) = run(&fleet, "recover --yes", &old[..1], "");
    assert!(!is_done && said.contains("is fenced"), "{said}");
    let (is_done, said) = run(&fleet, "recover --yes --unfence", &old[..1], "");
    assert!(!is_done && said.contains("the group serves at"), "{said}");
    println!("round {round}: {} messages read back, 0 taken by the old history", held.len());
}

#[test]
fn recovery_picks_the_most_up_to_date_survivor_and_lets_empty_members_join() {
    let (mut fleet, mut acknowledged) = served(3);
    fleet.kill(1);
    send(&fleet, 1, &mut acknowledged);
    await_copy(&fleet, 2);
    lose_disk(&mut fleet, 0);
    fleet.start(0);
    await_said(&fleet, 0, IS_LOST);
    let (is_done, said) = run(&fleet, "recover --yes", &[1], "");
    assert!(!is_done && said.contains("member n2 runs"), "{said}");
    fleet.kill(2);
    let (is_done, said) = run(&fleet, "recover --yes", &[1, 2], "");
    assert!(is_done && said.contains("n2 becomes the only member"), "{said}");

    fleet.start(2);
    fleet.await_role(GROUP, 0, "Joining");
    fleet.await_leader(GROUP);
    fleet.order(&format!("addMember -g {GROUP} -m {}", fleet.peers(GROUP, [0])));
    assert_served(&fleet, &[0, 2], &acknowledged);
}

#[test]
fn a_wiped_node_is_not_fenced_and_can_rejoin_after_forced_quorum_recovery() {
    let (mut fleet, acknowledged) = served(3);
    fleet.kill(1);
    lose_disk(&mut fleet, 0);
    fleet.start(0);
    await_said(&fleet, 0, IS_LOST);
    [0, 2].into_iter().for_each(|machine| fleet.kill(machine));
    let (is_done, said) = run(&fleet, "recover --yes", &[2], "");
    assert!(is_done, "{said}");
    fleet.start(2);
    fleet.await_members(GROUP, &[2]);

    fleet.process_mut(2).pause();
    fleet.start(0);
    // On a busy machine the name server may have dropped the paused survivor by then.
    let has_learned = || fleet.process(0).said("origin=\"recovered\"").then_some(());
    poll::until_or_none(Duration::from_secs(10), has_learned);
    fleet.process_mut(2).resume();
    assert_ne!(fleet.role(GROUP, 0).as_deref(), Some("Fenced"));
    fleet.await_role(GROUP, 0, "Joining");
    fleet.await_leader(GROUP);
    fleet.order(&format!("addMember -g {GROUP} -m {}", fleet.peers(GROUP, [0])));
    assert_served(&fleet, &[0, 2], &acknowledged);
}

#[test]
fn a_raft_group_restored_from_backups_serves_clients_despite_its_lower_term() {
    let (mut fleet, acknowledged) = served(3);
    let backup = |fleet: &Fleet, machine| store(fleet, machine).with_extension("backup");
    (0..3).for_each(|machine| fleet.kill(machine));
    (0..3).for_each(|machine| copy(&store(&fleet, machine), &backup(&fleet, machine)));
    (0..3).for_each(|machine| fleet.start(machine));
    for _ in 0..5 {
        let next = (fleet.await_members(GROUP, &[0, 1, 2]) + 1) % 3;
        fleet.order(&format!("transferLeader --brokerName {GROUP} --member n{next}"));
        poll::until("it leads", LIMIT, || (fleet.await_leader(GROUP) == next).then_some(()));
    }
    (0..3).for_each(|machine| lose_disk(&mut fleet, machine));
    (0..3).for_each(|machine| copy(&backup(&fleet, machine), &store(&fleet, machine)));
    (0..3).for_each(|machine| fleet.start(machine));
    let leader = fleet.await_leader(GROUP);
    assert!(fleet.process(leader).said("the group was set back"), "its old term has not expired");
    assert_served(&fleet, &[0, 1, 2], &acknowledged);
}

#[test]
fn an_abandoned_recovery_is_forgotten_and_a_fenced_store_is_backed_up_and_recovered() {
    let (mut fleet, acknowledged) = served(3);
    let (real, forget) = ([0, 1], format!("forgetHistory -g {GROUP}"));
    let drill = |fleet: &mut Fleet| {
        (0..3).for_each(|machine| fleet.kill(machine));
        assert!(run(fleet, "recover --yes", &[2], "").0);
        fleet.start(2);
        fleet.await_members(GROUP, &[2]);
    };
    let start_fenced = |fleet: &mut Fleet| {
        for machine in real {
            fleet.start(machine);
            fleet.await_role(GROUP, machine, "Fenced");
            fleet.kill(machine);
        }
    };
    drill(&mut fleet);
    assert!(fleet.admin(&forget).problem.contains("stop it first"));
    lose_disk(&mut fleet, 2);
    start_fenced(&mut fleet);
    assert!(fleet.order(&forget).contains("has forgotten"));
    assert!(fleet.order(&forget).contains("knows no history"));
    (0..3).for_each(|machine| fleet.start(machine));
    assert_served(&fleet, &[0, 1, 2], &acknowledged);
    await_copy(&fleet, 2);

    drill(&mut fleet);
    start_fenced(&mut fleet);
    lose_disk(&mut fleet, 2);
    let copy = fleet.directory().join("copy").display().to_string();
    for line in [
        format!("backup make --to {copy}"),
        format!("backup verify --from {copy}"),
        "recover --yes --unfence".to_owned(),
    ] {
        let (is_done, said) = run(&fleet, &line, &[0], "");
        assert!(is_done, "{said}");
    }
    fleet.start(0);
    assert_served(&fleet, &[0], &acknowledged);
}

#[test]
fn an_added_group_gets_the_longer_retention_that_doctor_finds_in_another_group() {
    let fleet = Fleet::bootstrap(&[GROUP, "broker-b"], 1);
    fleet.order(&format!("updateTopic -c RaftCluster -t {TOPIC}"));
    fleet.order(&format!(
        "updateBrokerConfig -b {} -k fileReservedTime -v 8760",
        fleet.address(GROUP, 0)
    ));
    let found = fleet.admin("doctor").printed;
    assert!(
        found.contains("fileReservedTime=72 instead of 8760") && found.contains("file has 72"),
        "{found}"
    );
    fleet.order("addBrokerGroup -g broker-b");
    assert!(!fleet.admin("doctor").printed.contains("instead of 8760"));
}
