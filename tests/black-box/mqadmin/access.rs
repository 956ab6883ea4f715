//! The commands for users and permissions, on a cluster with authentication.
//!
//! Each command runs once with each tool, and mqadmin sends a change to every member. These tests therefore also show
//! that changes are idempotent.

use super::CLUSTER;
use super::masks::exact;
use super::tools::Tools;
use crate::support::accounts::ROOT;

pub fn compare(tools: &mut Tools) {
    users(tools);
    rights(tools);
    copies(tools);
    let ann = ["-c", CLUSTER, "-s", "User:ann"];
    tools.same(&[&["deleteAcl", "-r", "Topic:Orders"], &ann[..]].concat(), changed);
    let left = tools.same(&[&["getAcl"], &ann[..]].concat(), exact);
    assert_eq!(left.len(), 2, "{left:?}");
    tools.same(&[&["deleteAcl"], &ann[..]].concat(), changed);
    tools.same(&["deleteUser", "-c", CLUSTER, "-u", "ann"], changed);
    tools.both_refuse(&["getUser", "-c", CLUSTER, "-u", "ann"]);
    tools.both_refuse(&[&["getAcl"], &ann[..]].concat());
}

fn users(tools: &mut Tools) {
    let leader = tools.leader();
    let ann = ["-u", "ann", "-p", "ann-secret"];
    let bob = ["-u", "bob", "-p", "bob-secret", "-t", "Super"];
    for place in [["-c", CLUSTER], ["-b", &leader]] {
        tools.same(&[&["createUser"], &place[..], &ann].concat(), changed);
        tools.same(&[&["createUser"], &place[..], &bob].concat(), changed);
        let disable = ["updateUser", "-u", "bob", "-s", "disable"];
        tools.same(&[&disable[..], &place].concat(), changed);
        let shown = tools.same(&[&["getUser", "-u", "bob"], &place[..]].concat(), listed);
        assert!(shown[1].ends_with("disable"), "{shown:?}");
        let shown = tools.same(&[&["listUser"], &place[..]].concat(), listed);
        assert!(shown.iter().any(|line| line.starts_with(ROOT.0)), "{shown:?}");
        let shown = tools.same(&[&["listUser", "-f", "an"], &place[..]].concat(), listed);
        assert_eq!(shown.len(), 2, "{shown:?}");
    }
}

fn rights(tools: &mut Tools) {
    let leader = tools.leader();
    let subject = ["-s", "User:ann"];
    for place in [["-c", CLUSTER], ["-b", &leader]] {
        let rule = ["-r", "Topic:Orders,Group:shop*", "-a", "Pub,Sub", "-i", "10.0.0.0/8"];
        let rule = [&place[..], &subject, &rule, &["-d", "Allow"]].concat();
        tools.same(&[&["createAcl"], &rule[..]].concat(), changed);
        let rule = ["-r", "Topic:Orders", "-a", "Pub", "-d", "Deny"];
        tools.same(&[&["updateAcl"], &place[..], &subject, &rule].concat(), changed);
        let shown = tools.same(&[&["getAcl"], &place[..], &subject].concat(), exact);
        assert!(shown.len() == 3 && shown[1].ends_with("Deny"), "{shown:?}");
        tools.same(&[&["listAcl"], &place[..]].concat(), exact);
        tools.same(&[&["listAcl", "-s", "ann", "-r", "Orders"], &place[..]].concat(), exact);
    }
}

/// Compares the copy commands, from one member to another that already has everything.
fn copies(tools: &mut Tools) {
    let leader = tools.cluster.await_leader(None).0;
    let [from, to] = [0, 1].map(|step| tools.cluster.address((leader + step) % 3).to_string());
    let between = ["-f", &*from, "-t", &to];
    tools.same(&[&["copyUser", "-u", "ann"], &between[..]].concat(), exact);
    tools.same(&[&["copyAcl", "-s", "User:ann"], &between[..]].concat(), exact);
}

/// Masks addresses: for a cluster, mqadmin lists every member and `raftmq admin` only the leaders.
fn changed(lines: Vec<String>) -> Vec<String> {
    let unplaced = |line: &String| match line.split_once(" to ") {
        Some((what, place)) => {
            format!("{what} {}", place.split_once(' ').map_or("", |(_, outcome)| outcome))
        }
        None => line.clone(),
    };
    let mut lines: Vec<String> = lines.iter().map(unplaced).collect();
    lines.dedup();
    lines
}

/// Masks passwords, which `raftmq admin` hides, and the last line, in which mqadmin names the broker that it queried.
fn listed(lines: Vec<String>) -> Vec<String> {
    let hidden = |line: &String| {
        let mut words: Vec<&str> = line.split_whitespace().collect();
        if words.len() == 4 && !line.starts_with('#') {
            words[1] = "***";
        }
        words.join(" ")
    };
    let told = lines.iter().filter(|line| !line.starts_with("get user from "));
    told.map(hidden).collect()
}
