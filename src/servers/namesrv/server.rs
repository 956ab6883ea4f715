//! A running name server: the service with its socket, clock, expiry scan and files.
//!
//! Invariant: a persistent change is acknowledged only after it is durable.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use raft_log::{Disk, DiskFile, Lane, RealDisk, replace_file};
use raftmq_config::{NamesrvConfig, TRUSTED_NETWORKS_ADVICE, replace_line_in_file};
use raftmq_net::remoting::{
    ClientOptions, Connection, RemotingClient, RemotingCommand, RemotingServer, Request,
    RequestHandler, Security, ServerOptions,
};
use raftmq_net::tls::{Dialer, Port, TlsError};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::front_end::REFUSED_ADDRESSES;
use raftmq_protocol::hosted::HostedNameServers;
use raftmq_protocol::{alias, liveness};
use thiserror::Error;
use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{error, info, warn};

use super::auth::{Admission, CREDENTIALS_LINE, Guard, Verdict};
use super::controller;
use super::known_groups::KnownGroups;
use super::kv::{KvConfig, KvError};
use super::record;
use super::service::{Answer, PendingWrite, Service};

const HOSTED_GROUPS_FILE: &str = "namesrv-groups.json";
/// The exit code of a server whose config file cannot be used.
const EXIT_CONFIGURATION: i32 = 78;

/// Why a name server does not start.
#[derive(Debug, Error)]
pub enum NamesrvError {
    /// The address is in use, or does not belong to this machine.
    #[error(
        "cannot listen on {address}: {source}; stop the other process, or change listenPort or \
         bindAddress"
    )]
    Listen {
        address: SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// TLS cannot be used as configured.
    #[error("cannot use TLS as configured (the keys tls.*): {0}")]
    Tls(#[from] TlsError),
    /// The key-value settings cannot be read.
    #[error(transparent)]
    Kv(#[from] KvError),
    /// A group with accounts is remembered, and its registrations could not be checked.
    #[error(
        "this name server remembers the broker group {group}, which has accounts: add this line to its config file, \
         as in the brokers' files: {CREDENTIALS_LINE}. If no group has accounts any more, delete {file} instead"
    )]
    NoCredentials { group: String, file: PathBuf },
    /// Clients that an earlier release has served would be refused.
    #[error(
        "trustedNetworks is missing: {file} is from a release that served every machine, and this name server would \
         refuse all but its own; {TRUSTED_NETWORKS_ADVICE}"
    )]
    NoTrustedNetworks { file: PathBuf },
}

impl NamesrvError {
    /// The process's exit code.
    pub fn exit_code(&self) -> i32 {
        match self {
            Self::NoCredentials { .. } | Self::NoTrustedNetworks { .. } => EXIT_CONFIGURATION,
            Self::Listen { .. } | Self::Tls(_) | Self::Kv(_) => 1,
        }
    }
}

/// What a hosted name server takes from its broker.
pub struct HostingBroker<'a> {
    /// Where the groups are remembered, if not beside the key-value settings.
    pub directory: Option<&'a Path>,
    pub trusted: Arc<TrustedNetworks>,
    /// Whether the broker gives its clients a loopback address, so that other machines have no use for its routes.
    pub is_local: bool,
}

/// A running name server. Dropping it stops it at once.
pub struct NameServer {
    server: RemotingServer,
    scan: AbortHandle,
    state: Arc<Mutex<Service>>,
}

impl NameServer {
    /// Starts on this machine's disk. Changes that tools make at run time are written to
    /// `config_file`. Without one they last until the next start.
    pub async fn start(
        config: NamesrvConfig,
        config_file: Option<PathBuf>,
    ) -> Result<NameServer, NamesrvError> {
        Self::listen(RealDisk::new(), config, config_file, None).await
    }

    /// Checks a config against the remembered groups as [`NameServer::start`] does, and starts nothing.
    pub fn check(config: &NamesrvConfig) -> Result<(), NamesrvError> {
        let file = KnownGroups::path(config);
        check_known_groups(config, &KnownGroups::load(&RealDisk::new(), &file), &file, false)
    }

