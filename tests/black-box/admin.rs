//! The admin commands on one real cluster: what one command changes, another command shows.

use std::time::Duration;

use crate::support::cluster::{BROKER_NAME, Cluster};
use crate::support::nodes::Nodes;
use crate::support::{admin, poll};
use raftmq_client::{
    Client, ClientOptions, LitePullConsumer, LitePullOptions, Producer, ProducerOptions,
};
use serde_json::Value;

const TOPIC: &str = "AdminTopic";
const GROUP: &str = "AdminGroup";
const LIMIT: Duration = Duration::from_secs(60);

/// Runs a command that prints JSON. `flag` is the option that asks for it.
fn json(cluster: &Cluster, flag: &str, arguments: &[&str]) -> Value {
    let printed = cluster.admin(&[arguments, &[flag, "json"]].concat());
    serde_json::from_str(&printed)
        .unwrap_or_else(|error| panic!("{arguments:?}: {error}\n{printed}"))
}

/// The words of the first printed line that begins with `first`.
fn row(printed: &str, first: &str) -> Vec<String> {
    let mut lines = printed.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let found = lines.find(|words| words.first().is_some_and(|word| *word == first));
    let found = found.unwrap_or_else(|| panic!("no line begins with {first}:\n{printed}"));
    found.into_iter().map(str::to_owned).collect()
}

/// Runs a command that must fail, and returns its error.
fn refused(cluster: &Cluster, arguments: &[&str]) -> String {
    let answer = cluster.ask_admin(arguments);
    assert_eq!(answer.code, 1, "{arguments:?}: {answer:?}");
    answer.problem
}

fn start() -> Cluster {
    let cluster = Cluster::start();
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", TOPIC, "-r", "2", "-w", "2"]);
    poll::until("the topic has a route", LIMIT, || {
        cluster.admin(&["topicList"]).lines().any(|topic| topic == TOPIC).then_some(())
    });
    cluster
}

/// Sends a message with the command and returns the message id.
fn send(cluster: &Cluster, queue: &str, body: &str) -> String {
    let arguments = [
        "sendMessage",
        "-t",
        TOPIC,
        "-p",
        body,
        "-k",
        body,
        "-c",
        "TagA",
        "-b",
        BROKER_NAME,
        "-i",
        queue,
    ];
    let sent = row(&cluster.admin(&arguments), BROKER_NAME);
    assert_eq!(sent[1..3], [queue, "SEND_OK"]);
    sent[3].clone()
}

#[test]
fn admin_finds_a_sent_message_by_key_id_and_offset() {
    let cluster = start();
    let id = send(&cluster, "1", "hello");
    assert_eq!(cluster.admin(&["topicClusterList", "-t", TOPIC]), "RaftCluster\n");
    let by_key = cluster.admin(&["queryMsgByKey", "-t", TOPIC, "-k", "hello"]);
    assert_eq!(by_key.lines().next().unwrap().split_whitespace().last(), Some("#Offset"));
    assert_eq!(row(&by_key, &id), [&*id, "1", "0"]);
    let by_id = json(&cluster, "-o", &["queryMsgByUniqueKey", "-t", TOPIC, "-i", &id]);
    assert_eq!((&by_id[0]["body"], &by_id[0]["queueId"]), (&"hello".into(), &1.into()));
    let place = ["queryMsgByOffset", "-t", TOPIC, "-b", BROKER_NAME, "-i", "1", "-o"];
    let by_place = cluster.admin(&[&place[..], &["0"]].concat());
    assert_eq!(row(&by_place, "Tags:"), ["Tags:", "[TagA]"]);
    assert_eq!(json(&cluster, "--output", &[&place[..], &["0"]].concat())["msgId"], *id);
    assert!(
        refused(&cluster, &[&place[..], &["7"]].concat()).contains("has no message at this offset")
    );
    assert!(
        refused(&cluster, &["queryMsgByUniqueKey", "-t", TOPIC, "-i", "no"])
            .contains("no message no")
    );
    let stats = poll::until("it is counted", LIMIT, || {
        let stats = cluster.admin(&["statsAll", "-t", TOPIC]);
        (row(&stats, TOPIC)[1..] != ["0", "0.00", "0", "NO_CONSUMER"]).then_some(stats)
    });
    let counted = row(&stats, TOPIC);
    assert_eq!((&*counted[3], &*counted[4]), ("1", "NO_CONSUMER"), "{stats}");
}

