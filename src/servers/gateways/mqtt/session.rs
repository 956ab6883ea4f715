//! The state and cleanup of sessions, feeds (one queue per topic filter) and shared subscriptions.
//!
//! A non-persistent session is not stored, except for its will message, so delivering to it writes no rows.
//!
//! Invariant: every feed has a subscriber or a shared subscription, and every shared subscription has a subscriber.
//! Those loaded from an earlier term are exempt for a grace period.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use prost::Message as _;
use raftmq_gateway::{Charge, ConnectionId, Context, Deliveries, Refusal, Rotation, User};
use raftmq_protocol::gateway;

use crate::backlog::Backlog;
use crate::rows::{self, InFlight, ProgressRow, SessionRow, ShareRow, SubscriptionRow};
use crate::{Mqtt, Work};

/// Grace period after a failover for clients to reconnect before their will messages are published.
pub const FAILOVER_GRACE_MS: i64 = 30_000;
/// Retry delay for a will message that the broker temporarily rejected.
const WILL_RETRY_MS: i64 = 1_000;
/// Approximate stored size of an in-flight message's state, or of a subscription row.
pub const STATE_ITEM_BYTES: usize = 32;

/// The light queue that holds the messages matching one topic filter.
pub struct Feed {
    pub filter: Arc<str>,
    /// The end offset from the last arrival notification. Reading past it could overtake an earlier message in another
    /// feed whose notification is still pending.
    pub announced_end: i64,
    /// The shared subscriptions, by group.
    pub shares: BTreeMap<String, u64>,
    /// On the account of its first subscriber.
    pub charge: Charge,
}

/// A shared subscription.
pub struct Share {
    pub group: String,
    pub feed: u64,
    pub deliveries: Deliveries,
    /// Pairs of session id and subscription id, in round-robin order. The first is served next.
    pub members: Rotation<(u64, u64)>,
    pub charge: Charge,
}

impl Share {
    pub fn save(&mut self, context: &mut Context, id: u64) {
        self.update_charge();
        if self.deliveries.save_changes(context, id, Vec::new()) {
            return;
        }
        let (group, feed, deliveries) = (self.group.clone(), self.feed, self.deliveries.encode());
        let row = ShareRow { group, feed, deliveries };
        context.put(format!("{}{id}", rows::SHARES), row.encode_to_vec());
    }
}

pub struct Session {
    pub row: SessionRow,
    pub user: User,
    pub connection: Option<ConnectionId>,
    pub subscriptions: BTreeMap<u64, SubscriptionRow>,
    pub flights: VecDeque<InFlight>,
    /// Number of entries at the end of `flights` that still have to be resent on the current connection.
    pub unsent: usize,
    pub last_packet_id: u32,
    pub received: BTreeSet<u32>,
    pub backlog: Backlog,
    /// The subscriptions that their shared subscription skips until this session is woken.
    pub parked: Vec<u64>,
    /// The subscriptions that changed in this step and must be saved.
    pub moved: BTreeSet<u64>,
    /// For each subscription still receiving retained messages, the step that handled its SUBSCRIBE, if that was in
    /// this term.
    pub subscribed_in: BTreeMap<u64, u64>,
    /// Set if the client was connected to the previous leader. Its will message and session expiry are postponed until
    /// this time.
    pub spared_until_ms: Option<i64>,
    /// This session's deadline in `Mqtt::timers`.
    pub timer_ms: Option<i64>,
    /// Whether the session may have persisted rows.
    pub is_stored: bool,
    pub charge: Charge,
}

impl Session {
    pub fn new(row: SessionRow, charge: Charge) -> Session {
        Session {
            user: User {
                client_id: row.client_id.clone(),
                ..User::trusted(&row.user, &row.address)
            },
            row,
            connection: None,
            subscriptions: BTreeMap::new(),
            flights: VecDeque::new(),
            unsent: 0,
            last_packet_id: 0,
            received: BTreeSet::new(),
            backlog: Backlog::default(),
            parked: Vec::new(),
            moved: BTreeSet::new(),
            subscribed_in: BTreeMap::new(),
            spared_until_ms: None,
            timer_ms: None,
            is_stored: false,
            charge,
        }
    }

    /// Whether the session persists after a disconnect.
    pub fn is_persistent(&self) -> bool {
        self.row.expiry_s > 0
    }

    pub fn save(&mut self, context: &mut Context, id: u64) {
        self.is_stored |= self.is_persistent() || self.row.will.is_some();
        self.update_charge();
        if self.is_stored {
            context.put(format!("{}{id}", rows::SESSIONS), self.row.encode_to_vec());
        }
    }

