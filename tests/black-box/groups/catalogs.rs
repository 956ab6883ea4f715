//! Users, consumer groups and topics converge on the newest change.

use raftmq_net::access_question;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use serde_json::json;

use super::Site;
use crate::support::cluster::BOOT_LIMIT;
use crate::support::{accounts, admin, poll};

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

#[test]
fn a_group_that_was_away_gets_the_missed_changes_and_loses_messages_only_with_the_flag() {
    let site = with_stale_group();
    let said = site.fail("doctor");
    let kept = "b: still has what another group has deleted: User:leaver, Group:reports, Topic:Old";
    assert!(said.contains(kept) && !said.contains("a: lacks"), "{said}");
    assert!(site.order("syncBrokerGroup -g a --apply").contains("a has missed no change"));
    assert!(site.order("syncBrokerGroup -g b").contains("This is the plan"));
    assert!(site.has_user("b", "leaver"));

    assert!(site.fail("syncBrokerGroup -g b --apply").contains("add --deleteMessages"));
    assert!(!site.has_user("b", "leaver") && site.has_user("b", "joiner"));
    assert!(site.topic("b", "Old").is_some() && site.topic("b", "Refunds").is_some());
    assert_eq!(site.topic("b", "Orders").unwrap()["attributes"]["dedup"], "true");

    site.order("syncBrokerGroup -g b --apply --deleteMessages");
    assert!(site.topic("b", "Old").is_none());
    let said = site.admin("doctor").printed;
    assert!(!["differ", "lacks", "still has"].iter().any(|it| said.contains(it)), "{said}");
}

#[test]
fn rights_that_two_groups_changed_separately_wait_for_the_operators_choice() {
    let site = Site::start(&["a", "b"], accounts::SETTINGS);
    site.order("createUser -c Site -u ann -p a-long-secret");
    for group in ["a", "b"] {
        let address = site.address(group);
        site.order(&format!(
            "createAcl -b {address} -s User:ann -r Topic:of-{group} -a Sub -d Allow"
        ));
    }
    let rights = || site.order(&format!("getAcl -b {} -s User:ann", site.address("b")));
    assert!(site.fail("syncBrokerGroup -g b --apply").contains("the logs do not decide"));
    assert!(rights().contains("of-b") && !rights().contains("of-a"));
    site.order("syncBrokerGroup -g b --apply --from a");
    assert!(rights().contains("of-a") && !rights().contains("of-b"));
}

#[test]
fn one_command_adds_all_new_groups_and_one_brings_all_in_line() {
    let mut site = Site::start(&["c"], accounts::SETTINGS);
    site.order("updateTopic -c Site -t Orders");
    site.order("createUser -c Site -u leaver -p a-long-secret");
    site.add("a", "");
    site.add("b", "");
    site.order("addBrokerGroup -c Site");
    assert!(
        ["a", "b"]
            .iter()
            .all(|it| site.topic(it, "Orders").is_some() && site.has_user(it, "leaver"))
    );
    assert!(site.order("addBrokerGroup -c Site").contains("every group has topics already"));

    site.order(&format!("deleteUser -b {} -u leaver", site.address("b")));
    site.order("syncBrokerGroup -c Site --apply");
    assert!(!["a", "b", "c"].iter().any(|it| site.has_user(it, "leaver")));
}

#[test]
fn a_new_group_does_not_decide_on_a_grpc_sign_in_until_it_has_the_accounts() {
    let mut site = Site::start(&["a"], accounts::SETTINGS);
    site.order("createUser -c Site -u ann -p a-long-secret");
    site.order("updateTopic -c Site -t Orders");
    site.add("b", "");
    let call =
        RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", "Orders");
    let body = access_question::about(&call, [127, 0, 0, 1].into()).body;
    let check = || {
        let header = json!({"address": "127.0.0.1", "user": "ann", "signedText": "now", "signature": "wrong"});
        site.connect("b")
            .call_as(accounts::ROOT, request::CHECK_ACCESS, header, &body)
            .unwrap()
            .code
    };
    poll::until("the new group declines to decide", BOOT_LIMIT, || {
        (check() == response::SERVICE_NOT_AVAILABLE).then_some(())
    });
    site.order("addBrokerGroup -g b");
    assert_eq!(check(), response::NO_PERMISSION);
}

#[test]
fn copies_of_a_user_keep_its_old_password_and_a_missed_end_of_it_is_repaired() {
    let mut site = Site::start(&["a", "b"], accounts::SETTINGS);
    let is_valid = |site: &Site, group, password| {
        let own =
            ["getUser", "-u", "ann", "-b", &site.address(group).to_string()].map(str::to_owned);
        admin::run_as(("ann", password), &own).success()
    };
    let has_both =
        |site: &Site, group| is_valid(site, group, "old") && is_valid(site, group, "new");
    site.order("updateTopic -c Site -t Orders");
    site.order("createUser -c Site -u ann -p old");
    let a = site.address("a").to_string();
    site.order(&format!("updateUser -b {a} -u ann -p new --keepOldPassword 1h"));
    site.order("syncBrokerGroup -g b --apply");
    assert!(has_both(&site, "b"));
    site.add("c", "");
    site.order("addBrokerGroup -g c");
    assert!(has_both(&site, "c"));
    site.order(&format!("deleteUser -b {} -u ann", site.address("c")));
    site.order(&format!("copyUser -f {a} -t {} -u ann", site.address("c")));
    assert!(has_both(&site, "c"));
    for address in [a, site.address("c").to_string()] {
        site.order(&format!("updateUser -b {address} -u ann --dropOldPassword"));
    }
    site.order("syncBrokerGroup -g b --apply");
    assert!(!is_valid(&site, "b", "old") && is_valid(&site, "b", "new"));
}
