//! Tests of client tracking and rebalance notifications.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_net::remoting::{Language, RemotingCommand};
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::heartbeat::{ConsumerData, HeartbeatData, ProducerData, SubscriptionData};
use tokio::time::{Duration, Instant};

use super::manager::*;

struct Channel {
    id: u64,
    told: Mutex<Vec<String>>,
    closed: Mutex<bool>,
}

impl ClientChannel for Channel {
    fn id(&self) -> u64 {
        self.id
    }
    fn notify(&self, command: RemotingCommand) {
        let group = command.ext_fields.get("consumerGroup").unwrap();
        self.told.lock().push(group.to_owned());
    }
    fn close(&self) {
        *self.closed.lock() = true;
    }
}

fn channel(id: u64) -> Arc<Channel> {
    Arc::new(Channel { id, told: Mutex::default(), closed: Mutex::new(false) })
}

fn heartbeat(client_id: &str, topics: &[&str]) -> HeartbeatData {
    let subscription = |topic: &&str| SubscriptionData {
        topic: (*topic).to_owned(),
        sub_string: "TagA".to_owned(),
        sub_version: 1,
        ..SubscriptionData::default()
    };
    let consumer = ConsumerData {
        group_name: "g".into(),
        subscription_data_set: topics.iter().map(subscription).collect(),
        ..ConsumerData::default()
    };
    HeartbeatData {
        client_id: client_id.into(),
        consumer_data_set: vec![consumer],
        producer_data_set: vec![ProducerData { group_name: "p".into() }],
        ..HeartbeatData::default()
    }
}

fn beat(manager: &ClientManager<Channel>, channel: &Arc<Channel>, data: &HeartbeatData) -> bool {
    manager.heartbeat(channel, Language::JAVA, 400, data, |_| true)
}

/// Returns a time at which every group's debounce period has passed.
fn after_rest() -> Instant {
    Instant::now() + Duration::from_secs(3_600)
}

/// The number of notices that a client got since the last call, after all pending notices were sent.
fn told(manager: &ClientManager<Channel>, channel: &Channel) -> usize {
    while manager.notify_round(after_rest()) {}
    std::mem::take(&mut *channel.told.lock()).len()
}

#[tokio::test]
async fn consumers_are_notified_only_when_membership_or_subscriptions_change() {
    let manager = ClientManager::new(true);
    let (a, b) = (channel(1), channel(2));
    assert!(beat(&manager, &a, &heartbeat("a", &["T"])));
    assert_eq!(told(&manager, &a), 1);
    beat(&manager, &a, &heartbeat("a", &["T"]));
    assert_eq!(told(&manager, &a), 0, "nothing changed");
    beat(&manager, &b, &heartbeat("b", &["T"]));
    assert_eq!((told(&manager, &a), told(&manager, &b)), (1, 1));
    beat(&manager, &b, &heartbeat("b", &["T", "U"]));
    assert_eq!((told(&manager, &a), told(&manager, &b)), (1, 1), "another topic");
    assert_eq!(manager.consumer_ids("g"), BTreeSet::from(["a".into(), "b".into()]));
    let left = |client_id: &str| Departure { group: "g".into(), client_id: client_id.into() };
    assert_eq!(manager.connection_closed(1), [left("a")]);
    assert_eq!((told(&manager, &a), told(&manager, &b)), (0, 1));
    assert_eq!(manager.connection_closed(1), []);
    assert_eq!(told(&manager, &b), 0, "it left already");
    assert_eq!(manager.unregister(2, Some("p"), Some("g")), Some(left("b")));
    assert!(manager.consumer_ids("g").is_empty() && manager.producers("p").is_empty());
    assert!(manager.describe_consumers("g").is_none());
}

