//! Consumers, and their acks, nacks and rejects.
//!
//! Invariant: an unacked delivery is tracked by exactly one channel, or by that channel's transaction.

use std::collections::BTreeSet;

use amq_protocol::protocol::AMQPClass;
use amq_protocol::protocol::basic::{self, AMQPMethod as Method};
use raftmq_gateway::{Charge, ConnectionId, Context, Pool};

use crate::dead_letters::DeadLetterBlocker;
use crate::declare::RESERVED_PREFIX;
use crate::error::{ACCESS_REFUSED, Error, NOT_ALLOWED, PRECONDITION_FAILED};
use crate::frames::{self, short};
use crate::lane::MessageId;
use crate::prefetch::PrefetchUpdate;
use crate::replies::REPLY_TO;
use crate::rows::Death;
use crate::{Amqp, ChannelId, arguments, memory};

/// Maximum number of consumers per channel.
const CONSUMERS_MAX: usize = 1_000;

pub struct Consumer {
    pub place: ChannelId,
    pub tag: String,
    pub queue: u64,
    pub no_ack: bool,
    is_exclusive: bool,
    priority: i64,
    /// Maximum number of unacked messages; zero for no limit.
    pub prefetch: usize,
    pub unacked: usize,
    /// The next message was denied. Closing the channel now would requeue the earlier ones, on every reconnect.
    pub is_denied: bool,
    _charge: Charge,
}

/// A delivery that the client has not yet acked or rejected.
#[derive(Debug, Clone, Copy)]
pub struct Unacked {
    pub queue: u64,
    pub message: MessageId,
    /// The `x-consumer-timeout` deadline, at which the channel is closed. Measured by `Connections::elapsed_ms`.
    pub due_ms: i64,
    /// The consumer's id; zero if delivered by `basic.get`.
    pub consumer: u64,
}

/// How a client settles a delivery: ack, requeue or reject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disposition {
    Accept,
    Requeue,
    Reject,
}

impl Amqp {
    pub(crate) fn consume(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        consume: &basic::Consume,
    ) -> Result<Option<Method>, Error> {
        // `no_local` is ignored, as in RabbitMQ, because some clients set it.
        let priority = arguments::of_consumer(&consume.arguments)?;
        let user = self.connections[&place.connection].charge.sibling();
        // A channel's first consumer always starts, because acks free memory.
        if !self.channel(place).consumers.is_empty() {
            context
                .check_pool(Pool::Memory, &user, 0)
                .map_err(|reason| PRECONDITION_FAILED.because(reason))?;
        }
        let id = match consume.queue.as_str() {
            REPLY_TO => self.create_reply_queue(context, place, consume)?,
            name => self.queue(context, place, name)?,
        };
        let queue = &self.queues[&id];
        if queue
            .consumers
            .all()
            .next()
            .is_some_and(|other| consume.exclusive || self.consumers[&other].is_exclusive)
        {
            return Err(
                ACCESS_REFUSED.because(format!("queue '{}' in exclusive use", queue.row.name))
            );
        }
        let number = self.last_consumer + 1;
        let tag = match consume.consumer_tag.as_str() {
            // Generated tags must be unique across leaders: a reconnecting client reuses the tags that an earlier
            // leader gave it.
            "" => format!("amq.ctag-{}", context.new_id()),
            given => given.to_owned(),
        };
        let channel = self.channel(place);
        if channel.consumers.contains_key(&tag) {
            return Err(NOT_ALLOWED.because(format!("attempt to reuse consumer tag '{tag}'")));
        }
        if channel.consumers.len() >= CONSUMERS_MAX {
            return Err(
                NOT_ALLOWED.because(format!("a channel has at most {CONSUMERS_MAX} consumers"))
            );
        }
        channel.consumers.insert(tag.clone(), number);
        channel.resize = PrefetchUpdate::None;
        let (consumer_tag, prefetch) = (short(&tag), channel.consumer_prefetch);
        let (no_ack, is_exclusive) = (consume.no_ack, consume.exclusive);
        self.consumers.insert(
            number,
            Consumer {
                place,
                _charge: memory::of_consumer(user, &tag),
                tag,
                queue: id,
                no_ack,
                is_exclusive,
                priority,
                prefetch,
                unacked: 0,
                is_denied: false,
            },
        );
        self.last_consumer = number;
        self.insert_by_priority(id, number);
        let queue = self.queues.get_mut(&id).expect("it was found");
        if queue.row.is_auto_delete && !std::mem::replace(&mut queue.row.was_consumed, true) {
            queue.save(context, id);
        }
        self.wake(id);
        Ok((!consume.nowait).then_some(Method::ConsumeOk(basic::ConsumeOk { consumer_tag })))
    }

