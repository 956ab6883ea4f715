//! Users, consumer groups and topics converge on the newest change.

use super::Site;
use crate::support::{accounts, admin};

#[test]
fn groups_that_are_started_together_copy_from_the_one_with_topics() {
    let mut site = Site::start(&["c"], "");
    site.order("updateTopic -c Site -t Orders");
    site.add("a", "");
    site.add("b", "");
    for group in ["a", "b"] {
        site.order(&format!("addBrokerGroup -g {group}"));
        assert!(site.topic(group, "Orders").is_some(), "{group}");
    }
}

/// Returns a cluster whose group `b` has missed a change of every kind.
fn with_stale_group() -> Site {
    let mut site = Site::start(&["a", "b"], accounts::SETTINGS);
    for line in [
        "createUser -c Site -u leaver -p a-long-secret",
        "createUser -c Site -u ann -p a-long-secret",
        "createAcl -c Site -s User:ann -r Topic:Orders,Topic:Salaries -a Sub -d Allow",
        "updateSubGroup -c Site -g reports",
        "updateTopic -c Site -t Old",
        "updateTopic -c Site -t Orders",
    ] {
        site.order(line);
    }
    site.end("b", false);
    let missed = [
        "deleteUser -c Site -u leaver",
        "deleteAcl -c Site -s User:ann -r Topic:Salaries",
        "createUser -c Site -u joiner -p a-long-secret",
        "deleteSubGroup -c Site -g reports",
        "deleteTopic -c Site -t Old",
        "updateTopic -c Site -t Orders -a +dedup=true",
        "updateTopic -c Site -t Refunds",
    ];
    // Each command waits for the group.
    let name_servers = &site.deployment.name_servers();
    std::thread::scope(|scope| {
        let run = |line: &str| {
            admin::run_at(name_servers, Some(accounts::ROOT), &Vec::from_iter(line.split(' ')))
        };
        let answers = missed.map(|line| scope.spawn(move || run(line)));
        answers.into_iter().for_each(|it| assert!(!it.join().unwrap().success()));
    });
    site.restart("b");
    site
}

#[test]
fn a_copy_from_a_stale_group_brings_back_nothing_that_was_deleted() {
    let mut site = with_stale_group();
    site.add("c", "");
    for group in ["a", "c"] {
        let said = site.order(&format!("addBrokerGroup -g {group} --from b --allTopics"));
        assert!(said.contains("User:leaver, Group:reports, Topic:Old"), "{said}");
        assert!(!site.has_user(group, "leaver") && site.topic(group, "Old").is_none());
        let rights = site.order(&format!("getAcl -b {} -s User:ann", site.address(group)));
        assert!(rights.contains("Orders") && !rights.contains("Salaries"), "{rights}");
    }
}
