//! Proposals of the gateways for MQTT and AMQP.

use std::sync::Arc;

use prost::Message as _;
use raft_log::Term;
use raftmq_protocol::gateway::Gateway;

use super::CommandReply;
use super::messages::NewMessage;
use crate::state::Row;

/// One step of a gateway. One entry holds all of it, or no entry holds any of it.
pub struct GatewayProposal {
    /// The gateway.
    pub gateway: Gateway,
    /// The term in which it has read its rows. In a later term they may be others.
    pub term: Term,
    /// The rows that change.
    pub rows: Vec<Row>,
    /// The messages. They enter light queues in this order.
    pub messages: Vec<GatewayMessage>,
    /// Called with the outcome.
    pub reply: CommandReply,
}

/// A message of a gateway.
pub struct GatewayMessage {
    /// Its topic. The gateways' own topics are created when they are needed.
    pub topic: Arc<str>,
    /// Messages with the same number go to the same queue of the topic.
    pub spread: u32,
    /// The gateway's light queues that it enters, beside those to which routes lead it.
    pub queues: Vec<u64>,
    /// The message.
    pub message: NewMessage,
}

impl GatewayProposal {
    pub(super) fn weight(&self) -> usize {
        let rows = self.rows.iter().map(Row::encoded_len);
        rows.chain(self.messages.iter().map(|it| it.message.weight())).sum()
    }
}
