//! A consumer that waits gets no message that is sent after its user has lost its rights.

use raftmq_model::accounts::Marker;
use raftmq_model::amqp::{self, DURABLE};
use raftmq_model::mqtt::{self, Connect};
use raftmq_model::{Frame, Proto};
use raftmq_protocol::code::{request, response};
use serde_json::{Value, json};

use super::link::{Grpc, LIMIT, Remoting, Signer};
use super::paths::{ANN, ROOT, site};
use super::site::{GROUP, Site};
use super::tenants::{properties, sending};
use crate::support::gateways::{amqp_at, mqtt_at};
use crate::support::poll;

/// The longest time for which a broker holds a request.
const HOLD_MS: i64 = 20_000;

/// The commands that prepare the user `@`, and the one that revokes its rights.
const REVOCATIONS: [(&[&str], &str); 7] = [
    (&[ALLOW], "createAcl -s User:@ -r Topic:@,Topic:@Lite -a Sub -d Deny"),
    (&[ALLOW], "deleteUser -u @"),
    (&[ALLOW], "updateUser -u @ -s disable"),
    (&["updateUser -u @ -t Super"], "updateUser -u @ -t Normal"),
    (&[ALLOW], "updateUser -u @ -p new"),
    (&[ROTATE, ALLOW], "updateUser -u @ --dropOldPassword"),
    (&[ROTATE, ALLOW], "updateUser -u @ -p new --keepOldPassword 1ms"),
];
const ALLOW: &str = "createAcl -s User:@ -r Topic:*,Group:* -a Sub,Get -d Allow";
const ROTATE: &str = "updateUser -u @ -p new --keepOldPassword 1h";

/// The fields of every kind of request that waits. The consumer group has the topic's name.
fn waiting_for(topic: &str) -> Value {
    json!({
        "consumerGroup": topic, "topic": topic, "queueId": 0, "queueOffset": 0, "sysFlag": 6, "subscription": "*",
        "suspendTimeoutMillis": HOLD_MS, "maxMsgNums": 1, "maxMsgNum": 1, "invisibleTime": 3_600_000,
        "pollTime": HOLD_MS, "bornTime": 0, "initMode": 0, "clientId": topic,
    })
}

fn send(site: &Site, topic: &str, pairs: &[(&str, &str)]) {
    let (fields, body) =
        (sending(topic, &properties(pairs)), Marker::Message(topic.to_owned()).text());
    let sent =
        Remoting::to(site.broker(0)).call(ROOT, request::SEND_MESSAGE_V2, fields, body.as_bytes());
    assert_eq!(sent.code, 0, "{sent:?}");
}

/// Sends a request, and returns its connection when the member has admitted it.
fn begin(site: &Site, machine: usize, signer: Signer<'_>, code: i32, topic: &str) -> Remoting {
    let mut server = Remoting::to(site.broker(machine));
    // This shows that the member has the user's rights and the group.
    let look = |server: &mut Remoting| {
        server.call(signer, request::GET_SUBSCRIPTIONGROUP_CONFIG, json!({"group": topic}), b"")
    };
    poll::until("the member admits the user", LIMIT, || {
        (look(&mut server).code == 0).then_some(())
    });
    server.tell(signer, code, waiting_for(topic), b"");
    let next = look(&mut server);
    assert_eq!(next.code, 0, "{next:?}");
    server
}

fn await_pops(site: &Site, topic: &str, count: usize) {
    let mut leader = Remoting::to(site.broker(0));
    poll::until("the pops wait", LIMIT, || {
        let of_queue = |queue: i32| {
            let fields = json!({"consumerGroup": topic, "topic": topic, "queueId": queue});
            leader.call(ROOT, request::POLLING_INFO, fields, b"").fields["pollingNum"]
                .parse::<usize>()
                .unwrap()
        };
        ([0, -1].map(of_queue).iter().sum::<usize>() == count).then_some(())
    });
}

