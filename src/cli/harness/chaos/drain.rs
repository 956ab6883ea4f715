//! The drain: the load stops, and the application finishes its work. An audit is exact only if nothing is on its way.

use std::collections::BTreeMap;
use std::time::Duration;

use raftmq_client::{Admin, ClientError};
use tokio::time::sleep;

use super::Failure;
use super::backlog::Backlog;
use super::finding::{Finding, Kind};
use super::run::Run;

const POLL_PERIOD: Duration = Duration::from_millis(500);

impl Run<'_> {
    /// `has_backlog` says that a consumer is known to be stuck, so that waiting is of no use.
    pub(super) async fn drain(&mut self, has_backlog: bool) -> Result<(), Failure> {
        let (arguments, phases) = (self.arguments, &self.arguments.phases);
        if phases.controls_load() {
            self.stop_load().await?;
        }
        let is_judged =
            arguments.app_faults || arguments.check.is_some() || phases.drained.is_some();
        if has_backlog || self.application.is_none() || !is_judged {
            return Ok(());
        }
        if !phases.controls_load() {
            // What a restart makes the application send again must not be refused.
            self.until(|run| run.now() > run.calm_since + phases.quiet_time()).await?;
            self.tell("new sends are refused, so that the backlog reaches zero");
            self.traffic.lock().close(phases.quiet_time());
        }
        let mut obstacle = None;
        if let Some(command) = &phases.drained
            && !self.await_success(command, phases.drain_timeout()).await?
        {
            obstacle = Some("the command of --drained does not succeed");
        }
        match self.await_quiet().await?.or(obstacle) {
            None => self.tell("the application has drained"),
            Some(what) => self
                .verdict
                .remarks
                .push(Finding::new(Kind::NotDrained, format!("at the end {what}"))),
        }
        Ok(())
    }

    /// Waits until there is no backlog, no open transaction and no traffic. Returns what has not ended.
    async fn await_quiet(&mut self) -> Result<Option<&'static str>, Failure> {
        let (phases, began) = (&self.arguments.phases, self.now());
        let patience = phases.recovery_timeout() + self.traffic.lock().lease;
        let (mut least, mut moved_at) = (i64::MAX, began);
        loop {
            let asked_at = self.now();
            let open = self.beside(self.open_transactions()).await?.unwrap_or(i64::MAX);
            let backlog = self.beside(self.backlog()).await?;
            let left = backlog.map_or(i64::MAX, |it| it.behind(&it).values().sum());
            if left.saturating_add(open) < least {
                (least, moved_at) = (left.saturating_add(open), self.now());
            }
            let is_quiet = {
                let traffic = self.traffic.lock();
                traffic.closure.as_ref().is_some_and(|it| it.is_incomplete)
                    || asked_at > traffic.active_at.max(began) + phases.quiet_time()
            };
            let obstacle = match (open, left) {
                (1.., _) => "transactions are still open",
                (_, 1..) => "the application still has a backlog",
                _ if !is_quiet => "the application still sends",
                _ => return Ok(None),
            };
            let deadline =
                (moved_at + patience + phases.quiet_time()).min(began + phases.drain_timeout());
            if self.now() > deadline || self.application.is_none() {
                return Ok(Some(obstacle));
            }
            self.beside(sleep(POLL_PERIOD)).await?;
        }
    }

    fn open_transactions(&self) -> impl Future<Output = Result<i64, ClientError>> + use<> {
        let (admin, leaders) = (Admin::new(&self.cluster.client), self.cluster.leader_addresses());
        async move {
            let mut count = 0;
            for leader in &leaders {
                count += admin.remains(leader).await?.open_transactions;
            }
            Ok(count)
        }
    }

    pub(super) fn backlog(&self) -> impl Future<Output = Result<Backlog, Failure>> + use<> {
        Backlog::read(
            Admin::new(&self.cluster.client),
            self.cluster.leader_addresses(),
            self.traffic.clone(),
        )
    }

    /// Waits until the consumers have committed what is stored now. Returns those that make no progress.
    pub(super) async fn await_backlog(&mut self) -> Result<BTreeMap<String, i64>, Failure> {
        let phases = &self.arguments.phases;
        let patience = phases.recovery_timeout() + self.traffic.lock().lease;
        let (began, mut mark, mut least, mut moved_at) = (self.now(), None, i64::MAX, self.now());
        loop {
            let backlog = self.beside(self.backlog()).await?;
            let behind = backlog.map(|now| now.behind(mark.get_or_insert_with(|| now.clone())));
            let left = behind.as_ref().map_or(i64::MAX, |it| it.values().sum());
            if left < least {
                if least == i64::MAX && left > 0 {
                    self.tell(&format!("the application has a backlog of {left}"));
                }
                (least, moved_at) = (left, self.now());
            }
            let is_over = self.now() > (moved_at + patience).min(began + phases.drain_timeout());
            if left == 0 || is_over || self.application.is_none() && behind.is_ok() {
                return behind;
            }
            self.beside(sleep(POLL_PERIOD)).await?;
        }
    }
}
