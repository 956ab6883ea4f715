//! One run: the cluster starts, the timeline plays, the cluster recovers, and the messages are counted.

use std::convert::Infallible;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_client::Admin;
use raftmq_protocol::queue::MessageQueue;
use raftmq_scenario::{Playback, Scenario};
use tokio::time::{Instant, sleep};

use super::Failure;
use super::application::{Application, describe_groups};
use super::cluster::Cluster;
use crate::load::{self, Load, LoadOptions, PROGRESS_TIMEOUT, RunRecords};

const TICK: Duration = Duration::from_millis(10);
const PROGRESS_PERIOD: Duration = Duration::from_secs(10);
/// Maximum number of findings. A crash-looping process would add one per second.
const FINDINGS_MAX: usize = 20;
/// Exit code of a shell or JVM after SIGTERM.
const EXIT_TERMINATED: i32 = 143;

/// State of one chaos run.
pub(super) struct Run {
    pub cluster: Cluster,
    pub application: Option<Application>,
    pub records: Arc<Mutex<RunRecords>>,
    /// Why the run fails.
    pub findings: Vec<String>,
    playback: Playback,
    told_leader: Option<usize>,
}

/// What a run has measured.
pub(super) struct Measured {
    pub figures: Vec<(&'static str, String)>,
    /// The table of the application's groups.
    pub groups: String,
}

impl Run {
    pub(super) fn new(cluster: Cluster, scenario: &Scenario) -> Run {
        let (records, playback) =
            (RunRecords::shared(scenario.machines.len()), Playback::new(scenario));
        Run {
            cluster,
            application: None,
            records,
            findings: Vec::new(),
            playback,
            told_leader: None,
        }
    }

    /// Runs the scenario alongside the application that `command` starts.
    pub(super) async fn play(
        &mut self,
        scenario: &Scenario,
        command: &[OsString],
    ) -> Result<Measured, Failure> {
        let queues = self.start().await?;
        self.records.lock().began = Instant::now();
        let options = LoadOptions {
            sends_per_second: scenario.sends_per_second as u32,
            body_bytes: scenario.body_bytes as usize,
            senders_per_queue: 1,
            messages_max: usize::MAX,
        };
        let mut load = Load::start(&self.cluster.client, queues, options, &self.records).await?;
        self.application = Application::start(command, self.cluster.site.environment())?;
        self.play_faults(scenario).await?;
        self.tell("the faults are over");
        let healed_at = Instant::now();
        while !self.cluster.is_healthy() && healed_at.elapsed() < PROGRESS_TIMEOUT {
            self.tick().await?;
        }
        if !self.cluster.is_healthy() {
            self.find(format!(
                "not all members take part {PROGRESS_TIMEOUT:?} after the last fault"
            ));
        }
        if !self.beside(load.stop_sending()).await? {
            let refusal = self.records.lock().refusal.clone();
            self.find(format!("sends still fail after the last fault: {refusal}"));
        }
        self.tell("reading everything back");
        let lost = self.beside(load.read_back()).await??.lost;
        if let Some(application) = self.application.take()
            && let Some(status) = application.stop().await
            && status.code().is_some_and(|code| ![0, EXIT_TERMINATED].contains(&code))
        {
            self.find(format!("the application has failed during shutdown ({status})"));
        }
        let (admin, leader) =
            (Admin::new(&self.cluster.client), self.cluster.site.direct(self.cluster.last_leader));
        let groups = describe_groups(&admin, &leader).await;
        let groups = groups.unwrap_or_else(|error| format!("the groups cannot be read: {error}"));
        Ok(Measured { figures: self.judge(scenario, lost), groups })
    }

    /// Waits until all members are healthy and the workload's topic exists.
    async fn start(&mut self) -> Result<Vec<MessageQueue>, Failure> {
        let (began, mut obstacle) = (Instant::now(), "not all members take part".to_owned());
        while began.elapsed() < PROGRESS_TIMEOUT {
            if let Some((machine, how)) = self.cluster.supervise(&self.playback)?.pop() {
                return Err(format!(
                    "{} does not start {how}",
                    self.records.lock().run_record.name_of(machine)
                )
                .into());
            }
            if self.cluster.is_healthy() {
                match load::prepare(
                    &Admin::new(&self.cluster.client),
                    &[self.cluster.site.direct(self.cluster.last_leader)],
                )
                .await
                {
                    Ok(queues) if queues.is_empty() => obstacle = "no queue can be read".to_owned(),
                    Ok(queues) => return Ok(queues),
                    Err(error) => obstacle = error.to_string(),
                }
            }
            sleep(TICK).await;
        }
        Err(format!(
            "the cluster is not ready after {PROGRESS_TIMEOUT:?}: {obstacle}; --keep keeps its logs"
        )
        .into())
    }

