//! `prepareRollout` and `completeRollout` keep majorities and messages while a supervisor changes a cluster.

use std::fs;

use crate::support::accounts;
use crate::support::admin::{self, Answer};
use crate::support::cluster::{BOOT_LIMIT, BROKER_NAME, Cluster};
use crate::support::fleet::Fleet;
use crate::support::poll;

/// Runs a command with a new directory. It has a file for each group, with so many members and these further lines.
fn run(fleet: &Fleet, command: &str, groups: &[&str], members: usize, more: &str) -> Answer {
    let directory = tempfile::tempdir().unwrap();
    // Only the group a gets new members, so the addresses of the others do not matter.
    let peers = fleet.peers("a", 0..members);
    for group in groups {
        let text = format!(
            "brokerClusterName=RaftCluster\ndLegerGroup={group}\ndLegerPeers={peers}\n{more}"
        );
        fs::write(directory.path().join(format!("{group}.conf")), text).unwrap();
    }
    fleet.admin(&format!("{command} -f {}", directory.path().display()))
}

fn succeeds(answer: Answer) -> String {
    assert!(answer.success(), "{answer:?}");
    answer.printed
}

fn is_refused(answer: Answer, why: &str) {
    assert!(!answer.success() && answer.problem.contains(why), "{answer:?}");
}

#[test]
fn a_rollout_adds_members_before_they_run_and_removes_them_before_they_stop() {
    let mut fleet = Fleet::bootstrap(&["a"], 3);
    for (members, printed) in [(5, "a adds n3-"), (3, "a removes n3;n4"), (5, "a adds n3-")] {
        assert!(succeeds(run(&fleet, "prepareRollout", &["a"], members, "")).contains(printed));
    }
    assert_eq!(
        succeeds(run(&fleet, "prepareRollout", &["a"], 5, "")),
        "The files may be rolled out.\n"
    );
    let shared_file = format!("dLegerPeers={}\nraftJoinsGroup=false\n", fleet.peers("a", 0..5));
    (3..5).for_each(|machine| fleet.start_with(machine, &shared_file));
    fleet.await_members("a", &[0, 1, 2, 3, 4]);
    succeeds(run(&fleet, "completeRollout", &["a"], 5, ""));

    succeeds(run(&fleet, "prepareRollout", &["a"], 3, ""));
    [2, 3, 4].into_iter().for_each(|machine| fleet.kill(machine));
    fleet.await_members("a", &[0, 1]);
    fleet.order("updateTopic -c RaftCluster -t TwoOfThreeCommit");
}

#[test]
fn a_rollout_that_would_lose_a_majority_or_the_stores_is_refused_and_changes_no_member() {
    let mut fleet = Fleet::bootstrap(&["a"], 3);
    for (more, why) in [
        ("brokerClusterName=Other", "keep that name"),
        ("raftHeartbeatIntervalMs=900", "raftElection"),
    ] {
        is_refused(run(&fleet, "prepareRollout", &["a"], 5, more), why);
    }
    fleet.kill(0);
    fleet.await_members("a", &[1, 2]);
    is_refused(run(&fleet, "prepareRollout --timeout 1", &["a"], 5, ""), "its majority");
    assert!(!fleet.order("auditLog -c RaftCluster").contains("n4"));
}

#[test]
fn a_rollout_drops_only_a_group_that_holds_nothing_and_gives_a_new_group_the_topics() {
    let mut fleet = Fleet::bootstrap(&["a", "b"], 1);
    fleet.kill(0);
    fleet.start_with(0, "drainTimeoutMs=0\n");
    succeeds(run(&fleet, "completeRollout", &["a", "b"], 1, ""));
    fleet.order(&format!("updateTopic -b {} -t Orders", fleet.address("a", 0)));
    is_refused(run(&fleet, "prepareRollout", &["b"], 1, ""), "retireBrokerGroup -g a");
    succeeds(run(&fleet, "prepareRollout", &["a"], 1, ""));

    succeeds(run(&fleet, "completeRollout", &["a", "b"], 1, ""));
    poll::until("the new group takes sends", BOOT_LIMIT, || {
        fleet.admin("sendMessage -t Orders -p body -b b -i 0").success().then_some(())
    });
    is_refused(run(&fleet, "prepareRollout", &["a"], 1, ""), "retireBrokerGroup -g b");
}

#[test]
fn a_group_that_still_waits_for_its_first_members_may_be_changed_or_dropped() {
    let mut fleet = Fleet::bootstrap(&["a"], 1);
    let (peers, store) = (fleet.peers("a", 1..4), fleet.directory().join("b"));
    fleet.start_with(1, &format!(
        "brokerName=b\ndLegerGroup=b\ndLegerPeers={peers}\nraftJoinsGroup=false\nstorePathRootDir={}\n",
        store.display()
    ));
    poll::until("the member is registered", BOOT_LIMIT, || {
        fleet.admin("raftStatus -o json").printed.contains("\"b\"").then_some(())
    });
    for groups in [&["a", "b"][..], &["a"]] {
        succeeds(run(&fleet, "prepareRollout", groups, 1, ""));
    }
}

/// The servers' credentials of [`accounts::SETTINGS`] after so many rounds of a rotation.
pub fn servers_secret(round: usize) -> String {
    let secrets = [
        r#""secretKey":"m-secret""#,
        r#""secretKey":"m-secret","acceptedSecretKey":"n-secret""#,
        r#""secretKey":"n-secret","acceptedSecretKey":"m-secret""#,
        r#""secretKey":"n-secret""#,
    ];
    format!(
        "innerClientAuthenticationCredentials={{\"accessKey\":\"members\",{}}}\n",
        secrets[round]
    )
}

/// Runs `prepareRollout` with a file that has accounts and the secrets of this round. As in the chart, the command
/// signs with the file's secret.
pub fn prepare_round(cluster: &Cluster, round: usize) -> Answer {
    let directory = tempfile::tempdir().unwrap();
    let text = format!(
        "brokerClusterName=RaftCluster\ndLegerGroup={BROKER_NAME}\ndLegerPeers={}\n{}{}",
        cluster.peers(BROKER_NAME, 0..3),
        accounts::SETTINGS,
        servers_secret(round)
    );
    fs::write(directory.path().join("group.conf"), text).unwrap();
    let signer = ("members", if round < 2 { "m-secret" } else { "n-secret" });
    let words = ["prepareRollout", "-f", directory.path().to_str().unwrap()];
    admin::run_at(&cluster.name_servers(), Some(signer), &words)
}

#[test]
fn a_rollout_of_the_servers_secret_goes_one_round_forth_or_back_and_names_a_missing_one() {
    let (first, second) = (Some("Round 1"), Some("Round 2"));
    for (running, refusals) in [
        [None, None, first, first],
        [None, None, None, second],
        [second, None, None, None],
        [first, first, None, None],
    ]
    .into_iter()
    .enumerate()
    {
        let cluster =
            Cluster::start_with(&format!("{}{}", accounts::SETTINGS, servers_secret(running)));
        for (round, refusal) in refusals.into_iter().enumerate() {
            let answer = prepare_round(&cluster, round);
            assert!(!answer.problem.contains("-secret"), "{answer:?}");
            match refusal {
                Some(why) => is_refused(answer, why),
                None => drop(succeeds(answer)),
            }
        }
    }
}

#[test]
fn a_rollout_switches_accounts_on_only_after_the_members_have_the_servers_secret() {
    is_refused(prepare_round(&Cluster::start(), 0), "has no servers' secret");
    succeeds(prepare_round(&Cluster::start_with(&servers_secret(0)), 0));
}
