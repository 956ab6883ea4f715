//! Opens and closes AMQP channels, and dispatches their frames to handlers.
//!
//! Invariant: a method that reads a queue sees all messages published earlier on its connection, and none that the
//! queue's TTL or length limit evicts.

use std::collections::{BTreeMap, BTreeSet};

use amq_protocol::protocol::{AMQPClass, basic, channel, confirm, exchange, queue, tx};
use amq_protocol::types::ShortString;
use raftmq_gateway::{Context, Pool};

use crate::consume::{Disposition, Unacked};
use crate::error::{
    CHANNEL_ERROR, COMMAND_INVALID, Error, NOT_ALLOWED, NOT_FOUND, NOT_IMPLEMENTED,
    PRECONDITION_FAILED, UNEXPECTED_FRAME,
};
use crate::frames::{self, Frame, short};
use crate::prefetch::PrefetchUpdate;
use crate::publish::{PartialPublish, Transaction};
use crate::{Amqp, ChannelId};

/// Whether an AMQP method was executed or deferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MethodOutcome {
    Now,
    /// Deferred until a step (a batch of gateway writes) is applied. The connection is paused until then.
    Later,
}

#[derive(Default)]
pub struct Channel {
    /// The server has closed the channel, and waits for the client's `close-ok`.
    is_closing: bool,
    /// How many messages were published since confirms were selected.
    pub confirmed: Option<u64>,
    pub transaction: Option<Transaction>,
    /// The message whose frames are arriving.
    pub incoming: Option<PartialPublish>,
    /// Maximum unacked messages per consumer, for consumers started from now on; zero for no limit.
    pub consumer_prefetch: usize,
    /// Maximum unacked messages on the whole channel; zero for no limit.
    pub prefetch: usize,
    pub resize: PrefetchUpdate,
    /// Whether a consumer may be waiting for credit of the whole channel.
    pub has_parked: bool,
    /// Consumer ids by consumer tag.
    pub consumers: BTreeMap<String, u64>,
    pub unacked: BTreeMap<u64, Unacked>,
    pub last_delivery_tag: u64,
    /// The last queue declared on this channel. An empty queue name refers to it.
    pub last_queue: String,
    /// The channel's most recent direct reply-to queue, which may have been deleted.
    pub reply_queue: Option<u64>,
}

impl Amqp {
    pub(crate) fn channel(&mut self, place: ChannelId) -> &mut Channel {
        self.connection(place.connection)
            .channels
            .get_mut(&place.channel)
            .expect("only open channels are named")
    }

    pub(crate) fn handle_on_channel(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        frame: &Frame,
    ) -> Result<MethodOutcome, Error> {
        if let Frame::Method(method) = frame
            && !self.prepare_queues(context, place, method)
        {
            return Ok(MethodOutcome::Later);
        }
        let state = self.connection(place.connection).channels.get(&place.channel);
        let method = match (frame, state) {
            (Frame::Method(method), _) if let AMQPClass::Channel(method) = &**method => {
                return self.handle_channel(context, place, method).map(|()| MethodOutcome::Now);
            }
            (_, None) => return Err(CHANNEL_ERROR.because("expected 'channel.open'")),
            (_, Some(Channel { is_closing: true, .. })) | (Frame::Heartbeat, _) => {
                return Ok(MethodOutcome::Now);
            }
            (Frame::Header(bytes, header), _) => {
                return self
                    .handle_header(context, place, *bytes, header)
                    .map(|()| MethodOutcome::Now);
            }
            (Frame::Body(part), _) => {
                return self.handle_body(context, place, part).map(|()| MethodOutcome::Now);
            }
            (_, Some(Channel { incoming: Some(_), .. })) => {
                return Err(UNEXPECTED_FRAME.because("content was expected"));
            }
            (Frame::Method(method), _) => &**method,
        };
        // On a full disk, a publisher in confirm mode gets a nack instead of being paused, so that its connection can
        // still ack deliveries and free space.
        if matches!(method, AMQPClass::Basic(basic::AMQPMethod::Publish(_)))
            && ((self.update_blocked(context, place.connection)
                && self.channel(place).confirmed.is_none())
                || context.host.is_throttled(&self.connections[&place.connection].user))
        {
            return Ok(MethodOutcome::Later);
        }
        let answer = match method {
            AMQPClass::Basic(basic::AMQPMethod::Get(get)) => return self.get(context, place, get),
            AMQPClass::Basic(method) => {
                self.handle_basic(context, place, method)?.map(AMQPClass::Basic)
            }
            AMQPClass::Exchange(method) => {
                self.handle_exchange(context, place, method)?.map(AMQPClass::Exchange)
            }
            AMQPClass::Queue(method) => {
                self.handle_queue(context, place, method)?.map(AMQPClass::Queue)
            }
            AMQPClass::Tx(method) => Some(AMQPClass::Tx(self.handle_tx(context, place, method)?)),
            AMQPClass::Confirm(confirm::AMQPMethod::Select(select)) => {
                let channel = self.channel(place);
                if channel.transaction.is_some() {
                    return Err(
                        PRECONDITION_FAILED.because("cannot switch from tx to confirm mode")
                    );
                }
                channel.confirmed.get_or_insert(0);
                (!select.nowait).then_some(AMQPClass::Confirm(confirm::AMQPMethod::SelectOk(
                    confirm::SelectOk {},
                )))
            }
            AMQPClass::Access(_) => {
                return Err(NOT_IMPLEMENTED.because("AMQP 0-9-1 has no access.request"));
            }
            _ => return Err(unexpected()),
        };
        answer.into_iter().for_each(|answer| frames::send(context, place, answer));
        Ok(MethodOutcome::Now)
    }

