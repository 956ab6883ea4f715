//! Starts a broker from its configuration.
//!
//! A start opens the log (with repairs from peers if it is damaged), the derived state and the replica, and then the
//! port for clients.
//!
//! Invariant: a starting broker serves nothing before its state is complete.

use std::io;
use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_config::group::BrokerGroupSettings;
use raftmq_maintenance::MemberOptions as _;
use raftmq_net::remoting::{ClientOptions, RemotingClient, Security};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_replication::history::Bootstrap;
use raftmq_replication::{Listen, Replica, ReplicaOptions};
use raftmq_state_machine::Group;
use raftmq_state_machine::host::Host;
use tokio::sync::watch;

use super::client_port::{ClientPort, frame_bytes_max};
use super::effects::Effects;
use super::member_addresses::MemberAddresses;
use super::open::{self, Store};
use super::secured::Secured;
use super::side_ports::SidePorts;
use super::{Broker, disk_reserve, hosted_name_server, tasks};
use crate::access::auth;
use crate::duties::consistency::agreement::{Agreement, Distrust};
use crate::duties::{retention, storage};
use crate::error::BrokerError;
use crate::gateways;
use crate::group_address::hold;
use crate::member::counters::BrokerStats;
use crate::member::disk::LogDisk;
use crate::member::pacing::ClientWrites;
use crate::member::progress::Progress;
use crate::member::settings::LiveSettings;
use crate::member::{Identity, Member};
use crate::parts::{EarlyState, Parts};

#[cfg(not(madsim))]
use super::{exit_report, loopback, vip_port};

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
    if let Some(problem) = &config.address_problem {
        let action = format!("start member {}", config.member_id());
        return Err(BrokerError::System { action, source: io::Error::other(problem.clone()) });
    }
    let members_on_disk = disk_reserve::members_on_disk(host, in_process, &config);
    let trusted_networks = TrustedNetworks::new(config.trusted_networks.clone());
    let member_addresses = MemberAddresses::of_file(&config, &trusted_networks);
    // With accounts, a client's signature or password decides, wherever it connects from.
    let only_trusted = (!config.authentication_enabled).then(|| Arc::clone(&trusted_networks));
    let side_ports = SidePorts::open(&config, &trusted_networks).await?;
    open::check_root(host, &config)?;
    config.make_store_private(&host.disk());
    let secured = Secured::as_configured(&config)?;
    let mut options = replica_options(host, &config, listen, &secured);
    options.trusted_networks.clone_from(&only_trusted);
    let effects = Effects::new(&config);
    let mut store = open::open(host, &config, &effects, &mut options, distrust).await?;
    let floating_ip = match store.log.history_file().load() {
        Ok(Some(record)) if record.history.is_rehearsal() => None,
        _ => hold::prepare(&config)?,
    };
    let gateway_ports =
        gateways::listen(&config, secured.clients.clone(), only_trusted.clone()).await?;
    let disk_bytes = store.reserve_space(host, &config, members_on_disk)?;
    let Store { log, group: Group { sequencer, machine, view }, backends, key_file } = store;
    let (reader, snapshots) = (log.reader(), log.snapshots());
    let port = ClientPort::open(&config, secured.clients, only_trusted).await?;
    side_ports.connect_grpc(&port);

    options.client_addr.clone_from(&port.advertised_address);
    let replica = Replica::start(Bootstrap::Waits, options, log, sequencer, machine).await?;
    let following =
        tokio::spawn(member_addresses.follow(replica.group_members(), replica.status()));
    let agreement = Agreement::new(replica.status().into(), distrust.is_some());
    let credentials =
        config.inner_client_authentication_credentials.clone().map(|it| Arc::new(it.signing));
    let security = Security { credentials, tls: secured.servers };
    let Effects { waiters, inboxes, registrar } = effects;
    let member = Member {
        status: agreement.confirmed_role(),
        identity: Identity::new(
            port.address,
            &port.advertised_address,
            side_ports.metrics_address(),
        ),
        live: LiveSettings::new(BrokerGroupSettings::of(&config)),
        disk: LogDisk::new(host.disk_space()),
        disks: replica.disks(),
        client: forwarding_client(&config, &security),
        stats: BrokerStats::new(raftmq_base::clock::now_ms()),
        progress: Progress::new(config.raft_election_timeout_ms),
        client_writes: ClientWrites::default(),
        redelivery: Default::default(),
        stopping: watch::channel(false).0,
        config,
        view,
        replica,
        registrar,
    };
    let admission = port.server.admission();
    let early = EarlyState {
        waiters,
        inboxes,
        backends,
        agreement,
        admission,
        trusted_networks: Arc::clone(&trusted_networks),
    };
    let parts = Arc::new(Parts::new(host, member, early));
    let name_server =
        match hosted_name_server::start(host.disk(), &parts.member, &trusted_networks).await {
            Ok(task) => task,
            Err(error) => {
                following.abort();
                parts.member.replica.shutdown().await;
                return Err(error);
            }
        };
    let server = port.serve(&parts);
    side_ports.export_metrics(&parts);

    let registering = Some(tasks::register(&parts, &security));
    let mut tasks = tasks::of_every_member(&parts, reader.clone());
    let (gauge, hour) = (host.disk_gauge(), host.hour_of_day());
    let retaining =
        retention::run(parts.retention.clone(), reader.clone(), gauge, disk_bytes, hour);
    tasks.push(tokio::spawn(retaining));
    tasks.push(following);
    tasks.extend(name_server);
    tasks.extend(tasks::for_failover(&parts, side_ports.front_end()));
    tasks.extend(storage::start(&parts.storage, (reader, snapshots), key_file));
    tasks.extend(gateway_ports.serve(&parts.gateways));
    tasks.extend(tasks::as_configured(&parts, &security));
    tasks.extend(floating_ip.map(|it| tasks::hold_address(&parts, it, &security)));
    #[cfg(not(madsim))]
    {
        // Opened last, after this broker has all its configured ports.
        vip_port::open(&parts.member.config, &host.disk(), &server).await;
        tasks.push(tokio::spawn(loopback::warn(parts.member.clone())));
    }
    log_start(&parts);
    Ok(Broker { parts, server, registering, tasks, side_ports })
}

fn replica_options(
    host: &impl Host,
    config: &BrokerConfig,
    listen: Option<Listen>,
    secured: &Secured,
) -> ReplicaOptions {
    let listen = listen.unwrap_or_else(|| Listen::Address(config.own_peer().address()));
    let mut options = config.replica_options(listen);
    options.tls = secured.members.clone();
    options.on_fatal = host.on_fatal();
    #[cfg(not(madsim))]
    {
        options.on_fatal = exit_report::before(config, secured.servers.clone(), options.on_fatal);
    }
    options
}

/// A client whose frames can hold whatever the port for clients takes.
fn forwarding_client(config: &BrokerConfig, security: &Security) -> RemotingClient {
    let options =
        ClientOptions { frame_bytes_max: frame_bytes_max(config), ..ClientOptions::default() };
    RemotingClient::secured(options, security.clone(), None)
}

fn log_start(parts: &Parts) {
    let member = &parts.member;
    auth::log_if_unauthenticated(&parts.access);
    tracing::info!(
        broker = member.config.broker_name,
        member = member.config.dleger_self_id,
        address = member.identity.advertised_address,
        applied = %member.view.applied(),
        "broker started"
    );
}
