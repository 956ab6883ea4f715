//! Dispatches from the head of a queue: each message is expired, delivered to a consumer, or evicted by the length
//! limit.
//!
//! Invariant: the log records a message as unacked before a client receives it, so every later delivery is marked as
//! redelivered.

use amq_protocol::protocol::AMQPClass;
use amq_protocol::protocol::basic::{self, AMQPMethod as Method};
use raftmq_gateway::{ConnectionId, Context, StoredMessage};
use raftmq_protocol::gateway::AmqpResource;

use crate::channel::MethodOutcome;
use crate::consume::Unacked;
use crate::content::Content;
use crate::declare::counted;
use crate::error::Error;
use crate::frames::{self, short};
use crate::lane::{Lane, MessageId};
use crate::rows::Death;
use crate::{Amqp, ChannelId};

/// Maximum number of messages dispatched from one queue per scheduling turn.
pub const TURN_MESSAGES_MAX: usize = 64;
/// Maximum number of delivery turns run before a method reads the queue, so that a backlog cannot starve the method.
const CATCH_UP_TURNS: usize = 16;
/// The credit of a consumer without a prefetch count: enough messages for two full write batches.
const CREDIT_MAX: usize = 1_024;
/// Retry delay for a queue whose message could not be read or dead-lettered.
pub const RETRY_MS: i64 = 200;
/// Class and method of basic.consume.
const CONSUME: (u16, u16) = (60, 20);

/// The queue cannot make progress right now.
pub struct QueueStalled;

