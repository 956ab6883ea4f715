//! This member of the group: its configuration, its role, the applied state, and the way into the log.
//!
//! Invariant: nothing here is state that must survive a restart. Such state is read through [`Member::view`] and
//! changes only through [`Member::replica`].

use std::net::SocketAddr;
use std::sync::Arc;

use raft_log::{History, Term};
use raftmq_access::Accounts;
use raftmq_base::read_lock::Watched;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::RemotingClient;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::message_id::UniqueIdGenerator;
use raftmq_protocol::names;
use raftmq_replication::{GroupDisks, ReplicaHandle, ReplicaStatus};
use raftmq_state_machine::state::Command;
use raftmq_state_machine::{GroupView, Write};
use tokio::sync::{RwLock, watch};
use tokio::time::Instant;

use self::counters::BrokerStats;
use self::disk::LogDisk;
use self::pacing::ClientWrites;
use self::progress::Progress;
use self::registrar::Registrar;
use self::settings::LiveSettings;
use crate::request::answer::Failure;

pub mod audit_record;
pub mod counters;
pub mod disk;
pub mod feature_level;
pub mod follower_read;
pub mod forward;
pub mod live_data;
pub mod logical_queues;
pub mod pacing;
pub mod progress;
pub mod propose;
pub mod registrar;
pub mod repair_wait;
pub mod settings;
mod state_limit;
pub mod timeline;
pub mod topic_changes;
pub mod topics;

/// The addresses and the start time of a broker.
pub struct Identity {
    /// This member's address, as recorded in messages and message ids.
    pub address: SocketAddr,
    /// The address advertised to clients: `address`, or one with a host name.
    pub advertised_address: String,
    /// The address of the metrics, if they are exported.
    pub metrics_address: Option<SocketAddr>,
    /// The wall-clock time at which this broker started.
    pub started_at_ms: i64,
    /// The monotonic time at which this broker started.
    pub started_at: Instant,
    /// Creates unique keys for messages that arrive without one.
    pub unique_ids: UniqueIdGenerator,
}

impl Identity {
    /// The identity of a broker that starts now.
    pub fn new(
        address: SocketAddr,
        advertised_address: &str,
        metrics_address: Option<SocketAddr>,
    ) -> Identity {
        let (process, port) = (raftmq_base::process::number(), u32::from(address.port()));
        Identity {
            address,
            advertised_address: advertised_address.to_owned(),
            metrics_address,
            started_at_ms: raftmq_base::clock::now_ms(),
            started_at: Instant::now(),
            unique_ids: UniqueIdGenerator::new(address.ip(), process, port),
        }
    }
}

/// What every part of the broker knows about this member, and its way into the log.
pub struct Member {
    /// The settings from the configuration file.
    pub config: BrokerConfig,
    /// See [`Member::settings`].
    pub live: LiveSettings,
    pub identity: Identity,
    /// The applied state of the group.
    pub view: GroupView,
    /// Proposes entries for the log.
    pub replica: ReplicaHandle<Write>,
    /// This member's role. `serving` is true only after its state was confirmed.
    pub status: Watched<ReplicaStatus>,
    /// Connections to other members and to the name servers.
    pub client: RemotingClient,
    /// The name servers, and the changes that they must learn.
    pub registrar: Arc<Registrar>,
    /// The disk that holds the log.
    pub disk: LogDisk,
    /// Disk usage of the members needed for a quorum, while this member is the leader.
    pub disks: watch::Receiver<GroupDisks>,
    /// Tracks whether this member applies what its group commits.
    pub progress: Progress,
    /// The load by which the leader paces its own deliveries.
    pub client_writes: ClientWrites,
    /// Orders the redelivery of popped messages, which locks it for writing, and deletions, which lock it for reading.
    pub redelivery: RwLock<()>,
    pub stats: BrokerStats,
    /// True while the broker is stopping.
    pub stopping: watch::Sender<bool>,
}

impl Member {
    /// Returns whether this member leads and may act for the group.
    pub fn serving(&self) -> bool {
        self.status.borrow().serving
    }

    /// Returns whether this member is still the serving leader of `term`, so that term's background tasks may continue.
    pub fn leads_in(&self, term: Term) -> bool {
        let status = self.status.borrow();
        status.serving && status.term == term && !self.is_stopping()
    }

