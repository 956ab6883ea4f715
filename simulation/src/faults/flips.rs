//! Flips bits in any segment of a running member, concurrently with all other faults. Often a client then immediately
//! requests the corrupt message from that member.
//!
//! Invariant: every flip is survivable. It hits a committed entry that a quorum of other members holds, on the only
//! member where other faults may corrupt that entry too. Before a process starts, a flip is reverted if repair is
//! impossible: no other member still has the entry, or recovery cannot distinguish it from a torn write.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use madsim::runtime::Handle;
use raft_log::entry::{ENTRY_HEADER_BYTES, decode_entry};
use raft_log::{Disk, Opened};
use raftmq_protocol::record::records;
use raftmq_state_machine::state::payload;

use super::Kind;
use super::nemesis::Nemesis;
use super::rot::{entries, sealed_segments};
use crate::cluster::{Cluster, Running};
use crate::dice::Dice;
use crate::machine::segments;
use crate::workload::reread;

/// The longest pause between two flips.
const PAUSE_MAX_MS: u64 = 2_000;

/// A flipped bit.
#[derive(Clone)]
struct Flip {
    member: usize,
    group: usize,
    /// The index of the entry.
    index: u64,
    /// The start position of the entry's segment.
    start: u64,
    /// The entry's byte range in the segment.
    range: Range<u64>,
    /// The entry's original bytes.
    entry: Bytes,
    /// The offset of the corrupted byte in the entry. `bit` is the flipped bit of that byte.
    byte: usize,
    bit: u32,
}

impl Flip {
    fn damaged(&self) -> Vec<u8> {
        let mut damaged = self.entry.to_vec();
        damaged[self.byte] ^= 1 << self.bit;
        damaged
    }

    /// Returns the original bytes of the corrupted record, if the flip hit a record.
    fn record(&self) -> Option<Bytes> {
        let payload = self.entry.slice(ENTRY_HEADER_BYTES as usize..);
        let parsed = payload::parse(&payload).ok()?;
        let mut left = self.byte.checked_sub(ENTRY_HEADER_BYTES as usize + parsed.records_start)?;
        for record in records(&parsed.records).map_while(Result::ok) {
            match left.checked_sub(record.bytes.len()) {
                Some(rest) => left = rest,
                None => return Some(parsed.records.slice_ref(record.bytes)),
            }
        }
        None
    }
}

/// All bit flips of a run. Repaired flips are kept, because a power loss or a disk rollback may bring them back.
#[derive(Default)]
pub struct Flips(Mutex<Vec<Flip>>);

impl Flips {
    fn all(&self) -> MutexGuard<'_, Vec<Flip>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster {
    fn file_of(&self, flip: &Flip, number: usize) -> PathBuf {
        let member = &self.members[number];
        segments::path(&member.machine.disk, &member.log_dirs[flip.group], flip.start)
    }

    /// Returns whether a machine's disk durably holds these bytes at the entry's location.
    fn has(&self, number: usize, flip: &Flip, bytes: &[u8]) -> bool {
        let (disk, file) = (&self.members[number].machine.disk, self.file_of(flip, number));
        disk.durable(&file, flip.range.clone(), |held| held == bytes) == Some(true)
    }

    /// Returns whether a read of the entry's location would return these bytes.
    fn shows(&self, flip: &Flip, bytes: &[u8]) -> bool {
        let disk = &self.members[flip.member].machine.disk;
        let content = disk.content(&self.file_of(flip, flip.member)).unwrap_or_default();
        content.get(flip.range.start as usize..flip.range.end as usize) == Some(bytes)
    }

    /// The other members that hold the entry.
    fn holders(&self, flip: &Flip) -> Vec<usize> {
        let group = self.memberships.newest();
        let others = (0..self.members.len()).filter(|number| *number != flip.member);
        let others = others.filter(|number| group.is_member(*number as u64 + 1));
        others.filter(|number| self.has(*number, flip, &flip.entry)).collect()
    }

    fn toggle(&self, flip: &Flip) {
        let disk = &self.members[flip.member].machine.disk;
        let offset = flip.range.start + flip.byte as u64;
        assert!(disk.flip_bit(&self.file_of(flip, flip.member), offset, flip.bit), "it was read");
    }

    /// The flips that no member has repaired.
    fn unrepaired(&self) -> Vec<Flip> {
        let is_there = |flip: &&Flip| {
            let damaged = flip.damaged();
            self.has(flip.member, flip, &damaged) && self.shows(flip, &damaged)
        };
        self.flips.all().iter().filter(is_there).cloned().collect()
    }

    /// Chooses a random bit in the log of machine `model`, half of the time in its newest segment.
    fn any_bit(&self, model: usize, group: usize, dice: &mut Dice) -> Option<Flip> {
        let committed = self.members[model].status(group)?.commit.0;
        let (disk, dir) = (&self.members[model].machine.disk, &self.members[model].log_dirs[group]);
        let tail = self.members[model].live(group)?.view.max_position().0;
        let names = disk.list(dir).ok()?;
        let starts = names.iter().filter_map(|name| segments::start_of(name));
        let starts: Vec<u64> = starts.filter(|start| *start < tail).collect();
        let newest = *starts.iter().max()?;
        let start = if dice.one_in(2) { newest } else { dice.pick(&starts) };
        let content = disk.content(&segments::path(disk, dir, start))?;
        let mut held = entries(&content, start);
        held.retain(|(index, ..)| *index <= committed);
        let (index, offset, bytes) = *held.get(dice.below(held.len().max(1)))?;
        let entry =
            Bytes::copy_from_slice(content.get(offset as usize..(offset + bytes) as usize)?);
        decode_entry(&entry).ok()?;
        let machines = self.members.len();
        let member = match self.parameters.faults.contains(&Kind::BitRot) {
            true => (index % machines as u64) as usize,
            false => (0..machines).find(|number| self.owns(*number, start))?,
        };
        let (byte, bit) = (dice.below(entry.len()), dice.below(8) as u32);
        Some(Flip { member, group, index, start, range: offset..offset + bytes, entry, byte, bit })
    }

