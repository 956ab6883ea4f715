//! A name server with a real socket, and requests of brokers, clients and tools.

use std::sync::Arc;
use std::time::Duration;

use raft_log::History;
use raftmq_config::{Configuration, NamesrvConfig};
use raftmq_net::remoting::{
    ClientOptions, Connection, RemotingClient, RemotingCommand, RemotingServer, Request,
    RequestHandler, ServerOptions,
};
use raftmq_protocol::absent::{ABSENT_GROUPS, AbsentGroup};
use raftmq_protocol::body::{KvTable, RegisterBrokerBody};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::fastjson::JsonBody;
use raftmq_protocol::history::HISTORY;
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::route::{ClusterInfo, TopicList, TopicRouteData};
use raftmq_protocol::topic::TopicConfig;
use tokio::sync::mpsc;

use super::NameServer;
use super::service::RAFT_TERM;

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Fixture {
    pub server: NameServer,
    pub addr: String,
    pub directory: tempfile::TempDir,
}

pub(super) async fn start(lines: &str) -> Fixture {
    let directory = tempfile::tempdir().unwrap();
    start_in(directory, lines).await
}

async fn start_in(directory: tempfile::TempDir, lines: &str) -> Fixture {
    let kv = directory.path().join("kv/kvConfig.json");
    let text = format!(
        "listenPort=0\nbindAddress=127.0.0.1\nkvConfigPath={}\nrouteGraceMillis=0\n{lines}",
        kv.display()
    );
    let file = directory.path().join("namesrv.conf");
    #[allow(clippy::disallowed_methods)]
    std::fs::write(&file, &text).unwrap();
    let config = NamesrvConfig::from_text(&text).unwrap();
    let server = NameServer::start(config, Some(file)).await.unwrap();
    let addr = server.local_addr().to_string();
    Fixture { server, addr, directory }
}

pub(super) fn client() -> RemotingClient {
    RemotingClient::new(ClientOptions::default(), None)
}

pub(super) async fn ask(
    client: &RemotingClient,
    addr: &str,
    command: RemotingCommand,
) -> RemotingCommand {
    client.invoke(addr, command, TIMEOUT).await.unwrap()
}

pub(super) fn registration(address: &str, id: i64, term: i64, topics: &[&str]) -> RemotingCommand {
    let mut body = RegisterBrokerBody::default();
    let wrapper = &mut body.topic_config_serialize_wrapper;
    wrapper.data_version.counter = 1;
    for topic in topics {
        wrapper.topic_config_table.insert((*topic).to_owned(), TopicConfig::new(*topic, 4, 6));
    }
    RemotingCommand::request(request::REGISTER_BROKER)
        .with_ext("clusterName", "c")
        .with_ext("brokerName", "b")
        .with_ext("brokerAddr", address)
        .with_ext("brokerId", id)
        .with_ext(RAFT_TERM, term)
        .with_body(body.encode())
}

pub(super) fn route_of(topic: &str) -> RemotingCommand {
    RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", topic)
}

/// Repeats a request until `holds` accepts the answer, and fails the test if that never happens.
async fn eventually(
    client: &RemotingClient,
    addr: &str,
    command: RemotingCommand,
    holds: impl Fn(&RemotingCommand) -> bool,
) {
    let asking = async { while !holds(&ask(client, addr, command.clone()).await) {} };
    tokio::time::timeout(TIMEOUT, asking).await.expect("it never held");
}

