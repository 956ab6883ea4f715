//! The protocol of RocketMQ's 5.x clients: gRPC, service `apache.rocketmq.v2.MessagingService`.
//!
//! Each broker has this front end, and `raftmq proxy` is one without a broker. It is a proxy in both: it finds a
//! topic's brokers through the name servers and calls them by remoting. So a client may be connected to any member,
//! and an election delays its calls but does not fail them.
//!
//! | module | what it does |
//! |---|---|
//! | [`wire`] | the messages, as clients encode them |
//! | [`server`], [`service`], [`intake`] | the port, its connections, the methods, and their memory |
//! | [`access`] | whether a client may do what it asks for |
//! | [`call`], [`clients`], [`telemetry`], [`settings`] | who calls, and what is agreed with each client |
//! | [`registration`] | tells brokers who the clients are |
//! | [`route`], [`produce`], [`consume`] | routes, and the calls of producers and consumers |
//! | [`message`], [`reserved`], [`status`] | what both protocols share, translated |
//!
//! Invariant: whatever a client sends, it gets a status that says what is wrong, and other clients notice nothing.

mod access;
mod call;
mod clients;
mod consume;
mod intake;
mod message;
mod produce;
mod registration;
mod reserved;
mod route;
mod server;
mod service;
mod settings;
mod status;
mod telemetry;
#[allow(missing_docs, reason = "the fields are RocketMQ's")]
pub mod wire;

pub use self::message::decompressed;

use std::io;
use std::sync::{Arc, Weak};

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

pub use self::server::Server;
pub use crate::config::CertificateFiles;
use raftmq_client::{ClientError, Gateway};
use raftmq_net::remoting::AddressLimit;
use raftmq_protocol::credentials::Credentials;

use crate::config::{TlsRules, TlsSettings};
pub use raftmq_net::tls::CertificateError;
use raftmq_net::tls::{Dialer, Port, TlsError};

/// How often clients are looked for that are gone.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The settings of a front end.
#[derive(Debug, Clone)]
pub struct Options {
    /// The name servers, `host:port` each.
    pub name_servers: Vec<String>,
    /// Distinguishes this front end from others on the same machine.
    pub instance: String,
    /// The largest body of a message.
    pub body_bytes_max: usize,
    /// The most connections. Further ones wait.
    pub connections_max: usize,
}

/// Who may call a front end, and how it speaks TLS with its clients and with the cluster.
#[derive(Debug, Clone)]
pub struct Security {
    port: Port,
    servers: Option<Dialer>,
    signatures: Signatures,
    connections_per_address_max: usize,
}

/// Signatures of a front end's clients, and its own. By default there are none.
#[derive(Debug, Clone, Default)]
pub struct Signatures {
    /// Whether clients have to sign their calls.
    pub are_required: bool,
    /// The broker that checks them; any one if none is named.
    pub checked_by: Option<String>,
    /// What this front end signs with when it asks brokers and name servers.
    pub own: Option<Credentials>,
}

impl Security {
    /// As a file says. `own` is the certificate of the port for gRPC, if it has another one than the other ports.
    ///
    /// # Errors
    /// When a configured file cannot be used.
    pub fn of_settings(
        rules: impl Into<TlsRules>,
        own: Option<CertificateFiles>,
    ) -> Result<Security, TlsError> {
        let rules = rules.into();
        let port = Port::for_grpc(rules.clone(), own)?;
        let servers = Dialer::of_settings(rules)?;
        let signatures = Signatures::default();
        Ok(Security { port, servers, signatures, connections_per_address_max: 0 })
    }

    /// The same, for a cluster with accounts.
    #[must_use]
    pub fn with_signatures(mut self, signatures: Signatures) -> Security {
        self.signatures = signatures;
        self
    }

    /// The same, with a limit for the connections of one address; zero stands for none.
    #[must_use]
    pub fn with_connections_per_address(mut self, max: usize) -> Security {
        self.connections_per_address_max = max;
        self
    }
}

/// Starts a front end on a listener, until `unwanted` completes: see [`Server::start`]. Its port takes plain text and
/// TLS. Without a configured certificate one is made.
///
/// # Errors
/// When the certificate cannot be used, or no name server is given.
pub async fn serve<T: Send + 'static>(
    listener: TcpListener,
    options: Options,
    certificate: Option<&CertificateFiles>,
    unwanted: impl Future<Output = T> + Send + 'static,
) -> io::Result<Server> {
    let security = Security::of_settings(&TlsSettings::default(), certificate.cloned())?;
    serve_with(listener, options, security, unwanted).await
}

/// As [`serve`], with accounts and TLS as `security` says.
///
/// # Errors
/// When no name server is given.
pub async fn serve_with<T: Send + 'static>(
    listener: TcpListener,
    options: Options,
    security: Security,
    unwanted: impl Future<Output = T> + Send + 'static,
) -> io::Result<Server> {
    let Security { port, servers, signatures, connections_per_address_max } = security;
    let limit_per_address = AddressLimit::new(connections_per_address_max);
    let front = Front::start_with(options, servers, signatures, limit_per_address).await;
    let front = front.map_err(io::Error::other)?;
    Server::start(listener, front, port, unwanted)
}

/// What all calls share.
pub struct Front {
    options: Options,
    signatures: Signatures,
    gateway: Gateway,
    clients: Arc<clients::Clients>,
    producers: produce::Producers,
    renewals: consume::Renewals,
    intake: Arc<intake::Intake>,
    consents: access::Consents,
    limit_per_address: Arc<AddressLimit>,
    /// Becomes true when this front end stops.
    stopping: watch::Sender<bool>,
}

impl Front {
    /// Starts without opening a port or a connection.
    ///
    /// # Errors
    /// When no name server is given.
    pub async fn start(options: Options) -> Result<Arc<Front>, ClientError> {
        Self::start_with(options, None, Signatures::default(), AddressLimit::new(0)).await
    }

    async fn start_with(
        options: Options,
        tls: Option<Dialer>,
        signatures: Signatures,
        limit_per_address: Arc<AddressLimit>,
    ) -> Result<Arc<Front>, ClientError> {
        let credentials = signatures.own.clone();
        let gateway =
            Gateway::start(&options.name_servers, &options.instance, credentials, tls).await?;
        let losses = gateway.lite_losses();
        let front = Arc::new(Front {
            options,
            signatures,
            gateway,
            clients: Arc::default(),
            producers: produce::Producers::default(),
            renewals: consume::Renewals::default(),
            intake: Arc::default(),
            consents: access::Consents::default(),
            limit_per_address,
            stopping: watch::Sender::new(false),
        });
        tokio::spawn(forget_silent_clients(Arc::downgrade(&front)));
        tokio::spawn(registration::tell_brokers(Arc::downgrade(&front)));
        tokio::spawn(consume::keep_invisible(Arc::downgrade(&front)));
        tokio::spawn(consume::tell_losses(Arc::downgrade(&front), losses));
        Ok(front)
    }

    /// Waits until this front end stops.
    async fn stopped(&self) {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.stopping.subscribe().wait_for(|stopping| *stopping).await;
    }
}

async fn forget_silent_clients(front: Weak<Front>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(front) = front.upgrade() else { return };
        front.clients.remove_silent();
    }
}