#[test]
fn query_msg_by_id_finds_a_message_whose_id_has_the_address_of_a_member_that_is_gone() {
    let mut cluster = start();
    let leader = cluster.await_leader(None).0;
    let mut wire = cluster.connect(leader);
    wire.request_send(TOPIC, 0, b"kept").unwrap();
    let id = wire.receive().unwrap().ext["msgId"].clone();
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    assert_eq!(json(&cluster, "-o", &["queryMsgById", "-i", &id])["body"], "kept");
}

#[test]
fn query_msg_by_id_shows_several_messages_and_can_resend() {
    let cluster = start();
    let ids = ["a", "b"].map(|body| send(&cluster, "0", body));
    let both = ids.join(", ");
    let by_id = ["queryMsgById", "-t", TOPIC, "-i"];
    let shown = json(&cluster, "-o", &[&by_id[..], &[&both]].concat());
    assert_eq!((&shown[0]["body"], &shown[1]["body"]), (&"a".into(), &"b".into()));
    // An unknown id does not keep the other message from being shown.
    let partly = cluster.ask_admin(&[&by_id[..], &[&format!("none,{},no", ids[1])]].concat());
    assert_eq!(partly.code, 1, "{partly:?}");
    assert_eq!(row(&partly.printed, "Keys:"), ["Keys:", "[b]"]);
    assert_eq!(partly.problem.matches("no message no").count(), 2, "{}", partly.problem);
    let again = ["-s", "true", "-u", "north"];
    let sent = json(&cluster, "-o", &[&by_id[..], &[&ids[0]], &again].concat());
    for field in ["originalMsgId", "msgId"] {
        assert_eq!(sent[field], *ids[0]);
    }
    let copies = json(&cluster, "-o", &["queryMsgByUniqueKey", "-t", TOPIC, "-i", &ids[0], "-a"]);
    let copies = copies.as_array().unwrap();
    assert_eq!(copies.len(), 2, "{copies:?}");
    for field in ["body", "topic", "msgId"] {
        assert_eq!(copies[0][field], copies[1][field]);
    }
    assert_eq!(copies[1]["properties"]["TAGS"], "TagA");
    assert_ne!(copies[0]["commitLogOffset"], copies[1]["commitLogOffset"]);
    let unsent = cluster.admin(&[&by_id[..], &[&ids[0], "-s", "false"]].concat());
    assert_eq!(row(&unsent, "Tags:"), ["Tags:", "[TagA]"]);
}

#[test]
fn admin_finds_a_trace_only_for_a_message_sent_with_tracing() {
    let cluster = start();
    let send = ["sendMessage", "-t", TOPIC, "-p", "x", "-m"];
    let sent = json(&cluster, "-o", &[&send[..], &["true"]].concat());
    let trace = ["queryMsgTraceById", "-i", sent["msgId"].as_str().unwrap()];
    let shown = json(&cluster, "-o", &trace);
    assert_eq!(shown.as_array().unwrap().len(), 1, "{shown}");
    let row = (&shown[0]["type"], &shown[0]["status"]);
    assert_eq!(row, (&"Pub".into(), &"success".into()));
    let untraced = json(&cluster, "-o", &[&send[..], &["false"]].concat());
    let trace = ["queryMsgTraceById", "-i", untraced["msgId"].as_str().unwrap()];
    assert!(refused(&cluster, &trace).contains("has no trace of it"));
}

#[test]
fn the_topic_route_shows_the_sys_flag_and_order_config_set_by_admin_update_topic() {
    let cluster = start();
    let update = ["updateTopic", "-c", "RaftCluster", "-t", "UnitTopic", "-w", "2"];
    let flags = ["-u", "true", "-s", "true", "-o", "true"];
    let made = json(&cluster, "--output", &[&update[..], &flags].concat());
    assert_eq!(made["topicConfig"]["topicSysFlag"], 3);
    let route = || json(&cluster, "-o", &["topicRoute", "-l", "-t", "UnitTopic"]);
    cluster.admin(&["updateNamesrvConfig", "-k", "orderMessageEnable", "-v", "true"]);
    let routed = poll::until("the topic has a route", LIMIT, || {
        let known = cluster.admin(&["topicList"]).lines().any(|topic| topic == "UnitTopic");
        known.then(route)
    });
    assert_eq!(routed["queueDatas"][0]["topicSysFlag"], 3);
    assert_eq!(routed["orderTopicConf"], format!("{BROKER_NAME}:2"));
}

