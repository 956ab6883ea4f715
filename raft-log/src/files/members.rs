//! Group membership, and the file that stores it after the first membership change.
//!
//! Invariant: the file holds only a membership that the group has committed. It is the same on all members that know
//! that membership.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::{self, sealed_text};

pub(crate) const TITLE: &str = "raftmq members, format 1";

/// Who belongs to a group, by Raft ids.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct GroupMembers {
    /// Zero for the initial membership. Each step of a membership change adds one.
    pub version: u64,
    /// Elections and commits need a majority of these members.
    pub voters: BTreeSet<u64>,
    /// The old voters during joint consensus, of which a majority is also required. Otherwise empty.
    pub outgoing: BTreeSet<u64>,
    /// The voters at the end of the change. Those that do not vote yet are learners.
    pub goal: BTreeSet<u64>,
    /// The members that follow without a vote at the end of the change. None of them is in `goal`.
    pub standbys: BTreeSet<u64>,
    /// The Raft addresses of the members, and of former members.
    pub addresses: BTreeMap<u64, String>,
}

impl GroupMembers {
    /// Creates the initial membership of a group.
    pub fn first(voters: BTreeSet<u64>, addresses: BTreeMap<u64, String>) -> GroupMembers {
        GroupMembers { goal: voters.clone(), voters, addresses, ..GroupMembers::default() }
    }

    /// Voters, learners and standbys.
    pub fn members(&self) -> BTreeSet<u64> {
        self.voters
            .iter()
            .chain(&self.outgoing)
            .chain(&self.goal)
            .chain(&self.standbys)
            .copied()
            .collect()
    }

    /// Whether this is a voter, a learner or a standby.
    pub fn is_member(&self, id: u64) -> bool {
        self.votes(id) || self.goal.contains(&id) || self.standbys.contains(&id)
    }

    /// Returns whether the member is a non-voting replica that is not being promoted.
    pub fn is_standby(&self, id: u64) -> bool {
        self.standbys.contains(&id) && !self.votes(id)
    }

    /// Whether the member counts for a majority.
    pub fn votes(&self, id: u64) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns whether `id` is a former member.
    pub fn has_removed(&self, id: u64) -> bool {
        self.version > 0 && !self.is_member(id) && self.addresses.contains_key(&id)
    }

    /// Whether the group is in joint consensus.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether a membership change is in progress.
    pub fn is_changing(&self) -> bool {
        self.is_joint() || self.goal != self.voters
    }

    /// The one or two sets of which a quorum needs a majority.
    pub fn electorates(&self) -> impl Iterator<Item = &BTreeSet<u64>> {
        std::iter::once(&self.voters).chain(self.is_joint().then_some(&self.outgoing))
    }

    /// Returns whether the members for which `counts` is true form a quorum.
    pub fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        self.electorates().all(|voters| GroupMembers::is_majority(voters, &counts))
    }

    /// Whether `counts` accepts more than half of a set of voters.
    pub fn is_majority(voters: &BTreeSet<u64>, counts: impl Fn(u64) -> bool) -> bool {
        voters.iter().filter(|id| counts(**id)).count() * 2 > voters.len()
    }

    /// Encodes the membership as text for the file, log entries and peers. Addresses must not contain whitespace.
    pub fn encode(&self) -> String {
        let list = |ids: &BTreeSet<u64>| Vec::from_iter(ids.iter().map(u64::to_string)).join(",");
        let [voters, outgoing, goal] = [&self.voters, &self.outgoing, &self.goal].map(list);
        let addresses = self.addresses.iter().map(|(id, address)| format!("{id}@{address}"));
        let (version, addresses) = (self.version, Vec::from_iter(addresses).join(" "));
        let mut lines = format!(
            "version={version}\nvoters={voters}\noutgoing={outgoing}\ngoal={goal}\naddresses={addresses}\n"
        );
        // Tools of earlier releases read only the fields above.
        if !self.standbys.is_empty() {
            lines += &format!("standbys={}\n", list(&self.standbys));
        }
        sealed_text::seal(TITLE, &lines)
    }

    /// Reads what [`GroupMembers::encode`] wrote. Any input is safe.
    pub fn decode(text: &[u8]) -> Option<GroupMembers> {
        let mut fields = sealed_text::open(TITLE, std::str::from_utf8(text).ok()?)?;
        let id = |text: &str| text.parse().ok().filter(|id: &u64| *id > 0);
        let version = fields.next("version")?.parse().ok()?;
        let mut list = |name| -> Option<BTreeSet<u64>> {
            fields.next(name)?.split_terminator(',').map(id).collect()
        };
        let (voters, outgoing, goal) = (list("voters")?, list("outgoing")?, list("goal")?);
        let address = |text: &str| {
            let (member, address) = text.split_once('@')?;
            Some((id(member)?, address.to_owned()))
        };
        let addresses =
            fields.next("addresses")?.split_whitespace().map(address).collect::<Option<_>>()?;
        let standbys = fields
            .next("standbys")
            .unwrap_or_default()
            .split_terminator(',')
            .map(id)
            .collect::<Option<_>>()?;
        let is_sound = !voters.is_empty() && !goal.is_empty() && goal.is_disjoint(&standbys);
        is_sound.then_some(GroupMembers { version, voters, outgoing, goal, standbys, addresses })
    }
}

