//! A group that is away still belongs to its cluster.

use super::Site;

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
