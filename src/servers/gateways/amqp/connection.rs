//! AMQP connections: the handshake, frames on channel 0, heartbeats, and closing.
//!
//! Invariant: when a connection starts closing, its unacked deliveries are requeued and its exclusive queues are
//! deleted.

use std::collections::{BTreeMap, BTreeSet};

use amq_protocol::protocol::AMQPClass;
use amq_protocol::protocol::connection::{
    AMQPMethod as Method, Blocked, Close, CloseOk, OpenOk, Start, StartOk, Tune, TuneOk, Unblocked,
};
use amq_protocol::types::{AMQPValue, FieldTable};
use bytes::Bytes;
use raftmq_gateway::{Charge, ConnectionId, Context, Permission, ReadOutcome, User};

use crate::channel::{Channel, MethodOutcome};
use crate::error::{
    ACCESS_REFUSED, CHANNEL_ERROR, COMMAND_INVALID, CONNECTION_FORCED, Error, NOT_ALLOWED,
    NOT_IMPLEMENTED, UNEXPECTED_FRAME, require,
};
use crate::frames::{self, FRAME_BYTES_MAX, FRAME_BYTES_MIN, Frame, HEARTBEAT, short};
use crate::{Amqp, ChannelId, arguments};

/// The first bytes that a client sends.
pub const PROTOCOL_HEADER: &[u8; 8] = b"AMQP\x00\x00\x09\x01";
const CHANNELS_MAX: u16 = 2_047;
/// The heartbeat interval proposed to clients.
const HEARTBEAT_S: u16 = 60;
/// Timeout for the handshake, and for the reply to `connection.close`.
const HANDSHAKE_TIMEOUT_MS: i64 = 10_000;
const CAPABILITIES: [&str; 7] = [
    "publisher_confirms",
    "basic.nack",
    "consumer_cancel_notify",
    "exchange_exchange_bindings",
    "authentication_failure_close",
    "per_consumer_qos",
    "connection.blocked",
];

/// The connection's state, named after what the server expects next from the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    ProtocolHeader,
    StartOk,
    TuneOk,
    Open,
    Anything,
    /// Waiting for `close-ok`, or for the socket to close if the client initiated the close.
    CloseOk,
}

pub struct Connection {
    pub stage: Stage,
    /// When the opening or closing handshake began.
    since_ms: i64,
    pub user: User,
    /// The client-provided connection name.
    pub name: String,
    pub virtual_host: String,
    pub frame_bytes_max: usize,
    pub channels_max: u16,
    heartbeat_s: u16,
    /// Whether the client supports server-initiated consumer cancellation.
    pub takes_cancels: bool,
    /// Whether the client supports `connection.blocked`, and whether it is currently blocked.
    takes_blocked: bool,
    is_blocked: bool,
    pub channels: BTreeMap<u16, Channel>,
    /// The exclusive queues owned by this connection.
    pub queues: BTreeSet<u64>,
    /// The last step (write batch) that contains a message published on this connection.
    pub published_in: u64,
    /// A method deferred until pending writes are applied, with its channel number.
    waiting: Option<(u16, Box<AMQPClass>)>,
    /// Bytes buffered for partly received messages and uncommitted transactions.
    pub held_bytes: usize,
    /// A lower bound on the deadlines of this connection's channels.
    pub due_ms: i64,
    pub charge: Charge,
}

impl Connection {
    pub fn new(context: &Context, id: ConnectionId) -> Connection {
        let address = context.connections.peer(id).map(|peer| peer.to_string()).unwrap_or_default();
        Connection {
            stage: Stage::ProtocolHeader,
            since_ms: context.connections.elapsed_ms(),
            user: User::trusted("", &address),
            name: String::new(),
            virtual_host: String::new(),
            frame_bytes_max: FRAME_BYTES_MAX,
            channels_max: CHANNELS_MAX,
            heartbeat_s: 0,
            takes_cancels: false,
            takes_blocked: false,
            is_blocked: false,
            channels: BTreeMap::new(),
            queues: BTreeSet::new(),
            published_in: 0,
            waiting: None,
            held_bytes: 0,
            due_ms: i64::MAX,
            charge: context.host.pools().charge(""),
        }
    }

