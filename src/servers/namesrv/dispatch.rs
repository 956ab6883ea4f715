//! Dispatches a name server's requests, and answers those of operators' tools: lists, key-value settings, permissions,
//! and its configuration.

use raftmq_config::{
    Configuration as _, Environment, LOCKED_KEYS, NamesrvConfig, Properties, RESTART_KEYS,
    effective,
};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::absent::ABSENT_GROUPS;
use raftmq_protocol::body::KvTable;
use raftmq_protocol::code::response;
use raftmq_protocol::ended::ENDED_BROKERS;
use raftmq_protocol::fastjson::JsonBody;
use raftmq_protocol::history::{FENCED_BROKERS, HISTORIES_OF, HISTORY};
use raftmq_protocol::requests::{self, Handler, NameServer};
use raftmq_protocol::route::{BrokerData, TopicList, TopicRouteData};
use serde::Serialize;

use super::queries::UnitTopics;
use super::record::Change;
use super::route_table::ConnectionId;
use super::service::{
    Answer, PendingWrite, RequestError, Result, Service, required_field, success,
};

/// Response body of `GET_BROKER_MEMBER_GROUP` (901).
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberGroupBody {
    broker_member_group: MemberGroup,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberGroup {
    broker_addrs: std::collections::BTreeMap<i64, String>,
    broker_name: String,
    cluster: String,
}

impl Service {
    pub(super) fn dispatch(
        &mut self,
        now_ms: i64,
        connection: ConnectionId,
        command: &RemotingCommand,
    ) -> Result {
        let unsupported = || {
            let remark = format!(" request type {} not supported", command.code);
            Err(RequestError::new(response::REQUEST_CODE_NOT_SUPPORTED, remark))
        };
        let Some(Handler::NameServer(request)) = requests::row(command.code).map(|row| row.handler)
        else {
            return unsupported();
        };
        match request {
            NameServer::REGISTER_BROKER => self.register_broker(now_ms, connection, command),
            NameServer::UNREGISTER_BROKER => self.unregister_broker(command),
            NameServer::REPORT_FENCED_BROKER => self.note_fenced(now_ms, connection, command),
            NameServer::ANNOUNCE_HISTORY => self.note_successor(now_ms, command),
            NameServer::REPORT_ENDED_BROKER => self.note_ended(now_ms, command),
            NameServer::QUERY_DATA_VERSION => self.query_data_version(now_ms, command),
            NameServer::BROKER_HEARTBEAT => self.heartbeat(now_ms, command),
            NameServer::GET_ROUTEINFO_BY_TOPIC => self.route(now_ms, command),
            NameServer::GET_BROKER_CLUSTER_INFO => Ok(self.cluster_info(command)),
            NameServer::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => {
                let topics = self.table.topics();
                listed(self.config.enable_all_topic_list, topics)
            }
            NameServer::GET_TOPICS_BY_CLUSTER => {
                let topics = self.table.topics_of_cluster(&required_field(command, "cluster")?);
                listed(self.config.enable_topic_list, topics)
            }
            NameServer::GET_SYSTEM_TOPIC_LIST_FROM_NS => {
                listed(self.config.enable_topic_list, self.table.system_topics())
            }
            NameServer::GET_UNIT_TOPIC_LIST => self.unit_topics(UnitTopics::Unit),
            NameServer::GET_HAS_UNIT_SUB_TOPIC_LIST => self.unit_topics(UnitTopics::UnitSubscribed),
            NameServer::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => {
                self.unit_topics(UnitTopics::UnitSubscribedOnly)
            }
            NameServer::GET_BROKER_MEMBER_GROUP => self.member_group(command),
            NameServer::FORGET_HISTORY => self.forget_history(command),
            NameServer::PUT_KV_CONFIG => self.put_kv(command),
            NameServer::GET_KV_CONFIG => self.get_kv(command),
            NameServer::DELETE_KV_CONFIG => self.delete_kv(command),
            NameServer::GET_KVLIST_BY_NAMESPACE => self.kv_namespace(command),
            NameServer::GET_ALL_KV_CONFIG => {
                Ok(with_body(serde_json::to_vec(&self.kv).expect("keys of the maps are text")))
            }
            NameServer::WIPE_WRITE_PERM_OF_BROKER => {
                let name = required_field(command, "brokerName")?;
                let count = self.table.wipe_write_permission(&name);
                self.note_standing(&name);
                let after = format!("{count} topics without write permission");
                Ok(counted("wipeTopicCount", count).with_change(
                    format!("Broker:{name}"),
                    "",
                    after,
                ))
            }
            NameServer::ADD_WRITE_PERM_OF_BROKER => {
                let name = required_field(command, "brokerName")?;
                let count = self.table.add_write_permission(&name);
                self.note_standing(&name);
                let after = format!("{count} topics with write permission");
                Ok(counted("addTopicCount", count).with_change(format!("Broker:{name}"), "", after))
            }
            NameServer::DELETE_TOPIC_IN_NAMESRV => {
                let topic = required_field(command, "topic")?;
                let cluster = command.ext_fields.get("clusterName").filter(|name| !name.is_empty());
                let before = self.brokers_of(&topic);
                self.table.delete_topic(&topic, cluster);
                let after = self.brokers_of(&topic);
                Ok(success().with_change(format!("Route:{topic}"), before, after))
            }
            NameServer::REGISTER_TOPIC_IN_NAMESRV => {
                let topic = required_field(command, "topic")?;
                let route = TopicRouteData::decode(&command.body)?;
                self.table.register_topic(&topic, route.queue_datas);
                Ok(success())
            }
            NameServer::UPDATE_NAMESRV_CONFIG | NameServer::UPDATE_CONTROLLER_CONFIG => {
                self.update_config(command)
            }
            NameServer::GET_NAMESRV_CONFIG | NameServer::GET_CONTROLLER_CONFIG => {
                Ok(with_body(effective(&self.config.effective(), false).into_bytes()))
            }
            // These need the network, so the server answers them.
            NameServer::CONTROLLER_ELECT_MASTER
            | NameServer::CONTROLLER_GET_METADATA_INFO
            | NameServer::CONTROLLER_GET_SYNC_STATE_DATA => unsupported(),
        }
    }

    fn cluster_info(&self, command: &RemotingCommand) -> Answer {
        let mut info = self.table.cluster_info();
        if command.ext_fields.get(raftmq_protocol::alias::WITHOUT).is_none() {
            self.table.list_aliases(&mut info);
        }
        let mut answer = with_body(info.encode());
        if command.ext_fields.get(ENDED_BROKERS).is_some() {
            let listed = serde_json::json!(self.ended.list()).to_string();
            answer.response.ext_fields.insert(ENDED_BROKERS, listed.as_str());
        }
        if command.ext_fields.get(ABSENT_GROUPS).is_some() {
            let absent = self.known.absent(|name| self.table.groups.contains_key(name));
            let listed = serde_json::json!(Vec::from_iter(absent)).to_string();
            answer.response.ext_fields.insert(ABSENT_GROUPS, listed.as_str());
        }
        if let Some(name) = command.ext_fields.get(HISTORIES_OF) {
            self.histories.describe(&self.table, name, &mut answer.response);
        }
        let fenced = Vec::from_iter(self.histories.fenced());
        if !fenced.is_empty() {
            let listed = serde_json::json!(fenced).to_string();
            answer.response.ext_fields.insert(FENCED_BROKERS, listed.as_str());
        }
        answer
    }

    fn forget_history(&mut self, command: &RemotingCommand) -> Result {
        let name = required_field(command, "brokerName")?;
        if let Some(address) = self.histories.running_member(&self.table, &name) {
            let remark =
                format!("a member of that history is registered at {address}: stop it first");
            return Err(RequestError::new(response::SYSTEM_ERROR, remark));
        }
        let known = self.known.forget(&name).and_then(|it| raft_log::History::decode(&it.history));
        let Some(history) = self.histories.forget(&name).or(known).map(|it| it.to_string()) else {
            return Ok(success());
        };
        let response =
            RemotingCommand::response(response::SUCCESS).with_ext(HISTORY, history.as_str());
        let answer =
            Answer { keep: Some(PendingWrite::Groups(self.known.clone())), ..response.into() };
        Ok(answer.with_change(format!("History:{name}"), history, ""))
    }

    fn unit_topics(&self, which: UnitTopics) -> Result {
        listed(self.config.enable_topic_list, self.table.unit_topics(which))
    }

    fn member_group(&self, command: &RemotingCommand) -> Result {
        let broker_name = required_field(command, "brokerName")?;
        let cluster = required_field(command, "clusterName")?;
        let known: BrokerData = self.table.broker_data(&broker_name).unwrap_or_default();
        let broker_member_group =
            MemberGroup { broker_addrs: known.broker_addrs, broker_name, cluster };
        let body = serde_json::to_vec(&MemberGroupBody { broker_member_group });
        Ok(with_body(body.expect("integers and text are keys in JSON")))
    }

    fn put_kv(&mut self, command: &RemotingCommand) -> Result {
        let namespace = required_field(command, "namespace")?;
        let key = required_field(command, "key")?;
        let value = required_field(command, "value")?;
        let before = self.kv.get(&namespace, &key).unwrap_or_default().to_owned();
        self.kv.put(&namespace, &key, &value);
        let answer = Answer { keep: Some(PendingWrite::Kv(self.kv.clone())), ..success() };
        Ok(answer.with_change(format!("KV:{namespace}/{key}"), before, value))
    }

    fn get_kv(&self, command: &RemotingCommand) -> Result {
        let namespace = required_field(command, "namespace")?;
        let key = required_field(command, "key")?;
        let value = self.kv.get(&namespace, &key).ok_or_else(|| {
            let remark = format!("No config item, Namespace: {namespace} Key: {key}");
            RequestError::new(response::QUERY_NOT_FOUND, remark)
        })?;
        Ok(RemotingCommand::response(response::SUCCESS).with_ext("value", value).into())
    }

    fn delete_kv(&mut self, command: &RemotingCommand) -> Result {
        let (namespace, key) =
            (required_field(command, "namespace")?, required_field(command, "key")?);
        let before = self.kv.get(&namespace, &key).unwrap_or_default().to_owned();
        self.kv.delete(&namespace, &key);
        let answer = Answer { keep: Some(PendingWrite::Kv(self.kv.clone())), ..success() };
        Ok(answer.with_change(format!("KV:{namespace}/{key}"), before, ""))
    }

    fn kv_namespace(&self, command: &RemotingCommand) -> Result {
        let namespace = required_field(command, "namespace")?;
        let table = self.kv.namespace(&namespace).ok_or_else(|| {
            let remark = format!("No config item, Namespace: {namespace}");
            RequestError::new(response::QUERY_NOT_FOUND, remark)
        })?;
        Ok(with_body(KvTable { table: table.clone() }.encode()))
    }

    /// Applies property changes to the running configuration atomically.
    fn update_config(&mut self, command: &RemotingCommand) -> Result {
        let refuse = |remark: String| RequestError::new(response::SYSTEM_ERROR, remark);
        let text = std::str::from_utf8(&command.body);
        let text = text.map_err(|_| refuse("the body is not UTF-8".to_owned()))?;
        let changes = Properties::parse(text).map_err(|problem| refuse(problem.to_string()))?;
        let current: Vec<_> = self.config.effective();
        let mut merged = Properties::default();
        for (spec, value) in &current {
            merged.set(spec.key, value);
        }
        let mut lines = Vec::new();
        let (mut before, mut after) = (Vec::new(), Vec::new());
        for (key, value) in changes.iter() {
            if LOCKED_KEYS.contains(&key) {
                let remark = "Can not update config in black list.";
                return Err(RequestError::new(response::NO_PERMISSION, remark));
            }
            let Some((_, old)) = current.iter().find(|(spec, _)| spec.key == key) else {
                return Err(refuse(format!("{key} is not a key of this name server")));
            };
            if RESTART_KEYS.contains(&key) {
                // A secret is shown masked, and the mask must not replace it in the file.
                if old == value {
                    continue;
                }
                return Err(refuse(format!(
                    "{key} cannot be changed while the name server runs; change it in its file and \
                     restart it"
                )));
            }
            merged.set(key, value);
            before.push(format!("{key}={old}"));
            after.push(format!("{key}={value}"));
            lines.push((key.to_owned(), value.to_owned()));
        }
        let checked = NamesrvConfig::with_warnings(&merged, &Environment::fixed());
        self.config = checked.map_err(|problem| refuse(problem.to_string()))?.0;
        let answer = Answer { keep: Some(PendingWrite::ConfigLines(lines)), ..success() };
        Ok(answer.with_change("settings".to_owned(), before.join(" "), after.join(" ")))
    }

    /// The names of the brokers that have a topic, separated by blanks.
    fn brokers_of(&self, topic: &str) -> String {
        let route = self.table.route(topic).unwrap_or_default();
        let names = route.queue_datas.iter().map(|queues| queues.broker_name.as_str());
        names.collect::<Vec<_>>().join(" ")
    }
}

impl Answer {
    /// Attaches an admin change to the response, for the audit log.
    fn with_change(
        mut self,
        resource: String,
        before: impl Into<String>,
        after: impl Into<String>,
    ) -> Answer {
        self.changed = Change::new(resource, before.into(), after.into());
        self
    }
}

fn with_body(body: impl Into<bytes::Bytes>) -> Answer {
    RemotingCommand::response(response::SUCCESS).with_body(body).into()
}

fn listed(enabled: bool, topics: TopicList) -> Result {
    if enabled {
        Ok(with_body(topics.encode()))
    } else {
        Err(RequestError::new(response::SYSTEM_ERROR, "disable"))
    }
}

fn counted(field: &str, count: usize) -> Answer {
    let count = i32::try_from(count).unwrap_or(i32::MAX);
    RemotingCommand::response(response::SUCCESS).with_ext(field, count).into()
}
