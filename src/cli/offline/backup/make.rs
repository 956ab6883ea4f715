//! Copies the committed log in a member's directory to an archive. The member may run: its files are only read.
//!
//! Invariant: the copy ends at an entry that was committed and stored when it began, and becomes visible in one step.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_log::{
    Boundary, Depth, Found, HistoryState, LogIndex, Position, RealDisk, SpreadDisk, StoppedLog,
    StoredEntry,
};
use raftmq_archive::{Archive, GroupMetadata, Location, PointInTime, StateFacts, Writer};
use raftmq_base::{clock, output};
use raftmq_cli_common::progress;
use raftmq_config::BrokerConfig;
use raftmq_encryption::Keys;
use raftmq_maintenance::own_member::ask_own_status;
use raftmq_maintenance::restore::time_text;
use raftmq_maintenance::{KeyFile, state_facts};
use raftmq_state_machine::store_timestamp_ms;

use super::{Error, MIB};

type Log = StoppedLog<SpreadDisk<RealDisk>>;

fn refused(reason: impl ToString) -> Error {
    Error::Refused(reason.to_string())
}

pub(super) async fn make(config: &BrokerConfig, to: &Location) -> Result<(), Error> {
    if config.archive_location().is_some_and(|own| is_same(&own, to)) {
        return Err(refused("the group's leader writes that archive: name another location"));
    }
    // The commit index is persisted only on a term change and at shutdown. Applied entries are committed and durable.
    let applied = ask_own_status(config).await.map(|status| LogIndex(status.applied));
    let directory = &config.store_path_dledger_commit_log;
    let log = StoppedLog::open(SpreadDisk::to_read(RealDisk::new(), directory)?, directory)?;
    let keys = KeyFile::open(RealDisk::new(), config)?;
    let found = log.overview(Depth::End, |_| None)?;
    let is_fenced = found.history.as_ref().is_some_and(|it| it.state == HistoryState::Fenced);
    let history = found.history.and_then(|record| record.own());
    let (Some(history), Some(identity), Some(start), Some(hard_state)) =
        (history, found.identity, found.start, found.hard_state)
    else {
        return Err(refused(
            "this member's log is damaged or has no history id yet; raftmq inspect says which. Copy another \
             member's",
        ));
    };
    if history.is_rehearsal() {
        return Err(refused("this member is a rehearsal: copy a member of the real group"));
    }
    let committed = match applied {
        // No group will say any more which entries are committed, so all are kept, as in a recovery.
        _ if is_fenced => found.end.index,
        Ok(applied) => applied.max(hard_state.commit),
        Err(_) if found.end.index <= hard_state.commit => hard_state.commit,
        Err(reason) => {
            return Err(refused(format!(
                "the files do not say whether the entries after {} are committed, and the member does not either \
                 ({reason}); start it and try again",
                hard_state.commit
            )));
        }
    };
    let last =
        PointInTime { index: committed.0, stored_ms: stored_ms(&log, keys.keys(), committed)? };
    let whole_from = match start.position {
        Position(0) => PointInTime { index: 1, stored_ms: first_stored_ms(&log, keys.keys())? },
        _ => last,
    };
    if let Location::Directory(directory) = to {
        raft_log::Disk::create_dir_all(&raft_log::RealDisk::new(), directory)?;
    }
    let (archive, history, term) = (config.archive_at(to), &history, hard_state.term.0);
    let crc_at = |index| chain_crc_at(&log, start, LogIndex(index)).filter(|_| index <= last.index);
    let runs = archive.runs().await?;
    let mut writer = match Archive::resume(&runs, history, term, crc_at).await? {
        Some(writer) => writer,
        None => archive.begin(
            &runs,
            (history, term),
            (identity.segment_bytes, start),
            (whole_from, last.index),
            clock::now_ms(),
        ),
    };
    let present = GroupMetadata {
        last_stored_ms: last.stored_ms,
        members_version: found.members.map_or(0, |members| members.version),
        former_keys: keys.keys().wrapped(),
        ..GroupMetadata::default()
    };
    let (from, copied) = (writer.written().blocks_end, AtomicU64::new(0));
    let total = found.end.position.0.saturating_sub(from) / MIB;
    let line = || format!("{} of about {total} MiB copied", copied.load(Ordering::Relaxed) / MIB);
    let copying = copy(&log, keys.keys(), &mut writer, (last, &present), &copied);
    progress::during(copying, line).await?;
    let (run, time) = (writer.run().name(), time_text(last.stored_ms));
    output::announce(format_args!(
        "Run {run} in {to} has the log up to entry {} of {time}.",
        last.index
    ));
    Ok(())
}