    fn sign_in(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        start: &StartOk,
    ) -> Result<Method, Error> {
        let told = start.client_properties.inner();
        let name =
            ["connection_name", "product"].iter().find_map(|it| arguments::text(told.get(*it)?));
        self.name = short(name.unwrap_or_default()).into();
        let capabilities = told.get("capabilities").and_then(AMQPValue::as_field_table);
        let has = |name: &str| {
            capabilities.and_then(|it| it.inner().get(name)) == Some(&AMQPValue::Boolean(true))
        };
        (self.takes_cancels, self.takes_blocked) =
            (has("consumer_cancel_notify"), has("connection.blocked"));
        let Some((name, password)) = credentials(start, context.connections.identity(id)) else {
            return Err(ACCESS_REFUSED.because("sign in with the mechanism PLAIN or AMQPLAIN"));
        };
        if context.host.has_accounts() {
            (self.user.name, self.user.password) = (name, password);
        }
        if let Err(reason) = context.host.check(&self.user, Permission::SignIn) {
            context.host.note_denied(&self.user, &reason);
            // The error text must not reveal which users exist.
            return Err(ACCESS_REFUSED.because("the user name or the password is wrong"));
        }
        context.host.note_sign_in(id, &self.user);
        self.stage = Stage::TuneOk;
        self.charge = context.host.pools().charge(&self.user.name);
        context.connections.set_user(id, &self.charge);
        let frame_max = FRAME_BYTES_MAX as u32;
        Ok(Method::Tune(Tune { channel_max: CHANNELS_MAX, frame_max, heartbeat: HEARTBEAT_S }))
    }

    pub fn shutdown_notice(&self) -> Option<Bytes> {
        let error =
            CONNECTION_FORCED.because("broker forced connection closure with reason 'shutdown'");
        (self.stage == Stage::Anything)
            .then(|| frames::encode(0, AMQPClass::Connection(close(&error, (0, 0)))).into())
    }

    fn tune(&mut self, tune: &TuneOk) -> Result<(), Error> {
        let frame_bytes_max =
            Some(tune.frame_max as usize).filter(|it| *it > 0).unwrap_or(FRAME_BYTES_MAX);
        if !(FRAME_BYTES_MIN..=FRAME_BYTES_MAX).contains(&frame_bytes_max) {
            let reason =
                format!("frame_max must be between {FRAME_BYTES_MIN} and {FRAME_BYTES_MAX}");
            return Err(NOT_ALLOWED.because(reason));
        }
        self.channels_max =
            if tune.channel_max > 0 { tune.channel_max.min(CHANNELS_MAX) } else { CHANNELS_MAX };
        (self.frame_bytes_max, self.heartbeat_s, self.stage) =
            (frame_bytes_max, tune.heartbeat, Stage::Open);
        Ok(())
    }
}

/// Returns the user name and password from a client's SASL response, or the user named by its certificate.
fn credentials(start: &StartOk, identity: Option<&str>) -> Option<(String, Option<Bytes>)> {
    let response = start.response.as_bytes();
    match start.mechanism.as_str() {
        "EXTERNAL" => Some((identity?.to_owned(), None)),
        "PLAIN" => {
            let mut parts = response.splitn(3, |byte| *byte == 0).skip(1);
            Some((
                str::from_utf8(parts.next()?).ok()?.to_owned(),
                Some(Bytes::copy_from_slice(parts.next()?)),
            ))
        }
        // The response is a field table without the length prefix.
        "AMQPLAIN" => {
            let length = u32::try_from(response.len()).ok()?.to_be_bytes();
            let table = frames::decode_table(&[&length, response].concat())?;
            let field = |name: &str| Some(arguments::text(table.inner().get(name)?)?.to_owned());
            Some((field("LOGIN")?, Some(field("PASSWORD")?.into())))
        }
        _ => None,
    }
}

fn send(context: &mut Context, connection: ConnectionId, method: Method) {
    frames::send(context, ChannelId { connection, channel: 0 }, AMQPClass::Connection(method));
}

fn close(error: &Error, (class_id, method_id): (u16, u16)) -> Method {
    Method::Close(Close {
        reply_code: error.code.0,
        reply_text: short(&error.text),
        class_id,
        method_id,
    })
}

/// Returns the answers with which a client is refused: the one to its protocol header, and the one to its sign-in.
pub fn access_refused(reason: &str) -> [Bytes; 2] {
    [start(false), close(&ACCESS_REFUSED.because(reason), (0, 0))]
        .map(|method| frames::encode(0, AMQPClass::Connection(method)).into())
}

fn start(has_identity: bool) -> Method {
    let table = |pairs: &[(&str, AMQPValue)]| {
        FieldTable::from(BTreeMap::from_iter(
            pairs.iter().map(|(name, value)| (short(name), value.clone())),
        ))
    };
    let server_properties = table(&[
        ("product", AMQPValue::LongString("raftmq".into())),
        ("version", AMQPValue::LongString(env!("CARGO_PKG_VERSION").into())),
        ("capabilities", table(&CAPABILITIES.map(|name| (name, true.into()))).into()),
    ]);
    let mechanisms = if has_identity { "PLAIN AMQPLAIN EXTERNAL" } else { "PLAIN AMQPLAIN" };
    let (mechanisms, locales) = (mechanisms.into(), "en_US".into());
    Method::Start(Start {
        version_major: 0,
        version_minor: 9,
        server_properties,
        mechanisms,
        locales,
    })
}