    /// Starts inside another program, on its disk.
    pub async fn start_hosted<D: Disk>(
        disk: D,
        config: NamesrvConfig,
        broker: Option<HostingBroker<'_>>,
    ) -> Result<NameServer, NamesrvError> {
        Self::listen(disk, config, None, broker).await
    }

    async fn listen<D: Disk>(
        disk: D,
        config: NamesrvConfig,
        config_file: Option<PathBuf>,
        broker: Option<HostingBroker<'_>>,
    ) -> Result<NameServer, NamesrvError> {
        let HostingBroker { directory, trusted, is_local } = broker.unwrap_or_else(|| {
            let trusted = TrustedNetworks::new(config.trusted_networks.clone());
            HostingBroker { directory: None, trusted, is_local: false }
        });
        let groups_file =
            directory.map_or_else(|| KnownGroups::path(&config), |it| it.join(HOSTED_GROUPS_FILE));
        config.make_files_private(&disk);
        let kv = KvConfig::load(&disk, &config.kv_config_path)?;
        let mut known = KnownGroups::load(&disk, &groups_file);
        check_known_groups(&config, &known, &groups_file, is_local)?;
        known.was_open_to_all = false;
        let address = SocketAddr::new(config.bind_address, config.listen_port);
        let tls = config.tls_rules();
        let port = Port::for_remoting(tls.clone())?;
        let options = ServerOptions {
            idle_close: Duration::from_secs(config.server_channel_max_idle_time_seconds),
            connections_max: config.server_connections_max,
            connections_per_address_max: config.client_connections_max,
            tls: port,
            ..ServerOptions::default()
        };
        let period = Duration::from_millis(config.scan_not_active_broker_interval_ms);
        let credentials =
            config.inner_client_authentication_credentials.clone().map(|it| Arc::new(it.signing));
        let security = Security { credentials, tls: Dialer::of_settings(tls)? };
        let brokers = RemotingClient::secured(ClientOptions::default(), security, None);
        let state = Arc::new(Mutex::new(Service::new(config.clone(), kv, known, 0)));
        let shared = Arc::new(Shared {
            service: Arc::clone(&state),
            started: Instant::now(),
            stock_clients: Mutex::default(),
            disk,
            config_file,
            groups_file,
            guard: Guard::new(&config, trusted, Arc::clone(&state), brokers.clone()),
            brokers,
        });
        let scan = tokio::spawn(scan(Arc::downgrade(&shared), period)).abort_handle();
        let server = RemotingServer::bind(address, Arc::new(Handler(shared)), options).await;
        let server = server.map_err(|source| {
            scan.abort();
            NamesrvError::Listen { address, source }
        })?;
        info!(address = %server.local_addr(), "name server listens");
        Ok(NameServer { server, scan, state })
    }

    /// The address on which the name server listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.server.local_addr()
    }

    /// Sets the name servers that brokers learn from this one.
    pub fn tell_of(&self, hosted: Option<HostedNameServers>) {
        self.state.lock().hosted = hosted;
    }

    /// Returns whether any group has a leader in the routes.
    pub fn has_brokers(&self) -> bool {
        self.state.lock().table.leaders().next().is_some()
    }

    /// Answers the requests that were read, and closes all connections.
    pub async fn shutdown(self) {
        self.server.shutdown().await;
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.scan.abort();
    }
}

/// Refuses to start a name server that would turn away the brokers or clients that it had before.
fn check_known_groups(
    config: &NamesrvConfig,
    known: &KnownGroups,
    file: &Path,
    is_local: bool,
) -> Result<(), NamesrvError> {
    if config.inner_client_authentication_credentials.is_none()
        && let Some(group) = known.checking_accounts()
    {
        return Err(NamesrvError::NoCredentials { group: group.to_owned(), file: file.to_owned() });
    }
    // The file has no addresses, so any machine that reaches the port may have been a client.
    let may_have_served_others =
        known.was_open_to_all && !is_local && !config.bind_address.to_canonical().is_loopback();
    if may_have_served_others
        && !config.authentication_enabled
        && config.trusted_networks.is_empty()
    {
        return Err(NamesrvError::NoTrustedNetworks { file: file.to_owned() });
    }
    Ok(())
}

