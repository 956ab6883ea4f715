//! Handles CONNECT, DISCONNECT and session takeover.
//!
//! Invariant: a session has at most one connection, and only the session's user can take it over. A user with the same
//! permissions may resume an offline session. A rejected CONNECT changes nothing.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use bytes::Bytes;
use raftmq_gateway::{ConnectionId, Context, Permission, User};
use raftmq_protocol::gateway;
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{
    Connect, ConnectAck, ConnectAckReason as Refused, Disconnect, DisconnectReasonCode as Reason,
    Packet,
};

use crate::Mqtt;
use crate::backlog::Backlog;
use crate::codec::{self, CONTROL_BYTES_MAX, ConnectionError, Version};
use crate::publish::{RECEIVE_MAX, is_supported, target_of};
use crate::rows::{Message, SessionRow};
use crate::session::Session;
use crate::wills::ASSIGNED_PREFIX;

/// Maximum number of messages in flight to one client.
const WINDOW_MAX: usize = 256;
/// Maximum number of topic aliases per connection, in each direction.
pub const ALIASES_MAX: u16 = 64;
/// Maximum length of a client id.
const CLIENT_ID_BYTES_MAX: usize = 1_024;
/// A stored session may add a will of this size even if its user has no share left, so that it can always resume.
const SMALL_WILL_BYTES: usize = 1_024;

/// Per-connection state.
pub struct Connection {
    /// The protocol version, set by the first packet.
    pub version: Option<Version>,
    /// The session id, set when the CONNECT is accepted.
    pub session: Option<u64>,
    pub opened_ms: i64,
    /// The step (write batch) that sends this connection's CONNACK.
    pub accepted_in: u64,
    /// The last step in which this connection published; zero if its deliveries have caught up with that step.
    pub published_in: u64,
    /// A packet deferred until a step is applied or the next tick.
    pub waiting: Option<Box<Packet>>,
    pub keep_alive_s: u16,
    /// Maximum number of messages in flight to this client.
    pub window: usize,
    packet_bytes_max: usize,
    /// Whether acknowledgements may have reason strings.
    pub takes_reasons: bool,
    /// Topic aliases assigned by the client.
    pub aliases: BTreeMap<u16, String>,
    /// Topic aliases assigned by the server. Index 0 is alias 1.
    own_aliases: Vec<String>,
    own_aliases_max: usize,
}

impl Connection {
    pub fn new(opened_ms: i64) -> Connection {
        Connection {
            version: None,
            session: None,
            opened_ms,
            accepted_in: u64::MAX,
            published_in: 0,
            waiting: None,
            keep_alive_s: 0,
            window: WINDOW_MAX,
            packet_bytes_max: usize::MAX,
            takes_reasons: true,
            aliases: BTreeMap::new(),
            own_aliases: Vec::new(),
            own_aliases_max: 0,
        }
    }

    /// Sends a packet. Returns false if it exceeds the client's maximum packet size.
    pub fn send(&self, context: &mut Context, id: ConnectionId, packet: Packet) -> bool {
        let (Some(version), mut is_sent) = (self.version, false) else { return false };
        context.connections.write(id, |output| {
            is_sent = codec::encode(packet, version, self.packet_bytes_max, output);
        });
        is_sent
    }

    /// As [`Connection::send`], for a PUBLISH. Assigns topic aliases until the client's alias limit is reached.
    pub fn deliver(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        mut publish: Publish,
    ) -> bool {
        let known = self.own_aliases.iter().position(|topic| **topic == *publish.topic);
        // Use no aliases if the client limits the packet size: an alias adds three bytes, which could exceed the limit.
        let has_room =
            self.own_aliases.len() < self.own_aliases_max && self.packet_bytes_max == usize::MAX;
        let at = known.or(has_room.then_some(self.own_aliases.len()));
        if let Some((at, properties)) = at.zip(publish.properties.as_mut()) {
            properties.topic_alias = NonZeroU16::new(at as u16 + 1);
            match known {
                Some(_) => publish.topic = "".into(),
                None => self.own_aliases.push(publish.topic.to_string()),
            }
        }
        self.send(context, id, Packet::Publish(Box::new(publish)))
    }

