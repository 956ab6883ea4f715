//! The settings of a member, with measured defaults.
//!
//! Invariant: [`ReplicaOptions::validate`] refuses settings that cannot work, so the tasks need not check them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raftmq_net::tls::Members;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::credentials::ServerCredentials;
use tokio::net::TcpListener;

use super::exit::FatalHandler;

/// When an entry counts as stored on this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FlushMode {
    /// After the entry was synced to disk.
    #[default]
    Sync,
    /// After the entry was written to the page cache; fsyncs run in the background. Term and vote are fsynced in both
    /// modes. After a power loss the member queries its peers before it rejoins.
    Async,
}

/// Rate limit of the background scrub, which checks the log for corruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubPace {
    /// Bytes read in a second.
    pub bytes_per_second: u64,
    /// Pause between the end of one round and the beginning of the next.
    pub pause: Duration,
}

/// Where this member listens for its peers.
#[derive(Debug)]
pub enum Listen {
    /// Bind this `host:port`.
    Address(String),
    /// Use a socket that is bound already.
    Bound(TcpListener),
}

/// Maximum duration of a leadership transfer, even with a longer election timeout, because the leader accepts no
/// proposals during a transfer.
const HANDOVER_LIMIT_MAX: Duration = Duration::from_secs(10);

/// Returns the timeout of a leadership transfer: one election timeout, up to a fixed cap.
pub fn handover_limit(election_timeout_ms: u64) -> Duration {
    Duration::from_millis(election_timeout_ms).min(HANDOVER_LIMIT_MAX)
}

/// Settings of one member. Sizes are in bytes, times in milliseconds.
pub struct ReplicaOptions {
    /// Name of the cluster. Peers of another cluster are refused.
    pub cluster: String,
    /// Name of the group. Peers of another group are refused.
    pub group: String,
    /// This member's raft id, never zero.
    pub member: u64,
    /// Where clients reach this member (`host:port`), announced to the peers.
    pub client_addr: String,
    /// Where peers reach this member.
    pub listen: Listen,
    /// The group's other initial members: raft id to `host:port`.
    pub peers: BTreeMap<u64, String>,
    /// When an entry counts as stored.
    pub flush_mode: FlushMode,
    /// Length of raft's tick.
    pub tick_ms: u64,
    /// Minimum election timeout; the maximum is twice as long. When the leader's process dies, followers react earlier,
    /// because its connections close.
    pub election_timeout_ms: u64,
    /// How often the leader sends heartbeats.
    pub heartbeat_interval_ms: u64,
    /// A leader transfers leadership when its fsyncs take at least this long, and far longer than a quorum's. Zero
    /// disables the check.
    pub slow_sync_ms: u64,
    /// How long a member with asynchronous flush waits after a power loss for the remaining peers, once a majority has
    /// responded. Zero waits forever.
    pub doubt_wait_ms: u64,
    /// Payload size at which an entry takes no more proposals.
    pub entry_bytes_target: usize,
    /// Payload size that a single proposal may reach.
    pub entry_bytes_limit: usize,
    /// Maximum number of entries proposed per iteration of the Raft loop.
    pub entries_per_turn_max: usize,
    /// Maximum number of queued proposals.
    pub waiting_proposals_max: usize,
    /// Maximum total size of queued proposals.
    pub waiting_bytes_max: usize,
    /// Bytes of entries that may be proposed and not yet committed.
    pub uncommitted_bytes_max: usize,
    /// Bytes of entries that may be committed and not yet applied before a leader stops proposing.
    pub unapplied_bytes_max: usize,
    /// Bytes of entries in one append message.
    pub message_bytes_max: u64,
    /// Append messages in flight to one follower.
    pub inflight_messages_max: usize,
    /// Bytes of committed entries that raft returns at once.
    pub committed_bytes_max: u64,
    /// Maximum number of messages in one peer's send queue.
    pub peer_queue_messages_max: usize,
    /// Maximum total size of one peer's send queue.
    pub peer_queue_bytes_max: usize,
    /// TLS for peer connections. `None` means plaintext.
    pub tls: Option<Members>,
    /// The servers' secrets, which this member proves to every peer that asks.
    pub credentials: Option<ServerCredentials>,
    /// Whether this member demands those proofs, unless its group may have members that cannot give them.
    pub has_accounts: bool,
    /// Whether the member's state shows that every member can give proofs. The log remembers that.
    pub requires_proofs: bool,
    /// The addresses from which peers may connect without a proof or a certificate. `None` checks no address.
    pub trusted_networks: Option<Arc<TrustedNetworks>>,
    /// Rate limit of the background log scrub. `None` disables scrubbing.
    pub scrub: Option<ScrubPace>,
    /// Called on a fatal error.
    pub on_fatal: FatalHandler,
}

