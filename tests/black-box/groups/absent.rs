//! A group that is away still belongs to its cluster.

use super::Site;
use crate::support::{accounts, admin};

#[test]
fn a_change_for_the_cluster_reaches_the_other_groups_and_fails_while_one_is_away() {
    let mut site = Site::start(&["a", "b", "c"], "");
    site.order("createUser -c Site -u leaver -p a-long-secret");
    site.end("b", false);
    let said = site.fail("deleteUser -c Site -u leaver");
    assert!(said.contains("not reached b (") && said.contains("forgetHistory -g b"), "{said}");
    assert!(!site.has_user("a", "leaver") && !site.has_user("c", "leaver"));
    assert!(site.order("listUser -c Site").contains("b has no leader, and is left out"));
    assert!(site.fail("addBrokerGroup -g c").contains("b is needed"));

    site.order("forgetHistory -g b");
    site.order("updateTopic -c Site -t Orders");
    assert!(site.topic("c", "Orders").is_some());
}

#[test]
fn only_a_group_that_was_closed_and_then_stopped_fails_no_command() {
    let mut site = Site::start(&["a", "b", "c", "d"], "");
    site.order("wipeWritePerm -b b");
    site.end("b", true);
    site.order("retireBrokerGroup -g c --wait");
    site.end("c", true);
    let said = site.order("updateTopic -c Site -t Orders");
    assert!(said.contains("b is decommissioned") && said.contains("c is decommissioned"), "{said}");

    site.end("d", true);
    assert!(site.fail("updateTopic -c Site -t Refunds").contains("not reached d ("));
    let said = site.fail("doctor");
    assert!(said.contains("error   d: it belongs") && said.contains("info    b: it was"), "{said}");
}

#[test]
fn a_new_group_does_not_decide_who_signs_in_at_the_name_server() {
    let mut site = Site::start(&["b"], accounts::SETTINGS);
    site.order("createUser -c Site -u ann -p ann-secret -t Super");
    site.order("updateTopic -c Site -t Orders");
    site.add("a", "");
    let list = |site: &Site, user| {
        admin::run_at(&site.deployment.name_servers(), Some(user), &["topicList"])
    };
    assert!(list(&site, ("ann", "ann-secret")).printed.contains("Orders"));
    site.order(&format!("updateUser -b {} -u root -p changed", site.address("b")));
    assert!(!list(&site, accounts::ROOT).success());
}