    /// Inserts a consumer into its queue's rotation, after all consumers of equal or higher priority. A single active
    /// consumer stays first.
    pub(crate) fn insert_by_priority(&mut self, id: u64, consumer: u64) {
        let (queue, priority) = (
            self.queues.get_mut(&id).expect("a consumer has its queue"),
            self.consumers[&consumer].priority,
        );
        queue.consumers.push_back(consumer, priority);
        if queue.row.rules.has_single_consumer {
            queue.consumers.pin_first();
        }
    }

    /// Schedules delivery for a consumer that may have credit again.
    pub(crate) fn wake_consumer(&mut self, id: u64) {
        let Some(&Consumer { queue, .. }) = self.consumers.get(&id) else { return };
        self.queues.get_mut(&queue).expect("a consumer has its queue").consumers.unpark(id);
        self.wake(queue);
    }

    pub(crate) fn cancel(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        cancel: &basic::Cancel,
    ) -> Option<Method> {
        if let Some(consumer) = self.channel(place).consumers.remove(cancel.consumer_tag.as_str()) {
            self.remove_consumer(context, consumer);
        }
        (!cancel.nowait).then(|| {
            Method::CancelOk(basic::CancelOk { consumer_tag: cancel.consumer_tag.clone() })
        })
    }

    /// Cancels a consumer whose queue was deleted.
    pub(crate) fn cancel_by_server(&mut self, context: &mut Context, id: u64) {
        let Some(Consumer { place, tag, .. }) = self.consumers.remove(&id) else { return };
        self.channel(place).consumers.remove(&tag);
        if self.connection(place.connection).takes_cancels {
            let cancel = basic::Cancel { consumer_tag: short(&tag), nowait: true };
            frames::send(context, place, AMQPClass::Basic(Method::Cancel(cancel)));
        }
    }

    /// Keeps the named auto-delete queues of a connection's consumers that a rule is about to end, until their next
    /// consumer leaves. `channel` is `None` for all channels.
    pub(crate) fn keep_queues(
        &mut self,
        context: &mut Context,
        connection: ConnectionId,
        channel: Option<u16>,
    ) {
        let ends = |place: ChannelId| {
            place.connection == connection && channel.is_none_or(|it| it == place.channel)
        };
        let consumers =
            self.connections[&connection].channels.values().flat_map(|it| it.consumers.values());
        for id in BTreeSet::from_iter(consumers.map(|it| self.consumers[it].queue)) {
            let queue = self.queues.get_mut(&id).expect("a consumer has its queue");
            if queue.row.was_consumed
                && !queue.row.name.starts_with(RESERVED_PREFIX)
                && queue.consumers.all().all(|it| ends(self.consumers[&it].place))
            {
                queue.row.was_consumed = false;
                queue.save(context, id);
            }
        }
    }

    /// Removes a consumer. The caller has already removed it from its channel.
    pub(crate) fn remove_consumer(&mut self, context: &mut Context, id: u64) {
        let Some(Consumer { queue: number, .. }) = self.consumers.remove(&id) else { return };
        let Some(queue) = self.queues.get_mut(&number) else { return };
        queue.consumers.remove(id);
        if queue.row.rules.has_single_consumer {
            queue.consumers.pin_first();
        }
        queue.touch(context.host.now_ms());
        if queue.row.was_consumed && queue.consumers.is_empty() {
            self.remove_queue(context, number);
        }
        self.wake(number);
    }