impl Amqp {
    pub(crate) fn connection(&mut self, id: ConnectionId) -> &mut Connection {
        self.connections.get_mut(&id).expect("only open connections are named")
    }

    pub(crate) fn read_frame(&mut self, context: &mut Context, id: ConnectionId) -> ReadOutcome {
        let Some((connection, input)) =
            self.connections.get_mut(&id).zip(context.connections.input(id))
        else {
            return ReadOutcome::Incomplete(0);
        };
        let decoded = match connection.waiting.take() {
            Some((channel, method)) => Ok(Some((channel, Frame::Method(method)))),
            None if connection.stage == Stage::ProtocolHeader => {
                return self.read_protocol_header(context, id);
            }
            None => frames::decode(input, connection.frame_bytes_max),
        };
        let (channel, frame) = match decoded {
            Ok(Some(decoded)) => decoded,
            Ok(None) => return ReadOutcome::Incomplete(connection.held_bytes),
            Err(error) => {
                // Framing is lost, so do not wait for the client's `close-ok`.
                self.close_connection(context, id, &error, (0, 0));
                self.end_connection(context, id);
                return ReadOutcome::Handled;
            }
        };
        let place = ChannelId { connection: id, channel };
        let cause = match &frame {
            Frame::Method(method) => (method.get_amqp_class_id(), method.get_amqp_method_id()),
            // Errors in content frames are attributed to `basic.publish`.
            _ => (60, 40),
        };
        match (self.handle(context, place, &frame), frame) {
            (Ok(MethodOutcome::Later), Frame::Method(method)) => {
                self.connection(id).waiting = Some((channel, method));
                return ReadOutcome::Waits;
            }
            (Ok(_), _) => {}
            (Err(error), _) if error.is_hard() || channel == 0 => {
                self.close_connection(context, id, &error, cause)
            }
            (Err(error), _) => self.close_channel(context, place, &error, cause),
        }
        ReadOutcome::Handled
    }

    fn read_protocol_header(&mut self, context: &mut Context, id: ConnectionId) -> ReadOutcome {
        let input =
            context.connections.input(id).filter(|input| input.len() >= PROTOCOL_HEADER.len());
        let Some(header) = input.map(|input| input.split_to(PROTOCOL_HEADER.len())) else {
            return ReadOutcome::Incomplete(0);
        };
        if header[..] == *PROTOCOL_HEADER {
            self.connection(id).stage = Stage::StartOk;
            send(context, id, start(context.connections.identity(id).is_some()));
        } else {
            context.connections.write(id, |output| output.extend_from_slice(PROTOCOL_HEADER));
            self.end_connection(context, id);
        }
        ReadOutcome::Handled
    }

    fn handle(
        &mut self,
        context: &mut Context,
        place: ChannelId,
        frame: &Frame,
    ) -> Result<MethodOutcome, Error> {
        let (id, stage) = (place.connection, self.connection(place.connection).stage);
        let method = match frame {
            Frame::Heartbeat => return Ok(MethodOutcome::Now),
            Frame::Method(method) if place.channel == 0 => match &**method {
                AMQPClass::Connection(method) => method,
                _ if stage == Stage::CloseOk => return Ok(MethodOutcome::Now),
                _ => {
                    return Err(CHANNEL_ERROR.because("channel 0 accepts only connection methods"));
                }
            },
            _ if stage == Stage::CloseOk => return Ok(MethodOutcome::Now),
            _ if stage == Stage::Anything && place.channel > 0 => {
                return self.handle_on_channel(context, place, frame);
            }
            _ => return Err(UNEXPECTED_FRAME.because("expected a connection method")),
        };
        match (stage, method) {
            (Stage::StartOk, Method::StartOk(start)) => {
                let tune = self.connection(id).sign_in(context, id, start)?;
                send(context, id, tune);
            }
            (Stage::TuneOk, Method::TuneOk(tune)) => self.connection(id).tune(tune)?,
            (Stage::Open, Method::Open(open)) => {
                self.open_host(context, id, open.virtual_host.as_str())?
            }
            (_, Method::Close(_)) => {
                // The client closes the socket. If the server did, clients could report that as a failure.
                self.begin_close(context, id);
                send(context, id, Method::CloseOk(CloseOk {}));
            }
            (Stage::CloseOk, Method::CloseOk(_)) => self.end_connection(context, id),
            (Stage::CloseOk, _) | (_, Method::Blocked(_) | Method::Unblocked(_)) => {}
            (_, Method::UpdateSecret(_)) => {
                return Err(NOT_IMPLEMENTED.because("connect again with the new secret"));
            }
            _ => return Err(COMMAND_INVALID.because("this method was not expected now")),
        }
        Ok(MethodOutcome::Now)
    }

