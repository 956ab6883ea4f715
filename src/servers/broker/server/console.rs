//! Runs `raftmq console` beside a broker.
//!
//! The console is a child process and a client like any other. It is not given the broker's account, its
//! failure does not end the broker, and it does not outlive the broker.

use std::io;
use std::net::SocketAddr;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use raftmq_config::BrokerConfig;
use raftmq_daemon::stop::OWNED_FLAG;
use raftmq_net::networks::Networks;
use raftmq_net::tls_settings::ClientAuth;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::sleep;

const RESTART_PAUSE: Duration = Duration::from_secs(10);

/// Starts the configured consoles. They stop when the result is dropped.
pub fn start(configs: &[BrokerConfig]) -> JoinSet<()> {
    let wanted = configs.iter().filter(|config| config.console_port > 0);
    wanted.cloned().map(keep_running).collect()
}

async fn keep_running(config: BrokerConfig) {
    loop {
        match run(&config).await {
            // A stop signal sent to all processes of the service also reaches the console.
            Ok(status) if status.success() => {}
            Ok(status) => tracing::warn!(%status, "the console ended; standard error says why"),
            Err(error) => tracing::warn!(%error, "the console could not be started"),
        }
        sleep(RESTART_PAUSE).await;
    }
}

async fn run(config: &BrokerConfig) -> io::Result<ExitStatus> {
    let mut command = Command::new(std::env::current_exe()?);
    // Override `argv[0]`: invoked as `mqbroker`, the binary would start a broker.
    command.arg0("raftmq").arg("console").arg(format!("--{OWNED_FLAG}"));
    command.args(["--namesrvAddr", &config.namesrv_addr.join(";")]);
    let address = SocketAddr::new(config.console_bind_address, config.console_port);
    command.args(["--listen", &address.to_string()]);
    command.args(["--hostName", &config.broker_ip1]);
    command.arg(format!("--trustedNetworks={}", trusted_networks(config)));
    pass_tls(config, &mut command);
    let mut child = command.stdin(Stdio::piped()).kill_on_drop(true).spawn()?;
    // `wait` would close stdin, which the child takes to mean that its parent has exited.
    let _tie = child.stdin.take();
    child.wait().await
}

/// Returns the networks whose browsers need no account: those from which the broker asks for nothing else. The console
/// has a certificate for the broker, and asks browsers for none.
fn trusted_networks(config: &BrokerConfig) -> Networks {
    match config.authentication_enabled || config.tls().client_auth == ClientAuth::Require {
        true => Networks::default(),
        false => config.trusted_networks.clone(),
    }
}

/// Passwords go through the environment, because every user of the machine can read a command line.
fn pass_tls(config: &BrokerConfig, command: &mut Command) {
    let tls = config.tls();
    if let Some(files) = tls.certificate {
        command.arg("--httpsCertPath").arg(files.certificate).arg("--httpsKeyPath").arg(files.key);
        command.env("HTTPS_KEY_PASSWORD", config.tls_server_key_password.expose());
    }
    let Some(dialing) = tls.dialing else { return };
    command.arg("--tls");
    if let Some(authorities) = dialing.authorities {
        command.arg("--tlsTrustCertPath").arg(authorities);
        command.args(config.tls_client_auth_server_name.then_some("--tlsAuthServerName"));
    } else {
        // The console trusts what its broker trusts.
        command.arg("--tlsSkipVerify");
    }
    if let Some(files) = dialing.certificate {
        let password = match files.key == config.tls_client_key_path {
            true => &config.tls_client_key_password,
            false => &config.tls_server_key_password,
        };
        command.arg("--tlsCertPath").arg(files.certificate).arg("--tlsKeyPath").arg(files.key);
        command.env("TLS_KEY_PASSWORD", password.expose());
    }
}

#[cfg(test)]
mod tests {
    use raftmq_config::Configuration as _;

    use super::*;

    #[test]
    fn the_console_trusts_no_network_of_a_broker_that_wants_accounts_or_certificates() {
        let open = BrokerConfig::from_text("trustedNetworks=10.0.0.0/8").unwrap();
        assert_eq!(trusted_networks(&open).to_string(), "10.0.0.0/8");
        let (mut accounts, mut certificates) = (open.clone(), open);
        accounts.authentication_enabled = true;
        certificates.tls_server_need_client_auth = ClientAuth::Require;
        assert!(
            trusted_networks(&accounts).is_empty() && trusted_networks(&certificates).is_empty()
        );
    }
}
