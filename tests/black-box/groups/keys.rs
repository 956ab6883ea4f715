//! The keys of ordered topics keep their queues, and topics keep their rules.

use serde_json::Value;

use super::Site;

/// The list from which producers of an ordered topic choose a queue.
fn order_list(site: &Site, topic: &str) -> Value {
    let route = site.order(&format!("topicRoute -t {topic}"));
    serde_json::from_str::<Value>(&route).unwrap()["orderTopicConf"].take()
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
