//! What name servers learn from brokers: topics, the leader, and members that unregister.

use std::time::Duration;

use raftmq_config::{Configuration as _, NamesrvConfig};
use raftmq_namesrv::NameServer;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::TopicConfigList;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::TopicRouteData;
use raftmq_protocol::topic::TopicConfig;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use super::ask::Ask;
use super::cluster::{Cluster, LIMIT};

/// The pause between two requests to a name server, which does not announce changes.
const AGAIN: Duration = Duration::from_millis(10);
/// A topic count too large for every registration to list all topics.
const MANY: usize = 300;

/// Starts a name server. Returns it with its address and its data directory.
pub async fn name_server() -> (NameServer, String, TempDir) {
    name_server_with("").await
}

/// Like [`name_server`], with more lines in its configuration.
async fn name_server_with(lines: &str) -> (NameServer, String, TempDir) {
    let directory = TempDir::new().unwrap();
    let text = format!(
        "listenPort=0\nbindAddress=127.0.0.1\nkvConfigPath={}\n{lines}",
        directory.path().join("kv.json").display()
    );
    let config = NamesrvConfig::from_text(&text).unwrap();
    let server = NameServer::start(config, None).await.unwrap();
    let address = format!("127.0.0.1:{}", server.local_addr().port());
    (server, address, directory)
}

/// The leader according to the route of a topic.
async fn routed_leader(ask: &Ask, name_server: &str, topic: &str) -> Option<String> {
    let route = ask.fields(name_server, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]).await;
    if route.code != 0 {
        return None;
    }
    let route = TopicRouteData::decode(&route.body).unwrap();
    route.broker_datas[0].master().map(str::to_owned)
}

/// Waits until the route of a topic names this leader.
pub async fn wait_for_leader(ask: &Ask, name_server: &str, topic: &str, leader: &str) {
    let moved = async {
        while routed_leader(ask, name_server, topic).await.as_deref() != Some(leader) {
            sleep(AGAIN).await;
        }
    };
    timeout(LIMIT, moved).await.expect("the route leads to the leader");
}

async fn create_many(ask: &Ask, broker: &str) {
    let topics = (0..MANY).map(|nth| TopicConfig::new(format!("Many{nth}"), 1, 6)).collect();
    let list = TopicConfigList { topic_config_list: topics };
    let list =
        RemotingCommand::request(request::UPDATE_AND_CREATE_TOPIC_LIST).with_body(list.encode());
    assert_eq!(ask.request(broker, list).await.code, 0);
}

