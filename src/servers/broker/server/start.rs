//! Starts a broker from its configuration.
//!
//! A start opens the log (with repairs from peers if it is damaged), the derived state and the replica, and then the
//! port for clients.
//!
//! Invariant: a starting broker serves nothing before its state is complete.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use raftmq_config::BrokerConfig;
use raftmq_config::group::GroupSettings;
use raftmq_maintenance::MemberOptions as _;
use raftmq_net::remoting::limits::{FRAME_BYTES_MAX, HEADER_ROOM_BYTES};
use raftmq_net::remoting::{
    ClientOptions, Connection, RemotingClient, RemotingServer, Request, RequestHandler, Security,
    ServerOptions, ServerSecurity,
};
use raftmq_net::tls::Port;
use raftmq_protocol::message_id::UniqueIdGenerator;
use raftmq_replication::history::Founding;
use raftmq_replication::{Listen, Replica, StartError};
use raftmq_state_machine::Group;
use raftmq_state_machine::host::Host;
use tokio::sync::watch;
use tokio::time::{Duration, Instant};

use super::dispatch::Dispatcher;
use super::effects::Effects;
use super::secured::Secured;
use super::{Broker, disk_reserve, failover, open, periodic, role_change};
use crate::access::{auth, current_accounts};
use crate::clients::notify;
use crate::consume::{Waiters, flush, pull};
use crate::duties::consistency::agreement::{Agreement, Distrust};
use crate::duties::consistency::comparison;
use crate::duties::registration::{aliases, history, name_servers};
use crate::duties::role::{level_raise, preferred_leader};
use crate::duties::{retention, storage};
use crate::error::BrokerError;
use crate::gateways::{self, Inboxes};
use crate::group_address;
use crate::member::counters::BrokerStats;
use crate::member::disk::LogDisk;
use crate::member::pacing::ClientWrites;
use crate::member::progress::Progress;
use crate::member::registrar::Registrar;
use crate::member::settings::LiveSettings;
use crate::member::{Identity, Member};
use crate::parts::{EarlyState, Parts};
use crate::produce::forwarding;
use crate::request::answer::{Failure, refuse};

#[cfg(not(madsim))]
use super::{exit_report, grpc_port, loopback, vip_port};
#[cfg(not(madsim))]
use crate::stats::exporter::Exporter;

/// Passes requests to the dispatcher once there is one.
struct LateHandler {
    dispatcher: OnceLock<Dispatcher>,
}

impl RequestHandler for LateHandler {
    fn handle(&self, request: Request) {
        match self.dispatcher.get() {
            Some(dispatcher) => dispatcher.handle(request),
            None => {
                refuse(
                    request.responder,
                    &Failure::unavailable("the broker is starting; send it again"),
                );
            }
        }
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        if let Some(dispatcher) = self.dispatcher.get() {
            dispatcher.connection_closed(connection);
        }
    }
}

/// Startup options that do not come from the config file.
#[derive(Default)]
pub struct StartOptions<'a> {
    /// The listener for Raft peers; by default the broker's address in `dLegerPeers`.
    pub listen: Option<Listen>,
    /// Set if the broker's state has diverged, and must be rebuilt from the log.
    pub distrust: Option<Distrust>,
    /// All brokers of the process. Those on one disk share its reserved space.
    pub in_process: &'a [BrokerConfig],
}

