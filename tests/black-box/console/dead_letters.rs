//! `consumeMessage --resendTo` where a retry topic does not reach the group. The browser's suite has the usual case.

use super::LIMIT;
use super::shop::{DEAD_LETTER_TOPIC, Shop};
use crate::support::cluster::Cluster;
use crate::support::poll;

#[test]
fn dead_letters_of_an_ordered_group_can_be_resent_only_to_the_original_topic() {
    let cluster = Cluster::start();
    let shop = Shop::open(&cluster, true);
    let resend = |topic, to| {
        cluster.ask_admin(&["consumeMessage", "-t", topic, "-c", "40", "--resendTo", to])
    };
    let refused = |topic, to, why| {
        let answer = resend(topic, to);
        assert!(!answer.success() && answer.problem.contains(why), "{answer:?}");
    };
    refused("Orders", "topic", "is for dead letters");
    refused(DEAD_LETTER_TOPIC, "group", "consumes in order");
    let answer = resend(DEAD_LETTER_TOPIC, "topic");
    assert_eq!(answer.printed, "RaftNode00 queue 0: 40 sent again, next offset 40\n", "{answer:?}");
    poll::until("the group has them", LIMIT, || (shop.redelivered() == 40).then_some(()));
    drop(shop);
    poll::until("the consumer is gone", LIMIT, || {
        (!cluster.ask_admin(&["consumerConnection", "-g", "billing"]).success()).then_some(())
    });
    refused(DEAD_LETTER_TOPIC, "group", "start a consumer first");
}