    /// Returns the queues whose earlier publishes must be applied before this method runs.
    fn queues_seen_by(&self, place: ChannelId, method: &AMQPClass) -> Option<BTreeSet<u64>> {
        use basic::AMQPMethod as Method;
        let connection = &self.connections[&place.connection];
        let channel = connection.channels.get(&place.channel)?;
        let named = |name: &ShortString| {
            let name = if name.is_empty() { &channel.last_queue } else { name.as_str() };
            self.hosts[&connection.virtual_host].queues.get(name).copied()
        };
        let delivered = |tag| channel.unacked.get(tag).map(|it| it.queue);
        let held = || channel.unacked.values().map(|it| it.queue);
        let id = match method {
            AMQPClass::Queue(queue::AMQPMethod::Declare(it)) => named(&it.queue),
            AMQPClass::Queue(queue::AMQPMethod::Purge(it)) => named(&it.queue),
            AMQPClass::Queue(queue::AMQPMethod::Delete(it)) => named(&it.queue),
            AMQPClass::Basic(Method::Get(it)) => named(&it.queue),
            AMQPClass::Basic(Method::Consume(it)) => named(&it.queue),
            AMQPClass::Basic(Method::Cancel(it)) => {
                channel.consumers.get(it.consumer_tag.as_str()).map(|it| self.consumers[it].queue)
            }
            AMQPClass::Basic(Method::Nack(it)) if it.requeue && it.multiple => {
                let last = if it.delivery_tag == 0 { u64::MAX } else { it.delivery_tag };
                return Some(channel.unacked.range(..=last).map(|(_, it)| it.queue).collect());
            }
            AMQPClass::Basic(Method::Nack(it)) if it.requeue => delivered(&it.delivery_tag),
            AMQPClass::Basic(Method::Reject(it)) if it.requeue => delivered(&it.delivery_tag),
            // Acks wait only on queues with a length limit or priorities. On other queues the order changes no result,
            // and a consumer that also publishes would wait for a commit per message.
            AMQPClass::Basic(
                Method::Ack(basic::Ack { delivery_tag, .. })
                | Method::Nack(basic::Nack { delivery_tag, .. })
                | Method::Reject(basic::Reject { delivery_tag, .. }),
            ) => delivered(delivery_tag).filter(|id| {
                self.queues.get(id).is_some_and(|it| {
                    it.row.rules.has_length_limit() || it.row.rules.priority_max > 0
                })
            }),
            AMQPClass::Basic(Method::Recover(_)) => {
                return Some(
                    channel
                        .consumers
                        .values()
                        .map(|it| self.consumers[it].queue)
                        .chain(held())
                        .collect(),
                );
            }
            _ => None,
        };
        Some([id?].into())
    }

    /// Brings the queues that a method reads up to date. Returns false if the method must wait for a step to be
    /// applied.
    fn prepare_queues(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &AMQPClass,
    ) -> bool {
        self.queues_seen_by(place, method).into_iter().flatten().all(|id| {
            let Some(queue) = self.queues.get(&id).filter(|it| it.row.tombstone.is_none()) else {
                return true;
            };
            let (step, now_ms) = (
                queue.filled_in.min(self.connections[&place.connection].published_in),
                context.host.now_ms(),
            );
            // Ignore read failures, so that an unreadable queue can still be deleted.
            context.is_applied(step)
                && (self.apply_limits(context, id, now_ms).is_ok() || !context.is_full())
        })
    }

