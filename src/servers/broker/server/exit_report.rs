//! Reports the cause of a broker's exit to the name servers, so that `doctor` can show it from another machine.
//!
//! Nothing is written to disk, and the exit is delayed by at most [`LIMIT`].

use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::future::join_all;
use raftmq_config::BrokerConfig;
use raftmq_maintenance::own_member::{address, client};
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::tls::Dialer;
use raftmq_protocol::code::request;
use raftmq_replication::FatalHandler;

/// Maximum delay of the exit. Short, because the other members elect a leader only afterwards.
const LIMIT: Duration = Duration::from_millis(300);
/// Maximum length of the reported reason. Name servers truncate it further.
const REASON_BYTES_MAX: usize = 1_000;

/// Sends the cause to every name server. `servers` secures the connections.
pub async fn tell(config: &BrokerConfig, servers: Option<Dialer>, exit_code: i32, reason: &str) {
    let client = client(config, servers);
    let command = RemotingCommand::request(request::REPORT_ENDED_BROKER)
        .with_ext("brokerName", &config.broker_name)
        .with_ext("brokerAddr", address(config).as_str())
        .with_ext("raftId", config.raft_id())
        .with_ext("exitCode", exit_code)
        .with_ext("reason", &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]);
    // RocketMQ's name server does not know the request, and nothing depends on it.
    join_all(config.namesrv_addr.iter().map(|at| client.invoke(at, command.clone(), LIMIT))).await;
}

/// Returns a fatal-error handler that notifies the name servers and then calls `end`.
pub fn before(config: &BrokerConfig, servers: Option<Dialer>, end: FatalHandler) -> FatalHandler {
    let config = Arc::new(config.clone());
    Arc::new(move |fatal| {
        let (config, servers, (done, is_done)) = (config.clone(), servers.clone(), mpsc::channel());
        // Use a separate thread: the caller may be an async task on its runtime's only thread.
        let _ = std::thread::Builder::new().name("exit-report".to_owned()).spawn(move || {
            if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build()
            {
                runtime.block_on(tell(&config, servers, fatal.exit_code(), fatal.advice()));
                let _ = done.send(());
            }
        });
        let _ = is_done.recv_timeout(LIMIT);
        end(fatal);
    })
}
