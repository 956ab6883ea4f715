//! Finds the last entry of a restore in a run, and what the state there needs of the archive.

use std::ops::Range;

use raft_log::{EntryKind, StoredEntry};
use raftmq_archive::{Head, Mark, Moment, Target};
use raftmq_encryption::{Envelope, Keys, Seal};
use raftmq_engine::state::{Kind, LEVEL, Tier, payload};
use raftmq_engine::store::decrypting::decrypt_payload;

use super::{RestoreError, ends_at, start_of};
use crate::store::state_in;

/// Where a restored log ends.
pub struct Cut {
    pub(super) last: Mark,
    /// The position behind the last entry.
    pub end: u64,
    /// How the group encrypted there.
    pub seal: Option<Seal>,
    stored_ms: i64,
    kept_from: u64,
    tiers: Vec<Tier>,
}

impl Cut {
    /// Reads from the last snapshot before the target on.
    pub(super) async fn find(
        head: &Head,
        target: Target,
        keys: &Keys,
    ) -> Result<Cut, RestoreError> {
        let point = head.run.last_point(&head.points().await?, |at| target.includes(at)).await?;
        let position = point.map_or(head.first_position, |point| point.position());
        let snapshot = head.run.snapshot_at_or_before(position).await?;
        let (state, (end, last)) =
            (state_in(keys, snapshot.as_ref())?, start_of(snapshot.as_ref()));
        let mut cut = Cut {
            last,
            end,
            seal: state.seal(),
            stored_ms: state.last_store_timestamp_ms(),
            kept_from: state.min_position().0,
            tiers: state.tiers().to_vec(),
        };
        let mut walk = head.walk(end, Some(last));
        while target != Target::Index(cut.last.index)
            && let Some((_, block)) = walk.next().await?
        {
            for entry in block.map_err(|flaw| ends_at(head, cut.last.index, flaw))?.entries {
                if target == Target::Index(cut.last.index) || !cut.takes(&entry, target, keys)? {
                    return Ok(cut);
                }
                (cut.last, cut.end) = (cut.last.followed_by(&entry), entry.end().0);
            }
        }
        Ok(cut)
    }

    /// Notes what an entry says. False if it is later than the target.
    fn takes(
        &mut self,
        entry: &StoredEntry,
        target: Target,
        keys: &Keys,
    ) -> Result<bool, RestoreError> {
        if entry.kind != EntryKind::Normal || entry.payload.is_empty() {
            return Ok(true);
        }
        let (mut position, mut bytes) = (entry.payload_position, entry.payload.clone());
        decrypt_payload(keys, entry.index, &mut position, &mut bytes)?;
        if payload::level(&bytes) > LEVEL {
            let reason = "a newer version of raftmq wrote this log: restore it with that one";
            return Err(RestoreError::Refused(reason.to_owned()));
        }
        // An entry that does not parse is void on every member.
        let batch = payload::parse(&bytes).map(|parsed| parsed.batch).unwrap_or_default();
        let stored_ms = self.stored_ms.max(batch.store_timestamp_ms);
        if !target.includes(Moment { index: entry.index.0, stored_ms }) {
            return Ok(false);
        }
        self.stored_ms = stored_ms;
        self.seal = Envelope::of(&entry.payload).ok().map(|it| it.seal).or(self.seal);
        for command in batch.commands {
            match command.kind {
                Some(Kind::Offload(tier)) if tier.until > self.local_from() => {
                    self.tiers.pop_if(|last| last.run == tier.run);
                    self.tiers.push(tier);
                }
                Some(Kind::Retain(retain)) => {
                    self.kept_from = self.kept_from.max(retain.position);
                    self.tiers.retain(|tier| tier.until > retain.position);
                }
                _ => {}
            }
        }
        Ok(true)
    }

    /// The last entry and its time.
    pub fn moment(&self) -> Moment {
        Moment { index: self.last.index, stored_ms: self.stored_ms }
    }

    /// Members had the log on their disks from here on.
    pub(super) fn local_from(&self) -> u64 {
        self.tiers.last().map_or(self.kept_from, |tier| tier.until)
    }

    /// The runs that hold the older messages, each with its positions.
    pub fn tiers(&self) -> Vec<(String, Range<u64>)> {
        crate::store::tier_ranges(self.kept_from, &self.tiers)
    }
}
