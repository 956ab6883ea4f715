//! Follows the key file while the broker runs, and has the leader encrypt with the file's first key.
//!
//! Invariant: a running group changes its key only when every member has said that it knows the new one. A member
//! without it would have to end.

use std::sync::Arc;

use raft_log::{Disk, EntryKind, LogIndex, LogReader};
use raftmq_encryption::{KeyError, Keys, Seal};
use raftmq_engine::state::{Command, level};
use tokio::time::{Duration, sleep};

use super::members::who_lists;
use super::note;
use super::report::KNOWN_KEYS;
use crate::broker::core::Core;
use crate::store::KeyFile;

const POLL_PERIOD: Duration = Duration::from_secs(1);
/// So many entries at the log's end are searched for a payload. Each election leaves one without.
const SEARCHED_ENTRIES_MAX: usize = 1024;

/// Refuses a start whose keys do not fit the log, before derived files are touched.
pub fn check_key<D: Disk>(log: &LogReader<D>, keys: &Keys) -> Result<(), KeyError> {
    let newest_first = (log.first_index().0..=log.last_index().0).rev().map(LogIndex);
    // Damage is not this check's concern: it is repaired afterwards.
    let mut entries =
        newest_first.map_while(|index| log.entries_between(index, index, 0).ok()?.pop());
    let mut entries = entries.by_ref().take(SEARCHED_ENTRIES_MAX);
    let last = entries.find(|entry| entry.kind == EntryKind::Normal && !entry.payload.is_empty());
    last.map_or(Ok(()), |entry| keys.check_known(&entry.payload))
}

/// Runs as long as the broker does.
// In a simulation `spawn_blocking` runs in place and is marked as deprecated.
#[cfg_attr(madsim, allow(deprecated))]
pub(super) async fn run<D: Disk>(core: Arc<Core>, file: Arc<KeyFile<D>>) {
    loop {
        let read = Arc::clone(&file);
        let read =
            tokio::task::spawn_blocking(move || read.read().and_then(|()| read.store())).await;
        let failure = read.ok().and_then(Result::err).map(|error| error.to_string());
        note(
            &mut core.storage.status.lock().key_file_failure,
            failure,
            "the keys stay as they were",
        );
        let in_use = core.view.with_state(|state| state.seal());
        let obstacle = match file.seal() {
            Some(seal) if core.serving() && in_use != Some(seal) => switch(&core, seal).await.err(),
            _ => None,
        };
        let what = "the group does not encrypt as this leader is configured";
        note(&mut core.storage.status.lock().key_obstacle, obstacle, what);
        sleep(POLL_PERIOD).await;
    }
}

async fn switch(core: &Core, seal: Seal) -> Result<(), String> {
    if core.view.level() < level::ENCRYPTION {
        return Err(format!("the group is below feature level {}", level::ENCRYPTION));
    }
    let is_retired = core.storage.keys.is_retired(seal.key);
    mistake!(ReturnsToRetiredKey => let is_retired = false);
    if is_retired {
        return Err(format!("key {} is retired, and is never used again", seal.key));
    }
    let answers = who_lists(core, KNOWN_KEYS, &seal.key.to_string()).await;
    mistake!(EncryptsUnasked => let answers = answers.into_iter().take(0).collect());
    match answers.iter().find(|(_, knows)| *knows != Some(true)) {
        Some((member, Some(_))) => return Err(format!("{member} lacks key {}", seal.key)),
        Some((member, None)) => return Err(format!("{member} does not answer")),
        None => {}
    }
    core.view.encrypt_with(seal);
    // This entry removes nothing. The next leader goes on as it is encrypted.
    if core.propose(Command::retain(raft_log::Position(0))).await.is_ok() {
        tracing::info!(key = %seal.key, cipher = seal.cipher.name(), "new entries are encrypted so");
    }
    Ok(())
}
