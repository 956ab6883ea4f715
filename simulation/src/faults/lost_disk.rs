//! A machine loses its disk and gets an empty one.
//!
//! Invariant: no second disk is lost until the first victim has fully recovered. Losing a majority of the disks would
//! lose acknowledged messages.

use raft_log::PAGE_BYTES;
use raftmq_replication::Role;

use super::Kind;
use super::nemesis::Nemesis;
use crate::cluster::{self, Cluster};
use crate::dice::Dice;
use crate::features::Feature;

impl Cluster {
    /// Kills the process and wipes the disk. Returns false, and does nothing, if any member is still recovering from
    /// data loss.
    pub fn lose_disk(&self, number: usize) -> bool {
        if !self.members.iter().all(|member| member.machine.has_all_data()) {
            return false;
        }
        let machine = &self.members[number].machine;
        self.kill(number);
        self.trace.tell(format_args!("{} has lost its disk", machine.name));
        machine.lose_disk();
        true
    }

    /// Makes a page of a member's hard state file (term and vote) unreadable, if that file exists. Returns false if any
    /// member is still recovering from data loss.
    pub fn lose_votes(&self, number: usize, group: usize, slot: u64) -> bool {
        if !self.members.iter().all(|member| member.machine.has_all_data()) {
            return false;
        }
        let member = &self.members[number];
        let machine = &member.machine;
        self.kill(number);
        let path = member.log_dirs[group].join("hard-state");
        if !machine.disk.lose_page(&path, slot * PAGE_BYTES) {
            return true;
        }
        let name = &machine.name;
        self.trace
            .tell(format_args!("{name}'s disk cannot read slot {slot} of its votes any more"));
        machine.forgot(group);
        true
    }

    /// Marks members that lost data as recovered, once they participate normally again. Only then may another machine
    /// lose its disk.
    pub fn update_recovered(&self) {
        let lacking = self.members.iter().enumerate();
        for (number, member) in lacking.filter(|(_, member)| !member.machine.has_all_data()) {
            let machine = &member.machine;
            for group in (0..self.groups()).filter(|group| !machine.has_group_data(*group)) {
                // Check membership, because a machine outside the group can know the leader too.
                let is_member = member
                    .live(group)
                    .is_some_and(|live| live.members.borrow().is_member(number as u64 + 1));
                // During a restart within the process, the status is still that of the stopped member.
                let is_running =
                    member.live(group).is_some_and(|live| live.status.has_changed().is_ok());
                let whole = is_member
                    && is_running
                    && !self.may_discard_in_process(number, group)
                    && !self.lacks_head(number, group)
                    && member.status(group).is_some_and(|status| {
                        // A new member's status is updated after its member list, and has term 0 until then.
                        status.role != Role::Recovering
                            && status.leader.is_some()
                            && status.term.0 > 0
                    });
                if whole {
                    let name = cluster::group_name(group);
                    self.trace.note(format_args!("{} remembers {name}", machine.name));
                    machine.mark_recovered(group);
                }
            }
        }
    }
}

impl Nemesis {
    pub(super) async fn lose_disk(&mut self, dice: &mut Dice, long_ms: u64) {
        let any = dice.below(self.cluster.members.len());
        let group = self.any_group(dice);
        let leader = self.cluster.leader(group).unwrap_or(any);
        let victim = if dice.one_in(2) { leader } else { any };
        let is_lost = match self.parameters.has(Feature::Disks) && dice.one_in(2) {
            true => self.cluster.lose_directory(victim, group, dice),
            false => self.cluster.lose_disk(victim),
        };
        if !is_lost {
            return;
        }
        self.counts.struck(Kind::LostDisk);
        // Often the member restarts immediately, while peers may still rely on its earlier votes and acks.
        if dice.one_in(2) {
            self.wait_ms(long_ms).await;
        }
        self.cluster.start_again(victim);
    }
}
