//! Delivers messages to MQTT sessions, and handles their acks.
//!
//! Invariant: a subscription gets its retained messages first, then the messages of its feed (the queue for its topic
//! filter). A session gets the messages of all its feeds in log order. A message is skipped only if it has expired,
//! retention has removed it, or the client is not authorized or unable to receive it.

use std::num::NonZeroU16;

use prost::Message as _;
use raftmq_gateway::{ConnectionId, Context, Permission, StoredMessage};
use rmqtt_codec::v5::{Packet, PublishAck, PublishAck2, PublishAck2Reason};

use crate::rows::{InFlight, Message, SubscriptionRow};
use crate::session::STATE_ITEM_BYTES;
use crate::{Mqtt, Work};

/// Maximum number of messages delivered to a subscription per scheduling turn.
const TURN_MESSAGES_MAX: usize = 64;
/// The smaller per-turn limit used while the session's other subscriptions have messages, which may be earlier in the
/// log.
const MERGED_TURN_MAX: usize = 4;
/// The lowest MQTT reason code that indicates a failure.
const FAILURE: u8 = 0x80;

/// The end offset up to which subscription queues are read.
#[derive(Clone, Copy)]
pub enum ReadLimit {
    /// See [`crate::session::Feed::announced_end`].
    Announced,
    Applied,
}

/// What remains to deliver after a subscription's turn.
enum Remaining {
    Nothing,
    More,
    /// Messages from this log position on, which must wait for earlier messages of other subscriptions.
    From(i64),
    /// Messages that cannot be read or authorized right now.
    Later,
}

impl Mqtt {
    /// How many more messages a session may get now.
    fn room(&self, context: &mut Context, id: u64) -> usize {
        let session = &self.sessions[&id];
        let open =
            session.connection.filter(|it| context.delivers && context.connections.has_room(*it));
        let window = open.map_or(0, |connection| self.connections[&connection].window);
        window.saturating_sub(session.flights.len() - session.unsent)
    }

    /// Whether a session may get a message of this size now.
    fn has_room_for(&self, context: &mut Context, id: u64, bytes: usize) -> bool {
        self.room(context, id) > 0
            && self.sessions[&id]
                .connection
                .is_some_and(|it| context.connections.has_room_for(it, bytes))
    }

    /// Whether a session is authorized to receive a message. Returns `None` if its credentials are no longer valid: the
    /// connection is about to close, and the message is kept.
    fn may_receive(&self, context: &Context, id: u64, right: Permission<'_>) -> Option<bool> {
        let user = &self.sessions[&id].user;
        match context.host.check(user, right) {
            Ok(()) => Some(true),
            Err(_) => context.host.check(user, Permission::SignIn).ok().map(|()| false),
        }
    }

    /// Delivers the messages that result from a client's earlier packets, as far as the step's budget and the client's
    /// window allow. Returns false if an earlier step must be applied first.
    pub(crate) fn catch_up(&mut self, context: &mut Context, connection: ConnectionId) -> bool {
        let client = self.connections.get_mut(&connection).expect("it is being read");
        let Some(id) = client.session else { return true };
        let session = self.sessions.get_mut(&id).expect("a connection names a known one");
        if client.published_in == 0 && session.backlog.first_position().is_none() {
            return true;
        }
        if !context.is_applied(client.published_in.max(context.step_number() - 1)) {
            return false;
        }
        if std::mem::take(&mut client.published_in) > 0 {
            let behind =
                session.subscriptions.iter().filter(|(_, it)| it.next < context.host.end(it.feed));
            behind.for_each(|(subscription, _)| session.backlog.add(*subscription));
            context.charge(session.subscriptions.len() * STATE_ITEM_BYTES);
        }
        self.seek_new_subscriptions(context);
        while !context.is_full() && self.serve_session(context, id, ReadLimit::Applied) {}
        true
    }

    /// Runs one scheduling turn for a session: resends an unacked packet, or delivers messages for one subscription.
    /// Returns whether another turn may follow immediately.
    pub(crate) fn serve_session(
        &mut self,
        context: &mut Context,
        id: u64,
        horizon: ReadLimit,
    ) -> bool {
        if !self.sessions.contains_key(&id) || self.room(context, id) == 0 {
            return false;
        }
        let session = self.sessions.get_mut(&id).expect("it was found");
        let left = if session.unsent > 0 {
            self.resend(context, id)
        } else if let Some(subscription) = session.backlog.take() {
            let left = match session.subscriptions.get(&subscription) {
                Some(row) if row.retained_after.is_some() => {
                    self.send_retained(context, id, subscription)
                }
                Some(row) if row.share == 0 => self.send_new(context, id, subscription, horizon),
                _ => Remaining::Nothing,
            };
            let backlog = &mut self.sessions.get_mut(&id).expect("it was found").backlog;
            match left {
                Remaining::Nothing => {}
                Remaining::More | Remaining::Later => backlog.add(subscription),
                Remaining::From(position) => backlog.add_at(position, subscription),
            }
            left
        } else {
            return false;
        };
        match left {
            Remaining::Later => _ = self.run_queue.later.insert(Work::Session(id)),
            _ => self.run_queue.add(Work::Session(id)),
        }
        !matches!(left, Remaining::Later)
    }