#[tokio::test]
async fn a_groups_tag_subscription_outlives_its_last_consumer_until_it_expires() {
    let manager = ClientManager::new(true);
    let a = channel(1);
    assert!(matches!(manager.subscription("g", "T"), SubscriptionLookup::Unknown));
    beat(&manager, &a, &heartbeat("a", &["T"]));
    manager.connection_closed(1);
    let SubscriptionLookup::Found { subscription, broadcasting } = manager.subscription("g", "T")
    else {
        panic!("the group is remembered");
    };
    assert!(subscription.data.matches(raftmq_protocol::tags::tags_code("TagA")));
    assert!(!subscription.data.matches(1) && !broadcasting);
    assert!(matches!(manager.subscription("g", "U"), SubscriptionLookup::NotSubscribed));
    assert_eq!(manager.groups_of_topic("T").len(), 1);
    manager.expire(Instant::now() + SUBSCRIPTION_EXPIRY + Duration::from_secs(1));
    assert!(matches!(manager.subscription("g", "T"), SubscriptionLookup::Unknown));
}

#[tokio::test]
async fn a_client_leaves_its_group_only_when_its_last_connection_closes() {
    let manager = ClientManager::new(true);
    let (old, new) = (channel(1), channel(2));
    beat(&manager, &old, &heartbeat("a", &["T"]));
    beat(&manager, &new, &heartbeat("a", &["T"]));
    assert_eq!(manager.connection_closed(1), [], "it came back before");
    assert!(manager.is_member("g", "a"));
    told(&manager, &new);
    manager.notify_group("g");
    assert_eq!(told(&manager, &new), 1);
    assert_eq!(manager.connection_closed(2).len(), 1);
    assert!(!manager.is_member("g", "a"));
}

#[tokio::test]
async fn a_heartbeat_timeout_expires_a_client_and_closes_its_connection() {
    let manager = ClientManager::new(true);
    let (a, b) = (channel(1), channel(2));
    let before = Instant::now();
    beat(&manager, &a, &heartbeat("a", &["T"]));
    manager.expire(before + CLIENT_EXPIRY);
    assert!(!*a.closed.lock());
    beat(&manager, &b, &heartbeat("b", &["T"]));
    manager.expire(Instant::now() + CLIENT_EXPIRY + Duration::from_secs(1));
    assert!(*a.closed.lock());
    assert!(manager.consumer_ids("g").is_empty());
}

#[tokio::test]
async fn a_heartbeat_with_an_unknown_subscription_fingerprint_is_asked_for_full_data() {
    let manager = ClientManager::new(true);
    let a = channel(1);
    let short =
        HeartbeatData { heartbeat_fingerprint: 7, without_sub: true, ..heartbeat("a", &[]) };
    let full = HeartbeatData { heartbeat_fingerprint: 7, ..heartbeat("a", &["T"]) };
    assert!(beat(&manager, &a, &short), "nothing is known of that fingerprint");
    assert!(matches!(manager.subscription("g", "T"), SubscriptionLookup::Unknown));
    assert!(!beat(&manager, &a, &full));
    assert!(!beat(&manager, &a, &short));
    assert!(matches!(manager.subscription("g", "T"), SubscriptionLookup::Found { .. }));
    assert!(beat(&manager, &a, &HeartbeatData { heartbeat_fingerprint: 8, ..short }));
}

#[tokio::test]
async fn a_heartbeat_does_not_register_a_disallowed_consumer_group() {
    let manager = ClientManager::new(true);
    let a = channel(1);
    manager.heartbeat(&a, Language::JAVA, 400, &heartbeat("a", &["T"]), |_| false);
    assert!(manager.consumer_ids("g").is_empty());
    assert_eq!(manager.producers("p").len(), 1);
}

#[tokio::test]
async fn rebalance_notifications_go_out_in_batches_and_once_per_client() {
    let manager = ClientManager::new(true);
    let crowd: Vec<_> = (0..2_000).map(channel).collect();
    for one in &crowd {
        beat(&manager, one, &heartbeat(&format!("c{}", one.id), &["T"]));
    }
    let each = || crowd.iter().map(|one| one.told.lock().len()).collect::<Vec<_>>();
    assert!(manager.notify_round(after_rest()));
    let first: usize = each().iter().sum();
    assert!((1..crowd.len() / 4).contains(&first), "{first} at a time");
    while manager.notify_round(after_rest()) {}
    assert_eq!(each(), [1; 2_000]);
    // A waiting client is notified even if the group changes continuously.
    for round in 0..crowd.len() / first {
        manager.notify_group("g");
        assert!(manager.notify_round(after_rest()), "round {round}");
    }
    assert_eq!(each(), [2; 2_000]);
}

