//! RabbitMQ's direct reply-to. A channel that consumes from its pseudo-queue gets a private queue, and the channel's
//! requests carry that queue's name.
//!
//! Invariant: a reply queue is deleted with its consumer, and no other connection can read it.

use amq_protocol::protocol::{basic, queue};
use raftmq_gateway::Context;

use crate::content::Content;
use crate::error::{Error, PRECONDITION_FAILED};
use crate::frames::{self, short};
use crate::queue::Queue;
use crate::{Amqp, ChannelId};

/// The name of the pseudo-queue.
pub const REPLY_TO: &str = "amq.rabbitmq.reply-to";

impl Amqp {
    fn reply_queue(&self, place: ChannelId) -> Option<&Queue> {
        let id = self.connections[&place.connection].channels[&place.channel].reply_queue?;
        self.queues.get(&id)
    }

    /// Creates the queue for a consumer of the pseudo-queue.
    pub(crate) fn create_reply_queue(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        consume: &basic::Consume,
    ) -> Result<u64, Error> {
        if !consume.no_ack {
            return Err(PRECONDITION_FAILED.because("reply consumer cannot acknowledge"));
        }
        if self.reply_queue(place).is_some() {
            return Err(PRECONDITION_FAILED.because("reply consumer already set"));
        }
        let declare = queue::Declare { exclusive: true, auto_delete: true, ..Default::default() };
        let id = self.create_queue(context, place, &declare, &format!("{REPLY_TO}."))?;
        self.channel(place).reply_queue = Some(id);
        Ok(id)
    }

    /// Handles a `queue.declare` that only probes whether the pseudo-queue exists, or whether a requester is still
    /// waiting.
    pub(crate) fn probe_replies(&self, place: ChannelId, name: &str) -> Option<queue::DeclareOk> {
        let host = &self.hosts[&self.connections[&place.connection].virtual_host];
        let exists = name.strip_prefix(REPLY_TO)?.is_empty() || host.queues.contains_key(name);
        exists.then(|| queue::DeclareOk { queue: short(name), message_count: 0, consumer_count: 1 })
    }

    /// Replaces the pseudo-queue in a request's `reply_to` by the channel's queue.
    pub(crate) fn rewrite_reply_to(
        &self,
        place: ChannelId,
        content: &mut Content,
    ) -> Result<(), Error> {
        if content.properties.reply_to().as_ref().is_none_or(|name| name.as_str() != REPLY_TO) {
            return Ok(());
        }
        let queue = self
            .reply_queue(place)
            .ok_or_else(|| PRECONDITION_FAILED.because("fast reply consumer does not exist"))?;
        content.properties = content.properties.clone().with_reply_to(short(&queue.row.name));
        content.header = frames::header(&content.properties)
            .ok_or_else(|| PRECONDITION_FAILED.because("the headers are nested too deeply"))?;
        Ok(())
    }
}