    /// Resends the oldest packet left unacked by an earlier connection.
    fn resend(&mut self, context: &mut Context, id: u64) -> Remaining {
        let session = &self.sessions[&id];
        let flight = session.flights[session.flights.len() - session.unsent].clone();
        let (Some(connection), Some(packet_id)) = (session.connection, flight.id()) else {
            return Remaining::Later;
        };
        let packet = if flight.is_released {
            Some(Packet::PublishRelease(PublishAck2 { packet_id, ..PublishAck2::default() }))
        } else {
            let Some(message) = self.message_of(context, id, &flight) else {
                return Remaining::Later;
            };
            if message.as_ref().is_some_and(|it| !self.has_room_for(context, id, it.encoded_len()))
            {
                return Remaining::More;
            }
            let now_ms = context.host.now_ms();
            message.map(|message| Packet::Publish(Box::new(message.packet(&flight, true, now_ms))))
        };
        let is_sent =
            packet.is_some_and(|it| self.connections[&connection].send(context, connection, it));
        self.dirty_session(context, id).unsent -= 1;
        if !is_sent && flight.qos == 2 {
            // Send PUBREL anyway: the client may have the message, and would treat the next one with this packet id as
            // a duplicate.
            self.handle_pubrec(
                context,
                (connection, id),
                &PublishAck { packet_id, ..Default::default() },
            );
        } else if !is_sent {
            self.complete(context, id, packet_id);
        }
        if self.sessions[&id].unsent == 0 {
            self.wake(id);
        }
        Remaining::More
    }

    /// Loads an in-flight message for resending. Returns `None` if it is temporarily unavailable, and `Some(None)` if
    /// it is gone or the session may no longer receive it.
    fn message_of(
        &self,
        context: &mut Context,
        id: u64,
        flight: &InFlight,
    ) -> Option<Option<Message>> {
        if flight.feed == 0 {
            let row = self.retained.get(&flight.retained_topic).cloned();
            let Some(message) = row.and_then(|row| Message::decode(row).ok()) else {
                return Some(None);
            };
            return Some(
                self.may_receive(context, id, Permission::Consume(&message.target()))?
                    .then_some(message),
            );
        }
        let (_, found) = context.read(flight.feed, flight.offset, 1)?;
        let Some(stored) = found.first().filter(|stored| stored.offset == flight.offset) else {
            context.note_removed(1, &self.sessions[&id].row.client_id);
            return Some(None);
        };
        let may = self.may_receive(context, id, Permission::Read(stored, None))?;
        if !may {
            context.host.count_denied_message();
        }
        Some(may.then(|| Message::of_record(stored)))
    }

    fn send_retained(&mut self, context: &mut Context, id: u64, subscription: u64) -> Remaining {
        let row = &self.sessions[&id].subscriptions[&subscription];
        let after = row.retained_after.as_deref().unwrap_or_default();
        // Send only messages retained before the SUBSCRIBE. Later ones are delivered in order as normal messages.
        let step = self.sessions[&id].subscribed_in.get(&subscription).copied().unwrap_or(1);
        let found = self.retained.find(&self.feeds[&row.feed].filter, after, step);
        context.charge((1 + found.searched) * STATE_ITEM_BYTES);
        for (number, retained) in found.rows.into_iter().enumerate() {
            let Ok(message) = Message::decode(retained) else { continue };
            if !self.has_room_for(context, id, message.encoded_len())
                || (number > 0 && context.is_full())
            {
                return Remaining::More;
            }
            let Some(may) = self.may_receive(context, id, Permission::Consume(&message.target()))
            else {
                return Remaining::Later;
            };
            if may {
                let flight =
                    InFlight { retained_topic: message.topic.clone(), ..InFlight::default() };
                self.send_message(context, (id, subscription), &message, flight);
            } else {
                context.host.count_denied_message();
            }
            self.dirty_subscription(context, id, subscription).retained_after = Some(message.topic);
        }
        if found.reached.is_none() {
            self.dirty_session(context, id).subscribed_in.remove(&subscription);
        }
        self.dirty_subscription(context, id, subscription).retained_after = found.reached;
        Remaining::More
    }