/// Starts a broker.
///
/// # Errors
/// Why the broker cannot start, and what to do about it.
pub async fn start<H: Host>(
    host: &H,
    config: BrokerConfig,
    options: StartOptions<'_>,
) -> Result<Broker, BrokerError> {
    let StartOptions { listen, distrust, in_process } = options;
    let listen = listen.unwrap_or_else(|| Listen::Address(config.own_peer().address()));
    let members_on_disk = disk_reserve::members_on_disk(host, in_process, &config);
    // Started first, so that monitoring gets answers while the log is being read.
    #[cfg(not(madsim))]
    let exporter = Exporter::start(&config).await?;
    // The gRPC front end can work with the other brokers alone, so its clients need not wait for this one to start.
    #[cfg(not(madsim))]
    let grpc = grpc_port::open(&config).await?;
    open::check_root(host, &config)?;
    let secured = Secured::as_configured(&config)?;
    let mut options = config.replica_options(listen);
    options.tls = secured.members;
    options.on_fatal = host.on_fatal();
    #[cfg(not(madsim))]
    {
        options.on_fatal = exit_report::before(&config, secured.servers.clone(), options.on_fatal);
    }
    let effects = Effects {
        waiters: Waiters::new(&config),
        inboxes: Inboxes::default(),
        registrar: Arc::new(Registrar::new(&config)),
    };
    let open::Store { mut log, group, backends, key_file } =
        open::open(host, &config, &effects, &mut options, distrust).await?;
    #[cfg(not(madsim))]
    let floating_ip = match log.history_file().load() {
        Ok(Some(record)) if record.history.is_rehearsal() => None,
        _ => group_address::hold::prepare(&config)?,
    };
    let gateway_ports = gateways::listen(&config, secured.clients.clone()).await?;
    let live = LiveSettings::new(GroupSettings::of(&config));
    let root = &config.store_path_root_dir;
    // Delete logically removed segments before writing anything, because the disk may be full.
    log.compact_to(group.view.local_position()).map_err(StartError::from)?;
    let disk_bytes = host.disk_space()(root).map(|space| space.total_bytes / members_on_disk);
    log.set_reserve_bytes(disk_reserve::reserve_bytes(
        disk_bytes,
        config.memory_shares().uncommitted_bytes,
    ));
    let (Group { sequencer, machine, view }, reader) = (group, log.reader());
    let archived = (log.reader(), log.snapshots());

    let handler = Arc::new(LateHandler { dispatcher: OnceLock::new() });
    let server = bind(&config, secured.clients, handler.clone()).await?;
    server.trust(config.proxy_protocol_addresses.clone());
    let address = resolved(&config, server.local_addr().port()).await?;
    let told_address = told_address(&config, address);

    #[cfg(not(madsim))]
    if let Some(grpc) = &grpc {
        grpc.take_shortcut(server.shortcut(&told_address));
    }

    options.client_addr.clone_from(&told_address);
    let replica = Replica::start_as(Founding::Waits, options, log, sequencer, machine).await?;
    let agreement = Agreement::new(replica.status().into(), distrust.is_some());
    let status = agreement.confirmed_role();
    let identity = Identity {
        address,
        told_address,
        #[cfg(not(madsim))]
        metrics_address: exporter.as_ref().map(Exporter::address),
        #[cfg(madsim)]
        metrics_address: None,
        started_at_ms: raftmq_base::clock::now_ms(),
        started_at: Instant::now(),
        unique_ids: UniqueIdGenerator::new(
            address.ip(),
            raftmq_base::process::number(),
            u32::from(address.port()),
        ),
    };
    let credentials = config.inner_client_authentication_credentials.clone().map(Arc::new);
    let security = Security { credentials, tls: secured.servers };
    let Effects { waiters, inboxes, registrar } = effects;
    let member = Member {
        live,
        disks: replica.disks(),
        identity,
        view,
        replica,
        status,
        disk: LogDisk::new(host.disk_space()),
        client: RemotingClient::secured(
            ClientOptions { frame_bytes_max: frame_bytes_max(&config), ..ClientOptions::default() },
            security.clone(),
            None,
        ),
        registrar,
        stats: BrokerStats::new(raftmq_base::clock::now_ms()),
        progress: Progress::new(config.raft_election_timeout_ms),
        client_writes: ClientWrites::default(),
        stopping: watch::channel(false).0,
        config,
    };
    let early = EarlyState { waiters, inboxes, backends, agreement, admission: server.admission() };
    let parts = Arc::new(Parts::new(host, member, early));
    if handler.dispatcher.set(Dispatcher::new(parts.clone())).is_err() {
        unreachable!("the dispatcher is set once, here");
    }
    #[cfg(not(madsim))]
    if let Some(exporter) = &exporter {
        exporter.attach_broker(&parts);
    }
    let new_client = || RemotingClient::secured(ClientOptions::default(), security.clone(), None);
    let registering =
        Some(tokio::spawn(name_servers::run(parts.registration.clone(), new_client())));
    let mut tasks = Vec::from([
        tokio::spawn(pull::answer_woken(parts.consuming.clone())),
        tokio::spawn(forwarding::run(parts.producing.clone())),
        tokio::spawn(periodic::sweep(parts.clone())),
        tokio::spawn(notify::notify_consumers(parts.clients.clone())),
        tokio::spawn(periodic::doubt_indexes(parts.member.clone())),
        tokio::spawn(flush::flush_commits(parts.consuming.clone())),
        tokio::spawn(role_change::follow_role(parts.clone())),
        tokio::spawn(history::allow(parts.storage.clone())),
        tokio::spawn(comparison::keep(parts.consistency.clone())),
        tokio::spawn(preferred_leader::keep_preferred(parts.leadership.clone())),
        tokio::spawn(level_raise::raise_in_time(parts.member.clone())),
        tokio::spawn(retention::run(
            parts.retention.clone(),
            reader,
            host.disk_gauge(),
            disk_bytes,
            host.hour_of_day(),
        )),
    ]);
    #[cfg(not(madsim))]
    let front_end = grpc.as_ref().map(raftmq_grpc::Server::front);
    #[cfg(madsim)]
    let front_end = None;
    tasks.push(tokio::spawn(failover::follow_leader(parts.clone(), front_end.clone())));
    tasks.extend(
        front_end.map(|it| tokio::spawn(failover::shed_grpc_clients(parts.clients.clone(), it))),
    );
    tasks.extend(storage::start(&parts.storage, archived, key_file));
    tasks.extend(gateway_ports.serve(&parts.gateways));
    if parts.access.authorizer.authenticates() {
        tasks.push(tokio::spawn(current_accounts::confirm(parts.access.clone())));
    }
    // The simulation has no console.
    if cfg!(not(madsim)) {
        tasks.push(tokio::spawn(crate::stats::sample::copy_leader_timeline(parts.member.clone())));
    }
    if parts.member.config.route_alias_enable {
        tasks.push(tokio::spawn(aliases::keep_registered(parts.member.clone())));
    }
    if parts.member.group_address().is_some() && parts.member.config.group_address_check_enable {
        tasks.push(tokio::spawn(group_address::check::run(
            parts.group_address.clone(),
            security.clone(),
        )));
    }
    #[cfg(not(madsim))]
    tasks.extend(floating_ip.map(|it| {
        tokio::spawn(group_address::hold::run(parts.group_address.clone(), it, new_client()))
    }));
    // Opened last, after this broker has all its configured ports.
    #[cfg(not(madsim))]
    vip_port::open(&parts.member.config, &host.disk(), &server).await;
    #[cfg(not(madsim))]
    tasks.push(tokio::spawn(loopback::warn(parts.member.clone())));
    auth::log_if_unauthenticated(&parts.access);
    tracing::info!(
        broker = parts.member.config.broker_name,
        member = parts.member.config.dleger_self_id,
        address = parts.member.identity.told_address,
        applied = %parts.member.view.applied(),
        "broker started"
    );
    Ok(Broker {
        parts,
        server,
        registering,
        tasks,
        #[cfg(not(madsim))]
        exporter,
        #[cfg(not(madsim))]
        grpc,
    })
}

