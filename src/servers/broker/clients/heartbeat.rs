//! Handles heartbeats and unregistrations, and lists the connected clients.
//!
//! Each member keeps its own client table. Consumers send heartbeats to every member, so a new leader already knows
//! them. Behind a load balancer a consumer may reach only a follower, which then sends new groups and subscriptions to
//! the leader for storing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use raftmq_access::Caller;
use raftmq_net::remoting::header::UnregisterClientHeader;
use raftmq_net::remoting::{Connection, RemotingCommand, Request, Responder};
use raftmq_protocol::body::{
    ClientConnection, ConsumerConnection, FrontEndClients, ProducerConnection, ProducerInfo,
    ProducerTable,
};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::heartbeat::{HeartbeatData, SubscriptionData};
use raftmq_protocol::names;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::Command;

use super::manager::{Client, Departure, GroupDescription, Subscription};
use super::{Clients, ids, kept_subscriptions};
use crate::member::Member;
use crate::member::forward::FORWARD_TIMEOUT;
use crate::request::answer::{Failure, Outcome, refuse, success, success_json, success_with};
use crate::request::fields::{body, named};
use crate::request::long_names::{self, whole_topic};

/// Maximum number of a heartbeat's commands that are proposed together, and so share a log entry.
const COMMANDS_AT_ONCE: usize = 64;

/// Registers a client and its subscriptions.
pub fn heartbeat(clients: &Arc<Clients>, request: Request, caller: &Caller) {
    let member = &clients.member;
    let command = &request.command;
    let data = match HeartbeatData::decode(&command.body) {
        Ok(mut data) if !data.client_id.is_empty() => {
            long_names::shorten_subscriptions(&mut data);
            data
        }
        Ok(_) => {
            let failure = Failure::invalid("a heartbeat needs a clientID");
            return refuse(request.responder, &failure);
        }
        Err(error) => {
            return refuse(request.responder, &Failure::invalid(error.to_string()));
        }
    };
    clients.manager.signed_by(request.connection.id(), caller);
    let groups = data.consumer_data_set.iter().map(|consumer| consumer.group_name.as_str());
    let groups = BTreeSet::from_iter(groups);
    let new_in =
        Vec::from_iter(groups.iter().filter(|it| !clients.manager.is_member(it, &data.client_id)));
    let wants_full = clients.manager.heartbeat(
        &request.connection,
        command.language,
        command.version,
        &data,
        |group| member.accepts_group(group),
    );
    let mut answer = success();
    answer.ext_fields.insert("IS_SUPPORT_HEART_BEAT_V2", true);
    answer.ext_fields.insert("IS_SUB_CHANGE", wants_full);
    let joined =
        new_in.into_iter().filter(|group| clients.manager.is_member(group, &data.client_id));
    joined.for_each(|group| ids::notify_members(member, group));
    let mut commands = missing_groups(member, groups.iter().copied());
    let subscribed = groups.iter().map(|group| (*group, clients.manager.subscriptions_of(group)));
    commands.extend(kept_subscriptions::changes(member, subscribed, command.language));
    commands.extend(kept_subscriptions::starts(member, &data.consumer_data_set));
    if !commands.is_empty()
        && member.has_own_consumers()
        && let Some(leader) = member.leader_elsewhere()
    {
        let mut store =
            RemotingCommand::request(request::STORE_SUBSCRIPTIONS).with_body(command.body.clone());
        store.language = command.language;
        // Errors are ignored: the next heartbeat retries whatever was not stored.
        return member
            .client
            .invoke_with(&leader, store, FORWARD_TIMEOUT, |_| request.responder.respond(answer));
    }
    answer_after(member, commands, request.responder, answer);
}

/// Stores the groups and subscriptions of a heartbeat relayed by a follower.
pub fn of_follower(member: &Arc<Member>, Request { command, responder, .. }: Request) {
    let mut data: HeartbeatData = match body(&command) {
        Ok(data) => data,
        Err(failure) => return refuse(responder, &failure),
    };
    long_names::shorten_subscriptions(&mut data);
    let consumers = data.consumer_data_set.iter().filter(|it| member.accepts_group(&it.group_name));
    let groups = BTreeMap::from_iter(consumers.map(|it| (it.group_name.as_str(), it)));
    let mut commands = missing_groups(member, groups.keys().copied());
    let subscribed = groups.into_iter().map(|(group, consumer)| {
        let subscriptions = consumer.subscription_data_set.iter();
        (group, subscriptions.map(|data| Arc::new(Subscription::new(data))).collect())
    });
    commands.extend(kept_subscriptions::changes(member, subscribed, command.language));
    commands.extend(kept_subscriptions::starts(member, &data.consumer_data_set));
    answer_after(member, commands, responder, success());
}

/// Records the clients of a front end for another protocol.
pub fn front_end(clients: &Arc<Clients>, request: Request) {
    let told = match FrontEndClients::decode(&request.command.body) {
        Ok(told) => told,
        Err(error) => return refuse(request.responder, &Failure::invalid(error.to_string())),
    };
    let groups: Vec<String> = told.consumers.keys().cloned().collect();
    clients.front_ends.told(request.connection.id(), told);
    let missing = missing_groups(&clients.member, groups.iter().map(String::as_str));
    answer_after(&clients.member, missing, request.responder, success());
}

/// Proposes the commands that result from a heartbeat, then responds.
fn answer_after(
    member: &Arc<Member>,
    commands: Vec<Command>,
    responder: Responder,
    answer: RemotingCommand,
) {
    if commands.is_empty() || !member.serving() {
        return responder.respond(answer);
    }
    let member = member.clone();
    tokio::spawn(async move {
        for some in commands.chunks(COMMANDS_AT_ONCE) {
            let proposed =
                Vec::from_iter(some.iter().map(|command| member.propose(command.clone())));
            if let Err(refusal) = try_join_all(proposed).await {
                tracing::debug!(%refusal, "heartbeat data not stored; retrying at the next one");
                break;
            }
        }
        responder.respond(answer);
    });
}

