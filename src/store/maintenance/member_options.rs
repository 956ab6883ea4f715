//! The settings of a broker's log and replica, from its configuration.

use std::time::Duration;

use raft_log::{LogError, LogOptions, SpreadDisk};
use raftmq_config::{BrokerConfig, FlushDiskType};
use raftmq_replication::{FlushMode, Listen, ReplicaOptions, ScrubPace};
use raftmq_state_machine::host::Host;

/// Derives the options of a member's parts from its configuration.
pub trait MemberOptions {
    /// The settings of this member's log.
    fn log_options(&self, host: &impl Host) -> LogOptions;

    /// The settings of this member's replica.
    fn replica_options(&self, listen: Listen) -> ReplicaOptions;

    /// Returns a disk abstraction that spans all of the log's segment directories.
    ///
    /// # Errors
    /// When a directory is missing or belongs to another member.
    fn log_disk<H: Host>(&self, host: &H) -> Result<SpreadDisk<H::Disk>, LogError>;
}

impl MemberOptions for BrokerConfig {
    fn log_options(&self, host: &impl Host) -> LogOptions {
        let cluster = &self.broker_cluster_name;
        let mut options =
            LogOptions::new(cluster, &self.dleger_group, self.member_id(), self.voters());
        if self.raft_joins_group {
            options.voters.retain(|id| *id != self.raft_id());
        }
        options.segment_bytes = self.mapped_file_size_commit_log;
        options.tail_bytes_max = threshold!(TailBytes, self.memory_shares().tail_bytes);
        inject_bug!(KeepsWholeTail => options.tail_bytes_max = usize::MAX / 2);
        inject_bug!(CutsUnreadableTail => options.cuts_unreadable_tail = true);
        options.boot = host.boot();
        options
    }

    fn replica_options(&self, listen: Listen) -> ReplicaOptions {
        let own = self.raft_id();
        let peers = self.dleger_peers.iter().filter(|peer| peer.raft_id() != own);
        let mut options =
            ReplicaOptions::new(&self.broker_cluster_name, &self.dleger_group, own, listen);
        options.peers = peers.map(|peer| (peer.raft_id(), peer.address())).collect();
        options.credentials.clone_from(&self.inner_client_authentication_credentials);
        options.has_accounts = self.authentication_enabled;
        options.flush_mode = match self.flush_disk_type {
            FlushDiskType::SyncFlush => FlushMode::Sync,
            FlushDiskType::AsyncFlush => FlushMode::Async,
        };
        options.scrub = (self.log_scrub_bytes_per_second > 0).then_some(ScrubPace {
            bytes_per_second: self.log_scrub_bytes_per_second,
            pause: Duration::from_millis(self.log_scrub_interval_ms),
        });
        options.election_timeout_ms = self.raft_election_timeout_ms;
        options.heartbeat_interval_ms = self.raft_heartbeat_interval_ms;
        options.slow_sync_ms = self.raft_slow_sync_ms;
        options.doubt_wait_ms = self.raft_doubt_wait_ms;
        options.entry_bytes_target = self.raft_entry_bytes_max;
        options.waiting_proposals_max = self.send_queue_capacity;
        let shares = self.memory_shares();
        options.waiting_bytes_max = shares.waiting_bytes;
        options.uncommitted_bytes_max = shares.uncommitted_bytes;
        options.unapplied_bytes_max = shares.unapplied_bytes;
        options.committed_bytes_max =
            options.committed_bytes_max.min(shares.unapplied_bytes as u64);
        options.peer_queue_bytes_max = shares.peer_queue_bytes;
        options.entry_bytes_limit = shares.entry_bytes_max;
        options.message_bytes_max = shares.append_bytes as u64;
        options.inflight_messages_max = shares.appends_in_flight;
        #[cfg(madsim)]
        {
            let usual = (options.message_bytes_max, options.inflight_messages_max);
            (options.message_bytes_max, options.inflight_messages_max) =
                raftmq_base::hooks::buggify::appends(usual);
        }
        options
    }

    fn log_disk<H: Host>(&self, host: &H) -> Result<SpreadDisk<H::Disk>, LogError> {
        let gauge = Box::new(host.disk_gauge());
        SpreadDisk::attach(host.disk(), &self.directories(), &self.log_options(host), gauge)
    }
}