    pub(crate) fn open_host(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        name: &str,
    ) -> Result<(), Error> {
        if !self.settings.virtual_hosts.iter().any(|known| known == name) {
            return Err(
                NOT_ALLOWED.because(format!("vhost {name} not found: add it to amqpVirtualHosts"))
            );
        }
        require(context, &self.connections[&id].user, Permission::Open(name))
            .map_err(|_| NOT_ALLOWED.because(format!("access to vhost '{name}' refused")))?;
        self.host_mut(name);
        let connection = self.connection(id);
        (connection.virtual_host, connection.stage) = (name.to_owned(), Stage::Anything);
        send(context, id, Method::OpenOk(OpenOk {}));
        Ok(())
    }

    /// Notifies a publisher when the disk fills up or has free space again. Returns whether the connection is blocked.
    pub(crate) fn update_blocked(&mut self, context: &mut Context, id: ConnectionId) -> bool {
        let connection = self.connection(id);
        let is_blocked = connection.takes_blocked && context.host.is_disk_full();
        match (std::mem::replace(&mut connection.is_blocked, is_blocked), is_blocked) {
            (false, true) => {
                send(context, id, Method::Blocked(Blocked { reason: short("low on disk") }))
            }
            (true, false) => send(context, id, Method::Unblocked(Unblocked {})),
            _ => {}
        }
        is_blocked
    }

    fn begin_close(&mut self, context: &mut Context, id: ConnectionId) {
        self.release_connection(context, id);
        let connection = self.connection(id);
        if std::mem::replace(&mut connection.stage, Stage::CloseOk) != Stage::CloseOk {
            connection.since_ms = context.connections.elapsed_ms();
        }
    }

    /// Sends `connection.close` with the error, and starts waiting for the client's reply.
    fn close_connection(
        &mut self,
        context: &mut Context,
        id: ConnectionId,
        error: &Error,
        cause: (u16, u16),
    ) {
        tracing::debug!(peer = ?context.connections.peer(id), ?error, "closing an AMQP connection");
        self.begin_close(context, id);
        send(context, id, close(error, cause));
    }

    pub(crate) fn end_connection(&mut self, context: &mut Context, id: ConnectionId) {
        context.connections.close(id);
        self.release_connection(context, id);
        self.connections.remove(&id);
    }

    fn release_connection(&mut self, context: &mut Context, id: ConnectionId) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (channels, queues) =
            (Vec::from_iter(connection.channels.keys().copied()), connection.queues.clone());
        (connection.waiting, connection.is_blocked) = (None, false);
        for channel in channels {
            self.release_channel(context, ChannelId { connection: id, channel });
        }
        self.connection(id).channels.clear();
        queues.into_iter().for_each(|queue| self.remove_queue(context, queue));
    }

    /// Sends heartbeats, and closes connections that have timed out or whose credentials are no longer valid.
    pub(crate) fn sweep(&mut self, context: &mut Context) {
        let version = context.host.accounts_version();
        let have_changed = std::mem::replace(&mut self.accounts_version, version) != version;
        for id in Vec::from_iter(self.connections.keys().copied()) {
            if self.connections[&id].is_blocked {
                self.update_blocked(context, id);
            }
            if self.connections[&id].due_ms <= context.connections.elapsed_ms() {
                self.handle_deadlines(context, id);
            }
            let connection = &self.connections[&id];
            let ((unheard_ms, untold_ms), beat_ms) =
                (context.connections.silence_ms(id), i64::from(connection.heartbeat_s) * 1_000);
            let is_late = match connection.stage {
                Stage::Anything => beat_ms > 0 && unheard_ms > 2 * beat_ms,
                _ => context.connections.elapsed_ms() - connection.since_ms > HANDSHAKE_TIMEOUT_MS,
            };
            let is_checked = have_changed && connection.stage == Stage::Anything;
            if is_late {
                self.end_connection(context, id);
            } else if let Some(Err(reason)) =
                is_checked.then(|| context.host.check(&connection.user, Permission::SignIn))
            {
                self.keep_queues(context, id, None);
                self.close_connection(context, id, &CONNECTION_FORCED.because(reason), (0, 0));
            } else if beat_ms > 0 && untold_ms >= beat_ms / 2 {
                context.connections.write(id, |output| output.extend_from_slice(&HEARTBEAT));
            }
        }
    }
}
