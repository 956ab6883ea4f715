//! Tells the name servers why a broker's process ends, so that `doctor` can name the cause from another machine.
//!
//! Invariant: nothing is written to a disk, and the end is put off for [`LIMIT`] at most.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::future::join_all;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::tls::Dialer;
use raftmq_protocol::code::request;
use raftmq_replication::FatalHandler;

use super::own_member::{address, client};

/// The other members elect a leader only after the end, so it must not be late.
const LIMIT: Duration = Duration::from_millis(300);
/// Name servers keep less.
const REASON_BYTES_MAX: usize = 1_000;

/// Sends the cause to every name server. `servers` secures the connections.
pub(super) async fn tell(
    config: &BrokerConfig,
    servers: Option<Dialer>,
    exit_code: i32,
    reason: &str,
) {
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

/// A handler that tells the name servers, and then calls `end`.
pub(super) fn before(
    config: &BrokerConfig,
    servers: Option<Dialer>,
    end: FatalHandler,
) -> FatalHandler {
    let config = Arc::new(config.clone());
    Arc::new(move |fatal| {
        let (config, servers, (done, is_done)) = (config.clone(), servers.clone(), mpsc::channel());
        // The caller may be a task, and may have the only thread of its runtime.
        let _ = std::thread::Builder::new().name("last-words".to_owned()).spawn(move || {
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
