//! Faults in data that is derived from the log: indexes of extents, the checkpoint, and the snapshot at which a
//! log begins.
//!
//! Invariant: every fault is survivable. Indexes and checkpoints are rebuilt from the log, so they may be corrupted at
//! any time. A log without its first snapshot is useless if no peer still has that snapshot. So, like a disk loss, that
//! fault is injected only while all other members have all their data.

use std::path::{Path, PathBuf};

use raft_log::{BoundarySnapshot, Disk, Fatal, PAGE_BYTES};

use super::Kind;
use super::nemesis::Nemesis;
use crate::cluster::Cluster;
use crate::dice::Dice;
use crate::machine::Machine;
use crate::machine::segments;

/// One fault in this many hits the checkpoint, the others an index.
const CHECKPOINT_ONE_IN: u64 = 3;

impl Machine {
    /// The path of a random index of a group's extents.
    fn any_index(&self, root: &Path, dice: &mut Dice) -> Option<PathBuf> {
        let dir = root.join("extents");
        let mut files = self.disk.list(&dir).unwrap_or_default();
        files.retain(|file| file.ends_with(".index"));
        (!files.is_empty()).then(|| dir.join(dice.pick(&files)))
    }
}

impl Cluster {
    /// Makes a page of an extent's index unreadable, or the whole checkpoint. Returns false if neither exists.
    pub fn lose_derived(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        let member = &self.members[number];
        let (machine, root) = (&member.machine, &member.root_dirs[group]);
        let name = &machine.name;
        if dice.one_in(CHECKPOINT_ONE_IN) && machine.lose_checkpoint(root) {
            self.trace.tell(format_args!("{name}'s disk cannot read its checkpoint any more"));
            return true;
        }
        let Some(path) = machine.any_index(root, dice) else { return false };
        let pages = machine.disk.content(&path).unwrap_or_default().len() as u64 / PAGE_BYTES;
        let page = dice.between(0, pages);
        if !machine.disk.lose_page(&path, page * PAGE_BYTES) {
            return false;
        }
        member.expect_exit_codes(&[Fatal::PageUnreadable.exit_code()]);
        self.trace.tell(format_args!(
            "{name}'s disk cannot read page {page} of {} any more",
            path.display()
        ));
        true
    }

    /// Makes a page of the first snapshot of a member's log unreadable. Returns false if any member is still recovering
    /// from data loss, or if the log does not begin at a snapshot.
    pub fn lose_head(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        if !self.members.iter().all(|member| member.machine.has_all_data()) {
            return false;
        }
        let member = &self.members[number];
        let machine = &member.machine;
        let Some(path) = self.head_of(number, group) else { return false };
        let pages = machine.disk.content(&path).unwrap_or_default().len() as u64 / PAGE_BYTES;
        if !machine.disk.lose_page(&path, dice.between(0, pages) * PAGE_BYTES) {
            return false;
        }
        let name = &machine.name;
        self.trace.tell(format_args!(
            "{name}'s disk cannot read the snapshot any more at which its log begins: {}",
            path.display()
        ));
        machine.forgot(group);
        true
    }

    /// The path of the snapshot at which a member's log begins.
    fn head_of(&self, number: usize, group: usize) -> Option<PathBuf> {
        let member = &self.members[number];
        let (disk, dir) = (&member.machine.disk, &member.log_dirs[group]);
        let names = disk.list(dir).unwrap_or_default();
        let first = names.iter().filter_map(|name| segments::start_of(name)).min()?;
        let snapshot = format!("{first:020}.snapshot");
        names.contains(&snapshot).then(|| dir.join(snapshot))
    }

    /// The last entry that the newest snapshot of a member's log covers, or zero without a snapshot.
    fn newest_snapshot(&self, number: usize, group: usize) -> u64 {
        let member = &self.members[number];
        let (disk, dir) = (&member.machine.disk, &member.log_dirs[group]);
        let names = disk.list(dir).unwrap_or_default();
        let snapshots = names.iter().filter(|name| name.ends_with(".snapshot"));
        let contents = snapshots.filter_map(|name| disk.content(&dir.join(name)));
        let whole = contents.filter_map(|bytes| BoundarySnapshot::decode(bytes.into()).ok());
        whole.map(|snapshot| snapshot.boundary.index.0).max().unwrap_or(0)
    }

