//! Relays operators' requests to a client over the client's own connection, and returns the response unchanged.
//!
//! The response of a single client is not parsed, because parts of it are in a format of RocketMQ's Java
//! JSON library.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_access::{Principal, Reading};
use raftmq_net::remoting::header::{ConsumerGroupHeader, ConsumerStatusHeader};
use raftmq_net::remoting::{Connection, InvokeError, RemotingCommand, signature};
use raftmq_protocol::body::ConsumerStatusBody;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use tokio::time::Duration;

use crate::access::auth;
use crate::clients::Clients;
use crate::parts::Parts;
use crate::produce::held_message;
use crate::request::answer::{Failure, Outcome, success_with};
use crate::request::fields::header;
use crate::request::long_names::whole_topic;

/// Timeout for a request to one client. Below the tools' own 15 s timeout.
const CLIENT_LIMIT: Duration = Duration::from_secs(10);
/// Per-client timeout when all consumers of a group are queried. Below the tools' own 5 s timeout.
const EACH_LIMIT: Duration = Duration::from_secs(3);

/// Returns the state that a consumer reports (307).
pub async fn running_info(clients: &Clients, command: &RemotingCommand) -> Outcome {
    let group = &header::<ConsumerGroupHeader>(command)?.consumer_group;
    let client_id = command.ext_fields.require("clientId")?;
    let channel = channel(clients, group, Some(client_id))?;
    pass_on(&channel, for_client(command), group).await
}

/// Makes a consumer consume one message at once (309).
pub async fn consume_directly(
    parts: &Parts,
    command: &RemotingCommand,
    principal: &Principal,
) -> Outcome {
    let group = &header::<ConsumerGroupHeader>(command)?.consumer_group;
    let client_id = command.ext_fields.get("clientId").filter(|id| !id.is_empty());
    let channel = channel(&parts.clients, group, client_id)?;
    let mut ask = for_client(command);
    ask.ext_fields.insert("brokerName", &parts.member.config.broker_name);
    if let Some(id) = command.ext_fields.get("msgId").filter(|id| !id.is_empty()) {
        let id =
            OffsetMessageId::decode(id).map_err(|error| Failure::invalid(error.to_string()))?;
        ask.body = held_message::stored_at(&parts.member.view, id.offset)?;
        parts.access.check_reads(principal, &ask.body, Reading::Consumes)?;
        let consumer =
            parts.clients.principal_on(&channel, request::PULL_MESSAGE).ok_or_else(|| {
                Failure::new(response::NO_PERMISSION, "the consumer's user is no longer authorized")
            })?;
        parts.access.check_reads(&consumer, &ask.body, Reading::Consumes)?;
    }
    pass_on(&channel, ask, group).await
}

/// Copies an operator's request for a client, without credentials. A signature covers neither the request code nor the
/// field names, so the client could reuse it for other requests.
fn for_client(command: &RemotingCommand) -> RemotingCommand {
    let mut ask = RemotingCommand::request(command.code);
    ask.ext_fields = command.ext_fields.clone();
    signature::remove(&mut ask);
    auth::forget_sender(&mut ask);
    ask
}

/// Returns the offsets that the consumers of a group say they have reached in a topic (223). Consumers that do not
/// answer are left out.
pub async fn consumer_status(clients: &Clients, asked: &ConsumerStatusHeader) -> Outcome {
    let ConsumerStatusHeader { topic, group, client_id } = asked;
    let wanted = client_id.as_deref().filter(|id| !id.is_empty());
    let members = clients.manager.describe_consumers(group).map(|group| group.members);
    let mut members = members.unwrap_or_default();
    members.retain(|member| wanted.is_none_or(|id| member.client_id == id));
    if members.is_empty() {
        let who = wanted.map(|id| format!("the consumer {id} of ")).unwrap_or_default();
        let remark = format!("{who}the consumer group[{group}] not online");
        return Err(Failure::new(response::CONSUMER_NOT_ONLINE, remark));
    }
    let ask = RemotingCommand::request(request::GET_CONSUMER_STATUS_FROM_CLIENT)
        .with_ext("topic", whole_topic(&clients.member.view, topic).as_ref())
        .with_ext("group", group.as_str());
    let answers = members.into_iter().map(|member| {
        let ask = ask.clone();
        async move {
            let answer = member.channel.invoke(ask, EACH_LIMIT).await.ok()?;
            let status = ConsumerStatusBody::decode(&answer.body).ok()?;
            Some((member.client_id, status.message_queue_table))
        }
    });
    let consumer_table = join_all(answers).await.into_iter().flatten().collect();
    let body = ConsumerStatusBody { consumer_table, ..ConsumerStatusBody::default() };
    Ok(success_with(body.encode()))
}

fn channel(
    clients: &Clients,
    group: &str,
    client_id: Option<&str>,
) -> Result<Arc<Connection>, Failure> {
    let members = clients.manager.describe_consumers(group).map(|group| group.members);
    let mut members = members.into_iter().flatten();
    let wanted = members.find(|member| client_id.is_none_or(|id| member.client_id == id));
    wanted.map(|member| member.channel).ok_or_else(|| {
        if clients.front_ends.consumers(group).is_some() {
            let remark =
                format!("the consumers of {group} use gRPC, which does not support this request");
            return Failure::new(response::SYSTEM_ERROR, remark);
        }
        let client_id = client_id.unwrap_or("any client");
        let remark = format!("The Consumer <{group}> <{client_id}> not online");
        Failure::new(response::SYSTEM_ERROR, remark)
    })
}

async fn pass_on(channel: &Connection, ask: RemotingCommand, group: &str) -> Outcome {
    match channel.invoke(ask, CLIENT_LIMIT).await {
        Ok(answer) => {
            let mut passed = RemotingCommand::response(answer.code);
            passed.remark = answer.remark;
            passed.ext_fields = answer.ext_fields;
            passed.body = answer.body;
            Ok(passed)
        }
        Err(error) => {
            let code = match error {
                InvokeError::Timeout => response::CONSUME_MSG_TIMEOUT,
                _ => response::SYSTEM_ERROR,
            };
            let remark = format!("invoke consumer <{group}> at {}: {error}", channel.peer_addr());
            Err(Failure::new(code, remark))
        }
    }
}