    fn send_new(
        &mut self,
        context: &mut Context,
        id: u64,
        subscription: u64,
        horizon: ReadLimit,
    ) -> Remaining {
        let row = &self.sessions[&id].subscriptions[&subscription];
        let (feed, next, no_local) = (row.feed, row.next, row.no_local);
        let until = match horizon {
            ReadLimit::Announced => self.feeds[&feed].announced_end,
            ReadLimit::Applied => context.host.end(feed),
        };
        if next >= until {
            return Remaining::Nothing;
        }
        let rival = self.sessions[&id].backlog.first_position();
        let count = self
            .room(context, id)
            .min(rival.map_or(TURN_MESSAGES_MAX, |_| MERGED_TURN_MAX))
            .min((until - next) as usize);
        let Some((first, messages)) = context.read(feed, next, count) else {
            return Remaining::Later;
        };
        if first > next {
            context.note_removed(first.abs_diff(next), &self.sessions[&id].row.client_id);
            self.dirty_subscription(context, id, subscription).next = first;
        }
        let end = first + messages.len() as i64;
        for stored in messages {
            if rival.is_some_and(|position| position < stored.position) {
                return Remaining::From(stored.position);
            }
            if !self.has_room_for(context, id, stored.bytes()) {
                return Remaining::More;
            }
            let Some(may) = self.may_receive(context, id, Permission::Read(&stored, None)) else {
                return Remaining::Later;
            };
            let message = Message::of_record(&stored);
            if !may {
                context.host.count_denied_message();
            } else if !(no_local && message.client_id == self.sessions[&id].row.client_id) {
                let flight = InFlight { feed, offset: stored.offset, ..InFlight::default() };
                self.send_message(context, (id, subscription), &message, flight);
            }
            self.dirty_subscription(context, id, subscription).next = stored.offset + 1;
        }
        if end > next && end < until { Remaining::More } else { Remaining::Nothing }
    }

    /// Returns a subscription for modification, and marks it to be saved in this step.
    fn dirty_subscription(
        &mut self,
        context: &mut Context,
        id: u64,
        subscription: u64,
    ) -> &mut SubscriptionRow {
        let session = self.dirty_session(context, id);
        session.moved.insert(subscription);
        session.subscriptions.get_mut(&subscription).expect("it is being served")
    }

    /// Sends a message for the first time. Returns whether it is in flight now.
    fn send_message(
        &mut self,
        context: &mut Context,
        (id, subscription): (u64, u64),
        message: &Message,
        mut flight: InFlight,
    ) -> bool {
        let (session, now_ms) = (&self.sessions[&id], context.host.now_ms());
        let Some(connection) = session.connection.filter(|_| !message.has_expired(now_ms)) else {
            return false;
        };
        let row = &session.subscriptions[&subscription];
        (flight.qos, flight.identifier) = (row.qos.min(message.qos), row.identifier);
        flight.keeps_retain = row.keeps_retain || flight.feed == 0;
        if flight.qos > 0 {
            let mut ids =
                (0..).map(|step| (session.last_packet_id + step) % u32::from(u16::MAX) + 1);
            let is_free = |id: &u32| session.flights.iter().all(|flight| flight.packet_id != *id);
            flight.packet_id = ids.find(is_free).expect("the window is smaller than the ids");
        }
        let packet = message.packet(&flight, false, now_ms);
        let client = self.connections.get_mut(&connection).expect("a session names an open one");
        // The standard requires discarding a message that exceeds the client's maximum packet size.
        let is_in_flight = client.deliver(context, connection, packet) && flight.qos > 0;
        if is_in_flight {
            context.charge(STATE_ITEM_BYTES + flight.retained_topic.len());
            *self.flights_by_feed.entry(flight.feed).or_default() += 1;
            let session = self.dirty_session(context, id);
            session.last_packet_id = flight.packet_id;
            session.flights.push_back(flight);
        }
        is_in_flight
    }

    /// Delivers the next messages of a shared subscription to its subscribers, round-robin.
    pub(crate) fn serve_share(&mut self, context: &mut Context, id: u64) {
        let Some(share) = self.shares.get(&id) else { return };
        let (mut count, mut busy) = (0, Vec::new());
        for member in share.members.ready() {
            match self.credit_for_new(context, member.0) {
                0 => busy.push(member),
                credit => count += credit,
            }
            if count >= TURN_MESSAGES_MAX {
                break;
            }
        }
        self.park(context, id, busy);
        let Some(share) = self.shares.get_mut(&id).filter(|_| count > 0) else { return };
        let head = share.deliveries.head();
        let looked = share.deliveries.look(context, (share.feed, &share.group), count);
        if share.deliveries.head() != head {
            self.dirty_share(context, id);
        }
        let Some(messages) = looked else {
            self.run_queue.later.insert(Work::Share(id));
            return;
        };
        for stored in messages {
            if !self.dispatch(context, id, &stored) {
                return;
            }
        }
    }