async fn bind(
    config: &BrokerConfig,
    tls: Option<Port>,
    handler: Arc<LateHandler>,
) -> Result<RemotingServer, BrokerError> {
    let address = SocketAddr::new(config.bind_address, config.listen_port);
    let (options, backlog_bytes_max) = (server_options(config), config.answers_bytes_max());
    let security =
        ServerSecurity { tls, connections_per_address_max: config.client_connections_max };
    let bound =
        RemotingServer::bind_secured(address, handler, options, backlog_bytes_max, security).await;
    bound.map_err(|source| BrokerError::System {
        action: format!("listen for clients on {address} (listenPort; is another broker running?)"),
        source,
    })
}

/// The largest request or answer: a message of `maxMessageSize` with its header, or what clients take by default.
fn frame_bytes_max(config: &BrokerConfig) -> usize {
    FRAME_BYTES_MAX.max(config.max_message_size + HEADER_ROOM_BYTES)
}

fn server_options(config: &BrokerConfig) -> ServerOptions {
    ServerOptions {
        idle_close: Duration::from_secs(config.server_channel_max_idle_time_seconds),
        connections_max: config.server_connections_max,
        frame_bytes_max: frame_bytes_max(config),
        ..ServerOptions::default()
    }
}

/// Returns the address advertised to clients. A host name stays unresolved, because clients may resolve it differently.
fn told_address(config: &BrokerConfig, address: SocketAddr) -> String {
    match config.broker_ip1.parse::<IpAddr>() {
        Ok(_) => address.to_string(),
        Err(_) => format!("{}:{}", config.broker_ip1, address.port()),
    }
}

async fn resolved(config: &BrokerConfig, port: u16) -> Result<SocketAddr, BrokerError> {
    let host = config.broker_ip1.as_str();
    if let Ok(ip) = host.parse() {
        return Ok(SocketAddr::new(ip, port));
    }
    let failed = |source| BrokerError::Address { address: host.to_owned(), source };
    let mut found = tokio::net::lookup_host((host, port)).await.map_err(failed)?;
    found.next().ok_or_else(|| failed(std::io::Error::other("it resolves to nothing")))
}
