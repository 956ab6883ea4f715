//! Authorization bypasses that random requests cannot reach, because they need a fault, a second cluster or a second
//! party.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use raftmq_model::accounts::Marker;
use raftmq_model::{Frame, Proto};
use raftmq_protocol::code::{request, response};
use serde_json::json;

use super::link::{CLIENT_ADDRESS, GRPC_OK, Grpc, LIMIT, Remoting, Signer};
use super::site::{GROUP, OPERATOR, Site};
use super::tenants::{position, producer_settings, properties, sending};
use crate::support::accounts::SETTINGS;
use crate::support::poll;

pub const ANN: Signer<'static> = Signer(Some(("ann", "ann-secret")));
pub const ROOT: Signer<'static> = Signer(Some(OPERATOR));
pub const GRPC_UNAUTHORIZED: i64 = 40_100;
const GRPC_FORBIDDEN: i64 = 40_300;

/// A group with the topics `Pay` and `News`, and the user `ann` with these rules.
pub fn site(members: usize, rules: &[&str]) -> Site {
    let site = Site::with_group(members, SETTINGS);
    site.order("createUser -c RaftCluster -u ann -p ann-secret");
    for topic in ["Pay", "News"] {
        site.order(&format!(
            "updateTopic -c RaftCluster -t {topic} -r 1 -w 1 -a +message.type=MIXED"
        ));
    }
    for rule in rules {
        site.order(&format!("createAcl -c RaftCluster -s User:ann -d Allow {rule}"));
    }
    site
}

fn pull(server: &mut Remoting, signer: Signer<'_>, topic: &str) -> Frame {
    let fields = json!({
        "consumerGroup": "g", "topic": topic, "queueId": 0, "queueOffset": 0, "maxMsgNums": 32, "sysFlag": 4,
    });
    server.call(signer, request::PULL_MESSAGE, fields, b"")
}

pub fn grpc_send(front: &mut Grpc, signer: Signer<'_>, client: &str) -> i64 {
    let message =
        Proto::new().with(1, Proto::named("Pay")).with(3, Proto::new().with_text(3, "id"));
    front
        .call(signer, client, "SendMessage", &Proto::new().with(1, message.with_text(4, "x")).0)
        .code()
}

#[test]
fn an_isolated_follower_rejects_pulls_once_its_acls_may_be_stale() {
    let mut site = site(3, &["-r Topic:Pay,Group:g -a Sub,Get", "-r Cluster:RaftCluster -a Get"]);
    site.order("sendMessage -t Pay -p secret");
    let mut follower = Remoting::to(site.broker(2));
    poll::until("the follower serves ann", LIMIT, || {
        (pull(&mut follower, ANN, "Pay").code == 0).then_some(())
    });
    // That pull may have been forwarded. This response shows that the follower has the consumer group locally.
    assert_eq!(
        follower.call(ANN, request::GET_SUBSCRIPTIONGROUP_CONFIG, json!({"group": "g"}), b"").code,
        0
    );
    site.order(&format!("raftStatus -b {}", site.broker(2)));
    // The name server and the members 0 and 1 come first.
    site.processes[1..3].iter_mut().for_each(|member| member.pause());
    let cut_at = Instant::now();
    let (refusal, asked_at) = poll::until("the follower refuses", LIMIT, || {
        let (asked_at, answer) = (Instant::now(), pull(&mut follower, ANN, "Pay"));
        (answer.code != 0).then_some((answer, asked_at))
    });
    assert!(asked_at - cut_at < Duration::from_secs(20), "{:?}", asked_at - cut_at);
    assert!(refusal.remark.contains("accounts may be old"), "{refusal:?}");
    assert_eq!(
        follower.call(ANN, request::RAFT_STATUS, json!({}), b"").code,
        0,
        "operators still see it"
    );
    site.processes[1..3].iter_mut().for_each(|member| member.resume());
    poll::until("it serves again", LIMIT, || {
        (pull(&mut follower, ANN, "Pay").code == 0).then_some(())
    });
}