async fn scan<D: Disk>(shared: Weak<Shared<D>>, period: Duration) {
    let mut ticks = tokio::time::interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let is_due =
            tokio::time::timeout(liveness::HEARTBEAT_PERIOD / 2, ticks.tick()).await.is_ok();
        let Some(shared) = shared.upgrade() else { return };
        let mut service = shared.service.lock();
        if service.is_cut_off(shared.now_ms()) {
            // Disconnect stock clients before their next request, because after a failed request they wait a full route
            // refresh interval.
            shared.stock_clients.lock().values().for_each(|client| client.close());
        }
        if is_due {
            service.scan(shared.now_ms());
        }
    }
}

struct Shared<D> {
    service: Arc<Mutex<Service>>,
    /// Origin of the service's monotonic clock, which measures broker heartbeat timeouts.
    started: Instant,
    /// The connections on which stock clients ask for routes.
    stock_clients: Mutex<BTreeMap<u64, Arc<Connection>>>,
    disk: D,
    config_file: Option<PathBuf>,
    groups_file: PathBuf,
    guard: Guard,
    /// Client for relayed controller requests and audit records. Connects lazily.
    brokers: RemotingClient,
}

impl<D: Disk> Shared<D> {
    /// Serves a controller request by relaying it to brokers.
    fn handle_as_controller(&self, request: Request) {
        let question = self.service.lock().question(&request.command);
        let question = match question {
            Ok(question) => question,
            Err(refusal) => return request.responder.respond(refusal.into_response()),
        };
        let brokers = self.brokers.clone();
        // Operators' requests are rare, so each may have its own task.
        tokio::spawn(async move {
            request.responder.respond(controller::ask(&brokers, question).await);
        });
    }

    fn now_ms(&self) -> i64 {
        i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    /// Stores the known groups if they have changed. No registration waits for that, because they are only a cache.
    fn save_groups(&self, service: &mut Service) {
        let Some(known) = service.take_unsaved_groups() else { return };
        let (disk, path) = (self.disk.clone(), self.groups_file.clone());
        let work = self.disk.offload(Lane::Prepare, move || {
            if let Err(error) = known.save(&disk, &path) {
                warn!(file = %path.display(), %error, "the known groups are not stored; check kvConfigPath");
            }
        });
        // Submitted work runs even if its future is dropped.
        drop(work);
    }

    /// Hands the write to the disk's background thread, which keeps the order. Must be called under
    /// the service's lock, so that an earlier version never overwrites a later one.
    fn keep(
        &self,
        config: &NamesrvConfig,
        keep: PendingWrite,
    ) -> Option<impl Future<Output = Result<(), String>> + Send + 'static> {
        let disk = self.disk.clone();
        let work: Box<dyn FnOnce() -> Result<(), String> + Send> = match keep {
            PendingWrite::Kv(kv) => {
                let path = config.kv_config_path.clone();
                Box::new(move || kv.save(&disk, &path).map_err(|e| e.to_string()))
            }
            PendingWrite::Groups(known) => {
                let path = self.groups_file.clone();
                Box::new(move || {
                    known.save(&disk, &path).map_err(|e| format!("{}: {e}", path.display()))
                })
            }
            PendingWrite::ConfigLines(lines) => {
                let path = self.config_file.clone()?;
                Box::new(move || {
                    rewrite(&disk, &path, &lines).map_err(|e| format!("{}: {e}", path.display()))
                })
            }
        };
        let kept = self.disk.offload(Lane::Prepare, work);
        Some(async move { kept.await.map_err(|error| error.to_string())? })
    }
}