impl Amqp {
    /// Runs one scheduling turn for a queue: expiry, dead letters and deliveries.
    pub(crate) fn serve(&mut self, context: &mut Context, id: u64) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        queue.is_on_agenda = false;
        context.charge(0);
        if let Some(deleted_ms) = queue.row.tombstone.as_ref().map(|it| it.deleted_ms) {
            return self.finish_deletion(context, id, deleted_ms);
        }
        let (now_ms, ends_ms) =
            (context.host.now_ms(), queue.ends_ms.filter(|_| queue.consumers.is_empty()));
        if ends_ms.is_some_and(|ends_ms| ends_ms <= now_ms) {
            return self.remove_queue(context, id);
        }
        if queue.row.bridge.is_none() && context.host.has_accounts() {
            let row = queue.row.clone();
            self.update_bridge(context, AmqpResource::Queue(&row.virtual_host, &row.name), None);
        }
        // A dead letter that cannot be stored does not hold up the other messages.
        let turn = self.flush_dead_letters(context, id).and(self.dispatch(context, id, now_ms));
        let Some(queue) = self.queues.get(&id) else { return };
        let next_ms = if turn.is_ok() {
            queue.front(&*context.host).and_then(Lane::head_expires_ms)
        } else {
            Some(now_ms + RETRY_MS)
        };
        self.set_timer(id, next_ms.into_iter().chain(ends_ms).filter(|it| *it < i64::MAX).min());
    }

    /// Evicts messages that have expired by `now_ms` or exceed the length limit. Fails if some may remain. Delivers to
    /// consumers first, which can cause the queue to be deleted.
    pub(crate) fn apply_limits(
        &mut self,
        context: &mut Context,
        id: u64,
        now_ms: i64,
    ) -> Result<(), QueueStalled> {
        // Pending dead letters are older, so they go first. Those that are still blocked do not delay eviction.
        let _ = self.flush_dead_letters(context, id);
        for turn in 0.. {
            if !self.queues.contains_key(&id) {
                break;
            }
            let has_consumer = self.next_consumer(context, id, 0).is_some();
            let (queue, host) = (&self.queues[&id], &*context.host);
            let Some(front) = queue.front(host) else { break };
            let is_due = (!has_consumer && front.head_expires_ms() <= Some(now_ms))
                || queue.overflows(host)
                || queue.lanes.iter().any(|lane| lane.has_uncounted(host));
            let goes_on = is_due || (has_consumer && turn < CATCH_UP_TURNS);
            if !goes_on || context.is_full() || !self.dispatch(context, id, now_ms)? {
                return if is_due { Err(QueueStalled) } else { Ok(()) };
            }
        }
        Ok(())
    }

    /// Delivers, expires or evicts the next messages of a queue. Returns whether any message was read.
    fn dispatch(
        &mut self,
        context: &mut Context,
        id: u64,
        now_ms: i64,
    ) -> Result<bool, QueueStalled> {
        if context.is_full() {
            self.wake(id);
            return Ok(false);
        }
        let uncounted = self.queues[&id]
            .lanes
            .iter()
            .find(|it| it.has_uncounted(&*context.host))
            .map(|it| it.id);
        if let Some(lane) = uncounted {
            self.queues
                .get_mut(&id)
                .expect("it is being served")
                .dirty_lane(lane)
                .count_sizes(context)?;
            self.dirty_queue(context, id);
        }
        let Some(front) = self.queues[&id].front(&*context.host) else { return Ok(false) };
        let (lane, head_expires_ms) = (front.id, front.head_expires_ms());
        let room = self.next_consumer(context, id, 0).map_or(0, |(_, room)| room);
        let count = match head_expires_ms {
            Some(expires_ms) if expires_ms <= now_ms => TURN_MESSAGES_MAX,
            _ if self.queues[&id].overflows(&*context.host) => TURN_MESSAGES_MAX,
            Some(_) if room == 0 => return Ok(uncounted.is_some()),
            _ => room,
        };
        let messages = self.look(context, (id, lane), count)?;
        for (number, stored) in messages.iter().enumerate() {
            // Always handle the first message: reading a large one can use up the step's budget, and would do so on
            // every turn.
            if number > 0 && context.is_full() {
                break;
            }
            let (content, consumer) =
                (Content::of_record(stored), self.next_consumer(context, id, stored.bytes()));
            let expires_ms = self.expires_ms(id, stored, &content);
            // A time to live of zero means: deliver it at once, or never.
            let is_at_once = expires_ms == stored.stored_ms && consumer.is_some();
            match consumer {
                _ if expires_ms <= now_ms && !is_at_once => {
                    self.dead_letter_head(context, (id, lane), stored, Death::Expired)
                }
                Some((consumer, _)) => {
                    if !self.deliver_to(context, (id, lane), consumer, (stored, content)) {
                        break;
                    }
                }
                None if self.queues[&id].overflows(&*context.host) => {
                    self.dead_letter_head(context, (id, lane), stored, Death::Overflow)
                }
                None => {
                    self.queues
                        .get_mut(&id)
                        .expect("it is being served")
                        .lane(lane)
                        .set_head_expires_ms(expires_ms);
                    break;
                }
            }
        }
        Ok(!messages.is_empty())
    }

    /// Peeks at the next messages of one priority lane.
    fn look(
        &mut self,
        context: &mut Context,
        (id, lane): (u64, u64),
        count: usize,
    ) -> Result<Vec<StoredMessage>, QueueStalled> {
        let queue = self.queues.get_mut(&id).expect("it is being served");
        let lane =
            queue.lanes.iter_mut().find(|it| it.id == lane).expect("only known lanes are named");
        let (messages, has_moved) = lane.look(context, &queue.row.name, count);
        if has_moved {
            self.dirty_queue(context, id);
        }
        messages
    }

    fn expires_ms(&self, id: u64, stored: &StoredMessage, content: &Content) -> i64 {
        let lives_ms = [
            self.queues[&id].row.rules.message_ttl_ms,
            content.expiration_ms().unwrap_or_default(),
        ];
        lives_ms.into_iter().flatten().min().map_or(i64::MAX, |life_ms| stored.stored_ms + life_ms)
    }

    /// The connection of each active consumer that is not parked, and how many more messages its prefetch counts allow.
    pub(crate) fn credits(&self, id: u64) -> impl Iterator<Item = (ConnectionId, usize)> {
        let queue = &self.queues[&id];
        let active = if queue.row.rules.has_single_consumer { 1 } else { usize::MAX };
        queue.consumers.ready().take(active).map(|consumer| {
            let consumer = &self.consumers[&consumer];
            let channel =
                &self.connections[&consumer.place.connection].channels[&consumer.place.channel];
            let left = |max: usize, used| {
                if max == 0 || consumer.no_ack { CREDIT_MAX } else { max.saturating_sub(used) }
            };
            let credit = left(consumer.prefetch, consumer.unacked)
                .min(left(channel.prefetch, channel.unacked.len()));
            (consumer.place.connection, if consumer.is_denied { 0 } else { credit })
        })
    }

    /// Finds the next consumer with credit and with buffer space for `bytes`, and parks those before it. Returns its
    /// id, and its credit in messages.
    fn next_consumer(
        &mut self,
        context: &mut Context,
        id: u64,
        bytes: usize,
    ) -> Option<(u64, usize)> {
        loop {
            let (number, (connection, credit)) =
                self.queues[&id].consumers.ready().zip(self.credits(id)).next()?;
            let (buffers, delivers) = (&mut context.connections, context.delivers);
            if credit > 0
                && delivers
                && buffers.has_room(connection)
                && buffers.has_room_for(connection, bytes)
            {
                return Some((number, credit));
            }
            context.charge(0);
            self.channel(self.consumers[&number].place).has_parked = true;
            self.queues
                .get_mut(&id)
                .filter(|it| !it.row.rules.has_single_consumer)?
                .consumers
                .park(number);
        }
    }

    /// Delivers a message to a consumer. Returns false if the consumer has lost its permission. Its channel is then
    /// closed, once it has settled its deliveries, and the queue may have been changed or deleted.
    fn deliver_to(
        &mut self,
        context: &mut Context,
        (id, lane): (u64, u64),
        number: u64,
        (stored, mut content): (&StoredMessage, Content),
    ) -> bool {
        let queue = &self.queues[&id];
        let consumer = &self.consumers[&number];
        let (place, no_ack, consumer_tag) = (consumer.place, consumer.no_ack, short(&consumer.tag));
        let user = &self.connections[&place.connection].user;
        if let Err(error) = queue.require_read(context, user, stored) {
            if consumer.unacked == 0 {
                self.keep_queues(context, place.connection, Some(place.channel));
                self.close_channel(context, place, &error, CONSUME);
            } else if let Some(consumer) = self.consumers.get_mut(&number) {
                consumer.is_denied = true;
                self.wake(id);
            }
            return false;
        }
        let (delivery_tag, redelivered) = self.record_delivery(
            context,
            (place, number),
            (id, lane),
            (stored, &mut content),
            no_ack,
        );
        if !self.queues[&id].row.rules.has_single_consumer {
            self.insert_by_priority(id, number);
        }
        let (exchange, routing_key) = (short(&content.exchange), short(&content.routing_key));
        let deliver =
            basic::Deliver { consumer_tag, delivery_tag, redelivered, exchange, routing_key };
        self.send_message(context, place, Method::Deliver(deliver), &content);
        true
    }

    /// Records the delivery of a queue's head message on a channel. Returns the delivery tag and the redelivered flag.
    fn record_delivery(
        &mut self,
        context: &mut Context,
        (place, consumer): (ChannelId, u64),
        (id, lane): (u64, u64),
        (stored, content): (&StoredMessage, &mut Content),
        no_ack: bool,
    ) -> (u64, bool) {
        let queue = self.dirty_queue(context, id).expect("it is being served");
        let is_counted = queue.row.counts_deliveries;
        let earlier = queue.dirty_lane(lane).take(stored, is_counted);
        if is_counted && earlier > 0 {
            content.set_delivery_count(earlier);
        }
        let due_ms = queue
            .row
            .rules
            .consumer_timeout_ms
            .map_or(i64::MAX, |it| context.connections.elapsed_ms() + it);
        if no_ack {
            queue.lane(lane).settle(stored.offset);
        } else if let Some(consumer) = self.consumers.get_mut(&consumer) {
            consumer.unacked += 1;
        }
        let connection = self.connection(place.connection);
        connection.due_ms = connection.due_ms.min(due_ms);
        let delivery = Unacked {
            queue: id,
            message: MessageId { lane, offset: stored.offset },
            due_ms,
            consumer,
        };
        let channel = self.channel(place);
        channel.last_delivery_tag += 1;
        channel.unacked.extend((!no_ack).then_some((channel.last_delivery_tag, delivery)));
        (channel.last_delivery_tag, earlier > 0)
    }

    fn send_message(
        &self,
        context: &mut Context,
        place: ChannelId,
        method: Method,
        content: &Content,
    ) {
        let frame_bytes_max = self.connections[&place.connection].frame_bytes_max;
        frames::send(context, place, AMQPClass::Basic(method));
        frames::send_content(
            context,
            place,
            frame_bytes_max,
            &content.header_without_bcc(),
            &content.body,
        );
    }

    pub(crate) fn get(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        get: &basic::Get,
    ) -> Result<MethodOutcome, Error> {
        let (id, now_ms) = (self.queue(context, place, get.queue.as_str())?, context.host.now_ms());
        self.queues.get_mut(&id).expect("it was found").touch(now_ms);
        while !context.is_full() && context.connections.has_room(place.connection) {
            let lane = self.queues[&id].front(&*context.host).map_or(id, |lane| lane.id);
            let Ok(found) = self.look(context, (id, lane), 1) else { break };
            let Some(stored) = found.first().filter(|_| context.delivers) else {
                frames::send(
                    context,
                    place,
                    AMQPClass::Basic(Method::GetEmpty(basic::GetEmpty {})),
                );
                return Ok(MethodOutcome::Now);
            };
            let mut content = Content::of_record(stored);
            if self.expires_ms(id, stored, &content) <= now_ms {
                self.dead_letter_head(context, (id, lane), stored, Death::Expired);
                continue;
            }
            if !context.connections.has_room_for(place.connection, stored.bytes()) {
                break;
            }
            self.queues[&id].require_read(
                context,
                &self.connections[&place.connection].user,
                stored,
            )?;
            let (delivery_tag, redelivered) = self.record_delivery(
                context,
                (place, 0),
                (id, lane),
                (stored, &mut content),
                get.no_ack,
            );
            let message_count = counted(self.queues[&id].waiting(&*context.host));
            let (exchange, routing_key) = (short(&content.exchange), short(&content.routing_key));
            let answer =
                basic::GetOk { delivery_tag, redelivered, exchange, routing_key, message_count };
            self.send_message(context, place, Method::GetOk(answer), &content);
            return Ok(MethodOutcome::Now);
        }
        Ok(MethodOutcome::Later)
    }
}
