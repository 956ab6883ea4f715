//! Limits the share of this process's open files that connections may take.
//!
//! Every connection takes a file descriptor, and the log must be able to open files as long as it is written. The
//! system gives each new file the lowest free descriptor. So the descriptor's number is a lower bound for the number
//! of open files, whichever code opened them. A client whose connection gets one of the last numbers is refused.
//!
//! The first half of the reserved descriptors is for connections from other members.
//!
//! Invariant: a client holds one of the last [`OpenFiles::kept`] descriptors only until it is rejected, and no
//! connection keeps a descriptor in the upper half of that range.

#[cfg(not(madsim))]
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpStream;

/// Maximum number of reserved descriptors. A broker needs at most a few dozen files at once, because old segments are
/// opened on demand.
const RESERVED_MAX: u64 = 1024;
/// Minimum number of reserved descriptors: enough for one broker's log, state, peers, name servers and metrics.
const RESERVED_MIN: u64 = 96;

/// Maximum number of descriptors that the MQTT and AMQP listeners leave free for operators and RocketMQ clients.
const LEFT_BY_GATEWAYS_MAX: u64 = 4096;

/// The limit on open files that this process has now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenFiles {
    limit: u64,
}

impl OpenFiles {
    /// Uses the given limit instead of the OS limit.
    pub const fn limited_to(limit: u64) -> OpenFiles {
        OpenFiles { limit }
    }

    /// Reads the current OS limit, which can change while the process runs.
    #[cfg(not(madsim))]
    pub fn now() -> OpenFiles {
        OpenFiles::limited_to(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    /// Returns the simulated limit: zero during an injected descriptor shortage, otherwise unlimited.
    #[cfg(madsim)]
    pub fn now() -> OpenFiles {
        OpenFiles::limited_to(if shortage::is_here() { 0 } else { u64::MAX })
    }

    /// The number of files that may be open.
    pub fn limit(self) -> u64 {
        self.limit
    }

    /// Returns the number of reserved descriptors, which clients may not use.
    pub fn kept(self) -> u64 {
        (self.limit / 4).clamp(RESERVED_MIN, RESERVED_MAX).min(self.limit / 2)
    }

    /// Returns the stricter limit that applies to MQTT and AMQP clients.
    pub fn for_gateways(self) -> OpenFiles {
        OpenFiles::limited_to(self.limit - (self.limit / 4).min(LEFT_BY_GATEWAYS_MAX))
    }

    /// Whether a client may keep a connection with this descriptor.
    pub fn has_room_for_client(self, descriptor: u64) -> bool {
        descriptor < self.limit - self.kept()
    }

    /// Whether another member may keep a connection with this descriptor.
    pub fn has_room_for_peer(self, descriptor: u64) -> bool {
        descriptor < self.limit - self.kept() / 2
    }
}

/// The descriptor of a connection.
#[cfg(not(madsim))]
pub fn number_of(stream: &TcpStream) -> u64 {
    use std::os::fd::AsRawFd as _;
    stream.as_raw_fd().unsigned_abs().into()
}

/// Simulated connections have no descriptor.
#[cfg(madsim)]
pub fn number_of(_: &TcpStream) -> u64 {
    0
}

/// Raises the soft limit as far as this user may. Services start with a soft limit of 1,024 for the sake of programs
/// that cannot use more. This program can.
#[cfg(not(madsim))]
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, ?current, ?maximum, "the limit of open files cannot be raised");
    }
}

#[cfg(madsim)]
pub use shortage::set_short;

/// Simulated machines on which no more files can be opened.
#[cfg(madsim)]
mod shortage {
    use std::cell::RefCell;
    use std::collections::BTreeSet;

    use madsim::task::NodeId;

    thread_local! {
        /// Thread-local because a simulation runs on a single thread.
        static SHORT: RefCell<BTreeSet<NodeId>> = const { RefCell::new(BTreeSet::new()) };
    }

    /// Sets whether a node's machine can open no more files.
    pub fn set_short(node: NodeId, is_short: bool) {
        SHORT.with_borrow_mut(|short| match is_short {
            true => short.insert(node),
            false => short.remove(&node),
        });
    }

    pub(super) fn is_here() -> bool {
        SHORT.with_borrow(|short| short.contains(&madsim::plugin::node()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_connections_cannot_use_the_reserved_file_descriptors() {
        for (limit, kept) in [(64, 32), (256, 96), (1024, 256), (65_536, 1024), (u64::MAX, 1024)] {
            let files = OpenFiles::limited_to(limit);
            assert_eq!(files.kept(), kept, "of {limit}");
            assert!(files.has_room_for_client(limit - kept - 1));
            assert!(!files.has_room_for_client(limit - kept));
            assert!(
                files.has_room_for_peer(limit - kept / 2 - 1),
                "room is left when clients have theirs"
            );
            assert!(!files.has_room_for_peer(limit - kept / 2));
        }
    }
}
