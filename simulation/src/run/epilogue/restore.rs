//! All machines are lost. One is restored from the archive, through a loss of power, and the others join it.
//!
//! Invariant: the restored log is the group's, up to the chosen moment.

use std::sync::atomic::AtomicU64;

use raftmq_engine::host::Host as _;
use raftmq_protocol::code::response;
use raftmq_server::store::restore::{Planner, Purpose, RestoreError, Target, restore};
use tokio::time::{Instant, sleep};

use super::{ASK_AGAIN, Epilogue, GROUP, Machines, QUIET, STEP_LIMIT};
use crate::cluster::Listing;
use crate::features::Feature;
use crate::workload::{TESTIMONY, message};

const GOES_BACK: &str = "a consumer that ran through a restore goes back to its committed offset";
const CONSUMERS: &str = "witnesses";

impl Epilogue<'_> {
    pub(super) async fn restore(&mut self) -> Option<()> {
        let (all, number) = (self.all(), self.dice.below(self.cluster.members.len()));
        self.operate(async |clients| clients.commit(CONSUMERS, (GROUP, TESTIMONY, 0), 0).await)
            .await?;
        if self.world.parameters.has(Feature::Pruning) {
            self.cluster.prune(GROUP, i64::MAX).await;
        }
        let moment = self.archived_moment().await?;
        let target = self.dice.pick(&[Target::Index(moment), Target::Last]);
        self.wipe(&all);
        sleep(QUIET).await;
        let last = match self.restore_twice(number, target).await {
            Ok(last) if last >= moment => last,
            other => return self.fail(&format!("entry {moment} is not restored: {other:?}")),
        };
        self.world.trace.tell(format_args!("n{number} is restored with entry {last}"));
        self.give_up_behind(last);
        let restored = Machines::from([number]);
        self.start(&restored);
        self.acknowledges(&restored).await?;
        sleep(QUIET).await;
        let pull = message::pull(CONSUMERS, TESTIMONY, 0, 1);
        let codes = [response::PULL_OFFSET_MOVED, response::PULL_NOT_FOUND];
        let answer =
            self.operate(async move |clients| clients.insist(GROUP, pull, &codes).await).await?;
        let told = (answer.code, answer.ext_fields.get("nextBeginOffset"));
        if told != (response::PULL_OFFSET_MOVED, Some("0")) {
            self.world.findings.report(GOES_BACK, format!("its pull gets {told:?}"));
        }
        let listing = Listing { peers: all.clone(), joins: true };
        (&all - &restored).iter().for_each(|other| self.cluster.rewrite_file(*other, &listing));
        self.start(&all);
        Some(())
    }

    /// Waits until the archive has an entry that is committed now or later, and returns its index.
    async fn archived_moment(&self) -> Option<u64> {
        let (archive, began) = (self.cluster.archive(GROUP), Instant::now());
        loop {
            self.inspector.seen().look(self.cluster, &self.world.findings);
            let moment = self.inspector.seen().groups[GROUP].equal_logs.committed();
            sleep(QUIET + ASK_AGAIN).await;
            match archive.survey().await.ok()?.choose(Target::Index(moment), None) {
                Ok(_) => return Some(moment),
                Err(error) if began.elapsed() > STEP_LIMIT => return self.fail(&error.to_string()),
                Err(_) => {}
            }
        }
    }

    /// Power goes at some call of the first attempt. Returns the last entry that was restored.
    async fn restore_twice(&mut self, number: usize, target: Target) -> Result<u64, RestoreError> {
        let (machine, config) =
            (&self.cluster.members[number].machine, self.cluster.members[number].config(GROUP));
        let planner =
            Planner::new(machine.boot().disk(), &config, &self.cluster.archive(GROUP)).await?;
        let plan = planner.plan(target, None).await?;
        let attempt =
            async || restore(&machine.boot(), &plan, Purpose::Replace, &AtomicU64::new(0)).await;
        machine.disk.power_off_at_call(self.dice.between(1, 300));
        let mut outcome = attempt().await;
        machine.disk.keep_power();
        // Work that the attempt has left to the disk ends with its process.
        sleep(ASK_AGAIN).await;
        machine.lose_power();
        if outcome.is_err() {
            outcome = attempt().await;
        }
        // The first attempt has failed at its very end, and the operator does as the refusal says.
        if outcome.as_ref().is_err_and(|error| error.to_string().contains("not empty")) {
            machine.lose_disk();
            outcome = attempt().await;
        }
        sleep(ASK_AGAIN).await;
        machine.process_ended();
        outcome.map(|_| plan.cut.moment().index)
    }
}
