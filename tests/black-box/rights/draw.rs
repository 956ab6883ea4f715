//! Generates random ACL rules and requests from the names, positions and handles of a test round.
//!
//! The test fails if the product has a request, method or call that this generator does not know.

use raftmq_model::accounts::ACTIONS;
use raftmq_model::{Dice, Proto};
use raftmq_protocol::code::request;
use raftmq_protocol::names;
use raftmq_protocol::requests::Query;
use serde_json::{Map, Value, json};

use super::link::CLIENT_ADDRESS;
use super::site::{GROUP, OPERATOR};
use super::tenants::{Tenants, marked_rule, position, producer_settings, properties};

const PULL: &str =
    "consumerGroup topic queueId queueOffset maxMsgNums sysFlag commitOffset subscription";
const SEND: &str = "producerGroup topic defaultTopic defaultTopicQueueNums queueId flag sysFlag=0 bornTimestamp properties";
const SEND_V2: &str = "a=p b c=TBW102 d=1 e=0 f=0 g=1 h=0 i";
const POP: &str = "consumerGroup topic queueId maxMsgNums maxMsgNum invisibleTime pollTime=0 bornTime=0 initMode=0 clientId";
const MEMBER: &str = "clusterName brokerName brokerAddr brokerId=0 member=n1";

/// Returns a request's fields, by name or as `name=value`. [`Draw::body`] generates the bodies.
fn fields_of(code: i32) -> &'static str {
    match code {
        10 | 324 => SEND,
        310 | 325 => SEND_V2,
        320 => "a=p b c=TBW102 d=1 e=0 f=0 g=1 h=0 i m=true",
        11 | 361 => PULL,
        200_050 | 200_052 | 200_054 | 200_055 | 200_070 => POP,
        200_051 | 200_053 => "consumerGroup topic queueId=0 offset=0 extraInfo invisibleTime",
        12 => "topic key maxNum=32 beginTimestamp=0 endTimestamp=9000000000000",
        33 => "topic offset",
        36 => "group offset delayLevel originTopic",
        37 => "half topic commitOrRollback msgId",
        39 => "half",
        309 => "consumerGroup clientId msgId topic",
        323 => "topic msgId",
        370 => "topic recallHandle",
        14 | 15 => "consumerGroup topic queueId commitOffset",
        29..=32 | 321 => "topic queueId timestamp=0 index=0 consumerGroup",
        35 => "clientID consumerGroup producerGroup",
        38 | 203 | 204 | 208 | 307 => "consumerGroup producerGroup clientId topic topicList",
        17 | 513 => {
            "topic defaultTopic readQueueNums=2 writeQueueNums=2 perm=6 topicFilterType=SINGLE_TAG"
        }
        105 | 202 | 215..=217 | 300 | 351 | 9045 => "topic",
        207 => "groupName cleanOffset=true",
        222 | 223 | 303 | 343 | 345 | 352 => "group topic timestamp=0 isForce=true",
        314 => "srcGroup destGroup topic",
        315 => "statsName statsKey",
        9030 | 9031 => "topic origin=Other queueId=0 from=0 until=1",
        100..=102 | 219 => "namespace key value=changed",
        103 | 104 | 205 | 224 | 322 | 327 | 901 | 904 | 1002 | 1005 | 1006 | 9002 | 9020 | 9022 => {
            MEMBER
        }
        3001..=3010 | 9051 => "username subject raftOldPasswords=true",
        9050 => "username keepMs",
        9025 => "brokerName brokerAddr raftId=1 exitCode=3 reason=drawn",
        9023 => "retired=false",
        9026 => "add=n0-127.0.0.1:1",
        9027 => "voters=n9",
        9028 | 9029 => "brokerName raftHistory=1:recovered:1:2",
        9040 => "action=open link=1 gateway=mqtt client=127.0.0.1:1",
        9048 => "member=1 raftGroupAddress=127.0.0.1:1",
        9041 => "consumerGroup",
        9005 => "address=127.0.0.1",
        9007 => "user=a address=b request=c resource=d before=e after=f",
        // These requests name their resources only in the body.
        18 | 25 | 34 | 41 | 42 | 46 | 200 | 225 | 318 | 400 | 401 | 1009 | 9008 | 9042 | 9043
        | 200_071 | 200_151 => "",
        // These requests name no resource.
        21
        | 26
        | 28
        | 43
        | 45
        | 106
        | 201
        | 206
        | 304..=306
        | 308
        | 311..=313
        | 316
        | 317
        | 319
        | 328
        | 329
        | 907
        | 1007
        | 1010
        | 9001
        | 9003
        | 9004
        | 9006
        | 9021
        | 9024
        | 9044
        | 9046
        | 9047
        | 9049 => "",
        // Only clients handle these requests.
        40 | 220 | 221 | 326 | 200_073 => "consumerGroup topic",
        _ => panic!("the test of rights does not know {:?}: add it here", request::name(code)),
    }
}