#[test]
fn name_server_and_proxy_do_not_trust_a_super_user_created_on_a_broker_with_auth_off() {
    let mut site = site(1, &[]);
    let open = SETTINGS.replace("Enabled=true", "Enabled=false");
    site.start_member(
        1,
        [1],
        &format!(
            "{open}brokerClusterName=Test\nbrokerName=a\ndLegerGroup=a\npreferredLeaderId=n1\n"
        ),
    );
    site.await_role(1, "Leader");
    poll::until("the open group takes a user", LIMIT, || {
        site.admin("createUser -c Test -u king -p king-secret -t Super").success().then_some(())
    });
    site.order("updateTopic -c Test -t Trial");
    site.start_proxy(SETTINGS);
    let (king, mut name_server) =
        (Signer::of(("king", "king-secret")), Remoting::to(site.name_server()));
    let mut ask = |code, fields| name_server.call(king, code, fields, b"").code;
    for code in [request::FORGET_HISTORY, request::ANNOUNCE_HISTORY] {
        let fields = json!({"brokerName": GROUP, "raftHistory": "1:recovered:1:2"});
        assert_eq!(ask(code, fields), response::NO_PERMISSION);
    }
    assert_eq!(
        ask(request::WIPE_WRITE_PERM_OF_BROKER, json!({"brokerName": GROUP})),
        response::NO_PERMISSION
    );
    assert_eq!(
        ask(request::PUT_KV_CONFIG, json!({"namespace": "n", "key": "k", "value": "v"})),
        response::NO_PERMISSION
    );
    assert_eq!(
        ask(request::GET_ROUTEINFO_BY_TOPIC, json!({"topic": "Pay"})),
        response::NO_PERMISSION
    );
    assert_eq!(
        ask(request::GET_ROUTEINFO_BY_TOPIC, json!({"topic": "Trial"})),
        0,
        "its own topics are open"
    );
    assert_eq!(grpc_send(&mut Grpc::to(site.proxy()), king, "c"), GRPC_UNAUTHORIZED);
}

#[test]
fn grpc_authorizes_by_signature_and_source_address() {
    let site = site(1, &[&format!("-r Topic:Pay -a Pub -i {CLIENT_ADDRESS}")]);
    let mut front = Grpc::to(site.grpc(0));
    assert_eq!(grpc_send(&mut front, ANN, "c"), GRPC_OK);
    let mut elsewhere = Grpc::from(Ipv4Addr::new(127, 0, 0, 3), site.grpc(0));
    assert_eq!(grpc_send(&mut elsewhere, ANN, "c"), GRPC_FORBIDDEN);
    assert_eq!(grpc_send(&mut front, ROOT, "c"), GRPC_FORBIDDEN, "the client's id is ann's");
    for method in ["Heartbeat", "NotifyClientTermination", "ReceiveMessage"] {
        assert_eq!(
            front.call(Signer::NOBODY, "c", method, b"").code(),
            GRPC_UNAUTHORIZED,
            "{method}"
        );
    }
}

#[test]
fn a_producer_with_a_revoked_acl_gets_no_transaction_checks() {
    let site = site(1, &["-r Topic:Pay -a Pub"]);
    let (mut broker, mut producer) = (Remoting::to(site.broker(0)), Remoting::to(site.broker(0)));
    let heartbeat = json!({"clientID": "c", "producerDataSet": [{"groupName": "Pay"}]}).to_string();
    assert_eq!(producer.call(ANN, request::HEART_BEAT, json!({}), heartbeat.as_bytes()).code, 0);
    site.order("deleteAcl -c RaftCluster -s User:ann");
    let marker = Marker::Half("Pay".into());
    let half = sending("Pay", &properties(&[("TRAN_MSG", "true"), ("PGROUP", "Pay")]));
    assert_eq!(broker.call(ROOT, request::SEND_MESSAGE_V2, half, marker.text().as_bytes()).code, 0);

    // The checks go to the producers in turn, so after three of them each producer has had its turn.
    let mut front = Grpc::to(site.grpc(0));
    let mut stream = front.call(ROOT, "other", "Telemetry", &producer_settings("Pay").0);
    front.read(&mut stream, LIMIT, |heard| Marker::all_in(heard).len() >= 3);
    assert!(Marker::all_in(&stream.heard).len() >= 3);
    producer.call(ANN, request::GET_BROKER_CLUSTER_INFO, json!({}), b"");
    assert_eq!(Marker::all_in(&producer.heard), []);
}

#[test]
fn consume_message_directly_enforces_the_consumers_acl_and_leaks_no_admin_signature() {
    let site = site(1, &["-r Topic:News,Group:g -a Sub"]);
    let (mut operator, mut consumer) = (Remoting::to(site.broker(0)), Remoting::to(site.broker(0)));
    let heartbeat = json!({"clientID": "c", "consumerDataSet": [{"groupName": "g"}]}).to_string();
    assert_eq!(consumer.call(ANN, request::HEART_BEAT, json!({}), heartbeat.as_bytes()).code, 0);
    let mut directly = |topic: &str| {
        let sent =
            operator.call(ROOT, request::SEND_MESSAGE_V2, sending(topic, ""), topic.as_bytes());
        let fields = json!({"consumerGroup": "g", "msgId": sent.fields["msgId"]});
        operator.call(ROOT, request::CONSUME_MESSAGE_DIRECTLY, fields, b"").code
    };
    assert_eq!(directly("Pay"), response::NO_PERMISSION);
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(directly("News"), 0));
        while !String::from_utf8_lossy(&consumer.heard).contains("msgId") {
            consumer.read();
        }
    });
    let heard = String::from_utf8_lossy(&consumer.heard);
    assert!(!heard.contains("Signature") && !heard.contains(OPERATOR.0), "{heard}");
}

