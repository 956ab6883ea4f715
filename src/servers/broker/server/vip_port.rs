//! The second port for clients. Clients whose VIP channel is on send to `listenPort - 2`. That is the default of
//! Java clients up to version 4.4 and of RocketMQ's dashboard.
//!
//! Invariant: this broker never serves a port meant for another program, and releases it to a program configured for
//! it. A marker file in the store's root then keeps this broker from taking the port again.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use raft_log::Disk;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{RemotingServer, listen_if_free};
use raftmq_net::spare_port::Calls;

/// How far the VIP port is below `listenPort`, as clients compute it.
const PORTS_BELOW: u16 = 2;

/// Why the VIP port cannot be opened.
#[derive(Debug, thiserror::Error)]
enum VipPortError {
    #[error("listenPort is too low for a port {PORTS_BELOW} below it")]
    None,
    #[error(
        "port {port} has been in other use on this machine; if no other program needs it any more, \
         remove {note}"
    )]
    Anothers { port: u16, note: String },
    #[error("port {port}: {source}")]
    System { port: u16, source: io::Error },
}

/// Also serves clients on the VIP port. Logs a warning if that is not possible.
pub async fn open<D: Disk>(config: &BrokerConfig, disk: &D, server: &RemotingServer) {
    // If the system chose the port, clients know it only from the name server and do not compute a second one.
    if !config.vip_channel_enable || config.listen_port == 0 {
        return;
    }
    if let Err(reason) = try_open(config, disk, server).await {
        tracing::warn!(
            listen_port = config.listen_port,
            %reason,
            "clients whose VIP channel is on cannot send to this broker; others can"
        );
    }
}

async fn try_open<D: Disk>(
    config: &BrokerConfig,
    disk: &D,
    server: &RemotingServer,
) -> Result<(), VipPortError> {
    let below = config.listen_port.checked_sub(PORTS_BELOW).filter(|port| *port > 0);
    let port = below.ok_or(VipPortError::None)?;
    let failed = |source| VipPortError::System { port, source };
    let note = MarkerFile { disk: disk.clone(), path: note_path(config, port) };
    if note.is_there().map_err(failed)? {
        return Err(VipPortError::Anothers { port, note: note.path.display().to_string() });
    }
    let calls = Calls::for_port(port).map_err(failed)?;
    let listener = match listen_if_free(SocketAddr::new(config.bind_address, port)).await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            note.leave().map_err(failed)?;
            return Err(VipPortError::Anothers { port, note: note.path.display().to_string() });
        }
        bound => bound.map_err(failed)?,
    };
    let called = async move {
        let caller = calls.next().await;
        let noted = note.leave();
        tracing::warn!(
            port,
            ?noted,
            "the port for clients whose VIP channel is on goes to another program of this machine"
        );
        caller
    };
    server.listen_also(listener, called);
    Ok(())
}

fn note_path(config: &BrokerConfig, port: u16) -> PathBuf {
    config.store_path_root_dir.join(format!("port-{port}-is-anothers"))
}

/// An empty marker file that persists across restarts.
struct MarkerFile<D> {
    disk: D,
    path: PathBuf,
}

impl<D: Disk> MarkerFile<D> {
    fn is_there(&self) -> io::Result<bool> {
        self.disk.exists(&self.path)
    }

    fn leave(&self) -> io::Result<()> {
        if !self.is_there()? {
            self.disk.create(&self.path)?;
        }
        Ok(())
    }
}
