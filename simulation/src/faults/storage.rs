//! Archive failures, key rotation and lost log directories, concurrent with the other faults.
//!
//! The simulated operator follows the manual, except that a stale key file may reappear for a while.

use raft_log::Disk as _;
use raftmq_archive::Archive;
use raftmq_maintenance::MemberOptions as _;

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

    /// Returns the cutoff time for the operator's archive pruning. In half of the runs with `Turnover` it equals the
    /// leader's cutoff.
    pub fn prunes_before_ms(&self) -> i64 {
        let parameters = &self.parameters;
        match parameters.has(Feature::Turnover) && Dice::of(parameters.seed, "pruning").one_in(2) {
            true => raftmq_base::clock::now_ms() - ARCHIVED_HOURS * HOUR_MS as i64,
            false => i64::MAX,
        }
    }

    /// Prunes the restore points before `before_ms` from a group's archive. Pruning may fail at any object store call.
    pub async fn prune(&self, group: usize, before_ms: i64) {
        let pruned = self.archive(group).prune(before_ms).await;
        if pruned.is_ok_and(|runs| runs.iter().any(|run| run.segments > 0)) {
            self.trace.tell(format_args!("the archive of group {group} is pruned"));
        }
    }

    /// Like [`Cluster::lose_disk`], but for one of a member's additional disks. The operator declares it replaced.
    pub(super) fn lose_directory(&self, number: usize, group: usize, dice: &mut Dice) -> bool {
        let (member, config) = (&self.members[number], self.members[number].config(group));
        let (machine, directories) = (&member.machine, config.directories());
        let dir = dice.pick(&segments::further(&directories.first));
        if !self.members.iter().all(|member| member.machine.has_all_data())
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

    fn holds_everywhere(&self, holds: impl Fn(&Member, usize) -> bool) -> bool {
        self.members.iter().all(|member| (0..self.groups()).all(|group| holds(member, group)))
    }

    /// Returns whether every group has recorded its archive's location. Until then, an empty directory is treated as a
    /// new archive.
    fn knows_archive(&self) -> bool {
        let knows = |member: &Member, group| {
            member.live(group).is_some_and(|live| {
                live.view.with_state(|it| it.settings().contains_key("archiveSeenAt"))
            })
        };
        (0..self.groups()).all(|group| self.members.iter().any(|member| knows(member, group)))
    }
}

impl Member {
    /// Returns the wrapped former master keys on the member's disk.
    pub fn former_keys(&self, group: usize) -> Vec<u8> {
        self.machine
            .disk
            .durable(&self.log_dirs[group].join("former-keys"), 0..u64::MAX, <[u8]>::to_vec)
            .unwrap_or_default()
    }

    /// Returns whether `key` is the member's active key and the replaced keys are stored. `raftmq key retire` waits for
    /// this condition.
    pub fn has_changed_to(&self, group: usize, key: u64) -> bool {
        let Some(live) = self.live(group) else { return false };
        if live.view.with_state(|state| state.seal()).map(|it| it.key) != Some(keys::id(key)) {
            return false;
        }
        let (all, stored) = (keys::ring(1..=key), keys::opened_by(key, &self.former_keys(group)));
        live.view.with_state(|state| state.order_keys(&all));
        keys::opened_by(key, &all.wrapped()).iter().all(|replaced| stored.contains(replaced))
    }
}

impl Nemesis {
    /// Injects intermittent object store failures and prunes the archive until stopped.
    pub(super) async fn inject_archive_faults(mut self) {
        let mut dice = Dice::of(self.parameters.seed, "archive");
        while self.parameters.has(Feature::Archive) && !self.is_stopped() {
            let mut healths = vec![Health::Well, Health::Flaky, Health::Flaky, Health::Down];
            if self.parameters.has(Feature::LostObjects) {
                healths.extend([Health::Lossy; 2]);
                healths.extend(self.cluster.knows_archive().then_some(Health::Unmounted));
            }
            let health = dice.pick(&healths);
            self.cluster.trace.tell(format_args!("the object store is {health:?}"));
            *self.cluster.object_store.health.lock() = health;
            self.wait_ms(dice.between(500, 6_000)).await;
            if self.parameters.has(Feature::Pruning) && dice.one_in(2) {
                let before_ms = self.cluster.prunes_before_ms();
                self.cluster.prune(self.any_group(&mut dice), before_ms).await;
            }
        }
    }

    /// Rotates the master key a few times. On return, all machines have the same key file.
    pub(super) async fn change_keys(mut self) {
        let (cluster, mut oldest) = (self.cluster.clone(), 1);
        let mut dice = Dice::of(self.parameters.seed, "keys");
        for key in (2..LAST_KEY).filter(|_| cluster.parameters.has(Feature::KeyChange)) {
            self.wait_ms(dice.between(500, 8_000)).await;
            let first = self.leader_or_any(&mut dice);
            for member in cluster.members.iter().cycle().skip(first).take(cluster.members.len()) {
                cluster.trace.tell(format_args!("{} gets key {key}", member.machine.name));
                member.machine.write_keys(oldest..=key);
                // No delay if the membership changes: a leader checks only its members' keys, but any machine may join.
                if !self.parameters.changes_members() {
                    self.wait_ms(dice.between(0, 2_000)).await;
                }
            }
            while !cluster.holds_everywhere(|member, group| member.has_changed_to(group, key)) {
                if self.is_stopped() {
                    return;
                }
                self.wait_ms(200).await;
            }
            let has_replaced = |it: &Member, group| {
                keys::opened_by(key, &it.former_keys(group)).contains(&(key - 1))
            };
            if dice.one_in(2) && cluster.holds_everywhere(has_replaced) {
                let machine = &cluster.members[self.leader_or_any(&mut dice)].machine;
                cluster
                    .trace
                    .tell(format_args!("{}'s file begins with the retired key", machine.name));
                machine.write_keys((oldest..=key).chain([key - 1]));
                self.wait_ms(3_000).await;
                machine.write_keys(oldest..=key);
            }
            // A rolled-back disk needs the key that was active when it was copied.
            if !self.parameters.faults.contains(&Kind::OlderCopy) {
                cluster.trace.tell(format_args!("the files keep only key {key}"));
                cluster.members.iter().for_each(|member| member.machine.write_keys(key..=key));
                oldest = key;
            }
        }
    }
}
