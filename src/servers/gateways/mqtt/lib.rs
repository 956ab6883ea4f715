//! MQTT 3.1.1 and 5, as a [`Protocol`] of the gateway.
//!
//! Each distinct topic filter has a light queue, called its *feed*. Matching messages are routed to the feed, so a
//! message is stored once however many clients subscribe. A subscription is an offset in its feed.
//!
//! Invariant: a packet id is persisted atomically with the message or offset advance that it belongs to. Messages with
//! QoS 2 are therefore stored and delivered exactly once, even if the client resumes its session under another leader.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod backlog;
pub mod codec;
mod connect;
mod deliver;
mod load;
mod memory;
mod message;
mod normalize;
mod operate;
mod publish;
mod report;
mod retained;
mod rows;
mod session;
mod subscribe;
#[cfg(test)]
mod tests;
mod wills;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raftmq_gateway::{AdminTask, ConnectionId, Context, Permission, Protocol, ReadOutcome};
use raftmq_protocol::gateway::Routes;
use raftmq_protocol::gateway::report::Report;
use rmqtt_codec::v5::{Disconnect, DisconnectReasonCode as Reason, Packet};

use self::codec::ConnectionError;
use self::connect::Connection;
use self::deliver::ReadLimit;
use self::retained::Retained;
use self::session::{Feed, Session, Share};
use self::wills::WillKey;

pub use self::load::load;
pub use self::rows::{RETAINED, SESSIONS};

/// Timeout for a new connection to send its CONNECT.
const CONNECT_LIMIT_MS: i64 = 10_000;
/// How long a CONNECT waits for the previous connection with the same client id to close, before taking over.
const TAKEOVER_WAIT_MS: i64 = 300;
/// The longer takeover wait that applies while the previous connection has unprocessed input.
const TAKEOVER_WAIT_UNREAD_MS: i64 = 3_000;
/// Interval between checks of connections for keep-alive timeouts.
const SWEEP_PERIOD_MS: i64 = 500;

/// The MQTT gateway's configuration.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The account for clients that send no user name. If empty, such clients are rejected when authentication is on.
    pub anonymous_user: String,
    /// Maximum keep-alive granted to an MQTT 5 client; zero for no limit.
    pub keep_alive_max_s: u16,
    /// How long a persistent MQTT 3.1.1 session is kept after a disconnect; zero for forever.
    pub session_expiry_s: u32,
}

/// A session or shared subscription that may have messages to deliver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Session(u64),
    Share(u64),
}

/// A FIFO run queue without duplicates.
#[derive(Default)]
struct RunQueue {
    order: VecDeque<Work>,
    listed: BTreeSet<Work>,
    /// Work deferred to the next tick, because its messages cannot be read now.
    later: BTreeSet<Work>,
}

impl RunQueue {
    fn add(&mut self, work: Work) {
        if self.listed.insert(work) {
            self.order.push_back(work);
        }
    }

    fn take(&mut self) -> Option<Work> {
        self.order.pop_front().inspect(|work| _ = self.listed.remove(work))
    }
}

/// All sessions of a group.
struct Mqtt {
    settings: Settings,
    connections: BTreeMap<ConnectionId, Connection>,
    sessions: BTreeMap<u64, Session>,
    by_client_id: BTreeMap<String, u64>,
    /// The queue of each topic filter, by light queue id.
    feeds: BTreeMap<u64, Box<Feed>>,
    by_filter: BTreeMap<Arc<str>, u64>,
    /// The subscriptions that are not shared: the feed, whether the session is online, the session, the subscription.
    subscribers: BTreeSet<(u64, bool, u64, u64)>,
    /// Number of in-flight messages per feed (topic filter queue). Resending them may read the feed after its last
    /// subscription has ended.
    flights_by_feed: BTreeMap<u64, usize>,
    /// All subscribed topic filters. Kept to limit how many one message can match.
    routes: Routes,
    shares: BTreeMap<u64, Share>,
    retained: Retained,
    /// Deadline and id of each session with a pending will message or expiry.
    timers: BTreeSet<(i64, u64)>,
    /// A deadline, and the feeds (topic filter queues) loaded from an earlier term. Those without a subscriber are
    /// deleted at the deadline.
    unconfirmed: (i64, Vec<u64>),
    /// The wills of the clean sessions that a failover disconnected, until the same deadline.
    spared_wills: BTreeSet<(WillKey, u64)>,
    run_queue: RunQueue,
    /// The sessions and shared subscriptions that changed in this step and must be saved.
    changed: BTreeSet<Work>,
    /// Session id and subscription id of each subscription created in this step.
    joined: Vec<(u64, u64)>,
    swept_ms: i64,
    accounts_version: u64,
}

