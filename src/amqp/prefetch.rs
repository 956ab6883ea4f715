//! `basic.qos` without `global` has two meanings. By the standard it holds for the channel's running consumers too, and
//! Celery relies on that with every server but RabbitMQ. In RabbitMQ it holds only for later consumers, and
//! applications set it before each `basic.consume`.
//!
//! So running consumers get the new count unless a `basic.consume` follows at once.

use amq_protocol::protocol::basic;
use raftmq_gateway::Context;

use crate::{Amqp, Place};

/// How long that `basic.consume` may take.
const CONSUME_WAIT_MS: i64 = 1_000;

/// What has followed a channel's last `basic.consume`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Resize {
    #[default]
    None,
    /// One count, which its consumers get at this time.
    Due(i64),
    /// Counts that its consumers get at once.
    Direct,
}

impl Amqp {
    pub(crate) fn set_prefetch(&mut self, context: &Context, place: Place, qos: &basic::Qos) {
        let channel = self.channel(place);
        if qos.global {
            channel.prefetch = qos.prefetch_count.into();
            return self.wake_channel(place);
        }
        channel.consumer_prefetch = qos.prefetch_count.into();
        if channel.resize != Resize::None {
            return self.resize_consumers(place);
        }
        let due_ms = context.connections.elapsed_ms() + CONSUME_WAIT_MS;
        channel.resize = Resize::Due(due_ms);
        let connection = self.connection(place.connection);
        connection.due_ms = connection.due_ms.min(due_ms);
    }

    pub(crate) fn resize_consumers(&mut self, place: Place) {
        let channel = self.channel(place);
        channel.resize = Resize::Direct;
        let prefetch = channel.consumer_prefetch;
        for id in Vec::from_iter(channel.consumers.values().copied()) {
            self.consumers.get_mut(&id).expect("a channel lists only running consumers").prefetch =
                prefetch;
        }
        self.wake_channel(place);
    }
}
