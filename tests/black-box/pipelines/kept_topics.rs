//! Topics with a shorter retention than the log, and the size limit of a compacted topic.

use super::*;
use crate::support::pop::PopGroup;

const MESSAGE_ILLEGAL: i32 = 13;

#[test]
fn short_topic_retention_expires_only_that_topics_messages() {
    let cluster = start("cleanResourceInterval=100\n");
    order(&cluster, "updateTopic -t Codes -r 1 -w 1 -a +reserve.time=1s");
    let mut wire = leader(&cluster);
    send(&mut wire, "Other", &[], "stays").succeeded().unwrap();
    let id = send(&mut wire, "Codes", &[("KEYS", "key")], "secret").ext["msgId"].clone();
    poll::until("the message expires", LIMIT, || {
        (wire.min_offset("Codes", 0).unwrap() == 1).then_some(())
    });
    for words in [
        &["queryMsgById", "-t", "Codes", "-i", &id][..],
        &["queryMsgByKey", "-t", "Codes", "-k", "key"],
        &["printMsg", "-t", "Codes"],
    ] {
        let printed = cluster.ask_admin(words).printed;
        assert!(!printed.contains(&id) && !printed.contains("secret"), "{words:?}: {printed}");
    }
    assert_eq!(bodies(&mut wire, "Other", 1), ["stays"]);
}

#[test]
fn a_compacted_topic_at_its_size_limit_rejects_new_keys_but_accepts_updates_and_deletes() {
    let cluster = start("compactionLiveBytesMax=1048576\n");
    order(&cluster, "updateTopic -t State -r 1 -w 1 -a +cleanup.policy=COMPACTION");
    let (mut wire, value, mut keys) = (leader(&cluster), "x".repeat(200_000), 0..);
    assert_eq!(send(&mut wire, "State", &[], "no key").code, MESSAGE_ILLEGAL);
    let mut put =
        |key: usize, value: &str| send(&mut wire, "State", &[("KEYS", &key.to_string())], value);
    let refusal = poll::until("the topic is full", LIMIT, || {
        Some(put(keys.next()?, &value)).filter(|it| it.code != 0)
    });
    assert!(
        refusal.code == MESSAGE_ILLEGAL && refusal.remark.contains("compactionLiveBytesMax"),
        "{refusal:?}"
    );
    assert_eq!(put(0, &value).code, 0);
    for key in 0..keys.start - 1 {
        // The leader learns of the last keys a moment after their sends.
        poll::until("the key is deleted", LIMIT, || (put(key, "").code == 0).then_some(()));
    }
    poll::until("there is room again", LIMIT, || (put(keys.start, &value).code == 0).then_some(()));
    let both = cluster.ask_admin(&[
        "updateTopic",
        "-c",
        "RaftCluster",
        "-t",
        "State",
        "-a",
        "+reserve.time=1",
    ]);
    assert!(both.problem.contains("remove reserve.time"), "{both:?}");
}

#[test]
fn a_full_compacted_topic_accepts_a_tombstone_larger_than_the_value() {
    let cluster = start("compactionLiveBytesMax=2000\n");
    order(&cluster, "updateTopic -t State -r 1 -w 1 -a +cleanup.policy=COMPACTION");
    let mut wire = leader(&cluster);
    let mut put = |key: usize, is_deleted: &str, body: &str| {
        let properties = [("KEYS", &*key.to_string()), ("RAFTMQ_DELETED", is_deleted)];
        send(&mut wire, "State", &properties, body).code == 0
    };
    // Together these keys exceed the limit, so the leader may reject the last ones.
    let stored = Vec::from_iter((0..15).filter(|key| put(*key, "no", "1")));
    let mut lengths = 2..;
    poll::until("the topic is full", LIMIT, || {
        let longer = "1".repeat(lengths.next()?);
        (!put(0, "no", &longer)).then_some(())
    });
    for key in stored {
        poll::until("the key is deleted", LIMIT, || put(key, "true", "1").then_some(()));
    }
    poll::until("there is room again", LIMIT, || put(15, "no", "1").then_some(()));
}

#[test]
fn in_flight_popped_messages_can_be_acked_and_retried_after_retention_expires() {
    let cluster = start("cleanResourceInterval=100\n");
    order(&cluster, "updateTopic -t Codes -r 1 -w 1");
    let wire = &mut leader(&cluster);
    for body in ["done", "fails", "unread"] {
        send(wire, "Codes", &[], body).succeeded().unwrap();
    }
    let group = PopGroup {
        group: "g",
        topic: "Codes",
        invisible_ms: 3_600_000,
        poll_ms: 1_000,
        attempt_id: None,
    };
    let popped = group.pop(wire, 2);
    order(&cluster, "updateTopic -t Codes -r 1 -w 1 -a +reserve.time=1s");
    poll::until("the queue is empty", LIMIT, || {
        (wire.min_offset("Codes", 0).unwrap() == 3).then_some(())
    });
    assert_eq!(group.ack(wire, &popped[0]).unwrap(), 0);
    group.change(wire, &popped[1], 1).unwrap().unwrap();
    let again = poll::until("the other one is retried", LIMIT, || {
        Some(group.pop(wire, 9)).filter(|it| !it.is_empty())
    });
    assert_eq!(Vec::from_iter(again.iter().map(|it| &it.body)), ["fails"]);

    let is_routed = || cluster.admin(&["topicList"]).contains("%RETRY%g_Codes");
    poll::until("the retry topic has a route", LIMIT, || is_routed().then_some(()));
    order(&cluster, "deleteSubGroup -g g -r true");
    poll::until("the route has gone with the group", LIMIT, || (!is_routed()).then_some(()));
}

#[test]
fn topic_and_group_updates_keep_unspecified_settings() {
    let cluster = start("");
    order(&cluster, "updateTopic -t Prices -r 16 -w 12 -p 4 -o true -u true -s true");
    let kept = order(&cluster, "updateTopic -t Prices -a +cleanup.policy=COMPACTION");
    assert!(
        kept.contains("Nums=16, writeQueueNums=12, perm=R--")
            && kept.contains("Flag=3, order=true"),
        "{kept}"
    );
    let usual = order(&cluster, "updateTopic -t Prices -r 8 -w 8 -p 6 -o false -u false -s false");
    assert!(
        usual.contains("Nums=8, writeQueueNums=8, perm=RW-")
            && usual.contains("Flag=0, order=false"),
        "{usual}"
    );

    order(&cluster, "updateSubGroup -g g -r 3 -d true");
    let kept = order(&cluster, "updateSubGroup -g g --attributes +team=x");
    assert!(
        kept.contains("retryMaxTimes=3") && kept.contains("consumeBroadcastEnable=true"),
        "{kept}"
    );
}