impl Mqtt {
    fn handle(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        packet: Packet,
    ) -> Result<(), ConnectionError> {
        let Some(session) = self.connections[&id].session else {
            let Packet::Connect(connect) = packet else {
                return Err(ConnectionError::new(
                    Reason::ProtocolError,
                    "the first packet is not CONNECT",
                ));
            };
            self.connect(context, id, *connect);
            return Ok(());
        };
        match packet {
            Packet::Publish(publish) => self.handle_publish(context, (id, session), *publish)?,
            Packet::PublishRelease(release) => {
                self.release(context, (id, session), release.packet_id)
            }
            _ if self.is_wrong_acknowledgement(session, &packet) => {
                let text = "the acknowledgement does not fit the QoS of its message";
                return Err(ConnectionError::new(Reason::ProtocolError, text));
            }
            Packet::PublishAck(ack) => self.complete(context, session, ack.packet_id),
            Packet::PublishComplete(ack) => self.complete(context, session, ack.packet_id),
            Packet::PublishReceived(ack) => self.handle_pubrec(context, (id, session), &ack),
            Packet::Subscribe(subscribe) => self.subscribe(context, (id, session), subscribe)?,
            Packet::Unsubscribe(packet) => self.unsubscribe(context, (id, session), &packet),
            Packet::PingRequest => self.send(context, id, Packet::PingResponse),
            Packet::Disconnect(disconnect) => {
                self.disconnect(context, (id, session), &disconnect)?
            }
            _ => {
                return Err(ConnectionError::new(
                    Reason::ProtocolError,
                    "this packet is not valid from a client",
                ));
            }
        }
        Ok(())
    }

    /// Whether a packet must be deferred, for a rate limit or so that it does not overtake earlier packets.
    fn has_to_wait(&mut self, context: &mut Context, id: ConnectionId, packet: &Packet) -> bool {
        let connection = &self.connections[&id];
        match packet {
            // A route change applies to all messages in the same write batch, so earlier publishes must be applied
            // first.
            Packet::Subscribe(_) | Packet::Unsubscribe(_) => !self.catch_up(context, id),
            Packet::Publish(_)
                if connection
                    .session
                    .is_some_and(|it| context.host.is_throttled(&self.sessions[&it].user)) =>
            {
                true
            }
            // This publish could replace a retained message that the client's new subscription has not received yet.
            Packet::Publish(publish) if publish.retain => {
                let has_subscribed = connection.session.is_some_and(|it| {
                    self.sessions[&it]
                        .subscribed_in
                        .values()
                        .any(|step| *step == context.step_number())
                });
                has_subscribed && !self.catch_up(context, id)
            }
            // The previous connection's last messages and its DISCONNECT may still be in transit or unprocessed.
            Packet::Connect(connect) if connection.session.is_none() => {
                let former = self
                    .by_client_id
                    .get(&*connect.client_id)
                    .and_then(|session| self.sessions[session].connection);
                let limit_ms = |former| {
                    if context.connections.is_unread(former) {
                        TAKEOVER_WAIT_UNREAD_MS
                    } else {
                        TAKEOVER_WAIT_MS
                    }
                };
                former.is_some_and(|former| {
                    context.connections.elapsed_ms() - connection.opened_ms < limit_ms(former)
                })
            }
            _ => false,
        }
    }

    fn send(&self, context: &mut Context, id: ConnectionId, packet: Packet) {
        if let Some(connection) = self.connections.get(&id) {
            connection.send(context, id, packet);
        }
    }

    /// Closes connections that have timed out or whose credentials are no longer valid.
    fn sweep(&mut self, context: &mut Context) {
        let version = context.host.accounts_version();
        let have_changed = std::mem::replace(&mut self.accounts_version, version) != version;
        let fault = |(id, connection): (&ConnectionId, &Connection)| {
            let Some(session) = connection.session else {
                let is_late = context.connections.elapsed_ms() - connection.opened_ms
                    > CONNECT_LIMIT_MS
                    && !context.connections.is_unread(*id);
                return is_late.then(|| {
                    (*id, ConnectionError::new(Reason::KeepAliveTimeout, "CONNECT timeout"))
                });
            };
            let limit_ms = i64::from(connection.keep_alive_s) * 1_500;
            if limit_ms > 0 && context.connections.silence_ms(*id).0 > limit_ms {
                return Some((
                    *id,
                    ConnectionError::new(Reason::KeepAliveTimeout, "keep-alive timeout"),
                ));
            }
            let user = have_changed.then(|| &self.sessions[&session].user)?;
            let reason = context.host.check(user, Permission::SignIn).err()?;
            Some((*id, ConnectionError::new(Reason::NotAuthorized, reason)))
        };
        for (id, fault) in Vec::from_iter(self.connections.iter().filter_map(fault)) {
            self.fail(context, id, &fault);
        }
    }
}

