//! The end of a run for the application: its last faults, its time to catch up, its shutdown, and its check.
//!
//! The application is blamed for silence only after the time that a stock client needs to recover.

use std::collections::BTreeMap;
use std::time::Duration;

use raftmq_base::output;
use raftmq_client::Admin;
use tokio::time::sleep;

use super::application::{STOP_LIMIT, is_orderly};
use super::backlog::Backlog;
use super::finding::{Finding, Kind};
use super::journal::{Entry, Event};
use super::run::Run;
use super::{Failure, check};

/// A stock client keeps a dead address for 30 s, and then commits within 5 s.
const RECOVERY: Duration = Duration::from_secs(45);
/// The longest wait for a backlog that keeps shrinking.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(600);
/// The wait without progress once sends are refused. A consumer that sends cannot finish then.
const LAST_BACKLOG_WAIT: Duration = Duration::from_secs(15);
const POLL_PERIOD: Duration = Duration::from_millis(500);
/// A topic with this many sends has a sender of its own, which can stop while others go on.
const STEADY_SENDS_MIN: u64 = 10;

impl Run<'_> {
    pub(super) async fn judge_application(&mut self) -> Result<(), Failure> {
        self.finish_faults().await?;
        // Without a leader the run has failed already, and nothing is the application's fault.
        if self.cluster.leader(0).is_some() {
            self.judge_traffic().await?;
        }
        // From here on, a send that gets no answer is one that the shutdown has cut off.
        self.list_failed_sends();
        if let Some(application) = self.application.take() {
            match self.beside(application.stop()).await? {
                Some(status) if is_orderly(status) => {}
                Some(status) => self.find(
                    Kind::Crash,
                    format!("the application has failed during shutdown ({status})"),
                ),
                None => self.find(
                    Kind::Crash,
                    format!("the application still ran {STOP_LIMIT:?} after SIGTERM"),
                ),
            }
        }
        self.traffic.lock().output = None;
        self.verdict.groups = match self.backlog().await {
            Ok(backlog) => backlog.table(&self.traffic.lock()),
            Err(error) => format!("the groups cannot be read: {error}"),
        };
        if let Some(command) = &self.arguments.check {
            self.tell("running the check");
            let outcome = self.beside(check::run(command, &self.environment.clone())).await??;
            self.verdict.findings.extend(outcome.findings(&self.journal, &self.kills)?);
        }
        Ok(())
    }

    /// Whether the application has ended, or has had its time to recover and then `extra`.
    fn is_overdue(&self, extra: Duration) -> bool {
        self.application.is_none() || self.now() > self.calm_since + RECOVERY + extra
    }

    /// Waits for the faults that the application has not had yet, and for its next send after them.
    async fn finish_faults(&mut self) -> Result<(), Failure> {
        self.until(|run| {
            let traffic = run.traffic.lock();
            let is_over = run.schedule.as_ref().is_none_or(|it| it.is_over(&traffic, run.now()));
            let is_absent = traffic.connected_at.is_none() && run.now() > RECOVERY;
            is_over && run.now() >= run.calm_since || is_absent || run.is_overdue(Duration::ZERO)
        })
        .await?;
        let armed = std::mem::take(&mut self.traffic.lock().armed).into_iter().map(|it| it.action);
        let owed = self.schedule.take().map(|it| it.owed(&self.traffic.lock())).unwrap_or_default();
        let names = std::collections::BTreeSet::from_iter(
            armed.chain(owed.iter().map(|it| it.0)).map(|it| it.name()),
        );
        if !names.is_empty() {
            self.remark(format!(
                "the application had no message for {}",
                Vec::from_iter(names).join(", ")
            ));
        }
        self.until(|run| run.traffic.lock().kill.is_none()).await?;
        self.until(|run| {
            !run.arguments.app_faults
                || run.last_send_before_silence().is_none()
                || run.is_overdue(Duration::ZERO)
        })
        .await
    }

    /// Returns the last send of a producer that has sent nothing since the faults.
    fn last_send_before_silence(&self) -> Option<Entry> {
        let traffic = self.traffic.lock();
        let has_failed =
            |it: &&Entry| !matches!(it.event, Event::Acknowledged | Event::Unconfirmed);
        let last = traffic.topics.values().map(|it| &it.last).max_by_key(|it| it.at_ms)?;
        let is_silent =
            self.application.is_some() && Duration::from_millis(last.at_ms) < self.calm_since;
        let steady = traffic.topics.values().filter(|it| it.acknowledged >= STEADY_SENDS_MIN);
        steady
            .map(|it| &it.last)
            .chain([last])
            .find(has_failed)
            .or(is_silent.then_some(last))
            .cloned()
    }

    async fn judge_traffic(&mut self) -> Result<(), Failure> {
        let (began, lease) = (self.now(), self.traffic.lock().lease);
        let behind = self.await_backlog(RECOVERY + lease, false).await?;
        let mut found = Vec::from_iter(self.last_send_before_silence().map(|last| {
            let what = format!(
                "the application has sent nothing to {} since {:.1} s",
                output::escaped(&last.message.topic),
                last.at_ms as f64 / 1e3
            );
            Finding::new(Kind::StoppedSending, what).at(Some(&last))
        }));
        for (group, left) in &behind {
            let last = self.traffic.lock().groups.get(group).and_then(|it| it.last.clone());
            let (kind, what) =
                match last.as_ref().is_some_and(|it| Duration::from_millis(it.at_ms) > began) {
                    true => (Kind::Backlog, "still receives, but"),
                    false => (Kind::StoppedConsuming, "receives nothing any more, and"),
                };
            let what = format!(
                "the application's consumer {} {what} has a backlog of {left}",
                output::escaped(group)
            );
            found.push(Finding::new(kind, what).at(last.as_ref()));
        }
        let (unreadable, has_connected, has_messages) = {
            let traffic = self.traffic.lock();
            (
                traffic.unreadable,
                traffic.connected_at.is_some(),
                traffic.topics.len() + traffic.groups.len() > 0,
            )
        };
        match unreadable {
            Some(what) => {
                let remark = Finding::new(
                    Kind::NotTested,
                    format!("the application uses {what}, which is not judged"),
                );
                self.verdict
                    .remarks
                    .push(Finding { fix: "connect by TCP, or by TLS with a password", ..remark });
            }
            None if has_messages || self.arguments.command.is_empty() => {}
            None if has_connected => {
                self.remark("the application sent and received nothing".to_owned())
            }
            None => found.push(Finding::new(
                Kind::NeverConnected,
                "the application never connected to a broker",
            )),
        }
        if self.arguments.app_faults {
            &mut self.verdict.findings
        } else {
            &mut self.verdict.remarks
        }
        .extend(found);
        // An audit is exact only if nothing is on its way.
        if behind.is_empty()
            && self.application.is_some()
            && (self.arguments.app_faults || self.arguments.check.is_some())
        {
            self.tell("sends are refused, so that the backlog reaches zero");
            self.traffic.lock().closed_at = Some(self.now());
            self.traffic.lock().begin_fault("refuse-send before the shutdown");
            self.beside(sleep(POLL_PERIOD)).await?;
            self.await_backlog(LAST_BACKLOG_WAIT, true).await?;
        }
        Ok(())
    }

    fn backlog(&self) -> impl Future<Output = Result<Backlog, Failure>> + use<> {
        Backlog::read(
            Admin::new(&self.cluster.client),
            self.cluster.leader_addresses(),
            self.traffic.clone(),
        )
    }

    /// Waits until the consumers have committed what is stored now, or with `to_zero` all. Returns those that have made
    /// no progress for `patience`.
    async fn await_backlog(
        &mut self,
        patience: Duration,
        to_zero: bool,
    ) -> Result<BTreeMap<String, i64>, Failure> {
        let (began, mut mark, mut least, mut moved_at) = (self.now(), None, i64::MAX, self.now());
        loop {
            let backlog = self.beside(self.backlog()).await?;
            let behind = backlog.map(|now| {
                now.behind(if to_zero { &now } else { mark.get_or_insert_with(|| now.clone()) })
            });
            let left = behind.as_ref().map_or(i64::MAX, |it| it.values().sum());
            if left < least {
                if least == i64::MAX && left > 0 && !to_zero {
                    self.tell(&format!("the application has a backlog of {left}"));
                }
                (least, moved_at) = (left, self.now());
            }
            let is_over = self.now() > (moved_at + patience).min(began + BACKLOG_WAIT_MAX);
            if left == 0 || is_over || self.application.is_none() && behind.is_ok() {
                return behind;
            }
            self.beside(sleep(POLL_PERIOD)).await?;
        }
    }

    pub(super) fn list_failed_sends(&mut self) {
        let mut failed =
            Vec::from_iter(self.traffic.lock().unacknowledged.drain().filter_map(|it| it.1));
        failed.sort_by_key(|it| it.at_ms);
        if !failed.is_empty() {
            let what = format!(
                "sends of the application that failed and were never repeated: {}",
                failed.len()
            );
            self.verdict.remarks.push(Finding::new(Kind::NotRepeated, what).at(failed.first()));
            self.verdict.not_repeated = failed;
        }
    }

    pub(super) fn remark(&mut self, what: String) {
        self.verdict.remarks.push(Finding::new(Kind::NotTested, what));
    }
}