#[test]
fn a_stale_retry_topic_property_does_not_make_the_acl_deny_a_consumer_retry() {
    let site = site(1, &["-r Topic:News,Group:g -a Sub"]);
    let mut broker = Remoting::to(site.broker(0));
    let sent_on = sending("News", &properties(&[("RETRY_TOPIC", "Pay")]));
    let sent = broker.call(ROOT, request::SEND_MESSAGE_V2, sent_on, b"again");
    let back = json!({"group": "g", "offset": position(&sent.fields["msgId"]), "delayLevel": 1});
    assert_eq!(broker.call(ANN, request::CONSUMER_SEND_MSG_BACK, back, b"").code, 0);
    poll::until("the copy comes", LIMIT, || {
        let answer = pull(&mut broker, ANN, "%RETRY%g");
        assert_ne!(answer.code, response::NO_PERMISSION, "{answer:?}");
        (answer.code == 0).then_some(())
    });
}

#[test]
fn control_characters_of_a_message_do_not_reach_the_terminal() {
    let site = site(1, &[]);
    let text = "a\u{1b}[2J\u{9b}\r\u{202e}";
    let fields = sending("Pay", &properties(&[("KEYS", "k"), ("TAGS", text), (text, text)]));
    let sent =
        Remoting::to(site.broker(0)).call(ROOT, request::SEND_MESSAGE_V2, fields, text.as_bytes());
    for command in [
        "printMsg -t Pay".to_owned(),
        "printMsg -t Pay -o json".to_owned(),
        format!("printMsgByQueue -t Pay -a {GROUP} -i 0 -p true -d true -f true"),
        format!("queryMsgById -i {}", sent.fields["msgId"]),
        "consumeMessage -t Pay".to_owned(),
    ] {
        let printed = site.order(&command);
        assert!(printed.contains("a\\u001b[2J\\u009b"), "{command}: {printed}");
        assert!(
            !printed.contains(['\u{1b}', '\u{9b}', '\r', '\u{202e}']),
            "{command}: {printed:?}"
        );
    }
}

/// Marking an input as processed suppresses its real output, so it requires permission to consume the input in that
/// group.
#[test]
fn an_exactly_once_send_requires_consume_permission_on_its_source_message() {
    let site = site(1, &["-r Topic:News,Group:g -a Pub,Sub"]);
    ["g", "other"]
        .iter()
        .for_each(|group| drop(site.order(&format!("updateSubGroup -c RaftCluster -g {group}"))));
    site.order("updateTopic -c RaftCluster -t %RETRY%g -r 1 -w 1");
    let mut broker = Remoting::to(site.broker(0));
    let mut send = |signer, topic: &str, pairs: &[(&str, &str)]| {
        broker.call(signer, request::SEND_MESSAGE_V2, sending(topic, &properties(pairs)), b"body")
    };
    let named = |group: &str, sent: &Frame| {
        format!(
            "{group}:{GROUP}:{}:{}",
            position(&sent.fields["msgId"]),
            sent.fields["transactionId"]
        )
    };
    let (pay, news) = (send(ROOT, "Pay", &[]), send(ROOT, "News", &[]));
    let place = format!("Pay:0:0:{}:{GROUP}", position(&pay.fields["msgId"]));
    let forged = send(ANN, "%RETRY%g", &[("RAFTMQ_FIRST_PLACE", &place), ("RETRY_TOPIC", "News")]);
    assert_eq!(forged.code, 0, "{forged:?}");
    for name in [named("other", &news), named("g", &pay), named("g", &forged)] {
        let refused = send(ANN, "News", &[("RAFTMQ_OUTPUT_OF", &name)]);
        assert_eq!(refused.code, response::NO_PERMISSION, "{name}: {refused:?}");
    }
    for (signer, name) in
        [(ANN, named("g", &news)), (ROOT, named("other", &news)), (ROOT, named("g", &pay))]
    {
        let stored = send(signer, "News", &[("RAFTMQ_OUTPUT_OF", &name)]);
        assert!(stored.code == 0 && stored.fields["queueOffset"] != "-1", "{name}: {stored:?}");
    }
}