    /// Whether a snapshot of a member's log is unreadable, or would be after a loss of power.
    pub fn lacks_head(&self, number: usize, group: usize) -> bool {
        let member = &self.members[number];
        let lost = member.machine.disk.files_with_lost_pages();
        let is_snapshot = |path: &PathBuf| path.extension().is_some_and(|end| end == "snapshot");
        lost.iter().any(|path| path.starts_with(&member.log_dirs[group]) && is_snapshot(path))
    }

    /// Overwrites pages of an extent's index or of the checkpoint. Returns false if neither exists.
    pub fn damage_derived(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        let member = &self.members[number];
        let (machine, root) = (&member.machine, &member.root_dirs[group]);
        let name = &machine.name;
        if dice.one_in(2) && machine.damage_checkpoint(root, dice) {
            self.trace.tell(format_args!("pages of {name}'s checkpoint hold something else"));
            return true;
        }
        let Some(path) = machine.any_index(root, dice) else { return false };
        let bytes = machine.disk.content(&path).unwrap_or_default().len() as u64;
        let offset = dice.between(0, bytes.saturating_sub(1));
        self.trace.tell(format_args!("byte {offset} of {} is another", path.display()));
        machine.disk.flip_bit(&path, offset, dice.below(8) as u32)
    }

    /// Makes a member's state diverge at its next startup. Only one member diverges at a time, because a majority
    /// decides which state is correct.
    pub fn falsify(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        if self.members.iter().any(|member| member.machine.has_diverged_state(group, u64::MAX)) {
            return false;
        }
        let member = &self.members[number];
        let snapshot = self.newest_snapshot(number, group);
        let falsified = member.machine.falsify(group, &member.root_dirs[group], snapshot, dice);
        if falsified {
            self.trace
                .tell(format_args!("a topic is missing in the state of {}", member.machine.name));
        }
        falsified
    }
}

impl Nemesis {
    /// Corrupts an index or the checkpoint, while the process is either running or down.
    pub(super) async fn damage_derived(&mut self, dice: &mut Dice, long_ms: u64) {
        let (victim, group) = (self.any(dice), self.any_group(dice));
        let at_rest = dice.one_in(2);
        if at_rest {
            self.cluster.kill(victim);
        }
        if self.cluster.damage_derived(victim, group, dice) {
            self.counts.struck(Kind::DamagedDerived);
            self.wait_ms(long_ms).await;
        }
        if at_rest {
            self.cluster.start_again(victim);
        }
    }

    /// Restarts a member with a diverged state.
    pub(super) async fn falsify(&mut self, dice: &mut Dice, long_ms: u64) {
        let (victim, group) = (self.any(dice), self.any_group(dice));
        self.cluster.kill(victim);
        if self.cluster.falsify(victim, group, dice) {
            self.counts.struck(Kind::FalseState);
            self.wait_ms(long_ms / 4).await;
        }
        self.cluster.start_again(victim);
    }

    /// Makes a derived file unreadable, while the process is either running or down. While it is down, other members
    /// may remove entries that it will need.
    pub(super) async fn lose_derived(&mut self, kind: Kind, dice: &mut Dice, long_ms: u64) {
        let (victim, group) = (self.any(dice), self.any_group(dice));
        let at_rest = dice.one_in(2);
        if at_rest {
            self.cluster.kill(victim);
        }
        let struck = match kind {
            Kind::UnreadableSnapshot => self.cluster.lose_head(victim, group, dice),
            _ => self.cluster.lose_derived(victim, group, dice),
        };
        if struck {
            self.counts.struck(kind);
            self.wait_ms(long_ms).await;
        }
        if at_rest {
            self.cluster.start_again(victim);
        }
    }
}
