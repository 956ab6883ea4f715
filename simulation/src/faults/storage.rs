//! What happens to archive, keys and directories beside the other faults.
//!
//! Invariant: the operator does as the manual says.

use raft_log::Disk as _;
use raftmq_archive::Archive;
use raftmq_encryption::Keys;

use super::Kind;
use super::nemesis::Nemesis;
use crate::cluster::{ARCHIVED_HOURS, Cluster, Member};
use crate::dice::Dice;
use crate::features::{Feature, HOUR_MS};
use crate::machine::keys::{self, LAST_KEY};
use crate::machine::segments;
use crate::object_store::Health;

impl Cluster {
    /// The archive of a group.
    pub fn archive(&self, group: usize) -> Archive {
        let config = self.members[0].config(group);
        config.archive_at(&config.archive_location().expect("the run has an archive"))
    }

    /// The time before which the operator gives moments up. In half of the runs with turnover it is the leader's.
    pub fn prunes_before_ms(&self) -> i64 {
        let parameters = &self.parameters;
        match parameters.has(Feature::Turnover) && Dice::of(parameters.seed, "pruning").one_in(2) {
            true => raftmq_base::clock::now_ms() - ARCHIVED_HOURS * HOUR_MS as i64,
            false => i64::MAX,
        }
    }

    /// Gives up the moments of a group's archive before a time. That may end at any call.
    pub async fn prune(&self, group: usize, before_ms: i64) {
        let pruned = self.archive(group).prune(before_ms).await;
        if pruned.is_ok_and(|runs| runs.iter().any(|run| run.segments > 0)) {
            self.trace.tell(format_args!("the archive of group {group} is pruned"));
        }
    }

    /// As [`Cluster::lose_disk`], for one further disk of a member. The operator declares it replaced.
    pub(super) fn lose_directory(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        let (member, config) = (&self.members[number], self.members[number].config(group));
        let (machine, directories) = (&member.machine, config.directories());
        let dir = dice.pick(&segments::further(&directories.first));
        if !self.members.iter().all(|member| member.machine.remembers_all())
            || !directories.writable.contains(&dir)
        {
            return false;
        }
        self.kill(number);
        self.trace.tell(format_args!("{} has lost {}", machine.name, dir.display()));
        machine.forgot(group);
        let replace = || {
            let (disk, options) = (&machine.disk, config.log_options(&machine.boot()));
            disk.list(&dir).ok()?.iter().try_for_each(|name| disk.remove(&dir.join(name))).ok()?;
            disk.sync_dir(&dir).ok()?;
            directories.replace(disk, &options, std::slice::from_ref(&dir)).ok()
        };
        if replace().is_none() {
            self.trace.tell(format_args!("its other disks fail too, and are replaced"));
            machine.lose_disk();
        }
        true
    }

    /// Whether all members encrypt with a key and have stored the former ones. `doctor` has no finding then.
    fn has_changed_to(&self, key: u64) -> bool {
        let id = keys::ring(key..=key).current();
        let has_changed = |member: &Member, group: usize| {
            let seal = member.live(group).and_then(|live| live.view.with_state(|it| it.seal()));
            let former = member.log_dirs[group].join("former-keys");
            let bytes = member.machine.disk.durable(&former, 0..u64::MAX, <[u8]>::len);
            seal.map(|it| it.key) == id && bytes >= Some((key as usize - 1) * Keys::WRAP_BYTES)
        };
        self.members.iter().all(|member| (0..self.groups()).all(|group| has_changed(member, group)))
    }
}

impl Nemesis {
    /// Lets the object store fail now and then, and prunes the archive, until it is told to stop.
    pub(super) async fn trouble_archive(mut self) {
        let mut dice = Dice::of(self.parameters.seed, "archive");
        while self.parameters.has(Feature::Archive) && !self.is_stopped() {
            let health = dice.pick(&[Health::Well, Health::Flaky, Health::Flaky, Health::Down]);
            self.cluster.trace.tell(format_args!("the object store is {health:?}"));
            *self.cluster.object_store.health.lock() = health;
            self.wait_ms(dice.between(500, 6_000)).await;
            if self.parameters.has(Feature::Pruning) && dice.one_in(2) {
                let before_ms = self.cluster.prunes_before_ms();
                self.cluster.prune(self.any_group(&mut dice), before_ms).await;
            }
        }
    }

    /// Replaces the master key a few times. When this returns, all machines have the same file.
    pub(super) async fn change_keys(mut self) {
        let (cluster, mut oldest) = (self.cluster.clone(), 1);
        let mut dice = Dice::of(self.parameters.seed, "keys");
        for key in (2..=LAST_KEY).filter(|_| cluster.parameters.has(Feature::KeyChange)) {
            self.wait_ms(dice.between(500, 8_000)).await;
            let first = self.leader_or_any(&mut dice);
            for member in cluster.members.iter().cycle().skip(first).take(cluster.members.len()) {
                cluster.trace.tell(format_args!("{} gets key {key}", member.machine.name));
                member.machine.write_keys(oldest..=key);
                // A leader asks only the members, and any machine may become one.
                if !self.parameters.changes_members() {
                    self.wait_ms(dice.between(0, 2_000)).await;
                }
            }
            while !cluster.has_changed_to(key) {
                if self.is_stopped() {
                    return;
                }
                self.wait_ms(200).await;
            }
            // An older copy of a disk needs the key of its time.
            if !self.parameters.faults.contains(&Kind::OlderCopy) {
                cluster.trace.tell(format_args!("the files keep only key {key}"));
                cluster.members.iter().for_each(|member| member.machine.write_keys(key..=key));
                oldest = key;
            }
        }
    }
}
