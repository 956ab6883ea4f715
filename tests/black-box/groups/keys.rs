//! The keys of ordered topics keep their queues, and topics keep their rules.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use raftmq_protocol::code::response;
use serde_json::Value;

use super::{Site, commit, send};
use crate::support::cluster::BOOT_LIMIT;
use crate::support::{admin, poll};

/// The list from which producers of an ordered topic choose a queue.
fn order_list(site: &Site, topic: &str) -> Value {
    let route = site.order(&format!("topicRoute -t {topic}"));
    serde_json::from_str::<Value>(&route).unwrap()["orderTopicConf"].take()
}

#[test]
fn the_order_list_is_sorted_by_broker_name_when_one_name_is_a_prefix_of_another() {
    let site = Site::start(&["a", "a1"], "");
    site.order("updateTopic -c Site -t Ledger -r 2 -w 2 -o true");
    assert_eq!(order_list(&site, "Ledger"), "a:2;a1:2");
}

#[test]
fn a_changed_topic_stays_in_its_groups_or_spreads_with_its_rules() {
    let mut site = Site::start(&["b"], "");
    site.order("updateTopic -c Site -t Payments -r 2 -w 2 -o true -a +dedup=true");
    site.order("updateTopic -c Site -t Audit -r 3 -w 3 -a +reserve.time=1000");
    site.add("a", "");
    let said = site.order("updateTopic -c Site -t Payments -a +reserve.time=240");
    assert!(said.contains("Payments is not created in a"), "{said}");
    assert!(site.topic("a", "Payments").is_none());
    assert_eq!(order_list(&site, "Payments"), "b:2");

    site.order("updateTopic -c Site -t Audit -p 6");
    assert!(site.order("updateTopic -c Site -t Payments -w 2").contains("keys of Payments move"));
    assert_eq!(order_list(&site, "Payments"), "a:2;b:2");
    for topic in ["Audit", "Payments"] {
        let [a, b] = ["a", "b"].map(|group| site.topic(group, topic).unwrap());
        for field in ["attributes", "order", "readQueueNums"] {
            assert_eq!(a[field], b[field], "{field} of {topic}");
        }
    }

    site.end("a", false);
    site.fail("updateTopic -c Site -t Payments -w 2");
    assert_eq!(order_list(&site, "Payments"), "a:2;b:2");
}

#[test]
fn adding_and_retiring_rewrite_the_order_list_and_name_what_is_at_risk() {
    let mut site = Site::start(&["a", "c"], "");
    site.order("updateTopic -c Site -t Ledger -r 2 -w 2 -o true");
    let port = site.deployment.peer_address("any", 3).port();
    site.add("b", &format!("mqttPort={port}"));
    assert!(site.order("addBrokerGroup -g b --allTopics").contains("avoids that): Ledger"));
    assert_eq!(order_list(&site, "Ledger"), "a:2;b:2;c:2");

    let said = site.order("retireBrokerGroup -g b --wait");
    assert!(said.contains("avoids that): Ledger"), "{said}");
    assert!(said.contains(&format!("MQTT (port {port})")), "{said}");
    site.order("updateTopic -c Site -t Ledger -w 2");
    assert_eq!(order_list(&site, "Ledger"), "a:2;c:2");
    site.order("retireBrokerGroup -g b --undo");
    assert_eq!(order_list(&site, "Ledger"), "a:2;b:2;c:2");

    site.end("c", false);
    assert!(site.fail("retireBrokerGroup -g b --force").contains("c is needed"));
    assert_eq!(order_list(&site, "Ledger"), "a:2;b:2;c:2");
}

#[test]
fn groups_that_retire_together_do_not_count_on_each_other() {
    let site = Site::start(&["a", "b", "c"], "");
    site.order("updateTopic -c Site -t Ledger -r 1 -w 1 -o true");
    assert!(
        site.fail("retireBrokerGroup -g a -g b -g c")
            .contains("no other group takes sends for Ledger")
    );
    assert_eq!(order_list(&site, "Ledger"), "a:1;b:1;c:1");
    site.order("retireBrokerGroup -g a -g c --wait");
    assert_eq!(order_list(&site, "Ledger"), "b:1");
}

#[test]
fn with_keep_order_keys_move_only_after_their_backlog_is_consumed() {
    let mut site = Site::start(&["a"], "");
    site.order("updateTopic -c Site -t Ledger -r 1 -w 1 -o true");
    site.order("updateSubGroup -c Site -g billing");
    site.add("b", "");
    let (name_servers, mut a) = (&site.deployment.name_servers(), site.connect("a"));
    let moves = [
        ("addBrokerGroup -g b --allTopics --keepOrder", "a:1", "a:1;b:1"),
        ("updateTopic -c Site -t Ledger -r 2 -w 2 --keepOrder", "a:1;b:1", "a:2;b:2"),
        ("retireBrokerGroup -g a --keepOrder --wait", "a:2;b:2", "b:2"),
    ];
    for (consumed, (line, before, after)) in (0..).zip(moves) {
        assert_eq!(send(&mut a, "Ledger", 0), response::SUCCESS);
        commit(&mut a, "Ledger", 0, consumed);
        std::thread::scope(|scope| {
            let moving =
                scope.spawn(|| admin::run_at(name_servers, None, &Vec::from_iter(line.split(' '))));
            poll::until("the topic is closed", BOOT_LIMIT, || {
                site.topic("a", "Ledger").filter(|it| it["perm"] == 4)
            });
            assert_eq!(send(&mut a, "Ledger", 0), response::NO_PERMISSION);
            assert_eq!(order_list(&site, "Ledger"), before);
            commit(&mut a, "Ledger", 0, consumed + 1);
            let answer = moving.join().unwrap();
            assert!(answer.success(), "{answer:?}");
        });
        assert_eq!(order_list(&site, "Ledger"), after);
        assert_eq!(site.topic("b", "Ledger").unwrap()["perm"], 6);
    }
}

#[test]
fn an_added_group_does_not_get_a_topic_that_mqtt_devices_subscribe_to() {
    let mut site = Site::start(&[], "");
    let port = site.deployment.peer_address("any", 3);
    site.add("a", &format!("mqttPort={}", port.port()));
    site.order("updateTopic -c Site -t Devices");
    site.order("updateTopic -c Site -t Orders");
    // CONNECT of MQTT 3.1.1 for a persistent session, and SUBSCRIBE with QoS 1.
    let packets = b"\x10\x10\0\x04MQTT\x04\0\0\0\0\x04lamp\x82\x0e\0\x01\0\x09Devices/#\x01";
    poll::until("the device has subscribed", BOOT_LIMIT, || {
        let (mut device, mut answers) = (TcpStream::connect(port).ok()?, [0; 9]);
        device.write_all(packets).and_then(|()| device.read_exact(&mut answers)).ok()?;
        (answers[8] == 1).then_some(())
    });
    site.add("b", "");
    assert!(site.order("addBrokerGroup -g b").contains("(--allTopics takes them): Devices"));
    assert!(site.topic("b", "Devices").is_none() && site.topic("b", "Orders").is_some());
}
