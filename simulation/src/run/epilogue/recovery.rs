//! A majority of the machines is lost. The operator force-recovers the group from the most up-to-date surviving log.
//! Then the lost machines return with their old data. If a whole site is lost, the survivors are standbys.
//!
//! Invariant: the old members can always reach the survivor or the name server. Otherwise they could not learn of the
//! recovery.

use std::time::Duration;

use raftmq_maintenance::successor::{Purpose, Successor};
use raftmq_maintenance::survey::Survey;
use raftmq_maintenance::survivor::Survivor;
use tokio::time::sleep;

use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL};
use crate::clients;
use crate::dice::Dice;
use crate::faults::switch_request;
use crate::features::Feature;
use crate::invariants::has_route;
use crate::machine::TimedDisk;

/// How long the old members run alongside the recovered group.
const BESIDE: Duration = Duration::from_secs(6);
/// An upper bound on the disk calls of a recovery. Power is cut at a random one.
const RECOVERY_CALLS: u64 = 40;

impl Epilogue<'_> {
    pub(super) async fn recover(&mut self) -> Option<()> {
        let all = self.all();
        let are_standbys = self.world.parameters.has(Feature::LostSite);
        let survivors =
            self.dice.between(1, (all.len() as u64 - 1) / if are_standbys { 1 } else { 2 })
                as usize;
        let left = self.some(survivors);
        self.commit_first_offset().await?;
        sleep(QUIET).await;
        if are_standbys {
            if self.use_older_files(&(&all - &left)) {
                self.kill(&(&all - &left));
                self.start(&all);
            }
            if !self.change_by(switch_request, &all, &(&all - &left), CHANGE_LIMIT).await {
                return self.fail("the switch does not end");
            }
            self.acknowledges(&(&all - &left)).await?;
            sleep(QUIET).await;
        }
        if self.dice.one_in(2) {
            // Isolation makes the survivors lag, and leaves a former leader with entries that the group has
            // overwritten.
            self.cut_off(&left, false);
            sleep(Duration::from_millis(self.dice.between(50, 4_000))).await;
        }
        self.world.trace.tell(format_args!("all machines but {left:?} are lost"));
        self.kill(&(&all - &left));
        sleep(Duration::from_millis(self.dice.between(0, 2_000))).await;
        self.kill(&left);
        self.heal();
        sleep(QUIET).await;
        let is_fenced =
            !are_standbys && self.world.parameters.has(Feature::Drill) && self.dice.one_in(2);
        let drilled = Machines::from_iter((&all - &left).first().copied().filter(|_| is_fenced));
        if let Some(number) = drilled.first() {
            self.drill(*number, &left).await?;
        }
        self.use_older_files(&left);
        let survivor = self.force(&left).await?;
        let (new, old) = (Machines::from([survivor]), &all - &Machines::from([survivor]));
        let standbys = if are_standbys {
            self.covered_standbys(survivor, &left).await?
        } else {
            Machines::new()
        };
        let old = &old - &standbys;
        self.set_strangers(&old);
        self.start(&new);
        self.acknowledges(&new).await?;
        self.cluster.work.did(Feature::Recovery);
        let routed = has_route::comes(self.world.findings.clone(), GROUP, survivor);
        self.client.spawn(routed).await.ok()?;
        self.judge_consumer().await?;
        if are_standbys {
            self.start(&standbys);
            if !self.change_members(&new, &(&new | &standbys), CHANGE_LIMIT).await {
                return self.fail("the other standbys do not join with their logs");
            }
            self.cluster.work.did(Feature::LostSite);
        }

        match self.dice.below(3) {
            0 => self.cut_off(&old, false),
            1 => self.cluster.kill_name_server(),
            _ => {}
        }
        self.start(&(&old - &drilled));
        sleep(BESIDE).await;
        self.heal();
        self.judge()?;
        self.wipe(&old);
        self.start(&old);
        Some(())
    }

    /// Returns the other standbys whose logs have nothing that the recovered one lacks.
    async fn covered_standbys(&self, survivor: usize, left: &Machines) -> Option<Machines> {
        let (fork, mut covered) = (self.history_on(survivor)?.history.fork()?, Machines::new());
        for number in left.iter().copied().filter(|it| *it != survivor) {
            let standby = self.open(number)?;
            let is_settled =
                standby.members.is_standby(number as u64 + 1) && !standby.members.is_changing();
            covered.extend(
                (fork.parent != 0 && is_settled && standby.end().1.0 <= fork.index)
                    .then_some(number),
            );
            drop(standby);
            sleep(RETRY_INTERVAL).await;
            self.cluster.members[number].machine.process_ended();
        }
        Some(covered)
    }

    pub(super) fn open(&self, number: usize) -> Option<Survivor<TimedDisk>> {
        let member = &self.cluster.members[number];
        match Survivor::open(&member.machine.boot(), &member.config(GROUP)) {
            Ok(survivor) => Some(survivor),
            Err(error) => self.fail(&format!("n{number}'s log does not open: {error}")),
        }
    }

    /// Plans a recovery, with the check of `raftmq recover`. Nobody runs, so only a log in catch-up may be refused.
    pub(super) async fn plan(&self, survivor: &Survivor<TimedDisk>) -> Option<Successor> {
        let config = survivor.config.clone();
        let survey =
            self.client.spawn(async move { Survey::ask(&clients::remoting(), &config).await });
        let mut plan = match survivor.successor(Purpose::Replace, &[]) {
            Ok(plan) => plan,
            Err(error) => return self.fail(&error.to_string()),
        };
        plan.check(&survey.await.ok()?, 0);
        match plan.found.verdict(!survivor.is_whole()) {
            Ok(()) => Some(plan),
            Err(refusal) => self.fail(&format!("the recovery is refused: {refusal}")),
        }
    }

    /// Force-recovers the machine with the most up-to-date log, despite a power loss. Returns its number.
    pub(super) async fn force(&self, left: &Machines) -> Option<usize> {
        let opened =
            Option::<Vec<_>>::from_iter(left.iter().map(|it| Some((*it, self.open(*it)?))))?;
        let (number, survivor) = opened.into_iter().max_by_key(|(_, survivor)| survivor.end())?;
        let ((term, last), plan) = (survivor.end(), self.plan(&survivor).await?);
        let machine = &self.cluster.members[number].machine;
        let mut dice = Dice::of(self.world.parameters.seed, "interrupted recovery");
        machine.disk.power_off_at_call(dice.between(1, RECOVERY_CALLS));
        let mut outcome = survivor.recover(&plan).await;
        machine.disk.keep_power();
        sleep(RETRY_INTERVAL).await;
        machine.lose_power();
        // The operator may also have lost the command's output.
        if outcome.is_err() || dice.one_in(2) {
            let again = self.open(number)?;
            if again.end() != (term, last) {
                return self.fail(&format!(
                    "a repeated recovery ends at {:?}, not at {last}",
                    again.end()
                ));
            }
            let plan = self.plan(&again).await?;
            outcome = again.recover(&plan).await;
        }
        if let Err(error) = outcome {
            return self.fail(&format!("n{number} is not recovered: {error}"));
        }
        left.iter().for_each(|number| self.cluster.members[*number].machine.process_ended());
        self.world
            .trace
            .tell(format_args!("n{number} is recovered with entry {last} of term {term}"));
        self.set_strangers(&Machines::new());
        let held = self.inspector.seen().groups[GROUP].equal_logs.held_by(term, last);
        self.truncate_after(held);
        Some(number)
    }
}