#[tokio::test]
async fn the_consumer_id_list_reflects_joins_and_disconnects() {
    let manager = ClientManager::new(true);
    let ids = || {
        let list = manager.id_list("g").map(|list| ConsumerIdList::decode(&list).unwrap());
        list.map(|list| list.consumer_id_list)
    };
    assert_eq!(ids(), None);
    let (a, b) = (channel(1), channel(2));
    beat(&manager, &b, &heartbeat("b", &["T"]));
    assert_eq!(ids().unwrap(), ["b"]);
    beat(&manager, &a, &heartbeat("a", &["T"]));
    assert_eq!(ids().unwrap(), ["a", "b"]);
    manager.connection_closed(2);
    assert_eq!(ids().unwrap(), ["a"]);
    manager.connection_closed(1);
    assert_eq!(ids(), None);
}

#[tokio::test(start_paused = true)]
async fn rebalance_notifications_of_a_large_group_are_debounced() {
    let manager = ClientManager::new(true);
    let crowd: Vec<_> = (0..150).map(channel).collect();
    let told = || crowd.iter().map(|one| one.told.lock().len()).sum::<usize>();
    let join = |one| beat(&manager, one, &heartbeat(&format!("c{}", one.id), &["T"]));
    let began = Instant::now();
    for one in &crowd[..100] {
        join(one);
    }
    assert!(manager.notify_round(began), "they are told later");
    assert_eq!(told(), 0);
    assert!(!manager.notify_round(after_rest()));
    assert_eq!(told(), 100);
    for one in &crowd[100..] {
        join(one);
        assert!(manager.notify_round(Instant::now()));
    }
    assert_eq!(told(), 100, "one notice covers them all");
    assert!(!manager.notify_round(after_rest()));
    assert_eq!(told(), 250);
}

#[test]
fn a_large_groups_consumer_id_list_is_cached_until_the_next_rebalance_notification() {
    let manager = ClientManager::new(true);
    let ids = || {
        let list = manager.id_list("g").unwrap();
        ConsumerIdList::decode(&list).unwrap().consumer_id_list.len()
    };
    let join = |id: u64| beat(&manager, &channel(id), &heartbeat(&format!("client-{id}"), &["T"]));
    for id in 0..64 {
        join(id);
        assert_eq!(ids(), id as usize + 1, "a small one has all changes at once");
    }
    for id in 64..600 {
        join(id);
    }
    manager.notify_round(after_rest());
    assert_eq!(ids(), 600);
    join(600);
    assert_eq!(ids(), 600, "nobody has been told of the last one");
    while manager.notify_round(after_rest()) {}
    assert_eq!(ids(), 601);
    manager.connection_closed(3);
    manager.notify_round(after_rest());
    assert_eq!((ids(), manager.is_member("g", "client-3")), (600, false));
}

#[test]
fn inconsistent_subscriptions_within_a_consumer_group_are_detected() {
    let manager = ClientManager::new(true);
    let (a, b) = (channel(1), channel(2));
    beat(&manager, &a, &heartbeat("a", &["T", "U"]));
    beat(&manager, &b, &heartbeat("b", &["U", "T"]));
    assert!(manager.groups_that_disagree().is_empty(), "the order does not matter");
    beat(&manager, &b, &heartbeat("b", &["T"]));
    assert_eq!(manager.groups_that_disagree(), ["g"]);
    let short =
        HeartbeatData { heartbeat_fingerprint: 7, without_sub: true, ..heartbeat("b", &[]) };
    beat(&manager, &b, &short);
    assert_eq!(manager.groups_that_disagree(), ["g"], "a short heartbeat changes nothing");
    manager.connection_closed(2);
    assert!(manager.groups_that_disagree().is_empty());
}
