//! Mending a damaged log, before it is used, with what other members give.
//!
//! Invariants: only a patch that proved itself is written (see [`patch`]). It is written whole. When power goes
//! meanwhile, parts of it are written, each of them right, and the rest is still found missing. What was committed is
//! in the file before anything behind it is taken back.

mod anew;
mod fork;
mod headless;
mod later_start;
pub(crate) mod patch;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;

use bytes::BytesMut;

use crate::disk::{Disk, Lane};
use crate::error::{IoContext, LogError};
use crate::files::hard_state::{HardStateFile, HardStateValue};
use crate::files::pages::Patchwork;
use crate::files::segment::{Segment, Witness};
use crate::files::standing::Standing;
use crate::files::{self, FileKind};
use crate::open::damage::{DamagedLog, read_entry};
use crate::open::{self, Opened};
use crate::read::fetch::Fetched;
use crate::repair::patch::{Patch, Patched};
use crate::types::{Boundary, LogIndex, Term};

impl<D: Disk> DamagedLog<D> {
    /// An empty patch for the first damage.
    pub fn patch(&self) -> Patch {
        Patch::new(self)
    }

    /// Intact entries from `first` on: up to `last`, and about `limit_bytes` of payload. Work that
    /// reads the disk is done away from the caller.
    pub fn fetch(
        self: &Arc<Self>,
        first: LogIndex,
        last: LogIndex,
        limit_bytes: usize,
    ) -> impl Future<Output = Result<Option<Fetched>, LogError>> + Send + 'static {
        let log = self.clone();
        let read =
            self.disk.offload(Lane::Prepare, move || log.fetch_now(first, last, limit_bytes));
        async move { read.await.unwrap_or(Err(LogError::Closed)) }
    }

    fn fetch_now(
        &self,
        first: LogIndex,
        last: LogIndex,
        limit_bytes: usize,
    ) -> Result<Option<Fetched>, LogError> {
        let mut fetched: Option<Fetched> = None;
        let mut bytes = 0;
        for index in first.0..=last.0 {
            let Some((segment, offset)) = self.place_of(index) else { break };
            let Ok((entry, header)) = read_entry(segment, offset)? else { break };
            bytes += entry.payload.len();
            if entry.index.0 != index || (fetched.is_some() && bytes > limit_bytes) {
                break;
            }
            fetched
                .get_or_insert_with(|| Fetched {
                    previous_crc: header.previous_crc,
                    entries: Vec::new(),
                })
                .entries
                .push(entry);
        }
        Ok(fetched)
    }

    /// Writes a patch and opens the log again: whole, or with the damage that is left.
    ///
    /// # Errors
    /// All are fatal.
    pub fn mend(&self, patch: Patch) -> Result<Opened<D>, LogError> {
        assert_eq!(patch.state(), Patched::Ready, "only what proved itself is written");
        let segment_bytes = self.options.segment_bytes;
        let (end, supersedes) = (patch.end, patch.supersedes);
        self.come_to(patch.term, supersedes)?;
        let mut runs: BTreeMap<u64, (u64, BytesMut)> = BTreeMap::new();
        for (position, bytes) in patch.finish() {
            let start = position - position % segment_bytes;
            let (_, run) = runs.entry(start).or_insert_with(|| (position, BytesMut::new()));
            run.extend_from_slice(&bytes);
        }
        for (start, (position, run)) in runs {
            let segment = self.segment(start)?;
            self.write_run(&segment, position - start, &run, supersedes)?;
        }
        if supersedes {
            self.take_back(end)?;
        }
        self.open_again()
    }

    /// Raises the member's term, durably, before anything is written or taken back. No log holds an entry of a term
    /// that its member has not reached. What the member claimed in one term is taken back only in a newer one: the
    /// group has reached a newer term, even if all entries that a peer gave are older. The member gave no vote in
    /// that term.
    fn come_to(&self, term: Term, supersedes: bool) -> Result<(), LogError> {
        let Some(mut file) = HardStateFile::open(&self.disk, &self.dir)? else { return Ok(()) };
        let held = file.durable();
        let term = term.0.max(held.term + u64::from(supersedes));
        if held.term < term {
            file.store(HardStateValue { term, vote: raft::INVALID_ID, ..held }, true)?;
        }
        Ok(())
    }

    /// Removes what stands behind `end`, and what bears witness to it, in the order of a truncation.
    fn take_back(&self, end: Boundary) -> Result<(), LogError> {
        let segment_bytes = self.options.segment_bytes;
        // Where the last byte before is, if the log has any.
        let last = end.position.0.max(self.table.first_position() + 1) - 1;
        let target = last - last % segment_bytes;
        tracing::warn!(
            dir = %self.dir.display(), index = end.index.0 + 1,
            "the group has committed other entries than this log ends with, and they are taken back"
        );
        let names = self.disk.list(&self.dir).during("list", &self.dir)?;
        let kinds = || names.iter().map(|name| FileKind::of(name));
        for kind in kinds() {
            if let FileKind::Index(start) = kind
                && start >= target
            {
                files::remove_durably(&self.disk, &self.dir, &files::index_path(&self.dir, start))?;
            }
        }
        // The segments behind bear witness to themselves until they are removed.
        let segment = Segment::open(&self.disk, &self.dir, target, segment_bytes)?;
        segment.renew_lost_trailer()?;
        segment.lower_witness(Witness { position: end.position.0, index: end.index.0 })?;
        let later: BTreeSet<u64> = kinds()
            .filter_map(|kind| match kind {
                FileKind::Segment(start) if start > target => Some(start),
                _ => None,
            })
            .collect();
        for start in later.into_iter().rev() {
            files::remove_durably(&self.disk, &self.dir, &files::segment_path(&self.dir, start))?;
        }
        segment.clear(end.position.0 - target..segment.bytes)?;
        segment.sync()
    }

    /// Writes what stood at an offset of a segment, in whole pages; durable on return.
    fn write_run(
        &self,
        segment: &Segment<D>,
        offset: u64,
        run: &[u8],
        supersedes: bool,
    ) -> Result<(), LogError> {
        let patchwork = Patchwork::around(segment, offset, run)?;
        if patchwork.lost_before {
            let reason = "the disk cannot read what precedes the damage either";
            return Err(LogError::corrupt(&segment.path, segment.start + offset, reason));
        }
        if patchwork.lost_behind && !supersedes {
            // Zeros take the place of what may have been acknowledged, and would be cut as a torn tail.
            let standing = Standing::load(&self.disk, &self.dir)?.without_votes();
            tracing::error!(
                file = %segment.path.display(), position = segment.start + offset, ?standing,
                "the disk cannot read what follows in the log: what this member acknowledged last \
                 may be lost"
            );
            standing.store(&self.disk, &self.dir)?;
        }
        patchwork.write(segment)?;
        segment.sync()
    }

    /// Whether the member counts as one that has lost its log, so that no promise rests on what is left of it.
    ///
    /// # Errors
    /// Of the disk.
    pub fn is_lost(&self) -> Result<bool, LogError> {
        Ok(Standing::load(&self.disk, &self.dir)? == Standing::Lost)
    }

    /// Gives up this log, and opens an empty one of a member that is lost. To be called only when every other
    /// member holds everything that may go: all entries up to [`DamagedLog::reach`], committed. Or when this member
    /// [is lost](DamagedLog::is_lost) already.
    ///
    /// # Errors
    /// All are fatal.
    pub fn begin_anew(&self) -> Result<Opened<D>, LogError> {
        tracing::error!(
            position = %self.damage.before.position, reason = self.damage.reason,
            "nobody has what is missing in the log"
        );
        anew::give_up(&self.disk, &self.dir)?;
        self.open_again()
    }

    /// Opens the log again as it is now.
    ///
    /// # Errors
    /// As [`Log::open`](crate::Log::open).
    pub fn open_again(&self) -> Result<Opened<D>, LogError> {
        open::open_locked(&self.disk, &self.dir, &self.options, self.lock.clone())
    }

    /// The segment that begins at `start`, made anew when it is gone.
    fn segment(&self, start: u64) -> Result<Arc<Segment<D>>, LogError> {
        if let Some(segment) = self.survey.segments.get(&start) {
            return Ok(segment.clone());
        }
        // A segment whose creation was cut short may be left. It is as empty as one that is gone.
        files::remove_durably(&self.disk, &self.dir, &files::segment_path(&self.dir, start))?;
        let bytes = self.options.segment_bytes;
        Ok(Arc::new(Segment::create(&self.disk, &self.dir, start, bytes)?))
    }
}