/// Why a member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting cannot work.
    #[error("replication settings: {0}")]
    Options(String),
    /// The address for peers is in use, or does not belong to this machine.
    #[error("cannot listen for peers on {address}: {source}; is another broker running?")]
    Listen {
        address: String,
        /// Why it cannot be bound.
        source: std::io::Error,
    },
    /// The log cannot be opened or read.
    #[error("the log cannot be used: {0}")]
    Log(#[from] raft_log::LogError),
    /// Raft refused the content of the log.
    #[error("raft cannot start from the log: {0}")]
    Raft(#[from] raft::Error),
    /// The state cannot be restored from its snapshot.
    #[error("the state machine cannot be restored from the snapshot at index {index}: {reason}")]
    Restore {
        /// Index of the snapshot.
        index: u64,
        /// The state machine's error message.
        reason: String,
    },
}

impl ReplicaOptions {
    /// Defaults for member `member` of `group`. The group has no other members until `peers` is
    /// filled.
    pub fn new(cluster: &str, group: &str, member: u64, listen: Listen) -> Self {
        ReplicaOptions {
            cluster: cluster.to_owned(),
            group: group.to_owned(),
            member,
            client_addr: String::new(),
            listen,
            peers: BTreeMap::new(),
            flush_mode: FlushMode::default(),
            tick_ms: 20,
            election_timeout_ms: 1000,
            heartbeat_interval_ms: 100,
            slow_sync_ms: 100,
            doubt_wait_ms: 30_000,
            entry_bytes_target: 256 << 10,
            entry_bytes_limit: 16 << 20,
            entries_per_turn_max: 4,
            waiting_proposals_max: 64 << 10,
            waiting_bytes_max: 64 << 20,
            uncommitted_bytes_max: 64 << 20,
            unapplied_bytes_max: 64 << 20,
            message_bytes_max: 1 << 20,
            inflight_messages_max: 64,
            committed_bytes_max: 4 << 20,
            peer_queue_messages_max: 4096,
            peer_queue_bytes_max: 64 << 20,
            tls: None,
            credentials: None,
            has_accounts: false,
            requires_proofs: false,
            trusted_networks: None,
            scrub: None,
            on_fatal: Arc::new(super::exit::exit),
        }
    }

    /// The number of ticks in `duration_ms`, at least one.
    pub(crate) fn ticks(&self, duration_ms: u64) -> usize {
        usize::try_from(duration_ms.div_ceil(self.tick_ms)).unwrap_or(usize::MAX).max(1)
    }

    /// Refuses settings that contradict each other.
    pub(crate) fn validate(&self) -> Result<(), StartError> {
        let refuse = |reason: &str| Err(StartError::Options(reason.to_owned()));
        if self.member == 0 || self.peers.contains_key(&0) {
            return refuse("member ids start at 1");
        }
        if self.peers.contains_key(&self.member) {
            return refuse("a member is not its own peer");
        }
        if self.tick_ms == 0 || self.election_timeout_ms < 2 * self.heartbeat_interval_ms {
            return refuse("the election timeout must be at least two heartbeat intervals");
        }
        if self.ticks(self.election_timeout_ms) <= self.ticks(self.heartbeat_interval_ms) {
            return refuse("the election timeout must be longer than the heartbeat interval");
        }
        if self.entry_bytes_target == 0 || self.entry_bytes_target > self.entry_bytes_limit {
            return refuse("the entry size target must be between 1 and the entry size limit");
        }
        if self.uncommitted_bytes_max < self.entry_bytes_limit {
            return refuse("the bound on uncommitted bytes must hold the largest entry");
        }
        if self.entries_per_turn_max == 0 || self.waiting_proposals_max == 0 {
            return refuse("the limits on entries and queued proposals must not be zero");
        }
        Ok(())
    }

    /// The configuration for raft. Raft's own defaults set no size limit on messages, on uncommitted entries or on the
    /// committed entries returned at once.
    pub(crate) fn raft_config(&self, applied: u64) -> raft::Config {
        raft::Config {
            id: self.member,
            election_tick: self.ticks(self.election_timeout_ms),
            heartbeat_tick: self.ticks(self.heartbeat_interval_ms),
            applied,
            // Raft refuses to start if this exceeds the limit on uncommitted bytes, which a small in-memory tail
            // lowers.
            max_size_per_msg: self.message_bytes_max.min(self.uncommitted_bytes_max as u64),
            max_inflight_msgs: self.inflight_messages_max,
            check_quorum: true,
            pre_vote: true,
            read_only_option: raft::ReadOnlyOption::Safe,
            // The leader enforces the limit for clients' entries. The rest is room for its own.
            max_uncommitted_size: 2 * self.uncommitted_bytes_max as u64,
            max_committed_size_per_ready: self.committed_bytes_max,
            // The Raft task propagates the commit index itself; see `CommitNotices`.
            skip_bcast_commit: true,
            ..raft::Config::default()
        }
    }
}
