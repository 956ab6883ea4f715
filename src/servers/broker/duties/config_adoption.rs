//! Adopts values from the members' config files into the log.
//!
//! A value is adopted when all voters' config files newly agree on it. Editing the files and doing a rolling restart
//! thus changes it, but one wrong file does not.
//!
//! Invariant: retention is shortened only by an operator's request, or by an edit of the present voters' files. After a
//! membership change, a recovery or a restore, the files are first recorded as they are found.

use std::sync::Arc;

use raft_log::Term;
use raftmq_config::group::BrokerGroupSettings;
use raftmq_state_machine::state::{StoredSetting, StoredSettings, level};
use tokio::time::{Duration, sleep};

use crate::duties::registration::name_server_list;
use crate::group_address::{self, HELD_KEY};
use crate::member::Member;
use crate::member::audit_record::{Operator, on_behalf};
use crate::member::settings::{files_of_other_voters, pending};
use crate::policy::settings::store_settings;

/// Key of an internal replicated setting: the version of the membership whose files the settings record.
const FILES_OF: &str = "filesOfMembers";
const POLL_PERIOD: Duration = Duration::from_millis(250);

/// Returns the setting changes on which all voters' config files agree. A key's first value needs no agreement. The
/// files of `new_voters` were not edited, so their shorter values are only recorded.
pub fn adopted(
    own: BrokerGroupSettings,
    others: &[BrokerGroupSettings],
    stored: &StoredSettings,
    new_voters: bool,
) -> StoredSettings {
    inject_bug!(AdoptsUneditedFiles => let new_voters = false);
    let chosen = others.iter().copied().fold(own, BrokerGroupSettings::merge_max_retention);
    let files = Vec::from_iter(others.iter().chain([&own]).map(BrokerGroupSettings::texts));
    let shortened = chosen.with(|key| Some(&stored.get(key)?.value)).shortened_by(chosen);
    let setting = |(key, file_value): (&str, String)| {
        let is_agreed =
            !stored.contains_key(key) || files.iter().all(|file| file[key] == file_value);
        let value = match shortened.iter().find(|it| new_voters && it.0 == key) {
            Some((_, kept, _)) => kept.clone(),
            None => is_agreed.then(|| file_value.clone())?,
        };
        Some((key.to_owned(), StoredSetting { value, file_value }))
    };
    pending(chosen, stored).into_iter().filter_map(setting).collect()
}

/// Adopts config file values into the log while this member leads in `term`.
pub async fn adopt_files(member: Arc<Member>, term: Term) {
    let own_list = name_server_list::of_file(&member.config);
    while member.leads_in(term) {
        let stored = member.stored_settings();
        let has_news = !pending(member.live.own(), &stored).is_empty()
            || has_new_voters(&stored, member.members().version)
            || group_address::agreed(&member) != group_address::offered(&member)
            || name_server_list::is_outdated(&member, [&own_list].into_iter());
        if has_news && member.view.level() >= level::GROUP_SETTINGS {
            adopt(&member, &own_list).await;
        }
        sleep(POLL_PERIOD).await;
    }
}

fn has_new_voters(stored: &StoredSettings, members_version: u64) -> bool {
    stored.get(FILES_OF).map_or(Ok(0), |it| it.value.parse()) != Ok(members_version)
}

/// Asks the voters for their files, and stores what follows from them. Does nothing unless all answer.
async fn adopt(member: &Member, own_list: &String) {
    let members = member.members();
    // A leader that is handing over would record its own file as one of the new voters'.
    if !members.voters.contains(&member.config.raft_id()) {
        return;
    }
    let version = members.version;
    let files = Option::<Vec<_>>::from_iter(files_of_other_voters(member).await);
    let _turn = member.live.turn.lock().await;
    let Some(files) = files.filter(|_| member.members().version == version) else { return };
    let (own, stored) = (member.live.own(), member.stored_settings());
    let others =
        Vec::from_iter(files.iter().map(|file| own.with(|key| file.get(key).map(String::as_str))));
    let new_voters = has_new_voters(&stored, version);
    let mut settings = adopted(own, &others, &stored, new_voters);
    let lists = files.iter().filter_map(|file| file.get(name_server_list::KEY));
    if name_server_list::is_outdated(member, lists.chain([own_list])) {
        settings.insert(name_server_list::KEY.to_owned(), StoredSetting::default());
    }
    let held = group_address::offered(member);
    if group_address::agreed(member) != held
        && files.iter().all(|file| file.get(HELD_KEY).map_or("", String::as_str) == held)
    {
        settings.insert(
            HELD_KEY.to_owned(),
            StoredSetting { value: held.to_owned(), ..StoredSetting::default() },
        );
    }
    let changes =
        |key: &&String| stored.get(*key).is_some_and(|old| old.value != settings[*key].value);
    let changed = Vec::from_iter(settings.keys().filter(changes).cloned());
    if new_voters {
        settings.insert(
            FILES_OF.to_owned(),
            StoredSetting { value: version.to_string(), ..StoredSetting::default() },
        );
    }
    let operator =
        (!changed.is_empty()).then(|| Operator::of_broker(member.identity.address, "ADOPT_FILES"));
    if !settings.is_empty() && on_behalf(operator, store_settings(member, settings)).await.is_ok() {
        tracing::info!(?changed, "the group has adopted settings from its members' files");
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::member::settings::effective;
    use raftmq_config::{BrokerConfig, Configuration as _};

    const YEAR: &str = "tieredStoreFilePath=/a\ntieredStorageLevel=NOT_IN_DISK\ntieredStoreFileReservedTime=8760\n\
                        cleanFileForciblyEnable=false\nfileReservedTime=100";

    fn file(lines: &str) -> BrokerGroupSettings {
        BrokerGroupSettings::of(&BrokerConfig::from_text(lines).unwrap())
    }

    #[test]
    fn retention_is_shortened_only_when_all_members_configs_agree() {
        let (year, bare) = (file(YEAR), file("archiveReservedTime=5"));
        let mut stored = adopted(bare, &[year, year], &StoredSettings::new(), false);
        assert_eq!(effective(bare, &stored, false), year);
        assert!(adopted(bare, &[bare, year], &stored, false).is_empty());
        assert_eq!(effective(bare, &stored, true), year);
        stored.extend(adopted(bare, &[bare, bare], &stored, false));
        assert_eq!(effective(bare, &stored, false), bare);
        assert_eq!(effective(year, &stored, false), year, "a longer time counts at once");
        assert!(adopted(bare, &[year, year], &stored, false).is_empty());
    }

    #[test]
    fn files_of_new_voters_shorten_retention_only_after_an_edit() {
        let [year, days, week] = [8760, 72, 168].map(|it| file(&format!("fileReservedTime={it}")));
        let mut stored = adopted(year, &[], &StoredSettings::new(), false);
        for new_voters in [true, false] {
            stored.extend(adopted(days, &[days], &stored, new_voters));
            assert_eq!(effective(days, &stored, false), year);
        }
        stored.extend(adopted(week, &[week], &stored, false));
        assert_eq!(effective(week, &stored, false), week);
    }
}
