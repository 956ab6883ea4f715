//! The groups that have registered here, with their history and members. They are kept on disk, so that members with
//! empty directories do not bootstrap a group again after everything has restarted, and so that a group that is down
//! still counts as part of its cluster.
//!
//! Invariant: the file is a cache. If it is missing, damaged or cannot be written, the name server still serves.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use raft_log::{Disk, DiskFile as _, History};
use raftmq_config::NamesrvConfig;
use raftmq_protocol::absent::AbsentGroup;
use serde::{Deserialize, Serialize};

use super::kv::store;

/// Maximum number of remembered groups. Any trusted client may register while no group has accounts.
const GROUPS_MAX: usize = 4_096;
/// Maximum length of a group's name, cluster, history or list of members.
const TEXT_BYTES_MAX: usize = 1_024;
const FILE_BYTES_MAX: u64 = 64 << 20;

/// What a group's members have registered last.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownGroup {
    /// As [`History::encode`] writes it.
    pub history: String,
    pub members_version: u64,
    /// The names of voters and standbys, separated by commas. Empty if an earlier release registered the group.
    pub members: String,
    #[serde(default)]
    pub standing: Standing,
}

/// A group's place in its cluster, when it was last in the routes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Standing {
    pub cluster: String,
    /// See [`AbsentGroup::is_closed`].
    pub is_closed: bool,
    /// See [`AbsentGroup::has_stopped`].
    pub has_stopped: bool,
    /// Whether it has stored accounts; `None` if it checks none, or is of an earlier release.
    pub has_accounts: Option<bool>,
}

/// The known groups by broker name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownGroups {
    groups: BTreeMap<String, KnownGroup>,
    /// Whether the file is from a release that served every address. Those releases skip this field and omit it.
    #[serde(rename = "wasOpenToAll", default = "yes")]
    pub was_open_to_all: bool,
}

fn yes() -> bool {
    true
}

impl KnownGroups {
    /// Returns the file's path. It names the port, because name servers of one machine share their default directory.
    pub fn path(config: &NamesrvConfig) -> PathBuf {
        config.kv_config_path.with_extension(format!("groups-{}.json", config.listen_port))
    }

    pub fn load<D: Disk>(disk: &D, path: &Path) -> KnownGroups {
        inject_bug!(ForgetsGroups => return KnownGroups::default());
        read(disk, path).unwrap_or_else(|error| {
            tracing::warn!(file = %path.display(), %error, "the known groups are unreadable, and are learned again");
            KnownGroups::default()
        })
    }

    pub fn save<D: Disk>(&self, disk: &D, path: &Path) -> io::Result<()> {
        store(disk, path, &serde_json::to_vec_pretty(self)?)
    }

    pub fn get(&self, name: &str) -> Option<&KnownGroup> {
        self.groups.get(name)
    }

    /// Returns each group's name and history.
    pub fn histories(&self) -> impl Iterator<Item = (&String, History)> {
        self.groups.iter().filter_map(|(name, it)| Some((name, History::decode(&it.history)?)))
    }

    /// Records a registration, unless later members of its history are known. Returns whether anything has changed.
    pub fn note(&mut self, name: &str, group: KnownGroup) -> bool {
        let is_new = match self.groups.get(name) {
            Some(known) if known.history == group.history => {
                (known.members_version, !known.members.is_empty())
                    < (group.members_version, !group.members.is_empty())
            }
            Some(_) => true,
            None => self.groups.len() < GROUPS_MAX,
        };
        let fits =
            [name, &group.history, &group.members].iter().all(|it| it.len() <= TEXT_BYTES_MAX);
        if is_new && fits {
            let known = self.groups.entry(name.to_owned()).or_default();
            *known = KnownGroup { standing: std::mem::take(&mut known.standing), ..group };
        }
        is_new && fits
    }

    /// Changes the standing of a known group. Returns whether anything has changed.
    pub fn update(&mut self, name: &str, change: impl FnOnce(&mut Standing)) -> bool {
        let Some(known) = self.groups.get_mut(name) else { return false };
        let mut standing = known.standing.clone();
        change(&mut standing);
        standing.cluster.truncate(standing.cluster.floor_char_boundary(TEXT_BYTES_MAX));
        std::mem::replace(&mut known.standing, standing) != known.standing
    }