    pub fn save_progress(&mut self, context: &mut Context, id: u64) {
        self.update_charge();
        let moved = std::mem::take(&mut self.moved);
        if !self.is_persistent() {
            return;
        }
        for (id, row) in moved.iter().filter_map(|id| self.subscriptions.get_key_value(id)) {
            context.put(format!("{}{id}", rows::SUBSCRIPTIONS), row.encode_to_vec());
        }
        let received = Vec::from_iter(self.received.iter().copied());
        inject_bug!(ForgetsPacketIds => let received = Vec::new());
        let flights = self.flights.iter().cloned().collect();
        let row = ProgressRow { flights, last_packet_id: self.last_packet_id, received };
        context.put(format!("{}{id}", rows::PROGRESS), row.encode_to_vec());
    }

    /// Returns when the will message is due and when the session expires; `None` while connected.
    fn deadlines_ms(&self) -> Option<(i64, i64)> {
        let left_ms = self.row.left_ms?;
        let after = |seconds: u32| match seconds {
            u32::MAX => i64::MAX,
            _ => (left_ms + i64::from(seconds) * 1_000).max(self.spared_until_ms.unwrap_or(0)),
        };
        Some((after(self.row.will_delay_s.min(self.row.expiry_s)), after(self.row.expiry_s)))
    }
}

impl Mqtt {
    /// Returns a session for modification, and marks it to be saved in this step.
    pub(crate) fn dirty_session(&mut self, context: &mut Context, id: u64) -> &mut Session {
        let session = self.sessions.get_mut(&id).expect("only known sessions are named");
        if self.changed.insert(Work::Session(id)) && session.is_persistent() {
            let topics: usize = session.flights.iter().map(|it| it.retained_topic.len()).sum();
            let pieces = session.flights.len() + 2;
            context.charge(pieces * STATE_ITEM_BYTES + topics + 3 * session.received.len());
        }
        session
    }

    /// Returns a shared subscription for modification. Marks it to be saved in this step, and schedules it for
    /// delivery.
    pub(crate) fn dirty_share(&mut self, context: &mut Context, id: u64) -> Option<&mut Share> {
        let share = self.shares.get_mut(&id)?;
        if self.changed.insert(Work::Share(id)) {
            context.charge(share.deliveries.weight() + share.group.len());
        }
        self.run_queue.add(Work::Share(id));
        Some(share)
    }

    /// Schedules delivery for a session and the shared subscriptions that wait for it.
    pub(crate) fn wake(&mut self, id: u64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        self.run_queue.add(Work::Session(id));
        for subscription in session.parked.drain(..) {
            if let Some(row) = session.subscriptions.get(&subscription)
                && let Some(share) = self.shares.get_mut(&row.share)
            {
                share.members.unpark((id, subscription));
                self.run_queue.add(Work::Share(row.share));
            }
        }
    }

    /// Makes a shared subscription skip subscribers that have no credit.
    pub(crate) fn park(&mut self, context: &mut Context, share: u64, members: Vec<(u64, u64)>) {
        for member in members {
            context.charge(0);
            self.shares.get_mut(&share).expect("it is being served").members.park(member);
            self.sessions
                .get_mut(&member.0)
                .expect("a member has its session")
                .parked
                .push(member.1);
        }
    }

    /// Lists a session that connects or disconnects among the online or offline subscribers of its feeds.
    pub(crate) fn set_online(&mut self, id: u64, is_online: bool) {
        for (subscription, row) in &self.sessions[&id].subscriptions {
            if self.subscribers.remove(&(row.feed, !is_online, id, *subscription)) {
                self.subscribers.insert((row.feed, is_online, id, *subscription));
            }
        }
    }

    /// Sets a session's timer to its next deadline. A will message is not scheduled before `earliest_ms`.
    pub(crate) fn schedule(&mut self, id: u64, earliest_ms: i64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let next = |(will_ms, end_ms): (i64, i64)| match session.row.will {
            Some(_) => will_ms.max(earliest_ms),
            None => end_ms,
        };
        let next_ms = session.deadlines_ms().map(next);
        if let Some(before_ms) = std::mem::replace(&mut session.timer_ms, next_ms) {
            self.timers.remove(&(before_ms, id));
        }
        self.timers.extend(next_ms.map(|next_ms| (next_ms, id)));
    }

    /// Publishes will messages that are due, and removes expired sessions, expired retained messages and unused feeds.
    pub(crate) fn expire(&mut self, context: &mut Context) {
        let now_ms = context.host.now_ms();
        while !context.is_full()
            && let Some(&(_, id)) = self.timers.first().filter(|(due_ms, _)| *due_ms <= now_ms)
        {
            let is_over = self.sessions[&id].deadlines_ms().is_some_and(|it| it.1 <= now_ms);
            match self.publish_will(context, id) {
                true if is_over => self.end_session(context, id),
                true => self.schedule(id, now_ms),
                false => self.schedule(id, now_ms + WILL_RETRY_MS),
            }
        }
        while !context.is_full()
            && let Some(topic) = self.retained.take_expired(now_ms)
        {
            context.remove(format!("{}{topic}", rows::RETAINED));
        }
        if self.unconfirmed.0 <= now_ms {
            self.spared_wills.clear();
        }
        while self.unconfirmed.0 <= now_ms
            && !context.is_full()
            && let Some(feed) = self.unconfirmed.1.pop()
        {
            let shares =
                self.feeds.get(&feed).map(|it| Vec::from_iter(it.shares.values().copied()));
            for share in shares.into_iter().flatten() {
                self.drop_share_if_unused(context, share);
            }
            self.drop_feed_if_unused(context, feed);
        }
    }

