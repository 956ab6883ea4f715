//! The parts of a broker that all request processors share.
//!
//! Invariant: nothing here is state that must survive a restart. Such state is read through [`Core::view`] and
//! changes only through [`Core::replica`].

use std::net::SocketAddr;
use std::sync::Arc;

use raft_log::{History, Term};
use raftmq_base::read_lock::Watched;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{Admission, RemotingClient};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::names;
use raftmq_replication::{GroupDisks, ReplicaHandle, ReplicaStatus};
use raftmq_state_machine::state::Command;
use raftmq_state_machine::{GroupView, Write};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::access::auth::AccessControl;
use crate::clients::Clients;
use crate::clients::drain::Drain;
use crate::clients::shedding::LeaderContact;
use crate::consume::Consuming;
use crate::duties::consistency::agreement::Agreement;
use crate::duties::retention::kept_topics::Rewrites;
use crate::duties::storage::Storage;
use crate::gateways::Gateways;
use crate::group_address::GroupAddress;
use crate::member::counters::BrokerStats;
use crate::member::disk::LogDisk;
use crate::member::progress::Progress;
use crate::member::registrar::Registrar;
use crate::member::settings::LiveSettings;
use crate::other_groups::OtherGroups;
use crate::policy::kept_topics::KeptTopics;
use crate::produce::Producing;
use crate::request::answer::Failure;

/// The addresses and the start time of a broker.
pub struct Identity {
    /// This member's address, as recorded in messages and message ids.
    pub address: SocketAddr,
    /// The address advertised to clients: `address`, or one with a host name.
    pub told_address: String,
    /// The address of the metrics, if they are exported.
    pub metrics_address: Option<SocketAddr>,
    /// The wall-clock time at which this broker started.
    pub started_at_ms: i64,
    /// The monotonic time at which this broker started.
    pub started_at: Instant,
}

/// The shared state of one broker.
pub struct Core {
    /// The settings from the configuration file.
    pub config: BrokerConfig,
    /// See [`Core::settings`].
    pub live: LiveSettings,
    /// Authentication, authorization and rate limits.
    pub access: AccessControl,
    /// The addresses and the start time of this broker.
    pub identity: Identity,
    /// The applied state of the group.
    pub view: GroupView,
    /// Proposes entries for the log.
    pub replica: ReplicaHandle<Write>,
    /// Whether this member's state agrees with that of the other members.
    pub agreement: Agreement,
    /// This member's role. `serving` is true only after its state was confirmed.
    pub status: Watched<ReplicaStatus>,
    /// The clients of this member.
    pub clients: Clients,
    /// The gateways for MQTT and AMQP.
    pub gateways: Arc<Gateways>,
    /// Counts the clients that were refused because of a limit on connections or open files.
    pub admission: Arc<Admission>,
    /// Shared state for storing messages.
    pub producing: Producing,
    /// Shared state for serving consumers.
    pub consuming: Consuming,
    /// The leader's bookkeeping for topics with per-topic retention.
    pub kept_topics: KeptTopics,
    pub rewrites: Rewrites,
    /// The other broker groups.
    pub other_groups: OtherGroups,
    /// The disk that holds the log.
    pub disk: LogDisk,
    /// Disk usage of the members needed for a quorum, while this member is the leader.
    pub disks: watch::Receiver<GroupDisks>,
    /// Connections to other members and to the name servers.
    pub client: RemotingClient,
    /// Registration with the name servers.
    pub registrar: Arc<Registrar>,
    /// The directories, the archive and the keys.
    pub storage: Storage,
    pub stats: BrokerStats,
    /// The clients that a graceful shutdown waits for.
    pub drain: Drain,
    /// Tracks whether this member is partitioned from its group.
    pub leader_contact: LeaderContact,
    /// What this member knows about the group's address.
    pub address: GroupAddress,
    /// Tracks whether this member applies what its group commits.
    pub progress: Progress,
    /// True while the broker is stopping.
    pub stopping: watch::Sender<bool>,
}

impl Core {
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
        let config = SubscriptionGroupConfig::new(group);
        self.propose(Command::create_group_if_absent(&config)).await?;
        self.view.group(group).ok_or_else(|| Failure::no_group(group))
    }
}

/// Returns whether the group comes from `--rehearse`. It only reads the archive, which is the real group's.
pub fn is_rehearsal(replica: &ReplicaHandle<Write>) -> bool {
    mistake!(RehearsalWrites => return false);
    replica.lineage().watch().borrow().history.as_ref().is_some_and(History::is_rehearsal)
}
