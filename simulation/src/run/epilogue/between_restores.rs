//! Operator actions on a restored single-member group, before the group is lost again.

use std::time::Duration;

use madsim::net::NetSim;
use raft_log::{HistoryFile, HistoryRecord, HistoryState};
use raftmq_maintenance::restore::Target;
use raftmq_maintenance::successor::Purpose;
use tokio::time::{Instant, sleep};

use super::{Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL, STEP_LIMIT};
use crate::features::Feature;
use crate::machine::keys::LAST_KEY;

const ONLY_READS: &str = "a rehearsal only reads the archive";
/// How long the member of a restore rehearsal serves.
const REHEARSAL: Duration = Duration::from_secs(2);

impl Epilogue<'_> {
    /// Rotates the key, forces a recovery, and rehearses a restore on another machine, each with some probability.
    pub(super) async fn operate_restored(&mut self, number: usize) -> Option<()> {
        let alone = Machines::from([number]);
        if self.world.parameters.has(Feature::KeyChange) && self.dice.one_in(2) {
            self.world.trace.tell(format_args!("the key is replaced"));
            let members = &self.cluster.members;
            members.iter().for_each(|member| member.machine.write_keys(1..=LAST_KEY));
            self.until("the key does not change", || {
                members[number].has_changed_to(GROUP, LAST_KEY)
            })
            .await?;
            members.iter().for_each(|member| member.machine.write_keys(LAST_KEY..=LAST_KEY));
        }
        if self.dice.one_in(3) {
            self.kill(&alone);
            sleep(QUIET).await;
            self.force(&alone).await?;
            self.start(&alone);
            self.acknowledges(&alone).await?;
        }
        if self.dice.one_in(2) {
            self.rehearse(number).await?;
        }
        Some(())
    }

    /// Rehearses a restore. The rehearsal's member first serves in isolation, and then reaches the real name server.
    async fn rehearse(&mut self, real: usize) -> Option<()> {
        let number = (real + 1) % self.cluster.members.len();
        let (machines, node) = (Machines::from([number]), self.cluster.members[number].node);
        let (_, run) = self.archived_index(real).await?;
        if let Err(error) =
            self.restore_through_faults(number, Target::Last, Some(&run), Purpose::Rehearse).await
        {
            return self.fail(&format!("the rehearsal is not restored: {error}"));
        }
        let history = self.history_on(number)?.history.to_string();
        self.set_strangers(&machines);
        self.cut_off(&machines, true);
        NetSim::current().clog_link(self.client.id(), node);
        self.start(&machines);
        self.until("the rehearsal does not serve", || self.leader(&machines).is_some()).await?;
        sleep(REHEARSAL).await;
        if let Some(name) =
            self.cluster.object_store.names.lock().iter().find(|name| name.contains(&history))
        {
            self.world.findings.report(ONLY_READS, format!("it has written {name}"));
        }
        self.kill(&machines);
        self.heal();
        sleep(RETRY_INTERVAL).await;
        self.is_fenced_at_start(number).await?;
        NetSim::current().unclog_link(self.client.id(), node);
        self.acknowledges(&Machines::from([real])).await.map(drop)
    }

    /// Starts a machine whose history has been replaced, and empties its disk once it is fenced.
    pub(super) async fn is_fenced_at_start(&self, number: usize) -> Option<()> {
        let machines = Machines::from([number]);
        self.set_strangers(&machines);
        self.start(&machines);
        let is_fenced =
            || self.history_on(number).is_some_and(|it| it.state == HistoryState::Fenced);
        self.until("a replaced history is not fenced", is_fenced).await?;
        self.wipe(&machines);
        Some(())
    }

    pub(super) fn history_on(&self, number: usize) -> Option<HistoryRecord> {
        let member = &self.cluster.members[number];
        let record = HistoryFile::new(member.machine.disk.clone(), &member.log_dirs[GROUP]).load();
        record.ok().flatten().or_else(|| self.fail(&format!("n{number} has no history")))
    }

    pub(super) async fn until(&self, otherwise: &str, is_done: impl Fn() -> bool) -> Option<()> {
        self.within(STEP_LIMIT, otherwise, is_done).await
    }

    pub(super) async fn within(
        &self,
        limit: Duration,
        otherwise: &str,
        is_done: impl Fn() -> bool,
    ) -> Option<()> {
        let began = Instant::now();
        while !is_done() {
            if began.elapsed() > limit {
                return self.fail(otherwise);
            }
            sleep(RETRY_INTERVAL).await;
        }
        Some(())
    }
}