fn revoke_while_waiting(site: &Site, user: &str, (preparations, revocation): (&[&str], &str)) {
    let order = |line: &str| site.order(&format!("{} -c RaftCluster", line.replace('@', user)));
    for line in [
        "updateTopic -t @ -r 1 -w 1",
        "updateTopic -t @Lite -r 1 -w 1 -a +message.type=LITE",
        "updateSubGroup -g @",
        "updateSubGroup -g @Lite",
        "createUser -u @ -p old",
    ]
    .iter()
    .chain(preparations)
    {
        order(line);
    }
    let (signer, lite) = (Signer::of((user, "old")), &format!("{user}Lite"));
    let subscription = json!({"subscriptionSet": [{
        "action": "COMPLETE_ADD", "clientId": lite, "group": lite, "topic": lite, "liteTopicSet": ["x"],
    }]});
    let mut leader = Remoting::to(site.broker(0));
    let subscription = subscription.to_string();
    assert_eq!(
        leader
            .call(signer, request::LITE_SUBSCRIPTION_CTL, json!({}), subscription.as_bytes())
            .code,
        0
    );
    let mut waiting = vec![begin(site, 0, signer, request::POP_LITE_MESSAGE, lite)];
    for code in [request::PULL_MESSAGE, request::NOTIFICATION, request::POP_MESSAGE] {
        waiting.extend([0, 1].map(|machine| begin(site, machine, signer, code, user)));
    }
    let queue = Proto::new().with(1, Proto::named(user)).with(4, Proto::new().with_text(1, GROUP));
    let receive = Proto::new().with(1, Proto::named(user)).with(2, queue).with_number(4, 1);
    let receive = receive.with(5, Proto::time(3_600_000)).with(7, Proto::time(HOLD_MS));
    let mut front = Grpc::to(site.grpc(1));
    let mut call = front.open(signer, user, "ReceiveMessage", &receive.0);
    std::thread::scope(|scope| {
        scope.spawn(|| front.read(&mut call, LIMIT, |heard| !heard.is_empty()));
        await_pops(site, user, 3);
        let mut colleague = begin(site, 0, ROOT, request::POP_MESSAGE, user);
        await_pops(site, user, 4);

        order(revocation);
        send(site, user, &[]);
        send(site, lite, &[("__LITE_TOPIC", "x")]);
        for (at, server) in waiting.iter_mut().enumerate() {
            let Frame { code, remark, .. } = server.answer();
            assert_eq!(code, response::NO_PERMISSION, "request {at} after {revocation}: {remark}");
        }
        // The refused pops have left the message visible.
        assert_eq!(Marker::all_in(&colleague.answer().body).len(), 1, "{revocation}");
    });
    assert!((40_100..40_400).contains(&call.code()), "{revocation}: {}", call.code());
    let popped = leader.call(ROOT, request::POP_LITE_MESSAGE, waiting_for(lite), b"");
    assert_eq!((popped.code, &*popped.fields["orderCountInfo"]), (0, "0"), "{revocation}");
}

#[test]
fn no_waiting_request_gets_a_message_that_is_sent_after_a_revocation() {
    let site = site(3, &[]);
    for (number, revocation) in REVOCATIONS.into_iter().enumerate() {
        revoke_while_waiting(&site, &format!("u{number}"), revocation);
    }
}

#[test]
fn deliveries_stop_when_an_old_password_expires_without_any_change() {
    let site = site(1, &["-r Topic:*,Group:* -a Sub,Get"]);
    site.order("updateSubGroup -c RaftCluster -g Pay");
    let mut device = mqtt_at(site.mqtt(0), Connect { user: ANN.0, ..Connect::default() });
    device.ask(&mqtt::subscribe("Pay", 0));
    let mut application = amqp_at(site.amqp(0), ANN.0.unwrap());
    for frames in [
        amqp::declare_queue("q", DURABLE, &[]),
        amqp::bind("q", "amq.topic", "Pay"),
        amqp::consume("q"),
    ] {
        std::assert_matches!(
            application.ask(&frames),
            Some(amqp::Event::Declared(_) | amqp::Event::Other(..))
        );
    }
    site.order("updateUser -c RaftCluster -u ann -p new --keepOldPassword 3s");
    let mut consumer = Remoting::to(site.broker(0));
    consumer.tell(ANN, request::PULL_MESSAGE, waiting_for("Pay"), b"");
    poll::until("the old password has expired", LIMIT, || {
        let answer = Remoting::to(site.broker(0)).call(
            ANN,
            request::AUTH_GET_USER,
            json!({"username": "ann"}),
            b"",
        );
        answer.remark.contains("The old password has expired").then_some(())
    });
    send(&site, "Pay", &[("originMqttTopic", "Pay")]);
    assert_eq!(consumer.answer().code, response::NO_PERMISSION);
    // Both gateways close the connection.
    device.by_ref().for_each(drop);
    application.by_ref().for_each(drop);
    assert_eq!(Marker::all_in(&[device.heard, application.heard].concat()), []);
}
