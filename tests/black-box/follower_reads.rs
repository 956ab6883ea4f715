//! A lagging follower never reports as missing what the leader has acknowledged.

use std::time::Duration;

use serde_json::{Value, json};

use crate::lite_topics::{
    GROUP, LITE_SUBSCRIPTION_CTL, PARENT, create_parent, subscribe, subscription,
};
use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::{SUCCESS, Wire};

const QUERY_MESSAGE: i32 = 12;
const VIEW_MESSAGE_BY_ID: i32 = 33;
const GET_TOPIC_CONFIG: i32 = 351;
const GET_SUBSCRIPTIONGROUP_CONFIG: i32 = 352;
const TOPIC_NOT_EXIST: i32 = 17;
const LIMIT: Duration = Duration::from_secs(60);

/// Creates a topic, a group and a message. Returns requests that need them.
fn create_all(leader: &mut Wire) -> [(i32, Value, String); 5] {
    create_parent(leader);
    subscribe(leader, &["a"]).succeeded().unwrap();
    leader.request_send_with(PARENT, 0, &[("KEYS", "k"), ("__LITE_TOPIC", "a")], b"new").unwrap();
    let id = &leader.receive().unwrap().succeeded().unwrap().ext["msgId"];
    let offset = i64::from_str_radix(&id[16..], 16).unwrap();
    let by_key = json!({
        "topic": PARENT, "key": "k", "maxNum": "1", "beginTimestamp": "0", "endTimestamp": i64::MAX.to_string(),
    });
    [
        (LITE_SUBSCRIPTION_CTL, json!({}), subscription(&["a"])),
        (GET_TOPIC_CONFIG, json!({ "topic": PARENT }), String::new()),
        (GET_SUBSCRIPTIONGROUP_CONFIG, json!({ "group": GROUP }), String::new()),
        (VIEW_MESSAGE_BY_ID, json!({ "offset": offset.to_string() }), String::new()),
        (QUERY_MESSAGE, by_key, String::new()),
    ]
}

#[test]
fn a_lagging_follower_catches_up_before_answering_not_found() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    poll::until("all members have the highest feature level", LIMIT, || {
        let is_raised = |member: &Value| member["featureLevel"] == member["knownFeatureLevel"];
        cluster.raft_status()?.iter().all(is_raised).then_some(())
    });
    let follower = (leader + 1) % 3;
    let mut wire = cluster.connect(follower);
    let unknown = wire.call(GET_TOPIC_CONFIG, json!({ "topic": PARENT }), b"").unwrap();
    assert_eq!(unknown.code, TOPIC_NOT_EXIST);

    cluster.process_mut(follower).pause();
    let requests = create_all(&mut cluster.connect(leader));
    // The follower reads these requests together with the entries, before it has synced them.
    for (code, fields, body) in &requests {
        wire.request(*code, fields.clone(), body.as_bytes()).unwrap();
    }
    cluster.process_mut(follower).resume();

    let answers = requests.map(|_| wire.receive().unwrap());
    let refusals: Vec<_> = answers.iter().filter(|answer| answer.code != SUCCESS).collect();
    assert!(refusals.is_empty(), "{refusals:?}");
}