    /// Publishes a session's will message, if any. Returns false if the broker is temporarily rejecting publishes.
    pub(crate) fn publish_will(&mut self, context: &mut Context, id: u64) -> bool {
        let session = &self.sessions[&id];
        let Some(will) = session.row.will.clone() else { return true };
        match self.publish(context, &session.user.clone(), *will, true) {
            Ok(()) => {}
            Err(Refusal::Busy(_)) => return false,
            Err(refusal) => context.warn(&format!("dropped an MQTT will: {refusal}")),
        }
        let session = self.dirty_session(context, id);
        session.row.will = None;
        session.save(context, id);
        true
    }

    /// Removes a session that has no connection.
    pub(crate) fn end_session(&mut self, context: &mut Context, id: u64) {
        for subscription in Vec::from_iter(self.sessions[&id].subscriptions.keys().copied()) {
            self.remove_subscription(context, id, subscription);
        }
        let Some(session) = self.sessions.remove(&id) else { return };
        assert!(session.connection.is_none(), "a connection ends before its session");
        // The standard forbids redelivering a shared message with QoS 2 to another subscriber.
        for flight in session.flights.iter().filter(|flight| !flight.is_released) {
            if let Some(share) = self.dirty_share(context, flight.share) {
                share.deliveries.settle(flight.offset);
            }
        }
        session.flights.iter().for_each(|flight| self.end_flight(context, flight));
        if let Some(timer_ms) = session.timer_ms {
            self.timers.remove(&(timer_ms, id));
        }
        self.by_client_id.remove(&session.row.client_id);
        context.charge(STATE_ITEM_BYTES);
        if session.is_stored {
            context.remove(format!("{}{id}", rows::SESSIONS));
            context.remove(format!("{}{id}", rows::PROGRESS));
        }
    }

    pub(crate) fn remove_subscription(&mut self, context: &mut Context, session: u64, id: u64) {
        let Some(owner) = self.sessions.get_mut(&session) else { return };
        let Some(removed) = owner.subscriptions.remove(&id) else { return };
        owner.subscribed_in.remove(&id);
        owner.update_charge();
        owner.parked.retain(|parked| *parked != id);
        if owner.is_stored {
            context.remove(format!("{}{id}", rows::SUBSCRIPTIONS));
        }
        if let Some(share) = self.shares.get_mut(&removed.share) {
            share.members.remove((session, id));
            self.run_queue.add(Work::Share(removed.share));
        }
        self.subscribers.remove(&(removed.feed, owner.connection.is_some(), session, id));
        self.drop_share_if_unused(context, removed.share);
        self.drop_feed_if_unused(context, removed.feed);
    }

    fn drop_share_if_unused(&mut self, context: &mut Context, id: u64) {
        let Some(share) = self.shares.get(&id).filter(|it| it.members.is_empty()) else { return };
        if let Some(feed) = self.feeds.get_mut(&share.feed) {
            feed.shares.remove(&share.group);
        }
        share.deliveries.remove_journal(context, id);
        self.shares.remove(&id);
        context.remove(format!("{}{id}", rows::SHARES));
    }

    /// Drops an in-flight message's reference to its feed, and frees the feed's queue if nothing else uses it.
    pub(crate) fn end_flight(&mut self, context: &mut Context, flight: &InFlight) {
        if let Some(count @ 2..) = self.flights_by_feed.get_mut(&flight.feed) {
            *count -= 1;
            return;
        }
        self.flights_by_feed.remove(&flight.feed);
        if flight.feed > 0 && !self.feeds.contains_key(&flight.feed) {
            context.end_queue(flight.feed);
        }
    }

    /// Whether a feed has a subscription that is not shared.
    pub(crate) fn has_subscriber(&self, feed: u64) -> bool {
        self.subscribers.range((feed, false, 0, 0)..).next().is_some_and(|it| it.0 == feed)
    }

    fn drop_feed_if_unused(&mut self, context: &mut Context, id: u64) {
        let unused =
            self.feeds.get(&id).filter(|it| it.shares.is_empty() && !self.has_subscriber(id));
        let Some(filter) = unused.map(|it| &it.filter) else { return };
        match self.flights_by_feed.contains_key(&id) {
            true => context.remove(gateway::queue_key(id)),
            false => context.end_queue(id),
        }
        context.remove(gateway::route_key(id, filter));
        self.routes.remove(filter, id);
        self.by_filter.remove(filter);
        self.feeds.remove(&id);
    }
}