impl Protocol for Mqtt {
    fn open(&mut self, context: &mut Context, id: ConnectionId) {
        self.connections.insert(id, Connection::new(context.connections.elapsed_ms()));
    }

    fn read(&mut self, context: &mut Context, id: ConnectionId) -> ReadOutcome {
        let body_bytes_max = context.limits.message_bytes_max;
        let Some((connection, input)) =
            self.connections.get_mut(&id).zip(context.connections.input(id))
        else {
            return ReadOutcome::Incomplete(0);
        };
        let decoded = match connection.waiting.take() {
            Some(packet) => Ok(Some(*packet)),
            None => codec::decode(input, &mut connection.version, body_bytes_max),
        };
        let handled = match decoded {
            Ok(None) => return ReadOutcome::Incomplete(0),
            Ok(Some(packet)) if self.has_to_wait(context, id, &packet) => {
                self.connections.get_mut(&id).expect("it was found").waiting =
                    Some(Box::new(packet));
                return ReadOutcome::Waits;
            }
            Ok(Some(packet)) => self.handle(context, id, packet),
            Err(fault) => Err(fault),
        };
        if let Err(fault) = handled {
            self.fail(context, id, &fault);
        }
        ReadOutcome::Handled
    }

    fn on_disconnect(&mut self, context: &mut Context, id: ConnectionId) {
        self.close(context, id);
    }

    fn shutdown_notice(&self, context: &Context, id: ConnectionId) -> Bytes {
        let (accepted, mut notice) = (
            self.connections.get(&id).filter(|it| context.is_applied(it.accepted_in)),
            BytesMut::new(),
        );
        if let Some(version) = accepted.and_then(|it| it.version) {
            let packet =
                Disconnect { reason_code: Reason::ServerShuttingDown, ..Disconnect::default() };
            codec::encode(Packet::Disconnect(packet), version, usize::MAX, &mut notice);
        }
        notice.freeze()
    }

    fn on_writable(&mut self, id: ConnectionId) {
        if let Some(session) = self.connections.get(&id).and_then(|it| it.session) {
            self.wake(session);
        }
    }

    fn arrive(&mut self, queue: u64, end: i64) {
        let Some(feed) = self.feeds.get_mut(&queue) else { return };
        feed.announced_end = feed.announced_end.max(end);
        for (.., id, subscription) in
            self.subscribers.range((queue, true, 0, 0)..(queue + 1, false, 0, 0))
        {
            if let Some(session) = self.sessions.get_mut(id) {
                session.backlog.add(*subscription);
                self.run_queue.add(Work::Session(*id));
            }
        }
        feed.shares.values().for_each(|share| self.run_queue.add(Work::Share(*share)));
    }

    fn tick(&mut self, context: &mut Context) {
        for work in std::mem::take(&mut self.run_queue.later) {
            self.run_queue.add(work);
        }
        if context.connections.elapsed_ms() - self.swept_ms >= SWEEP_PERIOD_MS {
            self.swept_ms = context.connections.elapsed_ms();
            self.sweep(context);
        }
    }

    fn has_work(&self) -> bool {
        !self.run_queue.order.is_empty()
    }

    fn deliver(&mut self, context: &mut Context) {
        self.seek_new_subscriptions(context);
        self.expire(context);
        while !context.is_full()
            && let Some(work) = self.run_queue.take()
        {
            match work {
                Work::Session(id) => _ = self.serve_session(context, id, ReadLimit::Announced),
                Work::Share(id) => self.serve_share(context, id),
            }
        }
    }

    fn operate(&mut self, context: &mut Context, order: &mut AdminTask) -> bool {
        self.run_admin_task(context, order)
    }

    fn save(&mut self, context: &mut Context) {
        for work in std::mem::take(&mut self.changed) {
            match work {
                Work::Session(id) => {
                    self.sessions.get_mut(&id).map(|it| it.save_progress(context, id))
                }
                Work::Share(id) => self.shares.get_mut(&id).map(|share| share.save(context, id)),
            };
        }
    }

    fn report(&self, context: &Context) -> Report {
        report::of(self, &*context.host)
    }
}