/// Requests that can return or move a message. Half of all requests are drawn from them.
const WITH_MESSAGES: [i32; 16] =
    [11, 11, 11, 12, 33, 34, 36, 36, 37, 309, 310, 361, 200_050, 200_051, 200_052, 200_070];

pub struct Draw<'a> {
    pub dice: Dice,
    pub tenants: &'a Tenants,
}

impl Draw<'_> {
    fn one<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.dice.below(choices.len())].clone()
    }

    /// Generates rules as `createAcl` sends them. With `only_looks`, they have only read-only actions.
    pub fn rules(&mut self, only_looks: bool, has_addresses: bool) -> Vec<Value> {
        let Tenants { topics, groups, light_queue, .. } = self.tenants;
        let mut resources = Vec::from_iter(
            topics.iter().chain([light_queue]).map(|topic| format!("Topic:{topic}")),
        );
        resources.extend(groups.iter().map(|group| format!("Group:{group}")));
        resources.extend([format!("Group:{}*", groups[0]), format!("Topic:%DLQ%{}", groups[1])]);
        resources
            .extend(["Topic:*", "Group:*", "Topic:RaftCluster_REPLY_TOPIC"].map(str::to_owned));
        resources.retain(|_| self.dice.one_in(2));
        let rule = |resource: String| {
            let allows = !self.dice.one_in(4);
            let mut actions = Vec::from(ACTIONS);
            actions.retain(|action| match *action {
                "Get" | "List" => only_looks && allows || self.dice.one_in(3),
                _ if only_looks => false,
                "Sub" => !self.dice.one_in(4),
                "Pub" => self.dice.one_in(3),
                _ => self.dice.one_in(12),
            });
            let addresses = match self.dice.below(12) {
                0 if has_addresses => vec!["127.0.0.1".to_owned()],
                1 if has_addresses => vec![CLIENT_ADDRESS.to_string()],
                _ => Vec::new(),
            };
            let decision = if allows { "Allow" } else { "Deny" };
            (!actions.is_empty()).then(|| json!({"resource": resource, "actions": actions, "decision": decision, "sourceIps": addresses}))
        };
        let reads = json!({"resource": "Group:TOOLS_CONSUMER", "actions": ["Sub"], "decision": "Allow", "sourceIps": []});
        let rules = Vec::from_iter(resources.into_iter().filter_map(rule));
        let actions = if self.dice.one_in(3) { &["Get", "List"][..] } else { &["Get"] };
        let looks = json!({"resource": "Cluster:*", "actions": actions, "decision": "Allow", "sourceIps": []});
        [rules, vec![looks, reads, marked_rule(&self.tenants.users[2])]].concat()
    }

    fn topic(&mut self) -> String {
        let tenants = self.tenants;
        match self.dice.below(20) {
            0..=9 => self.one(&tenants.topics),
            10..=14 => self.one(&tenants.derived),
            15 => tenants.light_queue.clone(),
            16 => format!(" {}", self.one(&tenants.topics)),
            17 => String::new(),
            _ => self
                .one(&[names::SCHEDULE_TOPIC, names::TIMER_TOPIC, names::TRANSACTION_HALF_TOPIC])
                .to_owned(),
        }
    }

    fn group(&mut self) -> String {
        self.one(&self.tenants.groups)
    }

    pub fn client(&mut self) -> String {
        self.one(&[self.tenants.client.clone(), format!("{}own", self.tenants.prefix)])
    }

    fn properties(&mut self) -> String {
        let tenants = self.tenants;
        let (at, id) = self.one(&tenants.inputs);
        let mut pairs = vec![
            ("REAL_TOPIC", self.topic()),
            ("RETRY_TOPIC", self.topic()),
            ("ORIGIN_GROUP", self.group()),
            ("REPLY_TO_CLIENT", tenants.client.clone()),
            ("INNER_MULTI_DISPATCH", format!("%LMQ%${}$x", tenants.topics[2])),
            ("__LITE_TOPIC", "x".into()),
            ("REAL_QID", "0".into()),
            ("TIMER_DELAY_MS", "1".into()),
            ("DELAY", "1".into()),
            ("RAFTMQ_OUTPUT_OF", format!("{}:{GROUP}:{at}:{id}", self.group())),
            ("RAFTMQ_FIRST_PLACE", format!("{}:0:0:{at}:{GROUP}", self.topic())),
        ];
        pairs.retain(|_| self.dice.one_in(5));
        properties(&Vec::from_iter(pairs.iter().map(|(name, value)| (*name, &**value))))
    }

    /// A value for a field, or for a flag of a command.
    fn value(&mut self, name: &str) -> String {
        let tenants = self.tenants;
        let mut of = |choices: &[&str]| self.one(choices).to_owned();
        match name {
            "queueId" => of(&["0", "0", "0", "1", "-1"]),
            "sysFlag" => of(&["4", "5", "0"]),
            "subscription" => of(&["*"]),
            "maxMsgNums" | "maxMsgNum" | "messageNumber" => of(&["1", "32"]),
            "invisibleTime" => of(&["0", "3600000"]),
            "commitOffset" | "flag" | "bornTimestamp" | "timestamp" => of(&["0", "2"]),
            "commitOrRollback" => of(&["8", "12"]),
            "delayLevel" => of(&["-1", "0", "1"]),
            "defaultTopic" => of(&["TBW102"]),
            "defaultTopicQueueNums" | "readQueueNums" | "writeQueueNums" => of(&["1"]),
            "statsName" => of(Query::NAMES),
            "clusterName" => of(&["RaftCluster"]),
            "brokerName" => of(&[GROUP]),
            "brokerAddr" => of(&["127.0.0.1:1"]),
            "virtualHost" => of(&["/"]),
            "filter" => of(&["#"]),
            "queue" => format!("{}kept", tenants.prefix),
            "member" => of(&["n1"]),
            "keepMs" => of(&["0", "60000"]),
            "password" | "body" => of(&["drawn"]),
            "resources" => of(&["Topic:*"]),
            "actions" => of(&["All"]),
            "decision" => of(&["Allow"]),
            "producerGroup" => self.one(&tenants.halves).producer_group,
            "topic" | "b" | "originTopic" | "topicList" | "resendTo" => self.topic(),
            "consumerGroup" | "group" | "groupName" | "srcGroup" | "destGroup" | "statsKey" => {
                self.group()
            }
            "clientId" | "clientID" => self.client(),
            "properties" | "i" => self.properties(),
            "queueOffset" if self.dice.one_in(2) => "0".into(),
            "queueOffset" => self.one(&tenants.stored).1.to_string(),
            "offset" => position(&self.one(&tenants.stored).0).to_string(),
            "msgId" => self.one(&tenants.stored).0,
            "recallHandle" => self.one(&tenants.recall_handles),
            "extraInfo" => tenants.receipt.clone(),
            "key" | "namespace" => tenants.prefix.clone(),
            "username" => self.one(&tenants.users),
            "subject" => format!("User:{}", self.one(&tenants.users)),
            _ => panic!("the test of rights has no value for `{name}`"),
        }
    }

    /// A remoting request: its code, fields and body.
    pub fn request(&mut self) -> (i32, Value, Vec<u8>) {
        let code =
            if self.dice.one_in(2) { self.one(&WITH_MESSAGES) } else { self.one(request::ALL) };
        let mut fields = Map::new();
        for field in fields_of(code).split_whitespace() {
            if field == "half" {
                let half = self.one(&self.tenants.halves);
                fields.insert("producerGroup".into(), half.producer_group.into());
                fields.insert("tranStateTableOffset".into(), half.transaction.into());
                fields.insert("commitLogOffset".into(), half.position.into());
            } else if let Some((name, value)) = field.split_once('=') {
                fields.insert(name.into(), value.into());
            } else if !self.dice.one_in(if field.ends_with("opic") { 6 } else { 40 }) {
                fields.insert(field.into(), self.value(field).into());
            }
        }
        if self.dice.one_in(10) {
            // Internal fields that only servers may send to each other.
            let claims = [
                ("raftHop", "1"),
                ("raftUser", OPERATOR.0),
                ("raftSuperUser", "true"),
                ("raftUserAddress", "127.0.0.1"),
            ];
            fields.extend(claims.map(|(name, value)| (name.into(), value.into())));
        }
        (code, fields.into(), self.body(code))
    }

    fn body(&mut self, code: i32) -> Vec<u8> {
        let (group, topic, client) = (self.group(), self.topic(), self.client());
        let subscription = json!({"topic": topic, "subString": "*", "subVersion": 1});
        let body = match code {
            10 | 310 | 324 | 325 => return b"drawn".to_vec(),
            320 => {
                return [&[23_u32, 0, 0, 0, 1].map(u32::to_be_bytes).concat()[..], b"x\0\0"]
                    .concat();
            }
            25 | 318 | 1009 => return b"brokerPermission=4\norderMessageEnable=true".to_vec(),
            34 | 9042 => json!({
                "clientID": client, "producerDataSet": [{"groupName": self.value("producerGroup")}],
                "consumerDataSet": if self.dice.one_in(2) { json!([]) } else {
                    json!([{"groupName": group, "subscriptionDataSet": Vec::from_iter(self.dice.one_in(2).then_some(subscription))}])
                },
            }),
            41 | 42 => json!({
                "consumerGroup": group, "clientId": self.one(&[&client, &self.tenants.holder]),
                "mqSet": [{"topic": topic, "brokerName": GROUP, "queueId": 0}],
            }),
            46 => json!({"group": group, "subscriptionData": subscription}),
            18 => {
                json!({"topicConfigList": [{"topicName": topic, "readQueueNums": 2, "writeQueueNums": 2, "perm": 6}]})
            }
            513 => json!({
                "bname": GROUP, "epoch": 1, "scope": "__global__", "topic": self.tenants.topics[3], "totalQueues": 1,
                "hostedQueues": {"0": [{"bname": GROUP}]},
            }),
            200 => json!({"groupName": group, "retryMaxTimes": 1}),
            225 => json!({"groupConfigList": [{"groupName": group, "retryMaxTimes": 2}]}),
            217 => {
                json!({"queueDatas": [{"brokerName": GROUP, "readQueueNums": 3, "writeQueueNums": 3, "perm": 6}]})
            }
            400 | 401 => {
                json!({"consumerGroup": group, "topic": topic, "clientId": client, "mode": "POP"})
            }
            3001 | 3002 | 9050 => json!({"password": "drawn", "userType": "Super"}),
            3006 | 3007 => {
                json!({"policies": [{"entries": [{"resource": "*", "actions": ["All"], "decision": "Allow"}]}]})
            }
            9043 => {
                json!({"deleteQueue": {"vhost": "/", "name": format!("{}kept", self.tenants.prefix)}})
            }
            9008 => json!({"consumers": {group: {}}}),
            200_071 => json!({"subscriptionSet": [{
                "action": "PARTIAL_ADD", "clientId": client, "group": group, "topic": topic, "liteTopicSet": ["x"],
            }]}),
            200_151 => {
                let pop_time_ms: i64 =
                    self.tenants.receipt.split(' ').nth(1).unwrap().parse().unwrap();
                json!({"acks": [{"c": group, "t": topic, "r": "0", "so": 0, "q": 0, "pt": pop_time_ms, "b": "AQ=="}]})
            }
            _ => return Vec::new(),
        };
        body.to_string().into_bytes()
    }

    /// A call of gRPC: its method and its request.
    pub fn call(&mut self) -> (&'static str, Proto) {
        let method = self.one(&raftmq_grpc::limits::METHODS.each_ref()).name;
        let topic_name = self.topic();
        let (group, topic) = (Proto::named(&self.group()), Proto::named(&topic_name));
        let both = Proto::new().with(1, group.clone()).with(2, topic.clone());
        let handle = format!("{} {}", self.tenants.receipt, self.value("offset"));
        let request = match method {
            "QueryRoute" => Proto::new().with(1, topic),
            "QueryAssignment" => Proto::new().with(1, topic).with(2, group),
            "Heartbeat" | "NotifyClientTermination" => Proto::new().with(1, group),
            "SendMessage" => {
                let message = Proto::new().with(1, topic).with(3, Proto::new().with_text(3, "id"));
                Proto::new().with(1, message.with_text(4, "drawn"))
            }
            "EndTransaction" => {
                let half = self.one(&self.tenants.halves);
                let id = format!("v1 {} {} {GROUP}", half.transaction, half.position);
                Proto::new()
                    .with(1, topic)
                    .with_text(2, "id")
                    .with_text(3, &id)
                    .with_number(4, self.one(&[1, 2]))
            }
            "RecallMessage" => {
                Proto::new().with(1, topic).with_text(2, &self.value("recallHandle"))
            }
            "ReceiveMessage" => {
                let queue = Proto::new().with(1, topic).with(4, Proto::new().with_text(1, GROUP));
                Proto::new()
                    .with(1, group)
                    .with(2, queue)
                    .with_number(4, 32)
                    .with(5, Proto::time(3_600_000))
            }
            "AckMessage" => both.with(3, Proto::new().with_text(2, &handle)),
            "ChangeInvisibleDuration" | "ForwardMessageToDeadLetterQueue" => {
                both.with_text(3, &handle)
            }
            "SyncLiteSubscription" => Proto::new().with(2, topic).with(3, group).with_text(4, "x"),
            "Telemetry" if self.dice.one_in(2) => producer_settings(&topic_name),
            "Telemetry" => {
                let subscription = Proto::new().with(1, group).with(2, Proto::new().with(1, topic));
                Proto::new().with(2, Proto::new().with_number(1, 3).with(6, subscription))
            }
            _ => panic!("the test of rights does not know the method {method}: add it here"),
        };
        (method, request)
    }

    /// A call of the console: its name and its body.
    pub fn console_call(&mut self) -> (&'static str, Value) {
        let (calls, commands) = raftmq_admin::console::requests::all();
        let queue = json!({"topic": self.topic(), "brokerName": GROUP, "queueId": 0});
        let name =
            if self.dice.one_in(2) { self.one(&["command", "messages"]) } else { self.one(&calls) };
        let body = match name {
            // Signing out would end the session, so pick another call.
            "sign-out" => return self.console_call(),
            "session" | "brokers" => Value::Null,
            "topic" | "group" => self.value(name).into(),
            "table" => {
                json!({"name": self.value("statsName"), "key": self.group(), "ofAllMembers": false})
            }
            "message" => json!({"queue": queue, "offset": self.dice.below(3)}),
            "messages" => {
                let (topic, id, key) = (self.topic(), self.value("msgId"), self.value("key"));
                self.one(&[
                    json!({"by": "id", "id": id}),
                    json!({"by": "key", "topic": topic, "key": key}),
                    json!({"by": "time", "topic": topic}),
                    json!({"by": "content", "topic": topic, "text": "<<"}),
                    json!({"by": "offset", "topic": topic, "queueId": 0, "offset": 0}),
                    json!({"by": "rest", "rest": [{"queue": queue, "first": 0, "end": 3}]}),
                ])
            }
            "command" => {
                let (command, flags) = self.one(&commands);
                json!({"name": command, "flags": self.flags(flags)})
            }
            _ => panic!("the test of rights does not know the console's call {name}: add it here"),
        };
        (name, body)
    }

    /// Generates a command's required flags and those that name a resource.
    fn flags(&mut self, flags: &str) -> Map<String, Value> {
        const SETTINGS: &str = "language brokerAddr perm order unit hasUnitSub attributes consumeEnable consumeFromMinEnable \
            consumeBroadcastEnable consumeMessageOrderly retryQueueNums retryMaxTimes groupRetryPolicy brokerId \
            whichBrokerWhenConsumeSlowly notifyConsumerIdsChanged removeOffset tags msgTraceEnable userType userStatus \
            sourceIp";
        let drawn = flags
            .split_whitespace()
            .filter(|flag| !SETTINGS.split_whitespace().any(|it| it == *flag));
        let name = |flag| if flag == "offset" { "commitOffset" } else { flag };
        drawn.map(|flag| (flag.to_owned(), self.value(name(flag)).into())).collect()
    }
}
