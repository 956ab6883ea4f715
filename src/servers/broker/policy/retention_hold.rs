//! Keeps messages beyond their retention time while their timestamps overstate their age.
//!
//! After a restore to an old point, its messages count as stored at the restore. After an operator's rewind, messages
//! count as stored no earlier than the log's former time, because the clocks may be the wrong ones.

use std::ops::Range;

use raftmq_config::group::{KEPT_FROM_MS, REWOUND_FROM_MS};
use raftmq_state_machine::state::{State, StoredSetting, StoredSettings};

use super::retention_time::reserved_ms;
use crate::member::Member;

/// Returns the ranges of store times that count as the end of their range.
fn holds(state: &State) -> [Option<Range<i64>>; 2] {
    let restored = || {
        let restored_ms: i64 = state.settings().get(KEPT_FROM_MS)?.value.parse().ok()?;
        // The clock of the machine that ran the command may have been far ahead.
        Some(i64::MIN..restored_ms.min(state.last_restore()?.resumed_ms.unwrap_or(i64::MAX)))
    };
    let rewound = || {
        let setting = state.settings().get(REWOUND_FROM_MS)?;
        Some(setting.file_value.parse().ok()?..setting.value.parse().ok()?)
    };
    [restored(), rewound()]
}

/// Returns the store time up to which messages are older than `reserved_ms`, and not held.
pub fn expired_until_ms(member: &Member, reserved_ms: i64) -> i64 {
    let until_ms = member.replica.now_ms().saturating_sub(reserved_ms);
    inject_bug!(ExpiresRestoredMoment => return until_ms);
    let holds = member.view.with_state(holds).into_iter().flatten();
    let reached = holds.filter(|hold| hold.contains(&until_ms));
    reached.map(|hold| hold.start.saturating_sub(1)).fold(until_ms, i64::min)
}

/// Returns the time until which a hold keeps segments that are older than `fileReservedTime`, if one does so now.
pub fn held_until_ms(member: &Member) -> Option<i64> {
    let reserved_ms = reserved_ms(member.settings().file_reserved_time_hours);
    let until_ms = member.replica.now_ms().saturating_sub(reserved_ms);
    let holds = member.view.with_state(holds).into_iter().flatten();
    holds
        .filter(|hold| hold.contains(&until_ms))
        .map(|hold| hold.end.saturating_add(reserved_ms))
        .max()
}

/// Returns the setting that holds the messages which a rewind to `to_ms` makes seem older.
pub fn for_rewind(member: &Member, to_ms: i64) -> StoredSettings {
    let mut hold = to_ms..member.replica.now_ms();
    let oldest_ms = to_ms.saturating_sub(reserved_ms(member.settings().file_reserved_time_hours));
    let [_, earlier] = member.view.with_state(holds);
    if let Some(earlier) = earlier.filter(|it| it.end > oldest_ms) {
        hold = hold.start.min(earlier.start)..hold.end.max(earlier.end);
    }
    let setting = StoredSetting { value: hold.end.to_string(), file_value: hold.start.to_string() };
    [(REWOUND_FROM_MS.to_owned(), setting)].into()
}

/// Returns the settings that end all holds; none if there is no hold.
pub fn ending(member: &Member) -> StoredSettings {
    let stored = member.stored_settings();
    let is_set = |key: &&str| stored.get(*key).is_some_and(|it| !it.value.is_empty());
    let keys = [KEPT_FROM_MS, REWOUND_FROM_MS].into_iter().filter(is_set);
    keys.map(|key| (key.to_owned(), StoredSetting::default())).collect()
}
