//! Tunnels the bytes of a follower's MQTT and AMQP clients to the leader and back, in remoting requests.
//!
//! The traffic takes the same path as all forwarded requests: signed by the cluster, over TLS if configured, and with
//! no extra port. A read long-polls at the leader.
//!
//! Invariant: a connection has one write and one read under way at most, and ends with the first request that fails. So
//! no byte is lost, repeated or reordered within a connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_gateway::Peer;
use raftmq_net::remoting::{Connection, RemotingCommand, Request, Responder};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::gateway::Gateway;
use tokio::time::{Duration, sleep, timeout};

use super::Gateways;
use super::link::{CHUNK_BYTES, Link};
use crate::request::answer::{Failure, Outcome, respond, success, success_with};

/// How long a relay read long-polls at the leader.
const HOLD: Duration = Duration::from_secs(30);
/// Timeout for a relayed write to a blocked connection. Meanwhile the reads detect an unresponsive leader.
const WRITE_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// How long a follower waits for the response to a read.
const READ_TIMEOUT: Duration = Duration::from_secs(40);
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);
const ROOM_PAUSE: Duration = Duration::from_millis(20);
const LINK: &str = "link";
const ACTION: &str = "action";
const IDENTITY: &str = "identity";

/// The connections that followers relay to this member.
#[derive(Default)]
pub struct Relayed {
    /// The links, keyed by the follower's connection id and the link number that it chose.
    links: Mutex<BTreeMap<(u64, i64), Arc<Link>>>,
    /// Counter for the link numbers that this member assigns as a follower.
    last_number: AtomicU64,
}

impl Relayed {
    pub(super) fn connection_closed(&self, connection: u64) {
        let own = (connection, i64::MIN)..=(connection, i64::MAX);
        self.links.lock().extract_if(own, |_, _| true).for_each(|(_, link)| link.hang_up());
    }

    fn remove(&self, key: (u64, i64)) {
        self.links.lock().remove(&key).into_iter().for_each(|link| link.hang_up());
    }
}

/// Executes a follower's request.
pub fn handle(
    gateways: &Arc<Gateways>,
    Request { command, connection, responder }: Request,
    is_super: bool,
) {
    // A read is held for long, so it must not keep the connection's buffer.
    let (gateways, command) = (Arc::clone(gateways), command.detached());
    tokio::spawn(async move {
        let outcome = handle_relayed(&gateways, command, &connection, &responder, is_super).await;
        respond(responder, outcome);
    });
}

async fn handle_relayed(
    gateways: &Gateways,
    command: RemotingCommand,
    connection: &Connection,
    responder: &Responder,
    is_super: bool,
) -> Outcome {
    let (fields, relayed) = (&command.ext_fields, &gateways.relayed);
    let key = (connection.id(), fields.get_i64(LINK)?.unwrap_or_default());
    let ended = || Failure::unavailable("the relayed connection has ended");
    let link = || relayed.links.lock().get(&key).cloned().ok_or_else(ended);
    match fields.require(ACTION)? {
        "open" => {
            let named = Gateway::named(fields.require("gateway")?)
                .zip(fields.require("client")?.parse().ok());
            let (gateway, address) =
                named.ok_or_else(|| Failure::invalid("no gateway or no client is named"))?;
            // Only a super user may assert a client's identity: cluster admin permission must not allow impersonation.
            let identity =
                fields.get(IDENTITY).filter(|it| is_super && !it.is_empty()).map(str::to_owned);
            let client = Peer { address, identity };
            let mut links = relayed.links.lock();
            let members = gateways.member.members().voters.len().max(1);
            if links.len() >= members * gateways.member.config.server_connections_max
                || connection.is_closing()
            {
                return Err(Failure::unavailable(
                    "the leader has no room for more clients (serverConnectionsMax)",
                ));
            }
            let not_here =
                || Failure::unavailable(format!("the leader serves no {} now", gateway.name()));
            links.insert(
                key,
                Arc::new(gateways.of(gateway).inbox.connect(client).ok_or_else(not_here)?),
            );
        }
        "write" if command.body.len() <= CHUNK_BYTES => link()?.send(command.body).await,
        "read" => {
            let link = link()?;
            let Some(bytes) = timeout(HOLD, link.next()).await.unwrap_or(Some(Bytes::new())) else {
                relayed.remove(key);
                return Err(ended());
            };
            // Many clients share this connection, and their answers must not overflow it.
            while responder.is_congested() && !connection.is_closing() {
                sleep(ROOM_PAUSE).await;
            }
            return Ok(success_with(bytes));
        }
        "dismiss" => link()?.dismiss(),
        "close" => relayed.remove(key),
        _ => {
            return Err(Failure::invalid(
                "the action is not open, write, read, dismiss or close, or the body is too long",
            ));
        }
    }
    Ok(success())
}

/// A follower's end of a relayed connection. The leader is told when it is dropped.
pub struct Relay {
    gateways: Arc<Gateways>,
    pub leader: String,
    number: u64,
}

impl Relay {
    /// Opens a relayed client connection on the leader.
    ///
    /// # Errors
    /// The reason, if the leader rejects the connection or cannot be reached.
    pub async fn open(
        gateways: &Arc<Gateways>,
        leader: String,
        gateway: Gateway,
        client: &Peer,
    ) -> Result<Relay, String> {
        let number = gateways.relayed.last_number.fetch_add(1, Ordering::Relaxed);
        let relay = Relay { gateways: Arc::clone(gateways), leader, number };
        let request = relay
            .request("open")
            .with_ext("gateway", gateway.name())
            .with_ext("client", client.address.to_string())
            .with_ext(IDENTITY, client.identity.as_deref().unwrap_or_default());
        relay.ask(request, OPEN_TIMEOUT).await.map(|_| relay)
    }

    fn request(&self, action: &str) -> RemotingCommand {
        RemotingCommand::request(request::RELAY_CONNECTION)
            .with_ext(LINK, self.number)
            .with_ext(ACTION, action)
    }

    async fn ask(&self, request: RemotingCommand, patience: Duration) -> Result<Bytes, String> {
        match self.gateways.member.client.invoke(&self.leader, request, patience).await {
            Ok(answer) if answer.code == response::SUCCESS => Ok(answer.body),
            Ok(answer) => Err(answer.remark.unwrap_or_default().to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Relays a client's bytes, like [`Link::send`]. Returns false if the connection must close.
    pub async fn send(&self, mut bytes: Bytes) -> bool {
        while !bytes.is_empty() {
            let request =
                self.request("write").with_body(bytes.split_to(bytes.len().min(CHUNK_BYTES)));
            if self.ask(request, WRITE_TIMEOUT).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Requests the shutdown notification from the leader, like [`Link::dismiss`].
    pub fn dismiss(&self) {
        self.gateways.member.client.invoke_oneway(&self.leader, self.request("dismiss"));
    }

    /// Returns the next bytes for the client, like [`Link::next`]. They are empty if the long poll timed out.
    pub async fn next(&self) -> Option<Bytes> {
        self.ask(self.request("read"), READ_TIMEOUT).await.ok()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.gateways.member.client.invoke_oneway(&self.leader, self.request("close"));
    }
}