    /// Flips a bit in a running member's log. Returns false if the chosen bit is not safe to corrupt.
    pub fn flip(self: &Arc<Cluster>, model: usize, group: usize, dice: &mut Dice) -> bool {
        let Some(flip) = self.any_bit(model, group, dice) else { return false };
        let (member, holders) = (&self.members[flip.member], self.holders(&flip));
        let may_hit = member.running() == Running::Up
            && member.has_started()
            && holders.len() >= 2
            && self.memberships.newest().is_quorum(|id| holders.contains(&(id as usize - 1)))
            && self.has(flip.member, &flip, &flip.entry)
            && self.shows(&flip, &flip.entry);
        if !may_hit {
            return false;
        }
        let (name, position) = (&member.machine.name, flip.start + flip.range.start);
        self.trace.tell(format_args!(
            "a bit flips under {name}: byte {} of entry {} at position {position}",
            flip.byte, flip.index
        ));
        self.toggle(&flip);
        if let Some(record) = flip.record().filter(|_| !dice.one_in(3)) {
            let operator = Handle::current().get_node(self.operator).expect("it was made");
            let dice = Dice::of(dice.roll(), "reread");
            drop(operator.spawn(reread(Arc::clone(self), (group, flip.member), record, dice)));
        }
        let number = flip.member;
        self.flips.all().push(flip);
        if self.may_discard_in_process(number, group) {
            member.machine.forgot(group);
        }
        true
    }

    /// Reverts the bit flips that the starting process would be unable to repair.
    pub fn before_start(&self, number: usize) {
        let machine = &self.members[number].machine;
        for flip in self.unrepaired().iter().filter(|flip| flip.member == number) {
            // If the others remove the entry before the member gets it, the member discards its log.
            let may_discard = self.parameters.may_expire_unconsumed();
            let mut others = self.members.iter().filter(|other| other.machine.name != machine.name);
            let is_affordable = !may_discard || others.all(|other| other.machine.has_all_data());
            if self.holders(flip).is_empty() || !is_affordable || !self.is_no_torn_write(flip) {
                self.flip_back(flip);
            } else if may_discard {
                machine.forgot(flip.group);
            }
        }
    }

    /// Returns whether a member may still discard its log without a new process. A member with a diverged state
    /// restarts within its process, and by then its peers may have removed an entry in which a bit has flipped.
    pub(super) fn may_discard_in_process(&self, number: usize, group: usize) -> bool {
        self.parameters.may_expire_unconsumed()
            && self.members[number].machine.has_diverged_state(group, u64::MAX)
            && self.unrepaired().iter().any(|flip| (flip.member, flip.group) == (number, group))
    }

    /// Whether something on the disk shows that the damaged entry was durable.
    fn is_no_torn_write(&self, flip: &Flip) -> bool {
        let member = &self.members[flip.member];
        let (disk, dir) = (&member.machine.disk, &member.log_dirs[flip.group]);
        if sealed_segments(disk, dir).iter().any(|start| *start > flip.start) {
            return true;
        }
        match segments::examine(disk, dir, self.log_options(flip.member, flip.group)) {
            Ok(Opened::Whole(log)) => log.last_index().0 >= flip.index,
            Ok(Opened::Damaged(log)) => log.damage().before.index.0 + 1 == flip.index,
            Ok(Opened::Headless(_)) | Err(_) => false,
        }
    }

    fn flip_back(&self, flip: &Flip) {
        let name = &self.members[flip.member].machine.name;
        self.trace
            .tell(format_args!("the bit of entry {} flips back on {name}'s disk", flip.index));
        self.toggle(flip);
    }

    /// Whether a flipped bit is left that another member can repair.
    pub fn has_repairable_flips(&self) -> bool {
        self.unrepaired().iter().any(|flip| !self.holders(flip).is_empty())
    }

    /// Whether a flipped bit is left on a machine in an entry that no other member has any more.
    pub fn has_unrepairable_flip(&self, number: usize) -> bool {
        self.unrepaired().iter().any(|flip| flip.member == number && self.holders(flip).is_empty())
    }

    /// Whether such a bit is in the next entry that the machine's member has to apply.
    pub fn is_blocked_by_unrepairable_flip(&self, number: usize) -> bool {
        self.unrepaired().iter().filter(|flip| flip.member == number).any(|flip| {
            let live = self.members[number].live(flip.group);
            live.is_some_and(|it| it.view.applied().0 + 1 == flip.index)
                && self.holders(flip).is_empty()
        })
    }

    /// Reverts the bit flips that no member can repair, before the checks read the disks.
    pub fn revert_unrepairable_flips(&self) {
        for flip in self.unrepaired().iter().filter(|flip| self.holders(flip).is_empty()) {
            self.flip_back(flip);
        }
    }
}

impl Nemesis {
    pub(super) fn flip(&self, dice: &mut Dice) {
        if self.cluster.flip(self.leader_or_any(dice), self.any_group(dice), dice) {
            self.counts.struck(Kind::BitFlip);
        }
    }

    /// Flips bits repeatedly until stopped.
    pub(super) async fn keep_flipping(mut self, mut dice: Dice) {
        while !self.is_stopped() {
            self.flip(&mut dice);
            self.wait_ms(dice.between(50, PAUSE_MAX_MS)).await;
        }
    }
}
