//! The topics, groups and messages of one round. The operator sets them up, looks at them, and removes them.
//!
//! Invariant: this state never changes by itself during a round, so any change was made by the round's user.

use std::collections::BTreeMap;

use raftmq_model::accounts::{Marker, Part};
use raftmq_model::{Frame, Proto};
use raftmq_protocol::code::{request, response};
use serde_json::{Value, json};

use super::link::{LIMIT, Remoting, Signer};
use super::site::{Addresses, GROUP, OPERATOR};
use crate::support::poll;

/// Longer than a round.
pub const FAR_MS: i64 = 3_600_000;

/// A snapshot of the observed state, by part and aspect.
pub type Picture = BTreeMap<(Part, &'static str), String>;

/// A message that waits for its transaction.
#[derive(Clone)]
pub struct Half {
    pub topic: String,
    pub producer_group: String,
    pub transaction: i64,
    pub position: i64,
}

pub struct Tenants {
    leader: Remoting,
    name_server: Remoting,
    /// The prefix of all names in the round.
    pub prefix: String,
    /// Two ordinary topics, one with lite topics, and one that does not exist.
    pub topics: [String; 4],
    /// Consumer groups. The second group's retry topic has the same name as the first group's POP retry topic for the
    /// first topic. The last group does not exist.
    pub groups: [String; 3],
    /// Retry and dead letter topics, and the queue of a lite topic.
    pub derived: Vec<String>,
    pub light_queue: String,
    /// The id of a client of the operator.
    pub client: String,
    /// The id of the client that has locked a queue of the second topic. It is not connected.
    pub holder: String,
    /// Whether another client has acquired the lock of `holder`.
    was_unlocked: bool,
    /// A user with markers in both of its passwords, one that does not exist, and the round's own.
    pub users: [String; 3],
    /// The ids of all messages, and their offsets in the queues in which they were stored.
    pub stored: Vec<(String, i64)>,
    /// The position and the unique key of each message, by which an output names it.
    pub inputs: Vec<(i64, String)>,
    pub halves: Vec<Half>,
    pub recall_handles: Vec<String>,
    /// The receipt handle of the first message of the first topic, which the first group has popped.
    pub receipt: String,
}

pub fn position(id: &str) -> i64 {
    i64::from_str_radix(&id[id.len() - 16..], 16).unwrap()
}

pub fn properties(pairs: &[(&str, &str)]) -> String {
    pairs.iter().flat_map(|(name, value)| [name, "\u{1}", value, "\u{2}"]).collect()
}

pub fn sending(topic: &str, properties: &str) -> Value {
    json!({"a": "p", "b": topic, "c": "TBW102", "d": 1, "e": 0, "f": 0, "g": 1, "h": 0, "i": properties, "j": 0})
}

pub fn creating(topic: &str, attributes: &str) -> Value {
    json!({
        "topic": topic, "defaultTopic": "TBW102", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6,
        "topicFilterType": "SINGLE_TAG", "order": false, "attributes": attributes,
    })
}

pub fn popping(group: &str, topic: &str, invisible_ms: i64) -> Value {
    json!({
        "consumerGroup": group, "topic": topic, "queueId": 0, "maxMsgNums": 1, "invisibleTime": invisible_ms,
        "pollTime": 0, "bornTime": 0, "initMode": 0,
    })
}

/// A rule without effect, whose resource shows whose rules a response holds.
pub fn marked_rule(user: &str) -> Value {
    let resource = format!("Group:{}", Marker::Account(user.to_owned()).text());
    json!({"resource": resource, "actions": ["Get"], "decision": "Deny", "sourceIps": []})
}

/// The first command of a gRPC producer.
pub fn producer_settings(topic: &str) -> Proto {
    let publishing = Proto::new().with(1, Proto::named(topic));
    Proto::new().with(2, Proto::new().with_number(1, 1).with(5, publishing))
}

impl Tenants {
    pub fn set_up(site: &Addresses, seed: u64) -> Tenants {
        let prefix = format!("r{seed}x");
        let name = |end: &str| format!("{prefix}{end}");
        let (topics, groups) =
            (["a", "b", "l", "n"].map(name), ["g", &format!("g_{prefix}a"), "m"].map(name));
        let of_group = |group| [format!("%RETRY%{group}"), format!("%DLQ%{group}")];
        let mut derived = Vec::from_iter(groups.iter().flat_map(of_group));
        derived.extend([
            format!("%RETRY%{}_{}", groups[0], topics[1]),
            format!("%LMQ%${}$x", topics[2]),
        ]);
        let mut tenants = Tenants {
            leader: Remoting::to(site.broker(0)),
            name_server: Remoting::to(site.name_server()),
            light_queue: format!("%LMQ%{prefix}q"),
            client: name("client"),
            holder: name("holder"),
            was_unlocked: false,
            users: ["other", "new", "user"].map(name),
            stored: Vec::new(),
            inputs: Vec::new(),
            halves: Vec::new(),
            recall_handles: Vec::new(),
            receipt: String::new(),
            prefix,
            topics,
            groups,
            derived,
        };
        tenants.fill();
        tenants
    }

    fn fill(&mut self) {
        let ([a, b, lite, _], [g, h, _]) = (self.topics.clone(), self.groups.clone());
        for (topic, attributes) in [
            (&a, "+message.type=MIXED"),
            (&b, "+message.type=MIXED"),
            (&lite, "+message.type=LITE"),
        ] {
            self.order(request::UPDATE_AND_CREATE_TOPIC, creating(topic, attributes), "");
        }
        for group in [&g, &h] {
            self.order(
                request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
                json!({}),
                json!({"groupName": group}),
            );
        }
        let (other, private) = (self.users[0].clone(), Marker::Private.text());
        self.create_user(&other, &private);
        self.rotate(&other, &format!("{private}2"), FAR_MS);
        self.set_rules(&other, &[marked_rule(&other)]);
        self.send(&lite, &Marker::Message(lite.clone()), &[("__LITE_TOPIC", "x")]);
        for (topic, group) in [(&a, &g), (&b, &h)] {
            self.fill_topic(topic, group);
        }
        let light_queue = self.light_queue.clone();
        self.send(
            &b,
            &Marker::AlsoIn(b.clone(), light_queue.clone()),
            &[("INNER_MULTI_DISPATCH", &light_queue)],
        );
        let popped = self.order(request::POP_MESSAGE, popping(&g, &a, FAR_MS), "");
        self.receipt = format!("0 {} {FAR_MS} 0 0 {GROUP} 0 0", popped.fields["popTime"]);
        // This message is requeued immediately, in the POP retry topic.
        self.order(request::POP_MESSAGE, popping(&g, &b, 0), "");
        let queue = json!({"topic": format!("%RETRY%{g}_{b}"), "queueId": 0});
        poll::until("the popped message is back", LIMIT, || {
            (self.ask(request::GET_MAX_OFFSET, queue.clone(), "").fields.get("offset")? == "1")
                .then_some(())
        });
        let commit = json!({"consumerGroup": h, "topic": b, "queueId": 0, "commitOffset": 1});
        self.order(request::UPDATE_CONSUMER_OFFSET, commit, "");
        let heartbeat =
            json!({"clientID": self.client, "producerDataSet": [{"groupName": self.client}]});
        self.order(request::HEART_BEAT, json!({}), heartbeat);
        assert!(self.lock(&self.holder.clone()));
    }

    /// Puts a message of a topic into every kind of location that can hold messages.
    fn fill_topic(&mut self, topic: &str, group: &str) {
        let plain = Marker::Message(topic.to_owned());
        let first = self.send(topic, &plain, &[]);
        self.send(topic, &plain, &[("DELAY", "2")]);
        let timed = self.send(topic, &plain, &[("TIMER_DELAY_MS", &FAR_MS.to_string())]);
        self.recall_handles.push(timed.fields["recallHandle"].clone());
        self.send(&format!("%RETRY%{group}"), &plain, &[("RETRY_TOPIC", topic)]);
        let dead =
            self.send(topic, &Marker::AlsoIn(topic.to_owned(), format!("%DLQ%{group}")), &[]);
        for (sent, level) in [(first, 2), (dead, -1)] {
            let back = json!({"group": group, "offset": position(&sent.fields["msgId"]), "delayLevel": level});
            self.order(request::CONSUMER_SEND_MSG_BACK, back, "");
        }
        // gRPC producers use the topic name as their producer group.
        for producer_group in [format!("{}p", self.prefix), self.topics[1].clone()] {
            let half = [("TRAN_MSG", "true"), ("PGROUP", &producer_group)];
            self.send(topic, &Marker::Half(topic.to_owned()), &half);
            let (id, transaction) = self.stored.last().unwrap();
            self.halves.push(Half {
                topic: topic.to_owned(),
                producer_group,
                transaction: *transaction,
                position: position(id),
            });
        }
    }

    fn send(&mut self, topic: &str, marker: &Marker, more: &[(&str, &str)]) -> Frame {
        let text =
            properties(&[&[("KEYS", &*self.prefix), ("note", &marker.text())], more].concat());
        let sent = self.order(request::SEND_MESSAGE_V2, sending(topic, &text), marker.text());
        self.stored
            .push((sent.fields["msgId"].clone(), sent.fields["queueOffset"].parse().unwrap()));
        self.inputs.push((position(&sent.fields["msgId"]), sent.fields["transactionId"].clone()));
        sent
    }

    /// The two ordinary topics, each with the marker of its messages.
    pub fn markers(&self) -> impl Iterator<Item = (&str, String)> {
        self.topics[..2].iter().map(|topic| (&**topic, Marker::Message(topic.clone()).text()))
    }

    /// Sends a message of each ordinary topic to the MQTT and AMQP clients.
    pub fn broadcast(&mut self) {
        for topic in &self.topics.clone()[..2] {
            self.send(topic, &Marker::Message(topic.clone()), &[("originMqttTopic", topic)]);
        }
    }

    pub fn create_user(&mut self, user: &str, password: &str) {
        self.order(
            request::AUTH_CREATE_USER,
            json!({"username": user}),
            json!({"username": user, "password": password}),
        );
    }

    /// Gives a user a new password, and keeps the old one for a time.
    pub fn rotate(&mut self, user: &str, password: &str, keep_ms: i64) {
        let fields = json!({"username": user, "keepMs": keep_ms});
        self.order(request::ROTATE_PASSWORD, fields, json!({"password": password}));
    }

    pub fn set_rules(&mut self, user: &str, rules: &[Value]) {
        let acl = json!({"subject": format!("User:{user}"), "policies": [{"entries": rules}]});
        self.order(request::AUTH_CREATE_ACL, json!({}), acl);
    }

    /// Whether a client gets the lock of the second group on the second topic.
    fn lock(&mut self, client: &str) -> bool {
        let queue = json!({"topic": self.topics[1], "brokerName": GROUP, "queueId": 0});
        let body = json!({"consumerGroup": self.groups[1], "clientId": client, "mqSet": [queue]});
        String::from_utf8_lossy(&self.ask(request::LOCK_BATCH_MQ, json!({}), body).body)
            .contains(GROUP)
    }

    /// Checks the holder's lock and renews it. It would run out after 33 s, and a round on a busy machine takes longer.
    pub fn keep_lock(&mut self) {
        self.was_unlocked |= self.lock("another");
        self.lock(&self.holder.clone());
    }

    fn ask(&mut self, code: i32, fields: Value, body: impl ToString) -> Frame {
        self.leader.heard.clear();
        // Concurrent rounds change accounts at the same time, and are then asked to retry.
        poll::until("the leader has time", LIMIT, || {
            let answer = self.leader.call(
                Signer::of(OPERATOR),
                code,
                fields.clone(),
                body.to_string().as_bytes(),
            );
            (answer.code != response::SERVICE_NOT_AVAILABLE).then_some(answer)
        })
    }

    pub fn order(&mut self, code: i32, fields: Value, body: impl ToString) -> Frame {
        let answer = self.ask(code, fields.clone(), body);
        assert_eq!(answer.code, 0, "{code} {fields}: {}", answer.remark);
        answer
    }

    fn look(&mut self, code: i32, fields: Value) -> String {
        let Frame { code, fields, body, .. } = self.ask(code, fields, "");
        format!("{code} {fields:?} {}", String::from_utf8_lossy(&body))
    }

    fn look_at_name_server(&mut self, code: i32, fields: Value) -> Value {
        let answer = self.name_server.call(Signer::of(OPERATOR), code, fields, b"");
        serde_json::from_slice(&answer.body)
            .unwrap_or_else(|_| json!(String::from_utf8_lossy(&answer.body)))
    }

    /// Looks at all parts of the state that the round's requests name.
    pub fn picture(&mut self) -> Picture {
        let mut picture = Picture::new();
        let (topics, groups) = (self.topics.clone(), self.groups.clone());
        for (at, topic) in topics.iter().chain(&self.derived.clone()).enumerate() {
            let (queue, part) =
                (json!({"topic": topic, "queueId": 0}), Part::Topic(topic.clone(), at < 3));
            picture.insert(
                (part.clone(), "settings"),
                self.look(request::GET_TOPIC_CONFIG, queue.clone()),
            );
            if at < topics.len() {
                let route =
                    self.look_at_name_server(request::GET_ROUTEINFO_BY_TOPIC, queue.clone());
                picture.insert((part, "route"), route["queueDatas"].to_string());
            }
            picture.insert(
                (Part::Messages(topic.clone()), "end"),
                self.look(request::GET_MAX_OFFSET, queue),
            );
        }
        for (at, group) in groups.iter().enumerate() {
            let settings =
                self.look(request::GET_SUBSCRIPTIONGROUP_CONFIG, json!({"group": group}));
            picture.insert((Part::Group(group.clone(), at < 2), "settings"), settings);
            for topic in &topics {
                let queue = json!({"consumerGroup": group, "topic": topic, "queueId": 0, "setZeroIfNotFound": false});
                let part = Part::Progress(group.clone(), topic.clone());
                picture.insert(
                    (part.clone(), "offset"),
                    self.look(request::QUERY_CONSUMER_OFFSET, queue),
                );
                let asked =
                    json!({"consumerGroup": group, "topic": topic, "messageModel": "BROADCASTING"});
                let assigned = self.ask(request::QUERY_ASSIGNMENT, json!({}), asked).body;
                picture.insert(
                    (part, "pops"),
                    String::from_utf8_lossy(&assigned).contains("POP").to_string(),
                );
            }
        }
        let mut accounts = String::new();
        let rotated = json!({"username": self.users[0], "raftOldPasswords": true});
        let rotated = self.order(request::AUTH_GET_USER, rotated, "").body;
        accounts += &serde_json::from_slice::<Value>(&rotated).unwrap()["oldPassword"]["untilMs"]
            .to_string();
        for user in self.users.clone() {
            accounts += &self.look(request::AUTH_GET_USER, json!({"username": user}));
            accounts +=
                &self.look(request::AUTH_GET_ACL, json!({"subject": format!("User:{user}")}));
        }
        picture.insert((Part::Cluster, "accounts"), accounts);
        let settings = self.order(request::GET_BROKER_CONFIG, json!({}), "").body;
        picture.insert((Part::Cluster, "broker's settings"), String::from_utf8(settings).unwrap());
        for (aspect, code) in [
            ("name server's settings", request::GET_NAMESRV_CONFIG),
            ("key-value settings", request::GET_KVLIST_BY_NAMESPACE),
            ("members", request::GET_BROKER_CLUSTER_INFO),
        ] {
            let seen = self.look_at_name_server(code, json!({"namespace": self.prefix}));
            picture.insert((Part::Cluster, aspect), seen.to_string());
        }
        picture
    }

    /// Returns the parts that changed since setup, among those that can be checked only by modifying them.
    pub fn disturbed(&mut self) -> Vec<(Part, &'static str)> {
        let ([a, b, ..], [g, h, _]) = (self.topics.clone(), self.groups.clone());
        let mut parts = Vec::new();
        for Half { topic, producer_group, transaction, position } in self.halves.clone() {
            let rollback = json!({
                "producerGroup": producer_group, "tranStateTableOffset": transaction, "commitLogOffset": position,
                "commitOrRollback": 12,
            });
            if self.ask(request::END_TRANSACTION, rollback, "").code != 0 {
                parts.push((Part::Messages(topic), "open transaction"));
            }
        }
        let change = json!({
            "consumerGroup": g, "topic": a, "queueId": 0, "offset": 0, "extraInfo": self.receipt, "invisibleTime": FAR_MS,
        });
        if self.ask(request::CHANGE_MESSAGE_INVISIBLETIME, change, "").code != 0 {
            parts.push((Part::Progress(g, a), "message in flight"));
        }
        if self.was_unlocked || self.lock("another") {
            parts.push((Part::Progress(h, b), "lock"));
        }
        parts
    }

    /// Sends a reply to the operator's own client. Returns whether that client has got it.
    pub fn reply(&mut self) -> bool {
        let fields =
            sending("RaftCluster_REPLY_TOPIC", &properties(&[("REPLY_TO_CLIENT", &self.client)]));
        self.ask(request::SEND_REPLY_MESSAGE_V2, fields, Marker::Private.text());
        Marker::all_in(&self.leader.heard).contains(&Marker::Private)
    }

    pub fn remove(mut self, user: &str) {
        for group in self.groups.clone() {
            self.ask(
                request::DELETE_SUBSCRIPTIONGROUP,
                json!({"groupName": group, "cleanOffset": true}),
                "",
            );
        }
        for topic in self.topics.clone().iter().chain(&self.derived.clone()) {
            self.ask(request::DELETE_TOPIC_IN_BROKER, json!({"topic": topic}), "");
            self.look_at_name_server(request::DELETE_TOPIC_IN_NAMESRV, json!({"topic": topic}));
        }
        for user in [user, &self.users[0].clone()] {
            self.ask(request::AUTH_DELETE_USER, json!({"username": user}), "");
        }
    }
}
