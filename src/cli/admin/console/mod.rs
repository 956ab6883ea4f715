//! `raftmq console`: a web UI for viewing and managing a cluster.
//!
//! | module | what it does |
//! |---|---|
//! | [`server`] | connections, the files of `page/`, and the paths of calls |
//! | [`requests`] | reads each call |
//! | [`guard`] | keeps other sites out |
//! | [`sessions`] | who has signed in |
//! | [`commands`] | runs those commands of `raftmq admin` that the page may use; every change is one of them |
//! | [`queries`], [`messages`] | read what no command prints in a form that a page can use |
//!
//! Invariant: the console has no permissions of its own. It calls brokers as the signed-in user, and connects only to
//! its name servers and to addresses that the cluster reports. The brokers see only the console's address, so it checks
//! the browser's itself.

mod api_error;
mod commands;
mod guard;
mod messages;
mod queries;
pub mod requests;
mod server;
mod sessions;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;

use clap::Args;
use raftmq_base::output;
use raftmq_client::ClientError;
use raftmq_config::{CertificateFiles, TlsMode, TlsRules, TlsSettings};
use raftmq_daemon::stop::{OWNED_FLAG, StopRequest};
use raftmq_net::networks::Networks;
use raftmq_net::spare_port;
use raftmq_net::tls::{Port, TlsError};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::credentials::Secret;
use tokio::net::TcpListener;
use tokio::task::LocalSet;

use self::server::ConsoleState;
use self::sessions::Sessions;

/// The variable with the password of `--httpsKeyPath`.
const KEY_PASSWORD: &str = "HTTPS_KEY_PASSWORD";

/// Arguments of `raftmq console`.
#[derive(Debug, Clone, Args)]
pub struct ConsoleArgs {
    /// Name servers, `host:port;host:port`.
    #[arg(short = 'n', long = "namesrvAddr", env = "NAMESRV_ADDR", value_name = "ADDRS")]
    name_servers: String,
    /// Listen address: a port on 127.0.0.1, or `IP:PORT`. Port 0 picks a free port.
    #[arg(short = 'l', long, default_value = "5558", value_name = "ADDR", value_parser = address)]
    listen: SocketAddr,
    /// Host names that browsers may use. IP addresses and localhost are always allowed.
    #[arg(long = "hostName", value_name = "NAME,NAME", value_delimiter = ',')]
    host_names: Vec<String>,
    /// IP addresses and networks whose browsers need no account if the cluster has none. This machine's never do.
    #[arg(long = "trustedNetworks", env = "RAFTMQ_TRUSTED_NETWORKS", value_name = "NET,NET")]
    trusted_networks: Option<Networks>,
    /// Reject all changes, regardless of permissions.
    #[arg(long = "readOnly")]
    is_read_only: bool,
    /// Serve HTTPS, with this certificate.
    #[arg(long = "httpsCertPath", value_name = "FILE", requires = "https_key")]
    https_certificate: Option<PathBuf>,
    /// The private key of this certificate. Its password, if it has one, is in HTTPS_KEY_PASSWORD.
    #[arg(long = "httpsKeyPath", value_name = "FILE", requires = "https_certificate")]
    https_key: Option<PathBuf>,
    /// Stop when standard input ends: the process that started this one is gone.
    #[arg(long = OWNED_FLAG, hide = true)]
    owned: bool,
}

fn address(text: &str) -> Result<SocketAddr, &'static str> {
    let on_loopback = text.parse().map(|port: u16| (Ipv4Addr::LOCALHOST, port).into());
    on_loopback
        .or_else(|_| text.parse())
        .map_err(|_| "give a port, or IP:PORT such as 0.0.0.0:5558")
}

/// Why a console does not start.
#[derive(Debug, thiserror::Error)]
pub enum ConsoleError {
    #[error("cannot listen on {address}: {source}; choose another address for the console")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("HTTPS cannot be served: {0}")]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("runtime: {0}")]
    Runtime(#[from] io::Error),
}

/// Serves the page until a stop is requested. Exit code 1 if it cannot start.
pub fn run(arguments: ConsoleArgs) -> ExitCode {
    let serve = async {
        let stop = StopRequest::listen(arguments.owned);
        let console = Console::open(arguments).await?;
        output::announce(format_args!("The console is at {}", console.url()));
        tokio::select! {
            never = console.serve() => match never {},
            () = stop.received() => Ok(()),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.map_err(ConsoleError::from).and_then(|runtime| runtime.block_on(serve)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output::diagnostic(format_args!("console: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// A console whose port is open.
pub struct Console {
    listener: TcpListener,
    address: SocketAddr,
    site: ConsoleState,
}

impl Console {
    async fn open(arguments: ConsoleArgs) -> Result<Console, ConsoleError> {
        let files = arguments.https_certificate.zip(arguments.https_key);
        let tls = files.map_or(Ok(None), |(certificate, key)| https(certificate, key))?;
        let sessions = Sessions::new(&arguments.name_servers).await?;
        let (listener, address) = listen(arguments.listen).await?;
        if !address.ip().is_loopback() && tls.is_none() {
            tracing::warn!(%address, "passwords and messages cross the network in plain text: give the console a certificate");
        }
        let ConsoleArgs { host_names, is_read_only, trusted_networks, .. } = arguments;
        let trusted_networks = TrustedNetworks::new(trusted_networks.unwrap_or_default());
        Ok(Console {
            listener,
            address,
            site: ConsoleState { sessions, tls, host_names, is_read_only, trusted_networks },
        })
    }

    /// Opens a console on loopback. Falls back to any free port if `port` is in use.
    pub async fn on_loopback(name_servers: &str, port: u16) -> Result<Console, ConsoleError> {
        let (listener, address) = match listen((Ipv4Addr::LOCALHOST, port).into()).await {
            Ok(open) => open,
            Err(_) => listen((Ipv4Addr::LOCALHOST, 0).into()).await?,
        };
        let sessions = Sessions::new(name_servers).await?;
        let site = ConsoleState {
            sessions,
            tls: None,
            host_names: Vec::new(),
            is_read_only: false,
            trusted_networks: Arc::default(),
        };
        Ok(Console { listener, address, site })
    }

    pub fn url(&self) -> String {
        format!("{}://{}/", if self.site.tls.is_some() { "https" } else { "http" }, self.address)
    }

    /// Serves until the future is dropped. All of it runs on one thread, as the commands of `admin` require.
    pub async fn serve(self) -> ! {
        LocalSet::new().run_until(server::accept(self.listener, Rc::new(self.site))).await
    }
}

async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), ConsoleError> {
    let failed = |source| ConsoleError::Listen { address, source };
    let bound = spare_port::listen(address.port(), || TcpListener::bind(address)).await;
    let listener = bound.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

fn https(certificate: PathBuf, key: PathBuf) -> Result<Option<Port>, TlsError> {
    let password = Secret::new(std::env::var(KEY_PASSWORD).unwrap_or_default());
    let certificate = Some(CertificateFiles { certificate, key: key.clone() });
    let settings = TlsSettings { mode: TlsMode::Enforcing, certificate, ..TlsSettings::default() };
    Port::for_remoting(TlsRules::from(&settings).with_key_password(&key, KEY_PASSWORD, &password))
}