fn is_same(one: &Location, other: &Location) -> bool {
    match (one, other) {
        (Location::Directory(one), Location::Directory(other)) => {
            one == other
                || one
                    .canonicalize()
                    .is_ok_and(|one| other.canonicalize().is_ok_and(|it| it == one))
        }
        _ => one.to_string().trim_end_matches('/') == other.to_string().trim_end_matches('/'),
    }
}

async fn copy(
    log: &Log,
    keys: &Keys,
    writer: &mut Writer,
    (last, present): (PointInTime, &GroupMetadata),
    copied: &AtomicU64,
) -> Result<(), Error> {
    let segment_bytes = writer.written().segment_bytes;
    for entry in entries(log, LogIndex(writer.next_index()))? {
        if writer.next_index() > last.index {
            break;
        }
        let entry = entry?;
        if entry.index.0 < writer.next_index() {
            continue;
        }
        if entry.position == Position(0) {
            writer.push_point(StateFacts::default(), None);
        } else if entry.position.0 % segment_bytes == 0 {
            match log.snapshot(entry.position)? {
                Some(snapshot) => {
                    let snapshot = snapshot.into();
                    writer
                        .push_point(state_facts(keys, &snapshot).map_err(refused)?, Some(snapshot));
                }
                None if entry.position.0 == writer.written().first_position => {
                    return Err(refused(
                        "retention has removed the first segment meanwhile; try again",
                    ));
                }
                None => {}
            }
        }
        writer.push(&entry);
        copied.fetch_add(entry.payload.len() as u64, Ordering::Relaxed);
        if writer.is_full() {
            writer.write_blocks(present).await?;
        }
    }
    if writer.next_index() <= last.index {
        return Err(refused("the log changed while it was read; try again"));
    }
    Ok(writer.write(present).await?)
}

/// Iterates over the entries, starting at the beginning of the segment that contains `index`.
fn entries(
    log: &Log,
    index: LogIndex,
) -> Result<impl Iterator<Item = Result<StoredEntry, Error>>, Error> {
    Ok(log.walk(index)?.filter_map(|found| match found {
        Ok(Found::Entry(entry)) => Some(Ok(entry)),
        Ok(Found::Flaw(flaw)) => Some(Err(refused(format!("{flaw}; copy another member's log")))),
        Ok(_) => None,
        Err(error) => Some(Err(error.into())),
    }))
}

/// Computes an entry's chained header checksum from the entries since the preceding snapshot.
fn chain_crc_at(log: &Log, start: Boundary, index: LogIndex) -> Option<u32> {
    if index == start.index {
        return Some(start.chain_crc);
    }
    let mut crc = None;
    for entry in entries(log, index).ok()? {
        let entry = entry.ok()?;
        let before = match crc {
            Some(crc) => crc,
            None if entry.position == Position(0) => 0,
            None => log.snapshot(entry.position).ok()??.boundary.chain_crc,
        };
        crc = Some(entry.header(before).encode().1);
        if entry.index >= index {
            return crc.filter(|_| entry.index == index);
        }
    }
    None
}

/// The last store timestamp up to an entry.
fn stored_ms(log: &Log, keys: &Keys, index: LogIndex) -> Result<i64, Error> {
    let mut last_ms = None;
    for entry in entries(log, index)? {
        let entry = entry?;
        if last_ms.is_none()
            && let Some(snapshot) = log.snapshot(entry.position)?
        {
            last_ms = Some(state_facts(keys, &snapshot.into()).map_err(refused)?.stored_ms);
        }
        last_ms = store_timestamp_ms(keys, &entry).map_err(refused)?.or(last_ms);
        if entry.index >= index {
            break;
        }
    }
    last_ms
        .filter(|_| index.0 > 0)
        .ok_or_else(|| refused("this member has no committed entries yet"))
}

fn first_stored_ms(log: &Log, keys: &Keys) -> Result<i64, Error> {
    for entry in entries(log, LogIndex(0))? {
        if let Some(stored_ms) = store_timestamp_ms(keys, &entry?).map_err(refused)? {
            return Ok(stored_ms);
        }
    }
    Ok(0)
}