#[test]
fn admin_creates_resets_clones_and_deletes_consumer_groups() {
    let cluster = start();
    let made = cluster.admin(&[
        "updateSubGroup",
        "-c",
        "RaftCluster",
        "-g",
        GROUP,
        "-r",
        "5",
        "-o",
        "true",
    ]);
    assert!(made.starts_with("create subscription group to 127.0.0.1:"), "{made}");
    assert!(
        made.contains("retryMaxTimes=5") && made.contains("consumeMessageOrderly=true"),
        "{made}"
    );
    for body in ["a", "b", "c"] {
        send(&cluster, "0", body);
    }
    let offsets = |arguments: &[&str]| {
        let moved = json(&cluster, "--output", arguments);
        let of_queues = moved.as_array().unwrap().iter();
        of_queues.map(|queue| queue["offset"].as_i64().unwrap()).collect::<Vec<_>>()
    };
    let reset = ["resetOffsetByTime", "-g", GROUP, "-t", TOPIC, "-s"];
    assert_eq!(offsets(&[&reset[..], &["now"]].concat()), [3, 0]);
    assert_eq!(offsets(&[&reset[..], &["2024-01-01#00:00:00:000"]].concat()), [0, 0]);
    let leader = cluster.address(cluster.await_leader(None).0).to_string();
    assert_eq!(offsets(&[&reset[..], &["0", "-b", &leader, "-q", "0", "-o", "2"]].concat()), [2]);
    assert!(refused(&cluster, &[&reset[..], &["soon"]].concat()).contains("soon is not a time"));
    let skip = cluster.admin(&["skipAccumulatedMessage", "-g", GROUP, "-t", TOPIC]);
    assert_eq!(row(&skip, BROKER_NAME), [BROKER_NAME, "0", "3"]);
    cluster.admin(&["updateSubGroup", "-b", &leader, "-g", "Cloned"]);
    let cloned = cluster.admin(&["cloneGroupOffset", "-s", GROUP, "-d", "Cloned", "-t", TOPIC]);
    assert_eq!(
        cloned,
        format!(
            "clone group offset success. srcGroup[{GROUP}], destGroup=[Cloned], topic[{TOPIC}]\n"
        )
    );
    // With `-f false` a reset never moves a group forwards, so the cloned offset stays.
    let stands =
        offsets(&["resetOffsetByTime", "-g", "Cloned", "-t", TOPIC, "-s", "-1", "-f", "false"]);
    assert_eq!(stands, [3, 0]);
    let deleted =
        cluster.admin(&["deleteSubGroup", "-c", "RaftCluster", "-g", GROUP, "-r", "true"]);
    assert!(
        deleted.contains(&format!(
            "[{GROUP}] from broker [{leader}] in cluster [RaftCluster] success"
        ))
    );
    assert!(refused(&cluster, &[&reset[..], &["now"]].concat()).contains(GROUP));
}

#[test]
fn admin_shows_and_updates_broker_config_and_write_permission() {
    let cluster = start();
    let leader = cluster.address(cluster.await_leader(None).0).to_string();
    let status = cluster.admin(&["brokerStatus", "-b", &leader]);
    assert!(row(&status, "brokerVersionDesc").len() >= 2, "{status}");
    let of_all = json(&cluster, "-o", &["brokerStatus", "-c", "RaftCluster"]);
    assert_eq!(of_all.as_object().unwrap().len(), 3);
    let permission = |address: &str| {
        let config = cluster.admin(&["getBrokerConfig", "-b", address]);
        assert!(config.starts_with(&format!("============{address}============\n")), "{config}");
        row(&config, "brokerPermission")[2].clone()
    };
    assert_eq!(permission(&leader), "6");
    let change = ["updateBrokerConfig", "-b", &leader, "-k", "brokerPermission", "-v"];
    let changed = cluster.admin(&[&change[..], &["4"]].concat());
    assert_eq!(changed, format!("update broker config success, {leader}\n"));
    assert_eq!(permission(&leader), "4");
    assert!(refused(&cluster, &[&change[..], &["9"]].concat()).contains("brokerPermission"));

    let told = |verb: &str| {
        format!(
            "{verb} write perm of broker[{BROKER_NAME}] in name server[{}] OK, ",
            cluster.name_servers()
        )
    };
    let permissions = || {
        json(&cluster, "-o", &["topicRoute", "-l", "-t", TOPIC])["queueDatas"][0]["perm"].as_i64()
    };
    assert!(cluster.admin(&["wipeWritePerm", "-b", BROKER_NAME]).starts_with(&told("wipe")));
    assert_eq!(permissions(), Some(4));
    assert!(cluster.admin(&["addWritePerm", "-b", BROKER_NAME]).starts_with(&told("add")));
    assert_eq!(permissions(), Some(6));
}