    /// Returns `text` as a reason string, unless the packet could then exceed the client's maximum size.
    pub fn reason<'a>(&self, text: &'a str) -> Option<&'a str> {
        (text.len() + 16 <= self.packet_bytes_max).then_some(text)
    }
}

type Refusal = (Refused, String);

impl Mqtt {
    pub(crate) fn connect(&mut self, context: &mut Context, id: ConnectionId, connect: Connect) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.packet_bytes_max =
            connect.max_packet_size.map_or(usize::MAX, |it| it.get() as usize);
        let (user, row) = match self.check_connect(context, id, &connect) {
            Ok(admitted) => admitted,
            Err((refusal, text)) => {
                let (reason, refusal) = (Reason::UnspecifiedError, Some(refusal));
                return self.fail(context, id, &ConnectionError { reason, text, refusal });
            }
        };
        self.end_predecessor(context, &row);
        let resumed = self.take_over(context, &row.client_id, connect.clean_start);
        let session_id = resumed.unwrap_or_else(|| context.new_id());
        let assigned_client_id =
            connect.client_id.is_empty().then(|| row.client_id.as_str().into());
        self.by_client_id.insert(row.client_id.clone(), session_id);
        let charge = context.host.pools().charge(&user.name);
        context.connections.set_user(id, &charge);
        let session = self
            .sessions
            .entry(session_id)
            .or_insert_with(|| Session::new(row.clone(), charge.sibling()));
        session.charge.transfer_to(&charge);
        (session.row, session.user, session.connection) = (row, user, Some(id));
        (session.unsent, session.spared_until_ms) = (session.flights.len(), None);
        session.backlog = Backlog::of(session.subscriptions.keys().copied());
        session.save(context, session_id);
        self.schedule(session_id, 0);
        self.set_online(session_id, true);
        self.wake(session_id);

        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (asked_s, max_s) = (connect.keep_alive, self.settings.keep_alive_max_s);
        let is_cut = connection.version == Some(Version::Five)
            && max_s > 0
            && !(1..=max_s).contains(&asked_s);
        (connection.session, connection.accepted_in) = (Some(session_id), context.step_number());
        connection.keep_alive_s = if is_cut { max_s } else { asked_s };
        connection.window =
            connect.receive_max.map_or(WINDOW_MAX, |it| WINDOW_MAX.min(it.get().into()));
        connection.own_aliases_max = connect.topic_alias_max.min(ALIASES_MAX).into();
        connection.takes_reasons = connect.request_problem_info;
        let ack = ConnectAck {
            session_present: resumed.is_some(),
            receive_max: const { NonZeroU16::new(RECEIVE_MAX).expect("it is not zero") },
            max_packet_size: u32::try_from(context.limits.message_bytes_max + CONTROL_BYTES_MAX)
                .ok(),
            assigned_client_id,
            topic_alias_max: ALIASES_MAX,
            server_keepalive_sec: is_cut.then_some(max_s),
            ..ConnectAck::default()
        };
        self.send(context, id, Packet::ConnectAck(Box::new(ack)));
    }

    /// Validates and authenticates a CONNECT. Returns the user and the requested session.
    fn check_connect(
        &self,
        context: &mut Context,
        id: ConnectionId,
        connect: &Connect,
    ) -> Result<(User, SessionRow), Refusal> {
        let refused = |refusal, text: &str| Err((refusal, text.to_owned()));
        if connect.auth_method.is_some() {
            return refused(
                Refused::BadAuthenticationMethod,
                "sign in with a user name and a password",
            );
        }
        if connect.client_id.len() > CLIENT_ID_BYTES_MAX
            || connect.client_id.contains(char::is_control)
        {
            let text = "a client id has at most 1,024 bytes, and no control character";
            return refused(Refused::ClientIdentifierNotValid, text);
        }
        let mut client_id = connect.client_id.to_string();
        let mut user = User { client_id: client_id.clone(), ..self.sign_in(context, id, connect)? };
        let known = self.by_client_id.get(&client_id).map(|id| &self.sessions[id]);
        // Anyone may take over a session whose user was deleted, or that was created while authentication was off.
        let is_of_another = |session: &Session| {
            let (host, owner) = (&context.host, &session.row.user);
            *owner != user.name
                && host.has_accounts()
                && host.has_account(owner)
                && (session.connection.is_some() || !host.may_replace(&user.name, owner))
        };
        if known.is_some_and(is_of_another) {
            let text = "the session of this client id belongs to another user";
            context.host.note_denied(&user, text);
            return refused(Refused::NotAuthorized, text);
        }
        let will = connect.last_will.clone().map(|will| Message::of_will(will, &client_id));
        if let Some(will) = &will {
            check_will(context, &user, will)?;
        }
        // The state quota does not apply to a client that persists nothing, so it can always connect, e.g. to delete
        // retained messages.
        let needs_row = will.is_some() || connect.session_expiry_interval_secs > 0;
        let had_will = |session: &Session| {
            session.row.will.as_ref().map(|it| &it.topic) == will.as_ref().map(|it| &it.topic)
        };
        let adds_retained = will
            .as_ref()
            .is_some_and(|it| it.is_retained && self.retained.get(&it.topic).is_none())
            && !known.is_some_and(had_will);
        let will_bytes = will.as_ref().map_or(0, |it| it.payload.len());
        let former_will = known.and_then(|session| session.row.will.as_ref());
        let adds_large_will =
            will_bytes > SMALL_WILL_BYTES.max(former_will.map_or(0, |it| it.payload.len()));
        if adds_retained
            || adds_large_will
            || (needs_row && known.is_none_or(|session| !session.is_stored))
        {
            context
                .check_state_quota(&context.host.pools().charge(&user.name), will_bytes)
                .map_err(|text| (Refused::QuotaExceeded, text))?;
        }
        while client_id.is_empty()
            || (known.is_none() && self.by_client_id.contains_key(&client_id))
        {
            client_id = format!("{ASSIGNED_PREFIX}{}", context.new_id());
        }
        user.client_id.clone_from(&client_id);
        let expiry_s = match (self.connections[&id].version, self.settings.session_expiry_s) {
            (Some(Version::Three(_)), expiry_s @ 1..) if !connect.clean_start => expiry_s,
            _ => connect.session_expiry_interval_secs,
        };
        let row = SessionRow {
            client_id,
            user: user.name.clone(),
            address: user.address.to_string(),
            expiry_s,
            will: will.map(Box::new),
            will_delay_s: connect
                .last_will
                .as_ref()
                .and_then(|it| it.will_delay_interval_sec)
                .unwrap_or(0),
            left_ms: None,
        };
        Ok((user, row))
    }

    fn sign_in(
        &self,
        context: &Context,
        id: ConnectionId,
        connect: &Connect,
    ) -> Result<User, Refusal> {
        let address = context.connections.peer(id).map(|it| it.to_string()).unwrap_or_default();
        let user = match &connect.username {
            _ if !context.host.has_accounts() => User::trusted("", &address),
            _ if connect.password.is_none()
                && let Some(name) = context.connections.identity(id) =>
            {
                User::trusted(name, &address)
            }
            Some(name) => {
                let password =
                    Bytes::copy_from_slice(connect.password.as_deref().unwrap_or_default());
                User { password: Some(password), ..User::trusted(name, &address) }
            }
            None => User::trusted(&self.settings.anonymous_user, &address),
        };
        let Err(reason) = context.host.check(&user, Permission::SignIn) else {
            context.host.note_sign_in(id, &user);
            return Ok(user);
        };
        context.host.note_denied(&user, &reason);
        // The error text must not reveal which users exist.
        Err((Refused::BadUserNameOrPassword, "the user name or the password is wrong".to_owned()))
    }

    /// Closes any existing connection with this client id. Returns the session id if the session is resumed.
    fn take_over(&mut self, context: &mut Context, client_id: &str, is_clean: bool) -> Option<u64> {
        let id = *self.by_client_id.get(client_id)?;
        if let Some(connection) = self.sessions[&id].connection {
            let text = "another connection has this client id";
            self.fail(context, connection, &ConnectionError::new(Reason::SessionTakenOver, text));
        }
        let (session, now_ms) = (&self.sessions[&id], context.host.now_ms());
        let (row, away_ms) = (&session.row, now_ms - session.row.left_ms.unwrap_or(now_ms));
        let is_over = |seconds: u32| seconds != u32::MAX && away_ms >= i64::from(seconds) * 1_000;
        // A client that was disconnected only by a failover does not trigger its will or session expiry.
        let is_spared = session.spared_until_ms.is_some();
        let ends = is_clean || !session.is_persistent() || (is_over(row.expiry_s) && !is_spared);
        if !is_spared && (ends || is_over(row.will_delay_s)) && !self.publish_will(context, id) {
            context.warn("dropped an MQTT will: its client reconnected while the broker was rejecting publishes");
        }
        if ends {
            self.end_session(context, id);
        }
        (!ends).then_some(id)
    }

    pub(crate) fn disconnect(
        &mut self,
        context: &mut Context,
        (id, session): (ConnectionId, u64),
        disconnect: &Disconnect,
    ) -> Result<(), ConnectionError> {
        let row = &mut self.dirty_session(context, session).row;
        match disconnect.session_expiry_interval_secs {
            Some(1..) if row.expiry_s == 0 => {
                let text = "cannot set a session expiry interval if it was zero in CONNECT";
                return Err(ConnectionError::new(Reason::ProtocolError, text));
            }
            asked_s => row.expiry_s = asked_s.unwrap_or(row.expiry_s),
        }
        if disconnect.reason_code == Reason::NormalDisconnection {
            row.will = None;
        }
        self.close(context, id);
        Ok(())
    }

    /// Closes a connection, sending the reason if the client's protocol version supports that.
    pub(crate) fn fail(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        fault: &ConnectionError,
    ) {
        let Some(connection) = self.connections.get(&id) else { return };
        tracing::debug!(peer = ?context.connections.peer(id), ?fault, "closing an MQTT connection");
        let reason_string = connection.reason(&fault.text).map(Into::into);
        match (connection.session, fault.refusal) {
            (Some(_), _) => {
                let packet =
                    Disconnect { reason_code: fault.reason, reason_string, ..Default::default() };
                self.send(context, id, Packet::Disconnect(packet));
            }
            (None, Some(reason_code)) => {
                let ack = ConnectAck { reason_code, reason_string, ..ConnectAck::default() };
                self.send(context, id, Packet::ConnectAck(Box::new(ack)));
            }
            (None, None) => {}
        }
        self.close(context, id);
    }

    /// Closes a connection, and schedules its will message and session expiry.
    pub(crate) fn close(&mut self, context: &mut Context, id: ConnectionId) {
        context.connections.close(id);
        let Some(id) = self.connections.remove(&id).and_then(|it| it.session) else { return };
        let now_ms = context.host.now_ms();
        let session = self.dirty_session(context, id);
        (session.connection, session.row.left_ms, session.unsent) = (None, Some(now_ms), 0);
        session.user.password = None;
        session.save(context, id);
        // Requeue at-least-once deliveries of shared subscriptions, so that other subscribers need not wait for this
        // client.
        let flights = std::mem::take(&mut session.flights).into_iter();
        let returned: std::collections::VecDeque<_>;
        (returned, session.flights) =
            flights.partition(|flight| flight.share > 0 && flight.qos == 1);
        for flight in returned {
            self.end_flight(context, &flight);
            if let Some(share) = self.dirty_share(context, flight.share) {
                share.deliveries.requeue_unacked(flight.offset);
            }
        }
        self.set_online(id, false);
        self.schedule(id, 0);
    }
}

fn check_will(context: &Context, user: &User, will: &Message) -> Result<(), Refusal> {
    if !gateway::is_topic_name(&will.topic) || !is_supported(&will.topic) {
        return Err((
            Refused::TopicNameInvalid,
            "the will topic is invalid or unsupported".to_owned(),
        ));
    }
    if will.record(user.address).is_none() || will.payload.len() > context.limits.message_bytes_max
    {
        return Err((
            Refused::PacketTooLarge,
            "the will or its properties are too long".to_owned(),
        ));
    }
    context.host.check(user, Permission::Send(&target_of(&*context.host, &will.topic))).map_err(
        |reason| {
            context.host.note_denied(user, &reason);
            (Refused::NotAuthorized, reason)
        },
    )
}
