//! Opens a log's directory: recovers the tail and detects corruption before it.

mod chain;
mod create;
pub(crate) mod damage;
pub(crate) mod headless;
mod installation;
mod inventory;
mod newer;
mod promises;
mod scan;
mod short_segments;
mod tidy;

use std::path::Path;
use std::sync::Arc;

use crate::disk::Disk;
use crate::error::{IoContext, LogError};
use crate::files::identity::Identity;
use crate::files::members::MembersFile;
use crate::files::recovery_state::RecoveryState;
use crate::files::reserve::with_reserve;
use crate::files::segment::Segment;
use crate::files::snapshot_store::SnapshotStore;
use crate::files::{self, noted};
use crate::memory::Shared;
use crate::open::chain::{ChainScan, Missing, Start, TailStatus};
use crate::open::create::{create, is_discarded, is_unused};
use crate::open::damage::{Damage, DamagedLog};
use crate::open::headless::HeadlessLog;
use crate::open::inventory::Inventory;
use crate::options::LogOptions;
use crate::types::LogIndex;
use crate::write::Log;

/// The result of opening a log's directory.
#[allow(clippy::large_enum_variant, reason = "there is one, at a start, and it is taken apart")]
pub enum Opened<D: Disk> {
    /// A log that can be used.
    Whole(Log<D>),
    /// A log of which something durable is damaged. Nothing was changed.
    Damaged(Arc<DamagedLog<D>>),
    /// A log without the snapshot at which it begins. Nothing was changed.
    Headless(HeadlessLog<D>),
}

impl<D: Disk> Log<D> {
    /// Opens and recovers the log in `dir`, creating it on first startup. A torn tail beyond the durable end is
    /// truncated, zeroed and synced. Any other invalid data is an error.
    ///
    /// # Errors
    /// See [`LogError`]; all but `Options` are fatal.
    pub fn open(disk: D, dir: &Path, options: LogOptions) -> Result<Self, LogError> {
        match Self::examine(disk, dir, options)? {
            Opened::Whole(log) => Ok(log),
            Opened::Damaged(damaged) => Err(damaged.damage().error()),
            Opened::Headless(headless) => Err(headless.error()),
        }
    }

    /// [`Log::open`] for a caller that can repair a log: damage in the middle of the log is no error.
    ///
    /// # Errors
    /// As [`Log::open`].
    pub fn examine(disk: D, dir: &Path, options: LogOptions) -> Result<Opened<D>, LogError> {
        options.check()?;
        // An interrupted open is safe to retry.
        with_reserve(&disk, dir, || open(&disk, dir, &options))
    }
}

/// Opens, or at the first start creates, the log in `dir`.
fn open<D: Disk>(disk: &D, dir: &Path, options: &LogOptions) -> Result<Opened<D>, LogError> {
    open_locked(disk, dir, options, Arc::new(lock(disk, dir)?))
}

/// Creates the directory if it is missing, and takes its lock.
pub(crate) fn lock<D: Disk>(disk: &D, dir: &Path) -> Result<D::Lock, LogError> {
    disk.create_dir_all(dir).during("create", dir)?;
    disk.make_private(dir, &files::belongs_to_log);
    let lock_path = dir.join(files::LOCK);
    disk.lock(&lock_path).map_err(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => LogError::Locked { dir: dir.to_path_buf() },
        _ => LogError::io("lock", &lock_path, error),
    })
}