    /// Returns how many new messages a session may receive: none until its resends are done.
    fn credit_for_new(&self, context: &mut Context, id: u64) -> usize {
        if self.sessions[&id].unsent == 0 { self.room(context, id) } else { 0 }
    }

    /// Delivers a message to the shared subscription's next subscriber with capacity and permission. Skips the message
    /// if no subscriber has permission. Returns false if it must wait.
    fn dispatch(&mut self, context: &mut Context, id: u64, stored: &StoredMessage) -> bool {
        let share = &self.shares[&id];
        let may = |context: &Context, session: u64| {
            let is_member = self.may_receive(context, session, Permission::Join(&share.group))?;
            is_member.then(|| self.may_receive(context, session, Permission::Read(stored, None)))?
        };
        let mut busy = Vec::new();
        let member = share.members.ready().find(|member| {
            let has_room = self.credit_for_new(context, member.0) > 0
                && self.has_room_for(context, member.0, stored.bytes());
            busy.extend((!has_room).then_some(*member));
            has_room && may(context, member.0) == Some(true)
        });
        let must_wait =
            member.is_none() && share.members.all().any(|it| may(context, it.0) != Some(false));
        let flight =
            InFlight { feed: share.feed, offset: stored.offset, share: id, ..InFlight::default() };
        self.park(context, id, busy);
        if must_wait {
            self.run_queue.later.insert(Work::Share(id));
            return false;
        }
        if member.is_none() {
            context.host.count_denied_message();
        }
        let is_in_flight = member
            .is_some_and(|it| self.send_message(context, it, &Message::of_record(stored), flight));
        let share = self.dirty_share(context, id).expect("it is being served");
        member.into_iter().for_each(|member| share.members.push_back(member, 0));
        share.deliveries.take(stored.offset);
        if !is_in_flight {
            share.deliveries.settle(stored.offset);
        }
        true
    }

    /// Returns the index of the in-flight message with this packet id, sent on this or an earlier connection.
    fn find_flight(&self, id: u64, packet_id: NonZeroU16) -> Option<usize> {
        self.sessions[&id].flights.iter().position(|flight| flight.id() == Some(packet_id))
    }

    /// Whether an ack is of the wrong type for the in-flight message that it names. Such an ack must not settle the
    /// message.
    pub(crate) fn is_wrong_acknowledgement(&self, id: u64, packet: &Packet) -> bool {
        let flight =
            |packet_id| Some(&self.sessions[&id].flights[self.find_flight(id, packet_id)?]);
        match packet {
            Packet::PublishAck(ack) => flight(ack.packet_id).is_some_and(|it| it.qos != 1),
            Packet::PublishReceived(ack) => flight(ack.packet_id).is_some_and(|it| it.qos != 2),
            Packet::PublishComplete(ack) => flight(ack.packet_id).is_some_and(|it| !it.is_released),
            _ => false,
        }
    }

    /// Handles a PUBACK or PUBCOMP.
    pub(crate) fn complete(&mut self, context: &mut Context, id: u64, packet_id: NonZeroU16) {
        let Some(at) = self.find_flight(id, packet_id) else { return };
        let session = self.dirty_session(context, id);
        session.unsent -= usize::from(at >= session.flights.len() - session.unsent);
        let flight = session.flights.remove(at).expect("it was found");
        self.end_flight(context, &flight);
        if !flight.is_released
            && let Some(share) = self.dirty_share(context, flight.share)
        {
            share.deliveries.settle(flight.offset);
        }
        self.wake(id);
    }

    pub(crate) fn handle_pubrec(
        &mut self,
        context: &mut Context,
        (connection, id): (ConnectionId, u64),
        receipt: &PublishAck,
    ) {
        let packet_id = receipt.packet_id;
        if u8::from(receipt.reason_code) >= FAILURE {
            return self.complete(context, id, packet_id);
        }
        let mut release = PublishAck2 { packet_id, ..PublishAck2::default() };
        if let Some(at) = self.find_flight(id, packet_id) {
            let flight = &mut self.dirty_session(context, id).flights[at];
            let (share, offset) = (flight.share, flight.offset);
            flight.is_released = true;
            if let Some(share) = self.dirty_share(context, share) {
                share.deliveries.settle(offset);
            }
        } else {
            release.reason_code = PublishAck2Reason::PacketIdNotFound;
        }
        self.send(context, connection, Packet::PublishRelease(release));
    }
}
