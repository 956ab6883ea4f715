//! Determines whether a directory still holds all of its member's votes and acknowledged entries.
//!
//! Invariant: a possible loss is recorded durably before it is acted on. The member then votes only after learning from
//! its peers what it may have voted for and acknowledged.

use std::path::Path;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::hard_state::HardStateFile;
use crate::files::standing::Standing;
use crate::files::unsynced;
use crate::memory::table::Table;
use crate::open::recovery::ChainEnd;

/// Loads the hard state and the recovery stage. If the hard state is unreadable, the member continues without it, but
/// may vote only after learning from its peers what it may have voted for and acknowledged.
pub(super) fn load<D: Disk>(
    disk: &D,
    dir: &Path,
    boot: &str,
) -> Result<(HardStateFile<D::File>, Standing), LogError> {
    let standing = unsynced::judge(disk, dir, Standing::load(disk, dir)?, boot)?;
    let found = HardStateFile::open(disk, dir)?;
    let found = match found {
        Some(hard_state) if !hard_state.lacks_a_slot() => return Ok((hard_state, standing)),
        found => found,
    };
    let standing = standing.without_votes();
    tracing::error!(
        dir = %dir.display(), ?standing,
        "the hard state is damaged: the votes that this member gave are lost"
    );
    standing.store(disk, dir)?;
    match found {
        // The surviving slot may be the older one, but its values were valid once.
        Some(mut hard_state) => {
            hard_state.renew_lost_slot()?;
            Ok((hard_state, standing))
        }
        None => Ok((HardStateFile::create(disk, dir)?, standing)),
    }
}

/// Handles an unreadable tail when nothing records whether it was durable. The member drops the tail and counts as
/// having lost acknowledged entries: before voting, it must learn from all peers how far its log may have reached.
pub(super) fn without_end<D: Disk>(
    disk: &D,
    dir: &Path,
    standing: Standing,
    table: &Table<D>,
    end: &ChainEnd,
    alone: bool,
) -> Result<Standing, LogError> {
    let position = table.end.position.0;
    if alone {
        let reason = "the disk cannot read the end of the log, and no other member has it";
        return Err(LogError::corrupt(&end.path, position, reason));
    }
    let standing = standing.without_votes();
    tracing::error!(
        file = %end.path.display(), position, ?standing,
        "the disk cannot read the end of the log: what this member acknowledged last may be lost"
    );
    standing.store(disk, dir)?;
    Ok(standing)
}

/// Handles intact entries after an invalid one. They are truncated like a torn write, but may have been acknowledged,
/// so the member first asks its peers how far their logs reach.
pub(super) fn with_doubtful_end<D: Disk>(
    disk: &D,
    dir: &Path,
    standing: Standing,
    end: &ChainEnd,
    alone: bool,
) -> Result<Standing, LogError> {
    tracing::warn!(
        file = %end.path.display(),
        "truncating an invalid entry and the intact entries after it. Unless the machine lost power, the disk is \
         damaged, and acknowledged messages that no other member has are lost"
    );
    // A recovering member keeps its bound. If it became lost, a second power cut could stop the group for good.
    if alone || standing != Standing::Voter {
        return Ok(standing);
    }
    Standing::Doubtful.store(disk, dir)?;
    Ok(Standing::Doubtful)
}