#[test]
fn clients_get_the_default_topic_when_automatic_creation_is_switched_on() {
    let cluster = Cluster::start_with("autoCreateTopicEnable=false\n");
    let create =
        ["updateTopic", "-c", "RaftCluster", "-t", TOPIC, "-a", "+cleanup.policy=COMPACTION"];
    poll::until("the group has the feature level", LIMIT, || {
        cluster.ask_admin(&create).success().then_some(())
    });
    let has_route = || cluster.ask_admin(&["topicRoute", "-t", "TBW102"]).success();
    assert!(!has_route());
    cluster.admin(&[
        "updateBrokerConfig",
        "-c",
        "RaftCluster",
        "-k",
        "autoCreateTopicEnable",
        "-v",
        "true",
    ]);
    poll::until("the default topic has a route", LIMIT, || has_route().then_some(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_lists_connected_consumers_and_producers() {
    let cluster = start();
    let options = ClientOptions::new(&cluster.name_servers()).with_instance_name("watched");
    let client = Client::start(options).await.unwrap();
    let consumer =
        LitePullConsumer::start(&client, LitePullOptions::new(GROUP).subscribe(TOPIC, "TagA"))
            .await
            .unwrap();
    let producer = Producer::start(&client, ProducerOptions::new("AdminProducers")).unwrap();
    producer.send(&raftmq_client::Message::new(TOPIC, "x")).await.unwrap();
    let leader = cluster.address(cluster.await_leader(None).0).to_string();
    let consumers = ["consumerConnection", "-g", GROUP, "-b", &leader];
    let shown = poll::until("the consumer is known", LIMIT, || {
        let known = admin::run(&consumers);
        known.success().then_some(known.printed)
    });
    assert!(row(&shown, client.client_id())[1].starts_with("127.0.0.1:"), "{shown}");
    assert_eq!(row(&shown, TOPIC), [TOPIC, "TagA"]);
    assert!(shown.contains("ConsumeType: CONSUME_ACTIVELY\nMessageModel: CLUSTERING\n"), "{shown}");
    let producers = ["producerConnection", "-g", "AdminProducers", "-t", TOPIC];
    assert_eq!(row(&cluster.admin(&producers), "0001")[1], client.client_id());
    consumer.shutdown().await;
    let gone = ["producerConnection", "-g", "NoSuchProducers", "-t", TOPIC];
    assert!(refused(&cluster, &gone).contains("has no connected member"));
    assert!(refused(&cluster, &consumers).contains("has no connected member"));
}

/// mqadmin cannot be compared here: its command never ends, counts one message less for each queue, or prints
/// nothing.
#[test]
fn admin_measures_send_latency_and_consumes_the_requested_messages() {
    let cluster = start();
    let timed = cluster.admin(&["clusterRT", "-a", "5", "-s", "16"]);
    let of_group = timed.lines().nth(1).unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(
        (&of_group[..2], &of_group[3..]),
        (&["RaftCluster", BROKER_NAME][..], &["5", "0"][..])
    );
    let log = cluster.admin(&["clusterRT", "-a", "2", "-p", "true", "-m", "room"]);
    assert!(log.contains(&format!("|room|RaftCluster|{BROKER_NAME}|")), "{log}");
    let shown = json(&cluster, "-o", &["clusterRT", "-a", "2", "-c", "RaftCluster"]);
    assert_eq!(shown[0]["successCount"], 2);
    assert!(refused(&cluster, &["clusterRT", "-c", "NoSuchCluster"]).contains("NoSuchCluster"));
    let shown = json(&cluster, "-o", &["sendMsgStatus", "-b", BROKER_NAME, "-c", "2"]);
    assert_eq!(shown.as_array().unwrap().len(), 2);

    for number in 0..5 {
        send(&cluster, "1", &format!("body {number}"));
    }
    let consume = |words: &[&str]| {
        let printed = cluster.admin(&[&["consumeMessage", "-t", TOPIC], words].concat());
        printed
            .lines()
            .filter(|line| line.starts_with("MSGID: "))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert_eq!(consume(&[]).len(), 5);
    assert_eq!(consume(&["-c", "3"]).len(), 3);
    let of_queue = consume(&["-b", BROKER_NAME, "-i", "1", "-o", "3"]);
    assert_eq!(of_queue.len(), 2);
    assert!(of_queue[0].ends_with("BODY: body 3"), "{of_queue:?}");
    assert!(consume(&["-s", "now"]).is_empty() && consume(&["-e", "1"]).is_empty());
    refused(&cluster, &["consumeMessage", "-t", TOPIC, "-b", BROKER_NAME, "-i", "9"]);
}

#[test]
fn exported_metadata_can_be_imported_into_another_cluster() {
    let (from, to) = (start(), Cluster::start());
    let attributes = ["updateTopic", "-c", "RaftCluster", "-t", "Fifo", "-a", "+message.type=FIFO"];
    from.admin(&attributes);
    from.admin(&["updateSubGroup", "-c", "RaftCluster", "-g", GROUP, "-r", "3"]);
    let directory = from.directory().join("export");
    let export = ["exportMetadata", "-c", "RaftCluster", "-f", directory.to_str().unwrap()];
    from.admin(&export);
    let exported = std::fs::read_to_string(directory.join("metadata.json")).unwrap();
    let exported: Value = serde_json::from_str(&exported).unwrap();
    let metadata = directory.join("metadata.json");
    for command in ["updateTopicList", "updateSubGroupList"] {
        to.admin(&[command, "-c", "RaftCluster", "-f", metadata.to_str().unwrap()]);
    }
    let place = to.directory().join("export");
    let address = to.address(to.await_leader(None).0).to_string();
    to.admin(&["exportMetadata", "-b", &address, "-f", place.to_str().unwrap()]);
    let taken = std::fs::read_to_string(place.join("metadata.json")).unwrap();
    let taken: Value = serde_json::from_str(&taken).unwrap();
    assert_eq!(taken["topicConfigTable"], exported["topicConfigTable"]);
    assert_eq!(taken["topicConfigTable"]["Fifo"]["attributes"]["message.type"], "FIFO");
    assert_eq!(taken["subscriptionGroupTable"][GROUP]["retryMaxTimes"], 3);
    let delete = ["deleteTopic", "-c", "RaftCluster", "-t", "Fifo"];
    assert!(
        json(&to, "-o", &delete)["brokers"].as_array().unwrap().contains(&address.clone().into())
    );
    let no_list = ["updateTopicList", "-b", &address, "-f", "/no/such/file"];
    assert!(refused(&to, &no_list).contains("/no/such/file"));
    let broken = place.join("broken.json");
    std::fs::write(&broken, "{}").unwrap();
    let broken = ["updateTopicList", "-b", &address, "-f", broken.to_str().unwrap()];
    assert!(refused(&to, &broken).contains("does not hold the expected list"));
}

#[test]
fn metadata_export_and_import_preserve_queue_counts_across_broker_groups() {
    let nodes = Nodes::start_with("");
    let ask = |words: &[&str]| {
        let answer = nodes.admin(words);
        assert!(answer.success(), "{words:?}: {answer:?}");
    };
    nodes.create_topic("Everywhere", "4");
    let one = nodes.leader_addresses().remove(1);
    ask(&["updateTopic", "-b", &one, "-t", "InOneGroup", "-r", "3", "-w", "2"]);
    ask(&["updateSubGroup", "-c", "RaftCluster", "-g", GROUP]);
    let export = |name: &str| {
        let place = nodes.directory().join(name);
        ask(&["exportMetadata", "-c", "RaftCluster", "-f", place.to_str().unwrap()]);
        let file = place.join("metadata.json");
        let mut exported: Value =
            serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
        exported.as_object_mut().unwrap().remove("exportTime");
        (file.to_str().unwrap().to_owned(), exported)
    };
    let (file, before) = export("before");
    let topics = &before["topicConfigTable"];
    assert_eq!(topics["Everywhere"]["readQueueNums"], 12, "those of three groups");
    assert_eq!(topics["InOneGroup"]["writeQueueNums"], 2);
    for command in ["updateTopicList", "updateSubGroupList"] {
        ask(&[command, "-c", "RaftCluster", "-f", &file]);
    }
    assert_eq!(export("after").1, before);
}

#[test]
fn transfer_leader_explains_when_the_target_is_already_leader_unknown_or_down() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let transfer = |to: usize| {
        let member = format!("n{to}");
        cluster.ask_admin(&["transferLeader", "-g", BROKER_NAME, "-m", &member])
    };
    let told = transfer(leader);
    let already = format!("n{leader} leads {BROKER_NAME} already, nothing is changed.\n");
    assert_eq!((told.code, told.printed), (0, already));
    let unknown = transfer(7);
    assert!(unknown.code == 1 && unknown.problem.contains("no member n7"), "{unknown:?}");
    let dead = (leader + 1) % 3;
    cluster.kill(dead);
    let why = format!("n{dead} is not connected to the leader");
    poll::until("the leader noticed", LIMIT, || {
        let member = format!("n{dead}");
        let told = cluster.ask_admin(&["transferLeader", "-g", BROKER_NAME, "-m", &member]);
        told.problem.contains(&why).then_some(())
    });
}