/// The membership file in a log's directory. Its methods do blocking I/O, and the caller must have the log open.
#[derive(Clone)]
pub struct MembersFile<D: Disk> {
    disk: D,
    dir: PathBuf,
}

impl<D: Disk> MembersFile<D> {
    /// Returns a handle to the membership file in `dir`.
    pub fn new(disk: D, dir: &Path) -> Self {
        MembersFile { disk, dir: dir.to_owned() }
    }

    /// Returns the stored membership, or `None` if the initial membership has never changed.
    ///
    /// # Errors
    /// When the file is corrupt. Falling back to the initial membership could bootstrap a second group.
    pub fn read(&self) -> Result<Option<GroupMembers>, LogError> {
        let advice = "the list of members cannot be read; copy this file from the group's leader";
        files::load_sealed(&self.disk, &self.dir, files::MEMBERS, GroupMembers::decode, advice)
    }

    /// Replaces the membership; durable on return.
    ///
    /// # Errors
    /// When disk I/O fails. All errors are fatal, except `NoSpace`.
    pub fn write(&self, membership: &GroupMembers) -> Result<(), LogError> {
        files::store_sealed(&self.disk, &self.dir, files::MEMBERS, &membership.encode())
    }

    /// Returns whether [`MembersFile::require_proofs`] was called for this directory.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn requires_proofs(&self) -> Result<bool, LogError> {
        files::exists(&self.disk, &self.dir.join(files::PROOFS))
    }

    /// Records in an empty file that every member can prove the servers' secret; durable on return.
    ///
    /// # Errors
    /// When disk I/O fails. All errors are fatal, except `NoSpace`.
    pub fn require_proofs(&self) -> Result<(), LogError> {
        files::replace_with(&self.disk, &self.dir, &self.dir.join(files::PROOFS), &[]).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{Loss, SimDisk};

    fn joint() -> GroupMembers {
        let addresses = [(1, "a:1".to_owned()), (4, "[::1]:4".to_owned())].into();
        let first = GroupMembers::first([1, 2, 4].into(), addresses);
        GroupMembers { version: 2, outgoing: [1, 2, 3].into(), ..first }
    }

    #[test]
    fn the_members_file_has_a_stable_format_and_rejects_corruption() {
        let text = joint().encode();
        let lines = "raftmq members, format 1\nversion=2\nvoters=1,2,4\noutgoing=1,2,3\ngoal=1,2,4\n\
                     addresses=1@a:1 4@[::1]:4\ncrc32=";
        assert!(text.starts_with(lines), "{text}");
        assert_eq!(GroupMembers::decode(text.as_bytes()), Some(joint()));
        assert_eq!(GroupMembers::decode(text.replace("=2", "=3").as_bytes()), None);
        assert_eq!(GroupMembers::decode(GroupMembers::default().encode().as_bytes()), None);
    }

    #[test]
    fn standbys_round_trip_in_the_members_file_and_do_not_count_for_quorum() {
        let members = GroupMembers { standbys: [3, 5].into(), ..joint() };
        assert!(members.encode().contains("4@[::1]:4\nstandbys=3,5\ncrc32="));
        assert_eq!(GroupMembers::decode(members.encode().as_bytes()).as_ref(), Some(&members));
        assert!(members.is_standby(5) && !members.is_standby(3), "an outgoing voter still votes");
        assert!(!members.is_quorum(|id| [1, 3, 5].contains(&id)));
        let both = GroupMembers { standbys: [4].into(), ..joint() };
        assert_eq!(GroupMembers::decode(both.encode().as_bytes()), None);
    }

    #[test]
    fn joint_consensus_needs_both_majorities() {
        let cases: [(&[u64], bool); 4] =
            [(&[1, 2], true), (&[1, 3, 4], true), (&[1, 3], false), (&[1, 4], false)];
        for (members, expected) in cases {
            assert_eq!(joint().is_quorum(|id| members.contains(&id)), expected, "{members:?}");
        }
    }

    #[test]
    fn the_members_file_is_updated_atomically_under_power_loss() {
        let (old, new) = (joint(), GroupMembers { version: 3, ..joint() });
        for call in 1.. {
            let (disk, dir) = (SimDisk::new(), Path::new("/log"));
            disk.create_dir_all(dir).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            let file = MembersFile::new(disk.clone(), dir);
            file.write(&old).unwrap();
            disk.power_off_at_call(call);
            let is_stored = file.write(&new).is_ok();
            disk.restart(Loss::All);
            let found = file.read().unwrap().unwrap();
            assert!(found == new || (found == old && !is_stored), "call {call}");
            if is_stored {
                break;
            }
        }
    }
}