    fn handle_channel(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &channel::AMQPMethod,
    ) -> Result<(), Error> {
        use channel::AMQPMethod as Method;
        let connection = self.connection(place.connection);
        let is_closing = connection.channels.get(&place.channel).map(|channel| channel.is_closing);
        let answer = match (method, is_closing) {
            (Method::Open(_), None) if place.channel > connection.channels_max => {
                return Err(
                    NOT_ALLOWED.because(format!("channel_max is {}", connection.channels_max))
                );
            }
            (Method::Open(_), None) => {
                // The first channel always opens, so that a user can delete what it holds.
                if !connection.channels.is_empty() {
                    context
                        .check_pool(Pool::Memory, &connection.charge, 0)
                        .map_err(|reason| NOT_ALLOWED.because(reason))?;
                }
                connection.channels.insert(place.channel, Channel::default());
                Method::OpenOk(channel::OpenOk {})
            }
            // Both sides closed the channel simultaneously. Keep it until the client replies to the server's close.
            (Method::Close(_), Some(true)) => Method::CloseOk(channel::CloseOk {}),
            (Method::Close(_), Some(false)) => {
                self.release_channel(context, place);
                self.connection(place.connection).channels.remove(&place.channel);
                Method::CloseOk(channel::CloseOk {})
            }
            (Method::CloseOk(_), Some(true) | None) => {
                connection.channels.remove(&place.channel);
                return Ok(());
            }
            (Method::Open(_), Some(_)) => {
                return Err(CHANNEL_ERROR.because("second 'channel.open' seen"));
            }
            (_, Some(true)) => return Ok(()),
            (_, None) => return Err(CHANNEL_ERROR.because("expected 'channel.open'")),
            (Method::Flow(flow), _) if flow.active => {
                Method::FlowOk(channel::FlowOk { active: true })
            }
            // Unsupported, as in RabbitMQ: clients throttle deliveries with a prefetch count instead.
            (Method::Flow(_), _) => return Err(NOT_IMPLEMENTED.because("active=false")),
            _ => return Err(unexpected()),
        };
        self.connection(place.connection).update_charge();
        frames::send(context, place, AMQPClass::Channel(answer));
        Ok(())
    }

    fn handle_basic(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &basic::AMQPMethod,
    ) -> Result<Option<basic::AMQPMethod>, Error> {
        use basic::AMQPMethod as Method;
        let refusing = |requeue| if requeue { Disposition::Requeue } else { Disposition::Reject };
        match method {
            Method::Publish(publish) => self.begin_publish(place, publish)?,
            Method::Ack(ack) => self.acknowledge(
                context,
                place,
                (ack.delivery_tag, ack.multiple),
                Disposition::Accept,
            )?,
            Method::Nack(it) => self.acknowledge(
                context,
                place,
                (it.delivery_tag, it.multiple),
                refusing(it.requeue),
            )?,
            Method::Reject(it) => {
                self.acknowledge(context, place, (it.delivery_tag, false), refusing(it.requeue))?
            }
            Method::Consume(consume) => return self.consume(context, place, consume),
            Method::Cancel(cancel) => return Ok(self.cancel(context, place, cancel)),
            // Some clients reply to a server-initiated cancel.
            Method::CancelOk(_) => {}
            Method::Qos(qos) => {
                self.set_prefetch(context, place, qos);
                return Ok(Some(Method::QosOk(basic::QosOk {})));
            }
            Method::Recover(basic::Recover { requeue })
            | Method::RecoverAsync(basic::RecoverAsync { requeue }) => {
                if !requeue {
                    return Err(NOT_IMPLEMENTED.because("requeue=false"));
                }
                for unacked in std::mem::take(&mut self.channel(place).unacked).into_values() {
                    self.settle(context, place, unacked, Disposition::Requeue);
                }
                return Ok(matches!(method, Method::Recover(_))
                    .then_some(Method::RecoverOk(basic::RecoverOk {})));
            }
            _ => return Err(unexpected()),
        }
        Ok(None)
    }

