//! Rolls a machine's disk back to a copy that was taken while its process was running.
//!
//! Invariant: the rollback is detectable. At that moment no other member has lost data, and all others have durably
//! recorded that the victim had progressed beyond the copy. A rollback that no member can detect is not survivable.

use std::path::PathBuf;
use std::time::Duration;

use raft_log::{Claim, heard_claims};
use raftmq_replication::Role;
use tokio::time::{Instant, sleep};

use super::Kind;
use super::nemesis::Nemesis;
use crate::cluster::Cluster;
use crate::dice::Dice;
use crate::machine::Backup;

const HEARD_FILE: &str = "heard";
/// The longest wait for the peers to persist that the member has progressed beyond the copy. They do so at least every
/// ten seconds.
const HEARD_WITHIN: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A member must detect the rollback within this time, if the peers that recorded its progress are running.
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

impl Cluster {
    /// Returns a copy of the member's disk, and the term and last index of each of its logs. `None` unless all members
    /// are running, have all their data, and know a leader.
    pub fn back_up(&self, number: usize) -> Option<(Backup, Vec<Claim>)> {
        let reach = self.reach(number)?;
        let machine = &self.members[number].machine;
        self.trace.tell(format_args!("{}'s disk is copied", machine.name));
        Some((machine.back_up(), reach))
    }

    /// Returns the member's term and last index in each group. `None` as for [`Cluster::back_up`].
    pub fn reach(&self, number: usize) -> Option<Vec<Claim>> {
        let well = |member: &crate::cluster::Member| {
            member.machine.has_all_data()
                && (0..self.groups()).all(|group| {
                    member.status(group).is_some_and(|status| {
                        status.leader.is_some() && status.peers.iter().all(|peer| peer.connected)
                    })
                })
        };
        if !self.members.iter().all(well) || self.up().len() < self.members.len() {
            return None;
        }
        let status = |group| self.members[number].status(group);
        (0..self.groups())
            .map(|group| {
                let status = status(group)?;
                Some(Claim { term: status.term.0, index: status.last_index.0 })
            })
            .collect()
    }

    /// Returns whether all peers' disks record that the member progressed beyond `than`, in every group.
    pub fn is_known_to_have_more(&self, number: usize, than: &[Claim]) -> bool {
        let others = self.members.iter().enumerate().filter(|(other, _)| *other != number);
        let mut files = others.flat_map(|(_, member)| {
            let file = |dir: &PathBuf| member.machine.disk.content(&dir.join(HEARD_FILE));
            member.log_dirs.iter().map(file).zip(than)
        });
        files.all(|(file, than)| {
            let claims = file.and_then(|content| heard_claims(&content)).unwrap_or_default();
            let of_member = claims.get(&(number as u64 + 1));
            of_member.is_some_and(|heard| heard.before_that_of(0) > *than)
        })
    }

    /// Kills the process and replaces the disk by an earlier copy.
    pub fn restore(&self, number: usize, backup: &Backup) {
        let machine = &self.members[number].machine;
        self.kill(number);
        self.trace.tell(format_args!("{}'s disk is put back from an older copy", machine.name));
        machine.restore(backup);
    }

    /// Returns whether a rolled-back member has detected the rollback in every group, or has already caught up.
    pub fn has_noticed(&self, number: usize) -> bool {
        let member = &self.members[number];
        (0..self.groups()).all(|group| {
            let lost = |status: raftmq_replication::ReplicaStatus| status.role == Role::Recovering;
            member.machine.has_group_data(group) || member.status(group).is_some_and(lost)
        })
    }
}

impl Nemesis {
    pub(super) async fn older_copy(&mut self, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let cluster = self.cluster.clone();
        let Some((backup, copied)) = cluster.back_up(victim) else { return };
        self.wait_ms(dice.between(500, 4_000)).await;
        let patience = Instant::now() + HEARD_WITHIN;
        while !cluster.is_known_to_have_more(victim, &copied) {
            if cluster.reach(victim).is_none() || Instant::now() > patience {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
        if cluster.reach(victim).is_none() {
            return;
        }
        self.counts.struck(Kind::OlderCopy);
        cluster.restore(victim, &backup);
        // Often the member with the newest entries is down at that moment.
        let away = (victim + 1 + dice.below(cluster.members.len() - 1)) % cluster.members.len();
        let goes_away = dice.one_in(2);
        if goes_away {
            cluster.kill(away);
        }
        if dice.one_in(2) {
            self.wait_ms(long_ms).await;
        }
        cluster.start_again(victim);
        let began = Instant::now();
        while !cluster.has_noticed(victim) && began.elapsed() < NOTICED_WITHIN {
            sleep(Duration::from_millis(5)).await;
        }
        if goes_away {
            self.wait_ms(long_ms).await;
            cluster.start_again(away);
        }
    }
}