#[tokio::test]
async fn brokers_register_and_clients_find_the_leader() {
    let ns = start("").await;
    let broker = client();
    let accepted = ask(&broker, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    assert_eq!((accepted.code, accepted.ext_fields.get("masterAddr")), (response::SUCCESS, None));
    let follower = ask(&broker, &ns.addr, registration("10.0.0.2:1", 2, 3, &["T"])).await;
    assert_eq!(follower.ext_fields.get("masterAddr"), Some("10.0.0.1:1"));
    let found = ask(&client(), &ns.addr, route_of("T")).await;
    assert_eq!(found.code, response::SUCCESS);
    assert_eq!(
        std::str::from_utf8(&found.body).unwrap(),
        r#"{"brokerDatas":[{"brokerAddrs":{"0":"10.0.0.1:1","2":"10.0.0.2:1"},"brokerName":"b","cluster":"c","enableActingMaster":false}],"filterServerTable":{},"queueDatas":[{"brokerName":"b","perm":6,"readQueueNums":4,"topicSysFlag":0,"writeQueueNums":4}]}"#
    );
    let missing = ask(&broker, &ns.addr, route_of("nobody")).await;
    assert_eq!(missing.code, response::TOPIC_NOT_EXIST);
    assert!(missing.remark.unwrap().contains("No topic route info"));
}

#[tokio::test]
async fn a_new_leader_becomes_the_routes_master_and_the_old_leader_cannot_displace_it() {
    let ns = start("").await;
    let broker = client();
    ask(&broker, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    ask(&broker, &ns.addr, registration("10.0.0.2:1", 0, 4, &["T"])).await;
    let stale = ask(&broker, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    assert_eq!(stale.code, response::SUCCESS, "brokers of any kind understand this answer");
    assert_eq!(stale.ext_fields.get("masterAddr"), Some("10.0.0.2:1"));
    assert_eq!(stale.ext_fields.get(RAFT_TERM), Some("4"));
    let found = ask(&broker, &ns.addr, route_of("T")).await;
    let route = TopicRouteData::decode(&found.body).unwrap();
    assert_eq!(route.broker_datas[0].broker_addrs.len(), 1);
    assert_eq!(route.broker_datas[0].master(), Some("10.0.0.2:1"));
}

#[tokio::test]
async fn the_name_server_removes_a_broker_from_routes_when_its_connection_closes() {
    let ns = start("").await;
    let (leader, follower, principal) = (client(), client(), client());
    ask(&leader, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    ask(&follower, &ns.addr, registration("10.0.0.2:1", 2, 3, &["T"])).await;
    leader.close_addr(&ns.addr);
    eventually(&principal, &ns.addr, route_of("T"), |found| {
        let route = TopicRouteData::decode(&found.body).unwrap();
        let addresses = &route.broker_datas[0].broker_addrs;
        addresses.len() == 1 && addresses.contains_key(&2)
    })
    .await;
    follower.close_addr(&ns.addr);
    eventually(&principal, &ns.addr, route_of("T"), |found| {
        found.code == response::TOPIC_NOT_EXIST
    })
    .await;
}

#[tokio::test]
async fn a_broker_leaves_the_routes_on_heartbeat_timeout_or_unregistration() {
    let ns = start("scanNotActiveBrokerInterval=10").await;
    let broker = client();
    let short = registration("10.0.0.1:1", 0, 3, &["T"]).with_ext("heartbeatTimeoutMillis", 1);
    ask(&broker, &ns.addr, short).await;
    eventually(&broker, &ns.addr, route_of("T"), |found| found.code == response::TOPIC_NOT_EXIST)
        .await;
    ask(&broker, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    let leave = RemotingCommand::request(request::UNREGISTER_BROKER)
        .with_ext("clusterName", "c")
        .with_ext("brokerName", "b")
        .with_ext("brokerAddr", "10.0.0.1:1")
        .with_ext("brokerId", 0);
    assert_eq!(ask(&broker, &ns.addr, leave).await.code, response::SUCCESS);
    assert_eq!(ask(&broker, &ns.addr, route_of("T")).await.code, response::TOPIC_NOT_EXIST);
}

#[tokio::test]
async fn a_name_server_keeps_serving_routes_when_another_shuts_down() {
    let (one, other) = (start("").await, start("").await);
    let broker = client();
    for addr in [&one.addr, &other.addr] {
        ask(&broker, addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    }
    one.server.shutdown().await;
    assert!(broker.invoke(&one.addr, route_of("T"), TIMEOUT).await.is_err());
    assert_eq!(ask(&broker, &other.addr, route_of("T")).await.code, response::SUCCESS);
}

#[tokio::test]
async fn a_starting_name_server_answers_not_ready_instead_of_topic_not_exist() {
    let ns = start("routeGraceMillis=600000\nrouteSettleMillis=600000").await;
    let broker = client();
    let early = ask(&broker, &ns.addr, route_of("T")).await;
    assert_eq!((early.code, early.remark.as_deref()), (1, Some("name server not ready")));
    ask(&broker, &ns.addr, registration("10.0.0.1:1", 0, 3, &["TBW102"])).await;
    assert_eq!(ask(&broker, &ns.addr, route_of("TBW102")).await.code, response::SUCCESS);
    assert_eq!(ask(&broker, &ns.addr, route_of("T")).await.code, 1);
    let settled = start("routeGraceMillis=600000\nrouteSettleMillis=0").await;
    ask(&broker, &settled.addr, registration("10.0.0.1:1", 0, 3, &["TBW102"])).await;
    assert_eq!(ask(&broker, &settled.addr, route_of("T")).await.code, response::TOPIC_NOT_EXIST);
}

#[tokio::test]
async fn admin_requests_return_cluster_topic_and_member_lists() {
    let ns = start("enableTopicList=false").await;
    let tool = client();
    ask(&tool, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T", "U"])).await;
    let info =
        ask(&tool, &ns.addr, RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO)).await;
    let info = ClusterInfo::decode(&info.body).unwrap();
    assert_eq!(info.broker_addr_table["b"].master(), Some("10.0.0.1:1"));
    let all = RemotingCommand::request(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER);
    let list = TopicList::decode(&ask(&tool, &ns.addr, all).await.body).unwrap();
    assert_eq!(list.topic_list.len(), 2);
    let system = RemotingCommand::request(request::GET_SYSTEM_TOPIC_LIST_FROM_NS);
    assert_eq!(ask(&tool, &ns.addr, system).await.code, response::SYSTEM_ERROR);
    let group = RemotingCommand::request(request::GET_BROKER_MEMBER_GROUP)
        .with_ext("clusterName", "c")
        .with_ext("brokerName", "b");
    assert_eq!(
        std::str::from_utf8(&ask(&tool, &ns.addr, group).await.body).unwrap(),
        r#"{"brokerMemberGroup":{"brokerAddrs":{"0":"10.0.0.1:1"},"brokerName":"b","cluster":"c"}}"#
    );
    let version = |counter| {
        let version = DataVersion { counter, ..DataVersion::default() };
        RemotingCommand::request(request::QUERY_DATA_VERSION)
            .with_ext("brokerName", "b")
            .with_ext("brokerAddr", "10.0.0.1:1")
            .with_body(version.encode())
    };
    for (counter, changed) in [(1, "false"), (2, "true")] {
        let answer = ask(&tool, &ns.addr, version(counter)).await;
        assert_eq!(answer.ext_fields.get("changed"), Some(changed));
        assert_eq!(DataVersion::decode(&answer.body).unwrap().counter, 1);
    }
    let wipe =
        RemotingCommand::request(request::WIPE_WRITE_PERM_OF_BROKER).with_ext("brokerName", "b");
    assert_eq!(ask(&tool, &ns.addr, wipe).await.ext_fields.get("wipeTopicCount"), Some("2"));
    let unknown = ask(&tool, &ns.addr, RemotingCommand::request(12345)).await;
    assert_eq!(unknown.code, response::REQUEST_CODE_NOT_SUPPORTED);
}

#[tokio::test]
async fn kv_config_survives_a_restart_and_sets_order_topic_conf_in_routes() {
    let lines = "orderMessageEnable=true";
    let ns = start(lines).await;
    let tool = client();
    let kv = |code, key: &str| {
        RemotingCommand::request(code)
            .with_ext("namespace", "ORDER_TOPIC_CONFIG")
            .with_ext("key", key)
    };
    let put = kv(request::PUT_KV_CONFIG, "T").with_ext("value", "b:8;");
    assert_eq!(ask(&tool, &ns.addr, put).await.code, response::SUCCESS);
    let blank = kv(request::PUT_KV_CONFIG, "U").with_ext("value", " ");
    assert_eq!(ask(&tool, &ns.addr, blank).await.code, response::SYSTEM_ERROR);
    ns.server.shutdown().await;
    let ns = start_in(ns.directory, lines).await;
    let value = ask(&tool, &ns.addr, kv(request::GET_KV_CONFIG, "T")).await;
    assert_eq!(value.ext_fields.get("value"), Some("b:8;"));
    let registered = ask(&tool, &ns.addr, registration("10.0.0.1:1", 0, 3, &["T"])).await;
    assert_eq!(KvTable::decode(&registered.body).unwrap().table["T"], "b:8;");
    let route = ask(&tool, &ns.addr, route_of("T")).await;
    let route = TopicRouteData::decode(&route.body).unwrap();
    assert_eq!(route.order_topic_conf.as_deref(), Some("b:8"));
    assert_eq!(ask(&tool, &ns.addr, kv(request::DELETE_KV_CONFIG, "T")).await.code, 0);
    let gone = ask(&tool, &ns.addr, kv(request::GET_KV_CONFIG, "T")).await;
    assert_eq!(gone.code, response::QUERY_NOT_FOUND);
}

#[tokio::test]
async fn name_server_config_updates_are_validated_applied_and_persisted() {
    let ns = start("# mine").await;
    let tool = client();
    let update = |text: &'static str| {
        RemotingCommand::request(request::UPDATE_NAMESRV_CONFIG).with_body(text.as_bytes().to_vec())
    };
    for (text, code) in [
        ("kvConfigPath=/x", response::NO_PERMISSION),
        ("enableTopicList=maybe", response::SYSTEM_ERROR),
        ("listenPort=1", response::SYSTEM_ERROR),
        ("clientConnectionsMax=77", response::SYSTEM_ERROR),
        ("noSuchKey=1", response::SYSTEM_ERROR),
        ("enableTopicList=false\nrouteGraceMillis=5", response::SUCCESS),
    ] {
        assert_eq!(ask(&tool, &ns.addr, update(text)).await.code, code, "{text}");
    }
    let shown = ask(&tool, &ns.addr, RemotingCommand::request(request::GET_NAMESRV_CONFIG)).await;
    let shown = std::str::from_utf8(&shown.body).unwrap();
    assert!(shown.contains("enableTopicList=false\n") && shown.contains("listenPort=0\n"));
    let text = std::fs::read_to_string(ns.directory.path().join("namesrv.conf")).unwrap();
    assert!(text.contains("# mine\n") && text.ends_with("enableTopicList=false\n"), "{text}");
    assert!(text.contains("routeGraceMillis=5\n") && !text.contains("routeGraceMillis=0"));
}

#[tokio::test]
async fn invalid_requests_and_a_port_in_use_produce_descriptive_errors() {
    let ns = start("").await;
    let tool = client();
    let bad = [
        registration("nowhere", 0, 1, &[]),
        registration("10.0.0.1:1", 0, 1, &[]).with_ext("brokerId", "x"),
        registration(" ", 0, 1, &[]),
        registration("10.0.0.1:1", 0, 1, &[]).with_body("junk"),
        registration("10.0.0.1:1", 0, 1, &[]).with_ext("bodyCrc32", 7),
        RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC),
    ];
    for command in bad {
        let answer = ask(&tool, &ns.addr, command.clone()).await;
        assert_eq!(answer.code, response::SYSTEM_ERROR, "{command:?}");
        assert!(!answer.remark.unwrap_or_default().is_empty(), "{command:?}");
    }
    let text = format!("listenPort={}\nbindAddress=127.0.0.1", ns.server.local_addr().port());
    let config = NamesrvConfig::from_text(&text).unwrap();
    let kv_config_path = ns.directory.path().join("other.json");
    let taken = NameServer::start(NamesrvConfig { kv_config_path, ..config }, None).await;
    let message = taken.err().unwrap().to_string();
    assert!(message.contains("cannot listen on 127.0.0.1:") && message.contains("listenPort"));
}

#[tokio::test]
async fn a_corrupt_kv_config_file_fails_startup_with_its_file_name() {
    let ns = start("").await;
    let path = ns.directory.path().join("broken.json");
    #[allow(clippy::disallowed_methods)]
    std::fs::write(&path, "{").unwrap();
    let config = NamesrvConfig::from_text("listenPort=0").unwrap();
    let config = NamesrvConfig { kv_config_path: path, ..config };
    let message = NameServer::start(config, None).await.err().unwrap().to_string();
    assert!(message.contains("broken.json") && message.contains("move it away"), "{message}");
}

#[tokio::test]
async fn a_name_server_reports_itself_as_the_controller_leader() {
    let ns = start("").await;
    let tool = client();
    let metadata = RemotingCommand::request(request::CONTROLLER_GET_METADATA_INFO);
    let found = ask(&tool, &ns.addr, metadata).await;
    assert_eq!(found.ext_fields.get("controllerLeaderAddress"), Some(&*ns.addr));
    assert_eq!(found.ext_fields.get("isLeader"), Some("true"));
    let config = ask(&tool, &ns.addr, RemotingCommand::request(request::GET_CONTROLLER_CONFIG));
    assert!(std::str::from_utf8(&config.await.body).unwrap().contains("listenPort="));
}

#[tokio::test]
async fn controller_requests_report_no_master_for_a_leaderless_group() {
    let ns = start("").await;
    let (broker, tool) = (client(), client());
    // No process listens on this address.
    ask(&broker, &ns.addr, registration("127.0.0.1:1", 2, 3, &["T"])).await;
    let state = |names: &'static str| {
        RemotingCommand::request(request::CONTROLLER_GET_SYNC_STATE_DATA).with_body(names)
    };
    let found = ask(&tool, &ns.addr, state(r#"["b","nobody"]"#)).await;
    assert_eq!(
        std::str::from_utf8(&found.body).unwrap(),
        r#"{"replicasInfoTable":{"b":{"inSyncReplicas":[],"masterEpoch":0,"notInSyncReplicas":[{"alive":true,"brokerAddress":"127.0.0.1:1","brokerId":2,"brokerName":"b"}],"syncStateSetEpoch":0}}}"#
    );
    assert_eq!(ask(&tool, &ns.addr, state("b")).await.code, response::SYSTEM_ERROR);
    let elect = |name: &str| {
        RemotingCommand::request(request::CONTROLLER_ELECT_MASTER)
            .with_ext("brokerName", name)
            .with_ext("brokerId", 2)
            .with_ext("designateElect", true)
    };
    for (name, code) in [
        ("b", response::CONTROLLER_MASTER_NOT_AVAILABLE),
        ("nobody", response::CONTROLLER_BROKER_METADATA_NOT_EXIST),
    ] {
        let refused = ask(&tool, &ns.addr, elect(name)).await;
        assert_eq!(refused.code, code, "{refused:?}");
        assert!(refused.remark.unwrap().contains(name));
    }
}

/// A mock broker that forwards the requests it receives to the test.
struct Recorder(mpsc::Sender<RemotingCommand>);

impl RequestHandler for Recorder {
    fn handle(&self, request: Request) {
        self.0.try_send(request.command.clone()).unwrap();
        request.responder.respond(RemotingCommand::response(response::SUCCESS));
    }

    fn connection_closed(&self, _connection: &Arc<Connection>) {}
}

#[tokio::test]
async fn name_server_admin_changes_are_sent_to_a_brokers_audit_log() {
    let (told, mut notes) = mpsc::channel(8);
    let any = "127.0.0.1:0".parse().unwrap();
    let broker = RemotingServer::bind(any, Arc::new(Recorder(told)), ServerOptions::default());
    let broker = broker.await.unwrap();
    let ns = start("").await;
    let tool = client();
    let address = broker.local_addr().to_string();
    ask(&tool, &ns.addr, registration(&address, 0, 3, &["T"])).await;
    let kv = |code| RemotingCommand::request(code).with_ext("namespace", "n").with_ext("key", "k");
    let put = kv(request::PUT_KV_CONFIG).with_ext("value", "red");
    let of_broker = |code| RemotingCommand::request(code).with_ext("brokerName", "b");
    let delete = RemotingCommand::request(request::DELETE_TOPIC_IN_NAMESRV).with_ext("topic", "T");
    let lines = "enableTopicList=false";
    let update = RemotingCommand::request(request::UPDATE_NAMESRV_CONFIG).with_body(lines);
    let (wiped, added) = ("1 topics without write permission", "1 topics with write permission");
    for (change, resource, before, after) in [
        (put, "KV:n/k", "", "red"),
        (kv(request::DELETE_KV_CONFIG), "KV:n/k", "red", ""),
        (of_broker(request::WIPE_WRITE_PERM_OF_BROKER), "Broker:b", "", wiped),
        (of_broker(request::ADD_WRITE_PERM_OF_BROKER), "Broker:b", "", added),
        (delete.clone(), "Route:T", "b", ""),
        (update, "settings", "enableTopicList=true", lines),
    ] {
        let name = request::name(change.code).unwrap();
        assert_eq!(ask(&tool, &ns.addr, change).await.code, response::SUCCESS, "{name}");
        let note = notes.recv().await.unwrap();
        assert_eq!(note.code, request::NOTE_CHANGE);
        let field = |name| note.ext_fields.get(name).unwrap();
        assert_eq!((field("request"), field("user")), (name, ""));
        assert_eq!(field("resource"), format!("NameServer:{} {resource}", ns.addr));
        assert_eq!((field("before"), field("after")), (before, after), "{name}");
    }
    assert_eq!(ask(&tool, &ns.addr, delete).await.code, response::SUCCESS);
    assert!(notes.try_recv().is_err(), "the topic was gone before");
}

#[tokio::test]
async fn a_name_server_without_leader_heartbeats_disconnects_ordinary_clients() {
    use raftmq_protocol::liveness::{IS_CUT_OFF, NAME_SERVERS};
    let (ns, broker, stock) = (start("").await, client(), client());
    let leader = registration("10.0.0.1:1", 0, 3, &["T"]).with_ext(NAME_SERVERS, 3);
    ask(&broker, &ns.addr, leader.clone()).await;
    let mut closed = stock.subscribe_closed();
    ask(&stock, &ns.addr, route_of("T")).await;
    tokio::time::timeout(TIMEOUT, closed.recv()).await.unwrap().unwrap();
    assert!(stock.invoke(&ns.addr, route_of("T"), TIMEOUT).await.is_err());
    let of_tool = route_of("T").with_ext(raftmq_protocol::alias::WITHOUT, true);
    assert_eq!(ask(&client(), &ns.addr, of_tool).await.ext_fields.get(IS_CUT_OFF), Some("true"));

    let mut heartbeat = leader.with_body("");
    heartbeat.code = request::BROKER_HEARTBEAT;
    ask(&broker, &ns.addr, heartbeat).await;
    assert_eq!(ask(&stock, &ns.addr, route_of("T")).await.code, response::SUCCESS);
}

/// The registration of a raftmq group's leader that has the topic `T`.
fn leader_of(group: &str) -> RemotingCommand {
    registration(&format!("{group}:1"), 0, 1, &["T", SCHEDULE_TOPIC])
        .with_ext("brokerName", group)
        .with_ext(HISTORY, History::founded(1).encode())
}

async fn absent_groups(ns: &Fixture) -> Vec<(String, bool)> {
    let info =
        RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO).with_ext(ABSENT_GROUPS, true);
    let answer = ask(&client(), &ns.addr, info).await;
    let listed: Vec<AbsentGroup> =
        serde_json::from_str(answer.ext_fields.get(ABSENT_GROUPS).unwrap()).unwrap();
    assert!(listed.iter().all(|it| it.cluster == "c"), "{listed:?}");
    listed.iter().map(|it| (it.broker_name.clone(), it.is_decommissioned())).collect()
}

#[tokio::test]
async fn after_a_restart_routes_wait_for_every_known_group_that_was_not_closed_and_stopped() {
    let (ns, broker) = (start("").await, client());
    for group in ["closed", "gone", "open", "stopped", "unused"] {
        ask(&broker, &ns.addr, leader_of(group)).await;
    }
    for (code, group) in [
        (request::WIPE_WRITE_PERM_OF_BROKER, "closed"),
        (request::WIPE_WRITE_PERM_OF_BROKER, "gone"),
        (request::UNREGISTER_BROKER, "gone"),
        (request::UNREGISTER_BROKER, "stopped"),
        (request::UNREGISTER_BROKER, "unused"),
        // This request is answered after the file is written.
        (request::FORGET_HISTORY, "unused"),
    ] {
        let command = RemotingCommand { code, ..leader_of(group) };
        assert_eq!(ask(&broker, &ns.addr, command).await.code, response::SUCCESS);
    }
    assert_eq!(absent_groups(&ns).await, [("gone".into(), true), ("stopped".into(), false)]);
    ns.server.shutdown().await;

    let ns = start_in(ns.directory, "routeGraceMillis=60000\nrouteSettleMillis=60000").await;
    for group in ["closed", "open", "stopped"] {
        assert_eq!(ask(&broker, &ns.addr, route_of("T")).await.code, response::SYSTEM_ERROR);
        ask(&broker, &ns.addr, leader_of(group)).await;
    }
    let route = TopicRouteData::decode(&ask(&broker, &ns.addr, route_of("T")).await.body).unwrap();
    assert_eq!(route.queue_datas.len(), 3);
    assert_eq!(absent_groups(&ns).await, [("gone".into(), true)]);
}