/// Sets `lines` in the properties file at `path`, and leaves all other lines unchanged.
fn rewrite<D: Disk>(disk: &D, path: &Path, lines: &[(String, String)]) -> std::io::Result<()> {
    let file = disk.open(path)?;
    let mut text = vec![0; usize::try_from(file.len()?).unwrap_or(0)];
    file.read_at(&mut text, 0)?;
    let set =
        |text: Vec<u8>, (key, value): &(String, String)| replace_line_in_file(&text, key, value);
    replace_file(disk, path, &lines.iter().fold(text, set))
}

struct Handler<D>(Arc<Shared<D>>);

impl<D: Disk> RequestHandler for Handler<D> {
    fn handle(&self, request: Request) {
        let from = request.connection.peer_addr().ip();
        if let Some(verdict) = self.0.guard.check(&request.command, from) {
            return self.0.serve(request, verdict);
        }
        let shared = Arc::clone(&self.0);
        tokio::spawn(async move {
            let verdict = shared.guard.ask_brokers(&request.command, from).await;
            shared.serve(request, verdict);
        });
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        self.0.stock_clients.lock().remove(&connection.id());
        self.0.service.lock().connection_closed(connection.id());
    }
}

impl<D: Disk> Shared<D> {
    fn serve(&self, request: Request, verdict: Verdict) {
        let admission = match verdict {
            Ok(admission) => admission,
            Err(refusal) => return request.responder.respond(refusal.into_response()),
        };
        if let Err(limit) = raftmq_net::request_limits::check(&request.command) {
            return request.responder.respond_error(response::INVALID_PARAMETER, limit.to_string());
        }
        let code = request.command.code;
        if code == request::CONTROLLER_GET_METADATA_INFO {
            let metadata = controller::metadata(request.connection.local_addr());
            return request.responder.respond(metadata);
        }
        if controller::is_for_brokers(code) {
            return self.handle_as_controller(request);
        }
        let mut service = self.service.lock();
        let is_route = code == request::GET_ROUTEINFO_BY_TOPIC;
        let is_cut_off = is_route && service.is_cut_off(self.now_ms());
        // Only a connection that requests a route before any registration counts as a client's. Brokers register first,
        // and closing a broker's connection would remove the broker from the routes.
        let is_first =
            (is_route || code == request::REGISTER_BROKER) && request.connection.note_first();
        if is_route && request.command.ext_fields.get(alias::WITHOUT).is_none() {
            let (mut clients, connection) = (self.stock_clients.lock(), &request.connection);
            if is_first && !connection.is_closing() {
                clients.insert(connection.id(), Arc::clone(connection));
            }
            if is_cut_off && clients.contains_key(&connection.id()) {
                return connection.close_with_reset();
            }
        }
        let Answer { mut response, keep, changed } =
            service.answer(self.now_ms(), request.connection.id(), &request.command);
        if is_cut_off {
            response.ext_fields.insert(liveness::IS_CUT_OFF, true);
        }
        match code {
            request::REGISTER_BROKER => {
                service.note_admission(request.connection.id(), admission);
            }
            request::GET_NAMESRV_CONFIG => {
                let refused = self.guard.trusted.refused_lately();
                let refused = Vec::from_iter(refused.iter().map(ToString::to_string)).join(",");
                response.ext_fields.insert(REFUSED_ADDRESSES, refused.as_str());
            }
            _ => {}
        }
        if let Some(change) = changed {
            let note = change.note(&request, admission == Admission::Account);
            let leaders = service.table.leaders().map(str::to_owned).collect();
            tokio::spawn(record::record(self.brokers.clone(), leaders, note));
        }
        self.save_groups(&mut service);
        let kept = keep.and_then(|keep| self.keep(&service.config, keep));
        drop(service);
        let Some(kept) = kept else { return request.responder.respond(response) };
        // Operators' changes are rare, so each may have its own task.
        tokio::spawn(async move {
            let response = match kept.await {
                Ok(()) => response,
                Err(problem) => {
                    error!(problem, "an operator's change could not be written to its file");
                    let remark = format!("changed until the next start only: {problem}");
                    RemotingCommand::error(response::SYSTEM_ERROR, remark)
                }
            };
            request.responder.respond(response);
        });
    }
}
