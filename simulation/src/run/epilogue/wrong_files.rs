//! Machines with empty disks start with a wrong peer list and without `raftJoinsGroup`. The operator tries to add them
//! as members, and finally corrects their configuration and wipes the unused directories.
//!
//! Invariant: the misconfigured machines can reach a member or a name server that knows the group, except when they are
//! meant to bootstrap a second group of the same name.

use std::time::Duration;

use tokio::time::sleep;

use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET};
use crate::cluster::PeerConfig;
use crate::invariants::no_split_brain::SPLICED;

/// Longer than machines wait before they bootstrap a group.
const BOOTSTRAP_WAIT: Duration = Duration::from_secs(7);
/// How long the operator tries to add the misconfigured machines.
const TRYING: Duration = Duration::from_secs(5);
/// The time by which the network has retransmitted stuck messages and a broker has registered.
const REGISTERED: Duration = Duration::from_secs(15);

impl Epilogue<'_> {
    pub(super) async fn use_wrong_files(&mut self) -> Option<()> {
        let all = self.all();
        // Only a minority of members may lose their disks, but any number of machines may be new.
        let are_new = !self.dice.one_in(3);
        let most = if are_new { all.len() - 1 } else { (all.len() - 1) / 2 };
        let count = self.dice.between(1, most as u64).max(self.dice.between(1, most as u64));
        let empty = self.some(count as usize);
        let kept = &all - &empty;
        if are_new && !self.change_members(&all, &kept, CHANGE_LIMIT).await {
            return self.fail("members are not removed");
        }
        self.wipe(&empty);
        self.acknowledges(&kept).await?;
        sleep(QUIET).await;
        let peers = match self.dice.below(3) {
            // The peer list has only the empty machines, a future membership, or a former membership.
            0 => empty.clone(),
            1 => empty.iter().chain(kept.first()).copied().collect(),
            _ => all.clone(),
        };
        let (names_member, are_majority) = (peers != empty, empty.len() > peers.len() / 2);
        let wrong = PeerConfig { peers, joins: false };
        empty.iter().for_each(|number| self.cluster.rewrite_file(*number, &wrong));
        if are_majority && self.dice.one_in(2) {
            self.bootstrap_another(&empty, &kept).await?;
        } else {
            match self.dice.below(3) {
                0 => self.cut_off(&empty, false),
                1 if names_member => self.cluster.kill_name_server(),
                _ => {}
            }
            self.start(&empty);
            sleep(BOOTSTRAP_WAIT).await;
            self.heal();
            self.judge()?;
            self.change_members(&kept, &all, TRYING).await;
            // The operator starts over with the machines that have no entries.
            let has_nothing = |number: &usize| {
                let status = self.cluster.members[*number].status(GROUP);
                status.is_none_or(|status| status.last_index.0 == 0)
            };
            let unused = empty.iter().copied().filter(has_nothing).collect();
            self.kill(&empty);
            self.wipe(&unused);
        }
        let right = PeerConfig { peers: all, joins: are_new };
        empty.iter().for_each(|number| self.cluster.rewrite_file(*number, &right));
        self.start(&empty);
        self.judge()
    }

    /// Lets machines bootstrap a second group of the same name, so that their directories belong to another group.
    /// Their disks are wiped at the end.
    async fn bootstrap_another(&mut self, others: &Machines, kept: &Machines) -> Option<()> {
        self.cut_off(others, true);
        self.set_strangers(others);
        self.pinned_acks.distrust(others);
        self.declare_new(others).await?;
        self.start(others);
        sleep(BOOTSTRAP_WAIT).await;
        if self.leader(others).is_none() {
            return self.fail("machines that know of no group found none");
        }
        let restarts = self.dice.one_in(2);
        if restarts {
            self.kill(others);
        }
        self.heal();
        self.start(others);
        if !restarts {
            sleep(REGISTERED).await;
        }
        self.pinned_acks.distrust(&Machines::new());
        self.change_members(kept, &self.all(), TRYING).await;
        sleep(QUIET).await;
        let follows = |number: &usize| {
            let status = self.cluster.members[*number].status(GROUP);
            status
                .and_then(|status| status.leader)
                .is_some_and(|id| kept.contains(&(id as usize - 1)))
        };
        if others.iter().any(follows) {
            let what = format!("the machines {others:?} take part with another group's log");
            self.world.findings.report(SPLICED, what);
        }
        self.judge()?;
        self.wipe(others);
        Some(())
    }
}
