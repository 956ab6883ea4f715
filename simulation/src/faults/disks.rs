//! Disk faults: slow, stalled, full, failing, or mounted in the wrong machine. Also file descriptor exhaustion.
//!
//! Invariant: every fault is survivable. A member may exit only with the code that matches the disk failure, and no
//! acknowledged message is lost.

use raft_log::Fatal;

use super::Kind;
use super::nemesis::Nemesis;
use crate::dice::Dice;
use crate::machine::DiskSpeed;

/// The exit code of a process that ends for a reason other than its log.
const OTHER_CODE: i32 = 1;

impl Nemesis {
    pub(super) async fn disk_fails(&mut self, kind: Kind, dice: &mut Dice, long_ms: u64) {
        match kind {
            Kind::SlowDisk | Kind::StalledDisk => self.hinder(kind, dice, long_ms).await,
            Kind::FullDisk => self.fill(dice, long_ms).await,
            Kind::ShortOfFiles => self.exhaust_descriptors(dice, long_ms).await,
            Kind::NoSpace => self.no_space(dice, long_ms).await,
            Kind::PowerWhileStalled => self.power_while_stalled(dice, long_ms).await,
            Kind::ForeignDisk => {
                let (victim, other) = self.two(dice);
                let mixes_groups = self.cluster.groups() > 1 && long_ms.is_multiple_of(2);
                let other = if mixes_groups { victim } else { other };
                self.cluster.start_with_disk_of(victim, other).await;
                self.cluster.start_again(victim);
            }
            _ => self.fail_once(kind, dice, long_ms).await,
        }
    }

    async fn hinder(&mut self, kind: Kind, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let member = &self.cluster.members[victim];
        let slow_us = dice.pick(&[20_000, 100_000, 500_000]);
        let (name, pacemaker) = (member.machine.name.clone(), member.machine.pace.clone());
        if kind == Kind::SlowDisk {
            self.cluster.trace.tell(format_args!("{name}'s disk takes up to {slow_us} us"));
            pacemaker.set(|pace| *pace = DiskSpeed { most_us: slow_us, ..pace.clone() });
        } else {
            self.cluster.trace.tell(format_args!("{name}'s disk stalls"));
            pacemaker.set(|pace| pace.stalled = true);
        }
        self.wait_ms(long_ms).await;
        self.cluster.trace.tell(format_args!("{name}'s disk is as before"));
        let pace = self.parameters.disk.clone();
        pacemaker.set(|now| *now = pace);
    }

    async fn fill(&mut self, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let (cluster, used_percent) = (self.cluster.clone(), dice.pick(&[80, 87, 87, 95]) as u8);
        // Another program fills one disk, or the log has outgrown most.
        let count = if long_ms.is_multiple_of(3) { 1 } else { cluster.members.len() / 2 + 1 };
        let machines = Vec::from_iter(
            (victim..victim + count).map(|at| &cluster.members[at % cluster.members.len()].machine),
        );
        for machine in &machines {
            cluster.trace.tell(format_args!("{}'s disk is {used_percent} % full", machine.name));
            machine.fill(used_percent);
        }
        self.wait_ms(long_ms).await;
        machines.iter().for_each(|machine| machine.fill(self.parameters.used_percent()));
    }

    async fn no_space(&mut self, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let room_bytes = dice.pick(&[0, 16 << 10, 128 << 10, 512 << 10]);
        let cluster = self.cluster.clone();
        let member = &cluster.members[victim];
        let name = &member.machine.name;
        cluster.trace.tell(format_args!("{name}'s disk has room for {room_bytes} bytes more"));
        member.expect_exit_codes(&[Fatal::DiskFull.exit_code(), OTHER_CODE]);
        member.machine.limit_free_space(Some(room_bytes));
        self.wait_ms(long_ms).await;
        cluster.trace.tell(format_args!("{name}'s disk has room again"));
        member.machine.limit_free_space(None);
    }

    /// Simulates file descriptor exhaustion. The process rejects new client and peer connections, and file creation
    /// blocks. Opening other files succeeds after a few retries.
    async fn exhaust_descriptors(&mut self, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let cluster = self.cluster.clone();
        let member = &cluster.members[victim];
        let name = &member.machine.name;
        cluster.trace.tell(format_args!("{name} has no more files to open"));
        raftmq_base::open_files::set_short(member.node, true);
        member.machine.pace.set(|pace| pace.short = true);
        let attempts = dice.between(1, 6) as u32;
        if dice.one_in(3) {
            // Restart, because most files are opened at startup.
            cluster.kill(victim);
            member.machine.disk.refuse_opens(attempts);
            cluster.start_again(victim);
        }
        member.machine.disk.refuse_opens(attempts);
        // Existing connections may last for ever, but new ones are refused. So the fault also cuts a
        // connection, which then has to be opened again.
        if dice.one_in(2) {
            let other = self.two(dice).1;
            cluster.network.cut(member.node, self.node(other));
            self.wait_ms(dice.between(10, 1_000)).await;
            cluster.network.heal();
        }
        self.wait_ms(long_ms).await;
        cluster.trace.tell(format_args!("{name} has files again"));
        raftmq_base::open_files::set_short(member.node, false);
        member.machine.pace.set(|pace| pace.short = false);
        member.machine.disk.refuse_opens(0);
    }

    async fn power_while_stalled(&mut self, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let cluster = self.cluster.clone();
        let member = &cluster.members[victim];
        let name = &member.machine.name;
        cluster.trace.tell(format_args!("{name}'s disk stalls"));
        member.machine.pace.set(|pace| pace.stalled = true);
        self.wait_ms(dice.between(20, 600)).await;
        // Another machine may have lost power since the fault began.
        if cluster.may_lose_power() {
            cluster.lose_power(victim);
        }
        member.machine.pace.set(|pace| pace.stalled = false);
        self.wait_ms(long_ms / 2).await;
        cluster.start_again(victim);
    }

    /// Fails one disk call. The process exits and is restarted.
    async fn fail_once(&mut self, kind: Kind, dice: &mut Dice, long_ms: u64) {
        let victim = self.leader_or_any(dice);
        let cluster = self.cluster.clone();
        let member = &cluster.members[victim];
        let name = &member.machine.name;
        // A durable write that fails counts as a failed sync.
        let codes = [Fatal::FsyncFailed, Fatal::DiskFailed].map(Fatal::exit_code);
        member.expect_exit_codes(&codes);
        member.expect_exit_codes(&[OTHER_CODE]);
        if kind == Kind::SyncError {
            let nth = dice.between(1, 30);
            cluster.trace.tell(format_args!("sync {nth} of {name}'s disk will fail"));
            member.machine.disk.fail_sync(nth);
        } else {
            cluster.trace.tell(format_args!("the next write to {name}'s disk will fail"));
            member.machine.disk.fail_next_write();
        }
        self.wait_ms(long_ms).await;
        member.machine.disk.forget_failures();
    }
}
