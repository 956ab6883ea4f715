//! A majority of the machines is lost. The operator force-recovers the group from the most up-to-date surviving log.
//! Then the lost machines return with their old data. If a whole site is lost, the survivors are standbys.
//!
//! Invariant: the old members can always reach the survivor or the name server. Otherwise they could not learn of the
//! recovery.

use std::time::Duration;

use raftmq_maintenance::survivor::Survivor;
use tokio::time::sleep;

use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL};
use crate::dice::Dice;
use crate::faults::switch_request;
use crate::features::Feature;
use crate::invariants::has_route;

/// How long the old members run alongside the recovered group.
const BESIDE: Duration = Duration::from_secs(6);
/// An upper bound on the disk calls of a standby's recovery. Power is cut at a random one.
const RECOVERY_CALLS: u64 = 40;

impl Epilogue<'_> {
    pub(super) async fn recover(&mut self) -> Option<()> {
        let all = self.all();
        let are_standbys = self.world.parameters.has(Feature::LostSite);
        let survivors =
            self.dice.between(1, (all.len() as u64 - 1) / if are_standbys { 1 } else { 2 })
                as usize;
        let left = self.some(survivors);
        if are_standbys {
            self.commit_first_offset().await?;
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
        let survivor = self.force(&left).await?;
        let (new, old) = (Machines::from([survivor]), &all - &Machines::from([survivor]));
        self.set_strangers(&old);
        self.start(&new);
        self.acknowledges(&new).await?;
        self.cluster.work.did(Feature::Recovery);
        if are_standbys {
            self.judge_consumer().await?;
            self.cluster.work.did(Feature::LostSite);
        }
        let routed = has_route::comes(self.world.findings.clone(), GROUP, survivor);
        self.client.spawn(routed).await.ok()?;
        match self.dice.below(3) {
            0 => self.cut_off(&old, false),
            1 => self.cluster.kill_name_server(),
            _ => {}
        }
        self.start(&old);
        sleep(BESIDE).await;
        self.heal();
        self.judge()?;
        self.wipe(&old);
        self.start(&old);
        Some(())
    }

    /// Force-recovers the machine with the most up-to-date log, and returns its number.
    pub(super) async fn force(&self, left: &Machines) -> Option<usize> {
        let mut opened = Vec::new();
        for number in left {
            let member = &self.cluster.members[*number];
            match Survivor::open(&member.machine.boot(), &member.config(GROUP)) {
                Ok(survivor) => opened.push((*number, survivor)),
                Err(error) => return self.fail(&format!("n{number}'s log does not open: {error}")),
            }
        }
        let (number, survivor) = opened.into_iter().max_by_key(|(_, survivor)| survivor.end())?;
        let (term, last) = survivor.end();
        let (member, is_interrupted) = (&self.cluster.members[number], survivor.has_standbys());
        if is_interrupted {
            let call = Dice::of(self.world.parameters.seed, "interrupted recovery")
                .between(1, RECOVERY_CALLS);
            member.machine.disk.power_off_at_call(call);
        }
        let mut outcome = survivor.recover().await;
        member.machine.disk.keep_power();
        if is_interrupted {
            sleep(RETRY_INTERVAL).await;
            member.machine.lose_power();
        }
        if is_interrupted && outcome.is_err() {
            outcome = match Survivor::open(&member.machine.boot(), &member.config(GROUP)) {
                Ok(again) if again.has_standbys() && again.end() != (term, last) => {
                    return self.fail(&format!(
                        "a repeated recovery ends at {:?}, not at {last}",
                        again.end()
                    ));
                }
                Ok(again) => again.recover().await,
                Err(error) => Err(error),
            };
        }
        if let Err(error) = outcome {
            return self.fail(&format!("n{number} is not recovered: {error}"));
        }
        left.iter().for_each(|number| self.cluster.members[*number].machine.process_ended());
        self.world
            .trace
            .tell(format_args!("n{number} is recovered with entry {last} of term {term}"));
        self.set_strangers(&Machines::new());
        // A log holds no committed entry of a term later than its last entry's.
        let held = self.inspector.seen().groups[GROUP]
            .equal_logs
            .entries()
            .partition_point(|entry| entry.index <= last && entry.term <= term);
        self.truncate_after(held as u64);
        Some(number)
    }
}
