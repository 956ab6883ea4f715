//! `raftmq namesrv`: its flags, and the start of a name server.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use raftmq_base::{open_files, output};
use raftmq_config::{self as config, NamesrvConfig, ServerConfig as _};
use raftmq_daemon::logging::Logging;
use raftmq_daemon::stop::StopRequest;
use raftmq_namesrv::{NameServer, NamesrvError};

use super::process::{OwnerArgs, announce, redirect_logging, serve};
use crate::program::exit::{misconfigured, print};

#[derive(Debug, Args)]
pub struct NamesrvArgs {
    /// Configuration file.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Prints the configuration in effect and exits; without a file, every key with its meaning.
    #[arg(short = 'p', long = "printConfigItem")]
    pub print: bool,
    /// Accepted for RocketMQ's scripts and ignored; name servers do not talk to each other.
    #[arg(short = 'n', long = "namesrvAddr", value_name = "ADDRS", hide = true)]
    _namesrv_addr: Option<String>,
    #[command(flatten)]
    owner: OwnerArgs,
}

pub fn run(arguments: &NamesrvArgs, logging: &Logging) -> ExitCode {
    if arguments.print && arguments.config.is_none() {
        return print(config::reference("Every key of a name server", NamesrvConfig::KEYS));
    }
    let settings = match NamesrvConfig::load_to_start(arguments.config.as_deref(), &[]) {
        Ok(settings) => settings,
        Err(error) => return misconfigured(&error),
    };
    arguments.config.as_deref().inspect(|path| announce(path));
    if arguments.print {
        if let Err(error) = NameServer::check(&settings) {
            return misconfigured(&error);
        }
        return print(config::effective(&settings.effective(), false));
    }
    let name = format!("namesrv-{:05}", settings.listen_port);
    if let Err(code) = redirect_logging(logging, &settings.log_dir, &name, settings.log_files_max) {
        return code;
    }
    open_files::raise_limit();
    let file = arguments.config.clone();
    let owned = arguments.owner.owned;
    let server = async move {
        let stop = StopRequest::listen(owned);
        let server = NameServer::start(settings, file).await?;
        let address = server.local_addr();
        output::announce(format_args!(
            "The Name Server boot success. serializeType=JSON, address {address}"
        ));
        stop.received().await;
        server.shutdown().await;
        Ok::<(), NamesrvError>(())
    };
    serve(server, NamesrvError::exit_code)
}
