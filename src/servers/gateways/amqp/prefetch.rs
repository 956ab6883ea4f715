//! `basic.qos` without `global` has two meanings. In the standard it also applies to the channel's existing consumers,
//! and Celery relies on that with every server but RabbitMQ. In RabbitMQ it applies only to later consumers, and
//! applications set it before each `basic.consume`.
//!
//! To support both, existing consumers get the new prefetch count unless a `basic.consume` follows immediately.

use amq_protocol::protocol::basic;
use raftmq_gateway::Context;

use crate::{Amqp, ChannelId};

/// How long after `basic.qos` to wait for a `basic.consume` before updating existing consumers.
const CONSUME_WAIT_MS: i64 = 1_000;

/// The state of prefetch changes since a channel's last `basic.consume`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PrefetchUpdate {
    #[default]
    None,
    /// One `basic.qos` was received. Existing consumers get its count at this deadline.
    Due(i64),
    /// Further prefetch counts apply to existing consumers immediately.
    Direct,
}

impl Amqp {
    pub(crate) fn set_prefetch(&mut self, context: &Context, place: ChannelId, qos: &basic::Qos) {
        let channel = self.channel(place);
        if qos.global {
            channel.prefetch = qos.prefetch_count.into();
            return self.wake_channel(place);
        }
        channel.consumer_prefetch = qos.prefetch_count.into();
        if channel.resize != PrefetchUpdate::None {
            return self.apply_prefetch(place);
        }
        let due_ms = context.connections.elapsed_ms() + CONSUME_WAIT_MS;
        channel.resize = PrefetchUpdate::Due(due_ms);
        let connection = self.connection(place.connection);
        connection.due_ms = connection.due_ms.min(due_ms);
    }

    pub(crate) fn apply_prefetch(&mut self, place: ChannelId) {
        let channel = self.channel(place);
        channel.resize = PrefetchUpdate::Direct;
        let prefetch = channel.consumer_prefetch;
        for id in Vec::from_iter(channel.consumers.values().copied()) {
            self.consumers.get_mut(&id).expect("a channel lists only running consumers").prefetch =
                prefetch;
        }
        self.wake_channel(place);
    }
}