    /// Returns whether the broker is stopping.
    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// The client address of the leader, if another member leads.
    pub fn leader_elsewhere(&self) -> Option<String> {
        {
            let status = self.status.borrow();
            if status.leader? == status.member {
                return None;
            }
        }
        self.replica.leader_client_addr()
    }

    /// Returns whether pulls go to the leader, because this member's log does not grow.
    pub fn forwards_pulls(&self) -> bool {
        !self.serving() && self.progress.is_stalled() && self.leader_elsewhere().is_some()
    }

    /// The group's address, if it has one. In a rehearsal's copied file it is the real group's.
    pub fn group_address(&self) -> Option<&str> {
        self.config.group_address.0.as_deref().filter(|_| !is_rehearsal(&self.replica))
    }

    /// Returns whether a consumer may be connected to just one member, rather than sending heartbeats to all. Ignores
    /// `groupAddressOnly`, which may be set differently on the leader.
    pub fn has_own_consumers(&self) -> bool {
        self.group_address().is_some()
    }

    /// The group's members, as far as this member knows.
    pub fn members(&self) -> Arc<raft_log::GroupMembers> {
        Arc::clone(&self.replica.group_members().borrow())
    }

    /// False before this broker is added to its group, and after it was removed or fenced.
    pub fn is_member(&self) -> bool {
        self.members().is_member(self.config.raft_id()) && !self.replica.lineage().is_fenced()
    }

    /// The client addresses of the other members, as far as they are known. A standby keeps its clients for a while
    /// after a switch, so it counts while it is connected.
    pub fn members_elsewhere(&self) -> Vec<String> {
        let (members, status) = (self.members(), self.status.borrow());
        let peers =
            status.peers.iter().filter(|peer| peer.connected || !members.is_standby(peer.id));
        peers.filter_map(|peer| peer.client_addr.clone()).collect()
    }

    /// Returns the group's user accounts.
    pub fn accounts(&self) -> Arc<Accounts> {
        self.view.with_state(|state| Arc::clone(state.accounts()))
    }

    /// Waits until this member's state contains everything that was acknowledged before the call.
    pub async fn read_barrier(&self) -> Result<(), Failure> {
        self.replica.read_index().await.map(|_| ()).map_err(Failure::from)
    }

    /// Rejects a send if the leader's disk, or the disks needed for a quorum, are full.
    pub fn check_disk_space(&self) -> Result<(), Failure> {
        let disks = *self.disks.borrow();
        if disks.lacks_own_room || self.disk.is_full() {
            let remark = "the broker's disk is full; free space or add brokers";
            return Err(Failure::unavailable(remark));
        }
        if disks.lacks_majority {
            let remark = "the disks of the other members are full, so no majority can store a message; free \
                          space there (`raftmq admin doctor` names them) or add brokers";
            return Err(Failure::unavailable(remark));
        }
        Ok(())
    }

    /// Returns whether a consumer group exists or may be created by its first use.
    pub fn accepts_group(&self, group: &str) -> bool {
        self.view.group(group).is_some()
            || (names::validate_group(group).is_ok()
                && (self.settings().auto_create_subscription_group
                    || names::is_system_group(group)))
    }

    /// The settings of a consumer group. Creates the group if that is allowed and this member leads.
    pub async fn group_or_create(
        &self,
        group: &str,
    ) -> Result<Arc<SubscriptionGroupConfig>, Failure> {
        if let Some(config) = self.view.group(group) {
            return Ok(config);
        }
        if !self.accepts_group(group) {
            return Err(Failure::no_group(group));
        }
        self.check_state_room("a consumer group")?;
        let config = SubscriptionGroupConfig::new(group);
        self.propose(Command::create_group_if_absent(&config)).await?;
        self.view.group(group).ok_or_else(|| Failure::no_group(group))
    }
}

/// Returns whether the group comes from `--rehearse`. It only reads the archive, which is the real group's.
pub fn is_rehearsal(replica: &ReplicaHandle<Write>) -> bool {
    inject_bug!(RehearsalWrites => return false);
    replica.lineage().watch().borrow().history.as_ref().is_some_and(History::is_rehearsal)
}