    fn handle_exchange(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &exchange::AMQPMethod,
    ) -> Result<Option<exchange::AMQPMethod>, Error> {
        use exchange::AMQPMethod as Method;
        let (nowait, answer) = match method {
            Method::Declare(it) => {
                self.declare_exchange(context, place, it)?;
                (it.nowait, Method::DeclareOk(exchange::DeclareOk {}))
            }
            Method::Delete(it) => {
                self.delete_exchange(context, place, it)?;
                (it.nowait, Method::DeleteOk(exchange::DeleteOk {}))
            }
            Method::Bind(it) => {
                let row = self.binding_to_exchange(
                    context,
                    place,
                    (&it.source, &it.destination),
                    &it.routing_key,
                )?;
                self.bind(context, place, row, &it.arguments)?;
                (it.nowait, Method::BindOk(exchange::BindOk {}))
            }
            Method::Unbind(it) => {
                let row = self.binding_to_exchange(
                    context,
                    place,
                    (&it.source, &it.destination),
                    &it.routing_key,
                )?;
                self.unbind(context, &row, &it.arguments);
                (it.nowait, Method::UnbindOk(exchange::UnbindOk {}))
            }
            _ => return Err(unexpected()),
        };
        Ok((!nowait).then_some(answer))
    }

    fn handle_queue(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &queue::AMQPMethod,
    ) -> Result<Option<queue::AMQPMethod>, Error> {
        use queue::AMQPMethod as Method;
        let (nowait, answer) = match method {
            Method::Declare(it) => {
                (it.nowait, Method::DeclareOk(self.declare_queue(context, place, it)?))
            }
            Method::Purge(it) => {
                (it.nowait, Method::PurgeOk(self.purge_queue(context, place, it)?))
            }
            Method::Delete(it) => return self.delete_queue(context, place, it).map(|()| None),
            Method::Bind(it) => {
                let row = self.binding_to_queue(
                    context,
                    place,
                    (&it.exchange, &it.queue),
                    &it.routing_key,
                )?;
                self.bind(context, place, row, &it.arguments)?;
                (it.nowait, Method::BindOk(queue::BindOk {}))
            }
            Method::Unbind(it) => {
                match self.binding_to_queue(
                    context,
                    place,
                    (&it.exchange, &it.queue),
                    &it.routing_key,
                ) {
                    Ok(row) => self.unbind(context, &row, &it.arguments),
                    Err(error) if error.code == NOT_FOUND => {}
                    Err(error) => return Err(error),
                }
                (false, Method::UnbindOk(queue::UnbindOk {}))
            }
            _ => return Err(unexpected()),
        };
        Ok((!nowait).then_some(answer))
    }

    fn handle_tx(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        method: &tx::AMQPMethod,
    ) -> Result<tx::AMQPMethod, Error> {
        use tx::AMQPMethod as Method;
        match method {
            Method::Select(_) if self.channel(place).confirmed.is_some() => {
                Err(PRECONDITION_FAILED.because("cannot switch from confirm to tx mode"))
            }
            Method::Select(_) => {
                self.channel(place).transaction.get_or_insert_default();
                Ok(Method::SelectOk(tx::SelectOk {}))
            }
            Method::Commit(_) | Method::Rollback(_)
                if self.channel(place).transaction.is_none() =>
            {
                Err(PRECONDITION_FAILED.because("channel is not transactional"))
            }
            Method::Commit(_) => {
                self.commit(context, place).map(|()| Method::CommitOk(tx::CommitOk {}))
            }
            Method::Rollback(_) => {
                self.roll_back(place);
                Ok(Method::RollbackOk(tx::RollbackOk {}))
            }
            _ => Err(unexpected()),
        }
    }

    /// Closes a channel, and sends the error to the client.
    pub(crate) fn close_channel(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        error: &Error,
        cause: (u16, u16),
    ) {
        self.release_channel(context, place);
        self.channel(place).is_closing = true;
        let (reply_code, reply_text, (class_id, method_id)) =
            (error.code.0, short(&error.text), cause);
        let close = channel::Close { reply_code, reply_text, class_id, method_id };
        frames::send(context, place, AMQPClass::Channel(channel::AMQPMethod::Close(close)));
    }

    /// Removes a channel's consumers, and requeues its unacked deliveries.
    pub(crate) fn release_channel(&mut self, context: &mut Context, place: ChannelId) {
        self.roll_back(place);
        self.take_incoming(place);
        let Channel { consumers, unacked, .. } = std::mem::take(self.channel(place));
        unacked
            .into_values()
            .for_each(|unacked| self.settle(context, place, unacked, Disposition::Requeue));
        consumers.into_values().for_each(|consumer| self.remove_consumer(context, consumer));
    }

    /// Schedules delivery for all queues that a channel consumes from.
    pub(crate) fn wake_channel(&mut self, place: ChannelId) {
        for consumer in Vec::from_iter(self.channel(place).consumers.values().copied()) {
            self.wake_consumer(consumer);
        }
    }
}

fn unexpected() -> Error {
    COMMAND_INVALID.because("this method is not valid from a client")
}