/// The commands that create the missing groups and their retry topics.
fn missing_groups<'a>(member: &Member, groups: impl Iterator<Item = &'a str>) -> Vec<Command> {
    let mut missing = Vec::new();
    for group in groups {
        if !member.accepts_group(group) {
            continue;
        }
        let config = member.view.group(group);
        if config.is_none() {
            // The consumer's first pull is told why.
            if member.is_state_full() {
                continue;
            }
            let config = SubscriptionGroupConfig::new(group);
            missing.push(Command::create_group_if_absent(&config));
        }
        let retry_topic = names::kept_topic(names::retry_topic(group));
        let retry_queue_nums = config.map_or(1, |config| config.retry_queue_nums);
        if retry_queue_nums > 0 && member.view.topic(&retry_topic).is_none() {
            let config = TopicConfig::new(retry_topic, retry_queue_nums, permission::READ_WRITE);
            missing.push(Command::create_topic_if_absent(&config));
        }
    }
    missing
}

/// Removes a client from its groups. Returns its departure from a consumer group, if there is one.
pub fn unregister(
    clients: &Clients,
    who: &UnregisterClientHeader,
    connection: &Connection,
) -> Result<Option<Departure>, Failure> {
    named("clientID", &who.client_id)?;
    connection.take_leave();
    let group = |name: &'_ Option<String>| name.clone().filter(|group| !group.is_empty());
    let (producer, consumer) = (group(&who.producer_group), group(&who.consumer_group));
    Ok(clients.manager.unregister(connection.id(), producer.as_deref(), consumer.as_deref()))
}

/// The connections and subscriptions of a consumer group.
pub fn consumers(clients: &Clients, group: &str) -> Outcome {
    let own = clients
        .manager
        .describe_consumers(group)
        .map(|found| connection_of(&clients.member.view, &found));
    let body = match (own, clients.front_ends.consumers(group)) {
        (Some(mut own), Some(of_front_ends)) => {
            own.connection_set.extend(of_front_ends.connection_set);
            for (topic, subscription) in of_front_ends.subscription_table {
                own.subscription_table.entry(topic).or_insert(subscription);
            }
            own
        }
        (Some(one), None) | (None, Some(one)) => one,
        (None, None) => {
            let remark = format!("the consumer group[{group}] not online");
            return Err(Failure::new(response::CONSUMER_NOT_ONLINE, remark));
        }
    };
    Ok(success_with(body.encode()))
}

fn connection_of(
    view: &GroupView,
    description: &GroupDescription<Connection>,
) -> ConsumerConnection {
    let whole = |subscription: &SubscriptionData| {
        let topic = whole_topic(view, &subscription.topic).into_owned();
        (topic.clone(), SubscriptionData { topic, ..subscription.clone() })
    };
    ConsumerConnection {
        connection_set: description.members.iter().map(client_connection).collect(),
        consume_from_where: description.consume_from_where,
        consume_type: description.consume_type,
        message_model: description.message_model,
        subscription_table: description
            .subscriptions
            .values()
            .map(|known| whole(&known.data))
            .collect(),
    }
}

/// Lists a producer group's connections. A front end joins its clients' groups to receive their transaction checks, but
/// the list shows its clients instead.
pub fn producers(clients: &Clients, group: &str) -> Outcome {
    let members = clients.manager.producers(group);
    let own = members.iter().filter(|member| !clients.front_ends.has(member.channel.id()));
    let mut connection_set: Vec<ClientConnection> = own.map(client_connection).collect();
    connection_set.extend(clients.front_ends.producers(group));
    if connection_set.is_empty() {
        let remark = format!("the producer group[{group}] not exist");
        return Err(Failure::new(response::SYSTEM_ERROR, remark));
    }
    Ok(success_with(ProducerConnection { connection_set }.encode()))
}

/// All producers that are connected to this member, by group (328).
pub fn all_producers(clients: &Clients) -> Outcome {
    let now_ms = raftmq_base::clock::now_ms();
    let info = |member: &Client<Connection>| ProducerInfo {
        client_id: member.client_id.clone(),
        remote_ip: member.channel.peer_addr().to_string(),
        language: member.language.name().to_owned(),
        version: member.version,
        last_update_timestamp: now_ms - i64::try_from(member.silence().as_millis()).unwrap_or(0),
    };
    let of_front_end = |client: ClientConnection| ProducerInfo {
        client_id: client.client_id,
        remote_ip: client.client_addr,
        language: client.language,
        version: client.version,
        last_update_timestamp: now_ms,
    };
    let mut data: BTreeMap<String, Vec<ProducerInfo>> = BTreeMap::new();
    for (group, members) in clients.manager.all_producers() {
        let own = members.iter().filter(|member| !clients.front_ends.has(member.channel.id()));
        data.entry(group).or_default().extend(own.map(info));
    }
    for group in clients.front_ends.producer_groups() {
        let producers = clients.front_ends.producers(&group).into_iter();
        data.entry(group).or_default().extend(producers.map(of_front_end));
    }
    data.retain(|_, producers| !producers.is_empty());
    success_json(&ProducerTable { data })
}

/// Describes a connected client for admin tools.
pub fn client_connection(member: &Client<Connection>) -> ClientConnection {
    ClientConnection {
        client_addr: member.channel.peer_addr().to_string(),
        client_id: member.client_id.clone(),
        language: member.language.name().to_owned(),
        version: member.version,
    }
}
