//! All machines are lost, up to three times. One is restored from the archive, despite a power loss, a failing object
//! store and corrupt objects. Finally the others join it.
//!
//! Invariant: the restored log equals the latest history up to the chosen restore point, or the restore is rejected. In
//! that case `backup verify` must fail too.

use std::sync::atomic::AtomicU64;

use raftmq_maintenance::restore::{Planner, RestoreError, Target, restore};
use raftmq_maintenance::successor::Purpose;
use raftmq_protocol::code::response;
use raftmq_state_machine::host::Host as _;
use raftmq_state_machine::state::payload;
use tokio::time::{Instant, sleep};

use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL, STEP_LIMIT};
use crate::cluster::PeerConfig;
use crate::features::Feature;
use crate::object_store::{Health, flipped};
use crate::workload::{PINNED_TOPIC, message};

const GOES_BACK: &str = "a consumer that ran through a restore goes back to its committed offset";
const CONSUMERS: &str = "witnesses";

impl Epilogue<'_> {
    pub(super) async fn restore(&mut self) -> Option<()> {
        let all = self.all();
        self.commit_first_offset().await?;
        let mut number = self.lose_and_restore(self.acknowledges(&all).await?).await?;
        self.judge_consumer().await?;
        for _ in 0..self.dice.below(3) {
            self.operate_restored(number).await?;
            number = self.lose_and_restore(number).await?;
        }
        let listing = PeerConfig { peers: all.clone(), joins: true };
        all.iter()
            .filter(|other| **other != number)
            .for_each(|other| self.cluster.rewrite_file(*other, &listing));
        self.start(&all);
        Some(())
    }

    pub(super) async fn commit_first_offset(&self) -> Option<()> {
        self.operate(async |clients| clients.commit(CONSUMERS, (GROUP, PINNED_TOPIC, 0), 0).await)
            .await?;
        Some(())
    }

    /// Pulls beyond the committed offset, like a consumer that kept running, and checks that the broker moves it back.
    pub(super) async fn judge_consumer(&self) -> Option<()> {
        let pull = message::pull(CONSUMERS, PINNED_TOPIC, 0, 1);
        let codes = [response::PULL_OFFSET_MOVED, response::PULL_NOT_FOUND];
        let answer = self
            .operate(async move |clients| clients.retry_request(GROUP, pull, &codes).await)
            .await?;
        let told = (answer.code, answer.ext_fields.get("nextBeginOffset"));
        if told != (response::PULL_OFFSET_MOVED, Some("0")) {
            self.world.findings.report(GOES_BACK, format!("its pull gets {told:?}"));
        }
        Some(())
    }

    /// Wipes all machines and restores one. Returns that machine once it serves.
    async fn lose_and_restore(&mut self, member: usize) -> Option<usize> {
        if self.world.parameters.has(Feature::Pruning) {
            self.cluster.prune(GROUP, i64::MAX).await;
        }
        let (index, run) = self.archived_index(member).await?;
        self.wipe(&self.all());
        sleep(QUIET).await;
        self.use_older_files(&self.all());
        let count = self.cluster.members.len();
        let number = self.dice.below(count);
        // An earlier restore that never writes a run, because its member is started too late.
        let earlier = self.dice.one_in(3).then_some((number + 1) % count);
        if let Some(earlier) = earlier {
            self.restore_up_to(earlier, index, &run).await?;
        }
        let despite_damage =
            if self.dice.one_in(2) { self.restore_damaged(number, &run).await? } else { None };
        let last = match despite_damage {
            Some(last) => last,
            None => self.restore_up_to(number, index, &run).await?,
        };
        if last < index {
            return self.fail(&format!("entry {index} is not restored, only {last}"));
        }
        self.truncate_after(last);
        let restored = Machines::from([number]);
        self.start_empty_members_first(
            &(&self.all() - &restored.iter().copied().chain(earlier).collect()),
        )
        .await?;
        self.start(&restored);
        self.acknowledges(&restored).await?;
        sleep(QUIET).await;
        if let Some(earlier) = earlier {
            self.is_fenced_at_start(earlier).await?;
        }
        Some(number)
    }

    /// Restores up to an entry's index, its timestamp, or the end of the archive. Returns the last restored index.
    async fn restore_up_to(&mut self, number: usize, index: u64, run: &str) -> Option<u64> {
        let has_right_clocks = !self.world.parameters.has_wrong_clocks();
        let mut targets = vec![(Target::Last, None), (Target::Index(index), Some(index))];
        targets.extend(
            self.time_of(index)
                .filter(|_| has_right_clocks)
                .map(|(ms, last)| (Target::Time(ms), Some(last))),
        );
        let (target, expected) = self.dice.pick(&targets);
        let mut outcome = self.restore_through_faults(number, target, None, Purpose::Replace).await;
        // The restore may require `--run`: an abandoned history may have another entry at that index, skewed clocks let
        // histories overlap, and the store may have corrupted the tail of a discontinued archive run.
        let runs = self.cluster.archive(GROUP).survey().await.expect("the store is well");
        let is_spoiled =
            !runs.unreadable.is_empty() || runs.heads.iter().any(|head| head.flaw.is_some());
        let may_ask = matches!(target, Target::Index(_)) || !has_right_clocks || is_spoiled;
        if may_ask && outcome.as_ref().is_err_and(|error| error.to_string().contains("--run")) {
            outcome =
                self.restore_through_faults(number, target, Some(run), Purpose::Replace).await;
        }
        match outcome {
            Ok(last) if expected.is_none_or(|it| it == last) => Some(last),
            other => self.fail(&format!("{target:?} gives {other:?}, not {expected:?}")),
        }
    }

    /// Returns an entry's store timestamp, and the last index before the timestamp increases.
    fn time_of(&self, index: u64) -> Option<(i64, u64)> {
        let seen = self.inspector.seen();
        let entries = seen.groups[GROUP].equal_logs.entries().iter().skip(index as usize - 1);
        let mut times = entries.map(|it| {
            (it.index.0, payload::parse(&it.payload).ok().map(|it| it.batch.store_timestamp_ms))
        });
        let time_ms = times.next()?.1?;
        times.find(|(_, later)| *later > Some(time_ms)).map(|(index, _)| (time_ms, index - 1))
    }

    /// Restores to the end while objects of the last archive run are missing or corrupt, and then puts them back.
    /// Returns the last restored index, unless the restore was rejected.
    async fn restore_damaged(&mut self, number: usize, run: &str) -> Option<Option<u64>> {
        let objects = &self.cluster.object_store.objects.0;
        let whole = objects.lock().clone();
        let folder = self.dice.pick(&["tail", "tail", "blocks", "points", "snapshots", "floor"]);
        let mut hit = Vec::from_iter(
            whole.iter().filter(|(name, _)| name.contains(&format!("{run}/{folder}"))),
        );
        let is_lost = self.dice.one_in(2);
        // Lose the whole tail, because losing only its newest chunk is indistinguishable from a shorter tail.
        if !(hit.is_empty() || (is_lost && folder == "tail")) {
            hit = vec![self.dice.pick(&hit)];
        }
        for (name, object) in hit {
            self.world
                .trace
                .tell(format_args!("{name} is {}", if is_lost { "lost" } else { "damaged" }));
            match is_lost {
                true => objects.lock().remove(name),
                false => objects.lock().insert(name.clone(), flipped(object, &mut self.dice)),
            };
        }
        let outcome =
            self.restore_through_faults(number, Target::Last, None, Purpose::Replace).await;
        if outcome.is_err() && self.is_verified().await.is_ok_and(|it| it) {
            return self.fail(&format!("verify passes what restore refuses: {outcome:?}"));
        }
        *objects.lock() = whole;
        Some(outcome.ok())
    }

    /// Whether `backup verify` exits with 0.
    async fn is_verified(&self) -> Result<bool, RestoreError> {
        let member = &self.cluster.members[0];
        let config = member.config(GROUP);
        let planner =
            Planner::new(member.machine.system_disk.clone(), &config, &self.cluster.archive(GROUP))
                .await?;
        let mut is_sound =
            planner.runs.unreadable.is_empty() && planner.verify_choice().await.is_ok();
        for head in &planner.runs.heads {
            is_sound = is_sound && planner.verify(head, &AtomicU64::new(0)).await?.is_sound();
        }
        Ok(is_sound)
    }

    /// Waits until an entry at or after the current commit index can be restored. The leader may first have to
    /// re-upload lost objects. Returns the entry's index and its archive run.
    pub(super) async fn archived_index(&self, member: usize) -> Option<(u64, String)> {
        let (history, began) = (self.history_on(member)?.history, Instant::now());
        let member = &self.cluster.members[member];
        let (config, archive) = (member.config(GROUP), self.cluster.archive(GROUP));
        let limit = if self.cluster.object_store.spoiled.lock().is_empty() {
            STEP_LIMIT
        } else {
            CHANGE_LIMIT
        };
        let run_with = async |index| {
            let planner =
                Planner::new(member.machine.system_disk.clone(), &config, &archive).await?;
            let own = planner.runs.heads.iter().filter(|head| head.history.id == history.id);
            let run = own.max_by_key(|head| head.last().index).map_or("", |head| head.run.name());
            let plan = planner.plan(Target::Index(index), Some(run)).await?;
            plan.head.flaw.clone().map_or(Ok(()), Err)?;
            let mut walk = plan.head.walk(plan.start(), None);
            while walk.next().await?.map(|(_, block)| block).transpose()?.is_some() {}
            Ok::<_, RestoreError>(run.to_owned())
        };
        loop {
            self.inspector.seen().look(self.cluster, &self.world.findings);
            let index = self.inspector.seen().groups[GROUP].equal_logs.committed();
            sleep(QUIET + RETRY_INTERVAL).await;
            match run_with(index).await {
                Ok(run) => return Some((index, run)),
                Err(error) if began.elapsed() > limit => {
                    return self.fail(&error.to_string());
                }
                Err(_) => {}
            }
        }
    }

    /// Restores a machine, with a power loss or object store failures during the first attempt. Returns the last
    /// restored index.
    pub(super) async fn restore_through_faults(
        &mut self,
        number: usize,
        target: Target,
        run: Option<&str>,
        purpose: Purpose,
    ) -> Result<u64, RestoreError> {
        let (machine, config) =
            (&self.cluster.members[number].machine, self.cluster.members[number].config(GROUP));
        let planner =
            Planner::new(machine.boot().disk(), &config, &self.cluster.archive(GROUP)).await?;
        let plan = planner.plan(target, run).await?;
        let successor = plan.successor(purpose);
        let attempt =
            async || restore(&machine.boot(), &plan, &successor, &AtomicU64::new(0)).await;
        let health = &self.cluster.object_store.health;
        *health.lock() = self.dice.pick(&[Health::Well, Health::Flaky]);
        machine.disk.power_off_at_call(self.dice.between(1, 300));
        let mut outcome = attempt().await;
        machine.disk.keep_power();
        *health.lock() = Health::Well;
        // Disk jobs queued by the attempt must not outlive its process.
        sleep(RETRY_INTERVAL).await;
        machine.lose_power();
        if outcome.is_err() {
            outcome = attempt().await;
        }
        // The first attempt failed at its very end. The operator wipes the disk, as the error message instructs.
        if outcome.as_ref().is_err_and(|error| error.to_string().contains("not empty")) {
            machine.lose_disk();
            outcome = attempt().await;
        }
        sleep(RETRY_INTERVAL).await;
        machine.process_ended();
        let (history, last, run) = (outcome?, plan.cut.point_in_time().index, plan.head.run.name());
        if purpose == Purpose::Replace {
            self.cluster.archive(GROUP).set_successor(&history).await?;
        }
        self.world.trace.tell(format_args!(
            "n{number} is restored as {history} with entry {last} of run {run}"
        ));
        Ok(last)
    }
}
