//! The end of a run for the application: its last faults, its time to catch up, its shutdown, and its check.
//!
//! The application is blamed for silence only after the time that a stock client needs to recover.

use std::collections::BTreeSet;
use std::time::Duration;

use raftmq_base::output;
use raftmq_scenario::Action;

use super::application::is_orderly;
use super::finding::{Finding, Kind};
use super::journal::{Entry, Event};
use super::run::Run;
use super::verdict::Coverage;
use super::{Failure, check};

/// A topic with this many sends has a sender of its own, which can stop while others go on.
const STEADY_SENDS_MIN: u64 = 10;

impl Run<'_> {
    pub(super) async fn judge_application(&mut self) -> Result<(), Failure> {
        let phases = &self.arguments.phases;
        self.finish_faults().await?;
        // Without a leader the run has failed already, and nothing is the application's fault.
        if self.cluster.leader(0).is_some() {
            self.judge_traffic().await?;
        }
        // From here on, a send that gets no answer is one that the shutdown has cut off.
        self.list_failed_sends();
        if let Some(application) = self.application.take() {
            match self.beside(application.stop(phases.stop_timeout())).await? {
                Some(status) if is_orderly(status) => {}
                Some(status) => self.find(
                    Kind::Crash,
                    format!("the application has failed during shutdown ({status})"),
                ),
                None => self.find(
                    Kind::Crash,
                    format!("the application still ran {:?} after SIGTERM", phases.stop_timeout()),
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
            let environment = self.environment.clone();
            let outcome =
                self.beside(check::run(command, &environment, phases.check_timeout())).await??;
            let mut found = outcome.findings(&self.journal, &self.kills)?;
            let has_check_back = |it: &Finding| it.cause == Kind::WrongTransactionCheck;
            if self.verdict.findings.iter().any(has_check_back) {
                found.retain(|it| !has_check_back(it));
            }
            self.verdict.findings.extend(found);
            self.verdict.application = outcome.statistics();
        }
        Ok(())
    }

    /// Whether the application has ended, or has had its time to recover and then `extra`.
    fn is_overdue(&self, extra: Duration) -> bool {
        self.application.is_none()
            || self.now() > self.calm_since + self.arguments.phases.recovery_timeout() + extra
    }

    /// Waits for the faults that the application has not had yet, and for its next send after them.
    async fn finish_faults(&mut self) -> Result<(), Failure> {
        let phases = &self.arguments.phases;
        self.until(|run| {
            let traffic = run.traffic.lock();
            let is_over = run.schedule.as_ref().is_none_or(|it| it.is_over(&traffic, run.now()));
            let is_absent = traffic.connected_at.is_none() && run.now() > phases.ready_timeout();
            let is_idle =
                run.feed.has_ended && run.now() > traffic.active_at + phases.recovery_timeout();
            // A restarted consumer may have to wait for the locks or leases of its former process.
            let lease = if run.kills.is_empty() { Duration::ZERO } else { traffic.lease };
            is_over && run.now() >= run.calm_since || is_absent || is_idle || run.is_overdue(lease)
        })
        .await?;
        self.schedule = None;
        self.traffic.lock().armed.clear();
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
        let is_silent = self.application.is_some()
            && !self.feed.has_ended
            && Duration::from_millis(last.at_ms) < self.calm_since;
        let steady = traffic.topics.values().filter(|it| it.acknowledged >= STEADY_SENDS_MIN);
        steady
            .map(|it| &it.last)
            .chain([last])
            .find(has_failed)
            .or(is_silent.then_some(last))
            .cloned()
    }

    async fn judge_traffic(&mut self) -> Result<(), Failure> {
        let began = self.now();
        let behind = self.await_backlog().await?;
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
            (traffic.unreadable, traffic.connected_at.is_some(), traffic.has_messages())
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
        self.drain(!behind.is_empty()).await?;
        found.extend(self.judge_transactions());
        if self.arguments.app_faults {
            &mut self.verdict.findings
        } else {
            &mut self.verdict.remarks
        }
        .extend(found);
        Ok(())
    }

    /// Compares the check-backs with the outcomes that a fault has dropped.
    fn judge_transactions(&self) -> Vec<Finding> {
        let transactions = &self.traffic.lock().transactions;
        let first_of = |commits| transactions.contradicted.iter().find(|it| it.0 == commits);
        let wrong = [true, false].into_iter().filter_map(first_of).map(|(commits, entry)| {
            let what = match commits {
                true => "a transaction was committed, but its check-back rolled it back: the message is lost",
                false => "a transaction was rolled back, but its check-back committed it: the message is delivered",
            };
            Finding::new(Kind::WrongTransactionCheck, what).at(Some(entry))
        });
        let has_waited = self.verdict.remarks.iter().any(|it| it.cause == Kind::NotDrained);
        let oldest =
            transactions.dropped.values().min_by_key(|it| it.1.at_ms).filter(|_| has_waited);
        let undecided = oldest.map(|(_, entry)| {
            Finding::new(Kind::TransactionUndecided, "no check-back has decided a transaction")
                .at(Some(entry))
        });
        wrong.chain(undecided).collect()
    }

    /// Enters into the verdict which of the planned faults have reached the application.
    pub(super) fn list_faults(&mut self) {
        let traffic = self.traffic.lock();
        let coverage = |action: &Action| {
            let hits = Vec::from_iter(self.hits.iter().filter(|it| it.0 == *action).map(|it| it.1));
            let why_not = match action {
                _ if !hits.is_empty() => None,
                _ if action.kills_application() && self.arguments.until_exit => {
                    Some("--until-exit never kills")
                }
                _ if traffic.possible.iter().any(|it| it.0 == *action) => {
                    Some("no message came while it waited")
                }
                Action::DropTransactionCommit => Some("the application commits no transaction"),
                Action::DropTransactionRollback => {
                    Some("the application rolls no transaction back")
                }
                Action::DropAnswer | Action::RefuseMessage | Action::RefuseSend => {
                    Some("the application sends nothing that is answered")
                }
                _ if traffic.groups.is_empty() => Some("the application receives nothing"),
                _ => Some("the application commits nothing"),
            };
            Coverage {
                fault: action.name(),
                hits: hits.len(),
                protocols: BTreeSet::from_iter(hits),
                why_not,
            }
        };
        let faults = Vec::from_iter(self.planned.iter().map(coverage));
        let missed = self.planned.iter().zip(&faults);
        let missed = missed.filter(|(action, it)| {
            it.hits == 0 && traffic.possible.iter().any(|it| it.0 == **action)
        });
        let missed = Vec::from_iter(
            missed.filter(|it| !it.0.kills_application() || !self.arguments.until_exit),
        );
        let names = Vec::from_iter(missed.iter().map(|it| it.1.fault)).join(", ");
        self.verdict.has_traffic =
            (!self.arguments.command.is_empty()).then(|| traffic.has_messages());
        drop(traffic);
        self.verdict.faults = faults;
        if !names.is_empty() {
            self.remark(format!("the application had no message for {names}"));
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