    async fn play_faults(&mut self, scenario: &Scenario) -> Result<(), Failure> {
        let (began, mut progress_at) = (self.records.lock().began, PROGRESS_PERIOD);
        while began.elapsed() < scenario.duration || !self.playback.is_over() {
            for change in self.playback.advance(began.elapsed(), self.cluster.last_leader) {
                let position = self.records.lock().recent.front().map_or(u64::MAX, |it| it.1);
                let line = match !change.begins || self.cluster.inject_fault(change, position)? {
                    true => self.playback.record(
                        change,
                        began.elapsed(),
                        &mut self.records.lock().run_record,
                    ),
                    false => Some(change.left_out(&mut self.records.lock().run_record)),
                };
                line.inspect(|line| self.tell(line));
            }
            self.tick().await?;
            if began.elapsed() >= progress_at {
                let figures = self.records.lock().run_record.figures();
                let figures =
                    Vec::from_iter(figures.iter().map(|(name, value)| format!("{name} {value}")))
                        .join(", ");
                output::remark(format_args!(
                    "{:>9} s  of {}: {figures}",
                    progress_at.as_secs(),
                    scenario.duration.as_secs()
                ));
                progress_at += PROGRESS_PERIOD;
            }
        }
        Ok(())
    }

    /// Runs one supervision step, then sleeps.
    async fn tick(&mut self) -> Result<(), Failure> {
        for (machine, how) in self.cluster.supervise(&self.playback)? {
            let name = self.records.lock().run_record.name_of(machine);
            self.find(format!("{name} exited unexpectedly {how}"));
        }
        let (leader, at) = (self.cluster.leader(), self.records.lock().began.elapsed());
        self.records.lock().run_record.set_leader(at, leader);
        if std::mem::replace(&mut self.told_leader, leader) != leader {
            leader.inspect(|leader| self.tell(&format!("n{leader} leads")));
        }
        if let Some(status) =
            self.application.as_mut().map(Application::ended).transpose()?.flatten()
        {
            self.application = None;
            match status.success() {
                true => self.tell("the application has finished"),
                false => self.find(format!("the application has failed ({status})")),
            }
        }
        sleep(TICK).await;
        Ok(())
    }

    /// Supervises the processes until `work` completes.
    async fn beside<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Failure> {
        let mut ticking = async || -> Result<Infallible, Failure> {
            loop {
                self.tick().await?;
            }
        };
        tokio::select! {
            biased;
            done = work => Ok(done),
            failed = ticking() => match failed? {},
        }
    }

    fn judge(&mut self, scenario: &Scenario, lost: u64) -> Vec<(&'static str, String)> {
        let RunRecords { run_record, ledger, .. } = &*self.records.lock();
        self.findings.extend((lost > 0).then(|| format!("{lost} acknowledged messages are lost")));
        self.findings.extend(
            (ledger.totals().unknown > 0)
                .then(|| format!("{} received bodies were never sent", ledger.totals().unknown)),
        );
        self.findings.extend(scenario.missed_by(run_record));
        [
            run_record.figures(),
            vec![
                ("lost", lost.to_string()),
                ("duplicated", ledger.totals().duplicated.to_string()),
            ],
        ]
        .concat()
    }

    fn tell(&self, line: &str) {
        let RunRecords { began, run_record, .. } = &mut *self.records.lock();
        output::remark(format_args!("{:>9.3} s  {line}", began.elapsed().as_secs_f64()));
        run_record.story.push((began.elapsed(), line.to_owned()));
    }

    fn find(&mut self, finding: String) {
        if self.findings.len() < FINDINGS_MAX {
            self.tell(&finding);
            self.findings.push(finding);
        }
    }
}