/// [`open`] for a caller that holds the directory's lock.
pub(crate) fn open_locked<D: Disk>(
    disk: &D,
    dir: &Path,
    options: &LogOptions,
    lock: Arc<D::Lock>,
) -> Result<Opened<D>, LogError> {
    newer::check(disk, dir)?;
    let mut identity = match Identity::load(disk, dir)? {
        Some(identity) => {
            identity.check(options, dir)?;
            identity
        }
        None => create(disk, dir, options)?,
    };
    let (mut hard_state, mut recovery_state) = promises::load(disk, dir, &options.boot)?;
    let membership = MembersFile::new(disk.clone(), dir).read()?;
    let takes_no_part =
        matches!(recovery_state, RecoveryState::New | RecoveryState::Lost) && membership.is_none();
    if identity.voters != options.voters
        && takes_no_part
        && hard_state.durable().term == 0
        && is_unused(disk, dir)?
    {
        // The operator has corrected the member list, and no state depends on the old one yet.
        identity = Identity::of(options);
        identity.store(disk, dir)?;
    }
    let alone = membership.map_or(identity.voters.len(), |changed| changed.members().len()) < 2;
    let headless = |position| {
        let log = HeadlessLog::new(disk, dir, options, lock.clone(), position)?;
        if alone { Err(log.error()) } else { Ok(Opened::Headless(log)) }
    };
    if let Some(begun) = installation::begun(disk, dir, hard_state.durable().commit)? {
        if !begun.is_stated {
            recovery_state =
                installation::without_marker(disk, dir, recovery_state, begun.position)?;
        }
        if !installation::finish(disk, dir, options.segment_bytes, &begun, &mut hard_state)? {
            return headless(begun.position);
        }
    }
    let mut inventory = Inventory::of(disk, dir)?;
    if inventory.segments.is_empty() && !alone && recovery_state != RecoveryState::Lost {
        tracing::error!(dir = %dir.display(), "all segments are missing; this member fetches the log again");
        RecoveryState::Lost.store(disk, dir)?;
        recovery_state = RecoveryState::Lost;
    }
    if recovery_state == RecoveryState::Lost && is_discarded(disk, dir, options, &inventory)? {
        promises::forget_entries(disk, dir, &mut hard_state, &mut inventory)?;
        files::remove_durably(disk, dir, &files::segment_path(dir, 0))?;
        drop(Segment::create(disk, dir, 0, options.segment_bytes)?);
        inventory.segments.insert(0);
    }
    if !alone {
        recovery_state = short_segments::extend(
            disk,
            dir,
            options.segment_bytes,
            &mut inventory,
            recovery_state,
        )?;
    }
    let commit = LogIndex(hard_state.durable().commit);
    let mut chain = ChainScan::new(disk, dir, options, inventory, commit, identity.voters);
    let (start, has_snapshot) = match chain.start()? {
        Start::At(start) => (start, true),
        Start::WithoutSnapshot(start) => (start, false),
        Start::Lost(position) => return headless(position),
    };
    let (table, verdict) = chain.scan_and_classify(start)?;
    match verdict {
        TailStatus::Whole => {}
        #[cfg(madsim)]
        TailStatus::Unknown(_) if options.cuts_unreadable_tail => {}
        TailStatus::Unknown(end) => {
            recovery_state = promises::without_end(disk, dir, recovery_state, &table, &end, alone)?;
        }
        TailStatus::Doubtful(end) => {
            recovery_state = promises::with_doubtful_end(disk, dir, recovery_state, &end, alone)?;
        }
        TailStatus::Missing(Missing { path, reason, durable_to }) => {
            let survey = chain.survey(&table)?;
            if !alone && survey.headers.is_empty() && chain.lacks_last_segment(&table) {
                // The newest sync marker was in that file, so a repair may end before the last acknowledged entry.
                recovery_state.without_votes().store(disk, dir)?;
            }
            let damage = Damage::of(path, reason, table.end, durable_to, &survey);
            return Ok(Opened::Damaged(Arc::new(DamagedLog {
                disk: disk.clone(),
                dir: dir.to_path_buf(),
                options: options.clone(),
                table,
                survey,
                damage,
                durable_to,
                commit,
                lock,
            })));
        }
    }
    let (table, conf_state) = chain.tidy(table)?;
    let shared = Arc::new(Shared::new(
        disk.clone(),
        dir.to_path_buf(),
        options.prepare_ahead_bytes,
        table,
        hard_state,
        SnapshotStore::new(disk.clone(), dir.to_path_buf(), conf_state.clone()),
    ));
    if let Some(noted) = &noted::load(disk, dir)? {
        shared.check_pages(noted);
    }
    if !has_snapshot {
        shared.note_lost_snapshot(start.position);
    }
    let log = Log::new(shared, recovery_state, conf_state, options.boot.clone(), lock);
    log.shared.request_preparation();
    Ok(Opened::Whole(log))
}
