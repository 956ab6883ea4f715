//! Limits the share of this process's open files that connections may take.
//!
//! Every connection takes a file descriptor, and the log must be able to open files as long as it is written. The
//! system gives each new file the lowest free descriptor. So the descriptor's number is a lower bound for the number
//! of open files, whichever code opened them. A client whose connection gets one of the last numbers is refused.
//!
//! Of the numbers that are kept from clients, the first half is for connections of other members.
//!
//! Invariant: a client has one of the last [`OpenFiles::kept`] numbers only until it is refused, and no connection
//! keeps a number in the last half of those.

#[cfg(not(madsim))]
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpStream;

/// A broker needs at most a few dozen files at once. Old segments are opened when they are read.
const KEPT_MAX: u64 = 1024;
/// The files that one broker needs for its log and state, other members, name servers and metrics.
const KEPT_MIN: u64 = 96;

/// The most files that the ports for MQTT and AMQP leave to operators and RocketMQ's clients.
const LEFT_BY_GATEWAYS_MAX: u64 = 4096;

/// The limit on open files that this process has now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenFiles {
    limit: u64,
}

impl OpenFiles {
    /// A given limit.
    pub const fn limited_to(limit: u64) -> OpenFiles {
        OpenFiles { limit }
    }

    /// The present limit of the system. It can change while the process runs.
    #[cfg(not(madsim))]
    pub fn now() -> OpenFiles {
        OpenFiles::limited_to(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    /// Simulated machines have no such limit, or no file left.
    #[cfg(madsim)]
    pub fn now() -> OpenFiles {
        OpenFiles::limited_to(if shortage::is_here() { 0 } else { u64::MAX })
    }

    /// The number of files that may be open.
    pub fn limit(self) -> u64 {
        self.limit
    }

    /// The number of files that clients may not take.
    pub fn kept(self) -> u64 {
        (self.limit / 4).clamp(KEPT_MIN, KEPT_MAX).min(self.limit / 2)
    }

    /// The lower limit that holds for clients of MQTT and AMQP.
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
        /// A simulation runs on one thread.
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
    fn most_files_are_for_clients_and_enough_are_not() {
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