    /// Returns a function that says whether a group may decide who signs in. A new group would accept the first
    /// user's original secret and refuse all other users, so it may not while its cluster has accounts elsewhere.
    pub fn may_authenticate(&self) -> impl Fn(&str) -> bool {
        let clusters = self.clusters_with_accounts();
        move |name| {
            self.get(name).is_none_or(|KnownGroup { standing, .. }| {
                standing.has_accounts != Some(false) || !clusters.contains(&*standing.cluster)
            })
        }
    }

    /// Returns a group that checks accounts and is not decommissioned.
    pub fn checking_accounts(&self) -> Option<&str> {
        let checks = |it: &Standing| it.has_accounts.is_some() && !(it.is_closed && it.has_stopped);
        self.groups.iter().find(|(_, it)| checks(&it.standing)).map(|(name, _)| name.as_str())
    }

    /// Returns the clusters in which a group that is not decommissioned has accounts.
    pub fn clusters_with_accounts(&self) -> BTreeSet<&str> {
        let has_accounts =
            |it: &&Standing| it.has_accounts == Some(true) && !(it.is_closed && it.has_stopped);
        self.groups
            .values()
            .map(|it| &it.standing)
            .filter(has_accounts)
            .map(|it| &*it.cluster)
            .collect()
    }

    /// Returns the known groups for which `is_present` does not hold.
    pub fn absent(&self, is_present: impl Fn(&str) -> bool) -> impl Iterator<Item = AbsentGroup> {
        self.groups.iter().filter(move |(name, _)| !is_present(name)).map(|(name, it)| {
            AbsentGroup {
                broker_name: name.clone(),
                cluster: it.standing.cluster.clone(),
                is_closed: it.standing.is_closed,
                has_stopped: it.standing.has_stopped,
            }
        })
    }

    pub fn forget(&mut self, name: &str) -> Option<KnownGroup> {
        self.groups.remove(name)
    }
}

fn read<D: Disk>(disk: &D, path: &Path) -> io::Result<KnownGroups> {
    if !disk.exists(path)? {
        return Ok(KnownGroups::default());
    }
    let file = disk.open(path)?;
    let mut text = vec![0; file.len()?.min(FILE_BYTES_MAX) as usize];
    file.read_at(&mut text, 0)?;
    Ok(serde_json::from_slice(&text)?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raft_log::fault::{Loss, SimDisk};

    use super::*;

    const FILE: &str = "/namesrv/groups.json";

    fn group(id: u64, members_version: u64, members: &str) -> KnownGroup {
        KnownGroup {
            history: History::founded(id).encode(),
            members_version,
            members: members.to_owned(),
            ..KnownGroup::default()
        }
    }

    #[test]
    fn only_later_members_or_another_history_replace_a_known_group() {
        let mut known = KnownGroups::default();
        for (registered, is_taken) in [
            (group(1, 0, ""), true),
            (group(1, 0, "n0"), true),
            (group(1, 0, "n0"), false),
            (group(1, 2, "n0,n3"), true),
            (group(1, 1, "n0,n1"), false),
            (group(1, 0, ""), false),
            (group(2, 0, &"n".repeat(TEXT_BYTES_MAX + 1)), false),
            (group(2, 0, "n5"), true),
        ] {
            assert_eq!(known.note("a", registered.clone()), is_taken, "{registered:?}");
        }
        assert_eq!(known.get("a"), Some(&group(2, 0, "n5")));
    }

    #[test]
    fn a_power_loss_during_a_write_leaves_the_old_groups_or_the_new_ones() {
        let (mut old, mut new) = (KnownGroups::default(), KnownGroups::default());
        old.note("a", group(1, 0, "n0"));
        new.note("a", group(1, 1, "n0,n1"));
        for nth in 1.. {
            let disk = SimDisk::new();
            old.save(&disk, FILE.as_ref()).unwrap();
            disk.power_off_at_call(nth);
            let is_saved = new.save(&disk, FILE.as_ref()).is_ok();
            disk.keep_power();
            disk.restart(Loss::Torn(nth));
            let loaded = KnownGroups::load(&disk, FILE.as_ref());
            assert!(loaded == new || (loaded == old && !is_saved), "call {nth}");
            if is_saved {
                break;
            }
        }
    }

    #[test]
    fn a_damaged_file_counts_as_empty() {
        let disk = SimDisk::new();
        store(&disk, FILE.as_ref(), b"{\"groups\": [").unwrap();
        assert_eq!(KnownGroups::load(&disk, FILE.as_ref()), KnownGroups::default());
    }
}
