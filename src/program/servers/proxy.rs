//! `raftmq proxy`: its flags, and the start of a standalone gRPC proxy.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use raftmq_base::{open_files, output};
use raftmq_config::{self as config, ProxyConfig, ServerConfig as _};
use raftmq_daemon::logging::Logging;
use raftmq_daemon::stop::StopRequest;
use raftmq_grpc::{Proxy, ProxyError};

use super::process::{OwnerArgs, announce, redirect_logging, serve};
use crate::program::exit::{misconfigured, print};

#[derive(Debug, Args)]
pub struct ProxyArgs {
    /// Configuration file: properties, or RocketMQ's JSON, for which -pc works too.
    #[arg(short = 'c', long = "configFile", alias = "proxyConfigPath", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Accepted for RocketMQ's scripts, also as -pm. For their local mode, run a broker: it serves gRPC itself.
    #[arg(long = "proxyMode", value_name = "MODE", value_parser = ["cluster"], ignore_case = true)]
    _mode: Option<String>,
    /// Name servers, host:port;host:port; overrides the file's namesrvAddr.
    #[arg(short = 'n', long = "namesrvAddr", value_name = "ADDRS")]
    namesrv_addr: Option<String>,
    /// Prints the configuration in effect and exits; without a file, every key with its meaning.
    #[arg(short = 'p', long = "printConfigItem")]
    print: bool,
    #[command(flatten)]
    owner: OwnerArgs,
}

pub fn run(arguments: &ProxyArgs, logging: &Logging) -> ExitCode {
    if arguments.print && arguments.config.is_none() {
        return print(config::reference("Every key of a proxy", ProxyConfig::KEYS));
    }
    let addresses = arguments.namesrv_addr.as_deref();
    let overrides: Vec<(&str, &str)> =
        addresses.map(|addresses| ("namesrvAddr", addresses)).into_iter().collect();
    let settings = match ProxyConfig::load_to_start(arguments.config.as_deref(), &overrides) {
        Ok(settings) => settings,
        Err(error) => return misconfigured(&error),
    };
    arguments.config.as_deref().inspect(|path| announce(path));
    if arguments.print {
        return print(config::effective(&settings.effective(), false));
    }
    let name = format!("proxy-{:05}", settings.grpc_server_port);
    if let Err(code) = redirect_logging(logging, &settings.log_dir, &name, settings.log_files_max) {
        return code;
    }
    open_files::raise_limit();
    let owned = arguments.owner.owned;
    let proxy = async move {
        let stop = StopRequest::listen(owned);
        let proxy = Proxy::start(&settings).await?;
        let address = proxy.address();
        output::announce(format_args!("The proxy boot success. gRPC address {address}"));
        stop.received().await;
        proxy.shutdown().await;
        Ok::<(), ProxyError>(())
    };
    serve(proxy, |_| 1)
}
