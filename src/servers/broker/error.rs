//! Why a broker cannot start, and the exit code of its process.

use raft_log::Fatal;
use raftmq_encryption::KeyError;
use raftmq_namesrv::NamesrvError;
use raftmq_replication::StartError;
use raftmq_state_machine::store::StoreError;

/// Why a broker cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BrokerError {
    /// The store directory cannot be used.
    #[error("storePathRootDir {directory}: {source}; create it or make it writable for this user")]
    Directory {
        directory: String,
        /// The error from the system.
        source: std::io::Error,
    },
    /// brokerIP1 cannot be resolved to an address.
    #[error("brokerIP1 {address:?} is not an address of this machine: {source}")]
    Address {
        /// The configured address.
        address: String,
        /// The error from the resolver.
        source: std::io::Error,
    },
    /// The derived data cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A thread cannot be started, or a port cannot be used.
    #[error("cannot {action}: {source}")]
    System {
        /// The action that failed.
        action: String,
        /// The error from the system.
        source: std::io::Error,
    },
    /// The hosted name server cannot start.
    #[error("cannot host a name server (namesrvListenPort): {0}")]
    NameServer(#[from] NamesrvError),
    /// Replication cannot start.
    #[error(transparent)]
    Replica(#[from] StartError),
}

impl BrokerError {
    /// The process's exit code.
    pub fn exit_code(&self) -> i32 {
        let fatal = match self {
            BrokerError::NameServer(error) => return error.exit_code(),
            BrokerError::Replica(StartError::Log(error)) => error.fatal(),
            BrokerError::Store(StoreError::NewerFormat { .. }) => Some(Fatal::NewerFormat),
            BrokerError::System { source, .. } => source
                .get_ref()
                .is_some_and(|inner| inner.is::<KeyError>())
                .then_some(Fatal::WrongIdentity),
            _ => None,
        };
        fatal.map_or(1, Fatal::exit_code)
    }
}