/// How many members the route of a topic names.
async fn routed_members(ask: &Ask, name_server: &str, topic: &str) -> usize {
    let route = ask.fields(name_server, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", topic)]).await;
    TopicRouteData::decode(&route.body)
        .map_or(0, |route| route.broker_datas.iter().map(|group| group.broker_addrs.len()).sum())
}

#[tokio::test]
async fn name_server_routes_point_to_the_new_leader_after_failover() {
    let (_server, name_server, _directory) = name_server().await;
    let mut cluster = Cluster::start(3, &name_server).await;
    let ask = Ask::new();
    let first = cluster.leader().await;
    wait_for_leader(&ask, &name_server, "TBW102", &cluster.node(first).address).await;

    // The name server knows a topic as soon as its creation is answered.
    let topic = [("topic", "Made"), ("readQueueNums", "3"), ("writeQueueNums", "3"), ("perm", "6")];
    let at = cluster.node(first).address.clone();
    assert_eq!(ask.fields(&at, request::UPDATE_AND_CREATE_TOPIC, &topic).await.code, 0);
    wait_for_leader(&ask, &name_server, "Made", &at).await;

    cluster.kill(first);
    let second = cluster.leader().await;
    wait_for_leader(&ask, &name_server, "Made", &cluster.node(second).address).await;

    cluster.restart(first).await;
    cluster.leader().await;
    let left = cluster.node(second).address.clone();
    cluster.stop(second).await;
    let routed = routed_leader(&ask, &name_server, "Made").await;
    assert!(routed.is_some_and(|leader| leader != left), "an orderly stop leaves a leader behind");
}

#[tokio::test]
async fn with_many_topics_a_new_topics_route_appears_immediately_and_survives_failover() {
    let (server, name_server, directory) = name_server().await;
    let mut cluster = Cluster::start(3, &name_server).await;
    let ask = Ask::new();
    let first = cluster.leader().await;
    let at = cluster.node(first).address.clone();
    create_many(&ask, &at).await;
    for nth in 0..10 {
        let topic = format!("Made{nth}");
        let made = [
            ("topic", topic.as_str()),
            ("readQueueNums", "3"),
            ("writeQueueNums", "3"),
            ("perm", "6"),
        ];
        assert_eq!(ask.fields(&at, request::UPDATE_AND_CREATE_TOPIC, &made).await.code, 0);
        assert_eq!(routed_leader(&ask, &name_server, &topic).await, Some(at.clone()));
    }

    cluster.kill(first);
    let second = cluster.node(cluster.leader().await).address.clone();
    wait_for_leader(&ask, &name_server, "Made9", &second).await;

    // A name server does not store routes, so a new one must learn them from the brokers.
    server.shutdown().await;
    let port = name_server.rsplit_once(':').unwrap().1;
    let kept = directory.path().join("kv.json");
    let text =
        format!("listenPort={port}\nbindAddress=127.0.0.1\nkvConfigPath={}\n", kept.display());
    let _server = NameServer::start(NamesrvConfig::from_text(&text).unwrap(), None).await.unwrap();
    let ask = Ask::new();
    wait_for_leader(&ask, &name_server, "Made9", &second).await;
    wait_for_leader(&ask, &name_server, &format!("Many{}", MANY - 1), &second).await;
}

#[tokio::test]
async fn continuous_topic_updates_do_not_expire_broker_registrations_at_the_name_server() {
    const SILENCE_MAX: Duration = Duration::from_secs(5);
    let lines = format!(
        "brokerExpiredTimeoutMillis={}\nscanNotActiveBrokerInterval=100\n",
        SILENCE_MAX.as_millis()
    );
    let (_server, name_server, _directory) = name_server_with(&lines).await;
    let cluster = Cluster::start_with(3, &name_server, "registerNameServerPeriod=1000").await;
    let ask = Ask::new();
    let at = cluster.node(cluster.leader().await).address.clone();
    create_many(&ask, &at).await;
    let listed = async {
        while routed_members(&ask, &name_server, "Many0").await < 3 {
            sleep(AGAIN).await;
        }
    };
    timeout(LIMIT, listed).await.expect("all members register");

    let began = Instant::now();
    for queues in ["1", "2"].into_iter().cycle().take_while(|_| began.elapsed() < SILENCE_MAX * 2) {
        let changed = [
            ("topic", "Restless"),
            ("readQueueNums", queues),
            ("writeQueueNums", queues),
            ("perm", "6"),
        ];
        assert_eq!(ask.fields(&at, request::UPDATE_AND_CREATE_TOPIC, &changed).await.code, 0);
        let members = routed_members(&ask, &name_server, "Many0").await;
        assert_eq!(members, 3, "after {:?}", began.elapsed());
        sleep(AGAIN).await;
    }
}

#[tokio::test]
async fn a_broker_reregisters_when_the_name_server_loses_it_or_its_topics() {
    let (_server, name_server, _directory) = name_server_with("").await;
    let cluster = Cluster::start_with(1, &name_server, "registerNameServerPeriod=3000").await;
    let ask = Ask::new();
    let at = cluster.node(cluster.leader().await).address.clone();
    create_many(&ask, &at).await;
    wait_for_leader(&ask, &name_server, "Many0", &at).await;
    let route =
        ask.fields(&name_server, request::GET_ROUTEINFO_BY_TOPIC, &[("topic", "Many0")]).await;
    let name = TopicRouteData::decode(&route.body).unwrap().broker_datas.remove(0).broker_name;
    // In the second round the leader has already sent its full topic list once.
    for _ in 0..2 {
        let member = [("brokerName", &*name), ("brokerAddr", &*at)];
        assert_eq!(ask.fields(&name_server, request::UNREGISTER_BROKER, &member).await.code, 0);
        wait_for_leader(&ask, &name_server, "Many0", &at).await;
        // As with RocketMQ's name server, heartbeats do not reveal that these topics are missing.
        for topic in ["Many0", "SCHEDULE_TOPIC_XXXX"] {
            let deleted = ask
                .fields(&name_server, request::DELETE_TOPIC_IN_NAMESRV, &[("topic", topic)])
                .await;
            assert_eq!(deleted.code, 0);
        }
        wait_for_leader(&ask, &name_server, "Many0", &at).await;
    }
}

#[tokio::test]
async fn a_group_keeps_an_address_at_which_another_history_of_its_name_answers_out_of_its_routes() {
    let original = Cluster::start(1, "").await;
    original.leader().await;
    let (_server, name_server, _directory) = name_server().await;
    let copied = format!("groupAddress={}\ngroupAddressOnly=true", original.node(0).address);
    let copy = Cluster::start_with(1, &name_server, &copied).await;
    copy.leader().await;
    wait_for_leader(&Ask::new(), &name_server, "TBW102", &copy.node(0).address).await;
}
