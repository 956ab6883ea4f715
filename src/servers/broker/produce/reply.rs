//! Request and reply: a consumer replies to a message, and the client that sent the message gets the reply.
//!
//! The requesting client is connected to the broker that took its message. The reply may arrive at any broker of the
//! cluster. If that broker does not know the client, it asks the other brokers.
//!
//! Invariant: success is answered only after the requesting client has taken the reply. Replies are not stored.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use raftmq_access::Caller;
use raftmq_net::remoting::header::{PushReplyHeader, SendHeader};
use raftmq_net::remoting::{Connection, RemotingCommand, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::properties::{self, PUSH_REPLY_TIME, REPLY_TO_CLIENT};
use tokio::time::{Duration, timeout};

use super::Producing;
use crate::clients::Clients;
use crate::member::Member;
use crate::member::forward::{self, is_forwarded};
use crate::other_groups::OtherGroups;
use crate::request::answer::{Failure, Outcome, success};

/// Timeout for the requesting client to take a reply. The replying client gives up after three seconds.
const REQUESTER_LIMIT: Duration = Duration::from_secs(2);
/// Timeout for all other brokers together.
const ELSEWHERE_LIMIT: Duration = Duration::from_millis(2_500);

/// Records the connection of a client that sent a message and waits for a reply. The client's heartbeat may come later.
pub fn note_requester(clients: &Clients, sent: &Request, caller: &Caller) -> Result<(), Failure> {
    let (code, fields) = (sent.command.code, &sent.command.ext_fields);
    // Few messages ask for a reply, so the header of the others is not decoded here.
    let may_wait = fields.iter().any(|(_, value)| value.contains(REPLY_TO_CLIENT));
    if !may_wait || is_forwarded(&sent.command) {
        return Ok(());
    }
    let text = SendHeader::decode(code, fields)?.properties.as_bytes();
    let Some(client_id) = properties::get(text, REPLY_TO_CLIENT) else { return Ok(()) };
    clients.manager.signed_by(sent.connection.id(), caller);
    if clients.manager.bind_producer_channel(client_id, &sent.connection) {
        return Ok(());
    }
    let remark = format!(
        "a client of another user has the id {client_id}, and would get the reply: set another instanceName"
    );
    Err(Failure::new(response::NO_PERMISSION, remark))
}

/// Delivers a reply (324, 325) to the client that waits for it.
pub async fn take(producing: &Producing, command: &RemotingCommand, peer: SocketAddr) -> Outcome {
    let header = SendHeader::decode(command.code, &command.ext_fields)?;
    let client_id = properties::get(header.properties.as_bytes(), REPLY_TO_CLIENT);
    let client_id = client_id.ok_or_else(|| {
        let remark = format!("reply message properties[{REPLY_TO_CLIENT}] is null");
        Failure::new(response::SYSTEM_ERROR, remark)
    })?;
    let born_host = forward::born_host(command, peer);
    let pushed = match producing.clients.manager.channel_of(client_id) {
        Some(channel) if producing.clients.is_revoked(&channel) => {
            Err("its user is not authorized any more".to_owned())
        }
        Some(channel) => push(&producing.member, command, &header, born_host, &channel).await,
        None => Err("it is not connected".to_owned()),
    };
    let Err(reason) = pushed else { return Ok(taken(&header)) };
    if !is_forwarded(command) && taken_elsewhere(&producing.other_groups, command, born_host).await
    {
        return Ok(taken(&header));
    }
    let remark = format!("push reply message to <{client_id}> fail: {reason}");
    Err(Failure::new(response::SYSTEM_ERROR, remark))
}

/// The response to the replying client. Clients expect the fields of a stored message.
fn taken(header: &SendHeader<'_>) -> RemotingCommand {
    success()
        .with_ext("msgId", 0)
        .with_ext("queueId", header.queue_id.max(0))
        .with_ext("queueOffset", 0)
}

/// Sends a reply to the requesting client.
async fn push(
    member: &Member,
    command: &RemotingCommand,
    header: &SendHeader<'_>,
    born_host: SocketAddr,
    channel: &Connection,
) -> Result<(), String> {
    let now_ms = member.replica.now_ms();
    let properties =
        properties::with(header.properties.as_bytes(), PUSH_REPLY_TIME, &now_ms.to_string());
    let pushed = PushReplyHeader {
        producer_group: header.producer_group.to_owned(),
        topic: header.topic.to_owned(),
        default_topic: header.default_topic.to_owned(),
        default_topic_queue_nums: header.default_topic_queue_nums,
        queue_id: header.queue_id,
        sys_flag: header.sys_flag,
        born_timestamp_ms: header.born_timestamp_ms,
        flag: header.flag,
        properties: String::from_utf8_lossy(&properties).into_owned(),
        reconsume_times: header.reconsume_times,
        unit_mode: header.unit_mode,
        born_host: born_host.to_string(),
        store_host: member.identity.address.to_string(),
        store_timestamp_ms: now_ms,
    };
    let mut ask = pushed.to_request();
    ask.body = command.body.clone();
    match channel.invoke(ask, REQUESTER_LIMIT).await {
        Ok(answer) if answer.code == response::SUCCESS => Ok(()),
        Ok(answer) => Err(answer.remark.unwrap_or_else(|| format!("code {}", answer.code))),
        Err(error) => Err(error.to_string()),
    }
}

/// Returns whether the requesting client has taken the reply from another broker.
async fn taken_elsewhere(
    other_groups: &OtherGroups,
    command: &RemotingCommand,
    born_host: SocketAddr,
) -> bool {
    let forwarded = forward::marked(command, born_host);
    let asks = async {
        let mut brokers: BTreeSet<String> =
            other_groups.member.members_elsewhere().into_iter().collect();
        brokers.extend(other_groups.brokers.addresses(&other_groups.member).await.iter().cloned());
        let ask = |broker: String| {
            let forwarded = forwarded.clone();
            async move { other_groups.member.client.invoke(&broker, forwarded, ELSEWHERE_LIMIT).await }
        };
        let mut answers: FuturesUnordered<_> = brokers.into_iter().map(ask).collect();
        while let Some(answer) = answers.next().await {
            if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
                return true;
            }
        }
        false
    };
    timeout(ELSEWHERE_LIMIT, asks).await.unwrap_or(false)
}