    /// Handles an ack, nack or reject, for one delivery tag or for all tags up to it.
    pub(crate) fn acknowledge(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        (tag, is_multiple): (u64, bool),
        how: Disposition,
    ) -> Result<(), Error> {
        let channel = self.channel(place);
        let tags = match (tag, is_multiple) {
            (0, true) => 0..=u64::MAX,
            _ if !channel.unacked.contains_key(&tag) => {
                return Err(PRECONDITION_FAILED.because(format!("unknown delivery tag {tag}")));
            }
            (_, true) => 0..=tag,
            (_, false) => tag..=tag,
        };
        let named = channel.unacked.extract_if(tags, |_, _| true);
        if let Some(transaction) = &mut channel.transaction {
            transaction.settled.extend(named.map(|(tag, unacked)| (tag, (unacked, how))));
            return Ok(());
        }
        for (_, unacked) in Vec::from_iter(named) {
            self.settle(context, place, unacked, how);
        }
        Ok(())
    }

    /// Acks, requeues or rejects a delivery. The caller has already removed it from its channel.
    pub(crate) fn settle(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        unacked: Unacked,
        how: Disposition,
    ) {
        if let Some(consumer) = self.consumers.get_mut(&unacked.consumer) {
            consumer.unacked -= 1;
            consumer.is_denied &= consumer.unacked > 0;
        }
        let channel = self.channel(place);
        if channel.prefetch > 0 && std::mem::take(&mut channel.has_parked) {
            self.wake_channel(place);
        }
        self.wake_consumer(unacked.consumer);
        context.charge(0);
        let Some(queue) = self.dirty_queue(context, unacked.queue) else { return };
        if queue.row.tombstone.is_some() {
            return;
        }
        let (message, rules) = (unacked.message, &queue.row.rules);
        let (limit, has_dead_letters) =
            (rules.delivery_limit, rules.dead_letter_exchange.is_some());
        let lane = queue.dirty_lane(message.lane);
        let death = match how {
            Disposition::Accept => None,
            Disposition::Reject => Some(Death::Rejected),
            Disposition::Requeue
                if limit.is_some_and(|limit| lane.redeliveries(message.offset) >= limit) =>
            {
                Some(Death::DeliveryLimit)
            }
            Disposition::Requeue => return lane.requeue(message.offset),
        };
        match death.filter(|_| has_dead_letters) {
            Some(death) => queue.defer_dead_letter(DeadLetterBlocker::Broker, message, death),
            None => lane.settle(message.offset),
        }
    }

    /// Handles one connection's expired deadlines: applies pending prefetch changes, and closes channels whose
    /// deliveries have timed out. Then sets the next deadline.
    pub(crate) fn handle_deadlines(&mut self, context: &mut Context, connection: ConnectionId) {
        let (now_ms, mut next_ms) = (context.connections.elapsed_ms(), i64::MAX);
        for channel in Vec::from_iter(self.connection(connection).channels.keys().copied()) {
            let place = ChannelId { connection, channel };
            match self.channel(place).resize {
                PrefetchUpdate::Due(due_ms) if due_ms <= now_ms => self.apply_prefetch(place),
                PrefetchUpdate::Due(due_ms) => next_ms = next_ms.min(due_ms),
                PrefetchUpdate::None | PrefetchUpdate::Direct => {}
            }
            match self.channel(place).unacked.values().map(|it| it.due_ms).min() {
                Some(due_ms) if due_ms <= now_ms => {
                    let reason = format!(
                        "delivery acknowledgement on channel {channel} timed out (x-consumer-timeout)"
                    );
                    self.close_channel(
                        context,
                        place,
                        &PRECONDITION_FAILED.because(reason),
                        (0, 0),
                    );
                }
                due_ms => next_ms = next_ms.min(due_ms.unwrap_or(i64::MAX)),
            }
        }
        self.connection(connection).due_ms = next_ms;
    }
}
