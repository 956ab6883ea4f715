//! One run: the cluster and the application start, the timeline plays, the cluster recovers, and the messages are
//! counted.

use std::fs::File;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_cli_common::ledger::Totals;
use raftmq_client::{Admin, ClientError};
use raftmq_protocol::queue::MessageQueue;
use raftmq_scenario::{Action, Change, Playback, Scenario};
use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use super::application::{Application, is_orderly};
use super::cluster::Cluster;
use super::feed::Feed;
use super::finding::{Finding, Kind};
use super::journal::Protocol;
use super::schedule::Schedule;
use super::traffic::{Armed, SharedTraffic, Traffic};
use super::verdict::Verdict;
use super::{ChaosArgs, Failure};
use crate::load::{self, Load, LoadOptions, PROGRESS_TIMEOUT, RunRecords};

const TICK: Duration = Duration::from_millis(20);
const PROGRESS_PERIOD: Duration = Duration::from_secs(10);
/// The pause between two runs of a command that is waited for.
const PROBE_PERIOD: Duration = Duration::from_millis(200);
/// The time for which the application is stopped before it is killed, in which its last commit reaches the log.
const KILL_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of findings. A crash-looping process would add one per second.
const FINDINGS_MAX: usize = 20;

/// State of one chaos run.
pub(super) struct Run<'a> {
    pub arguments: &'a ChaosArgs,
    pub cluster: Cluster,
    pub playback: Playback,
    pub schedule: Option<Schedule>,
    pub records: Arc<Mutex<RunRecords>>,
    pub traffic: SharedTraffic,
    pub journal: PathBuf,
    pub environment: Vec<(&'static str, String)>,
    pub application: Option<Application>,
    pub feed: Feed,
    /// The application's faults that the run is to inject.
    pub planned: Vec<Action>,
    /// Those that have hit.
    pub hits: Vec<(Action, Protocol)>,
    /// How the application has ended by itself.
    pub exit_status: Option<ExitStatus>,
    /// The time in milliseconds and the name of each kill of the application.
    pub kills: Vec<(u64, String)>,
    /// When the last fault of any kind ends.
    pub calm_since: Duration,
    pub verdict: Verdict,
    told_leader: Option<usize>,
}

impl Run<'_> {
    pub(super) fn new<'a>(
        arguments: &'a ChaosArgs,
        cluster: Cluster,
        scenario: &Scenario,
    ) -> Result<Run<'a>, Failure> {
        let records = RunRecords::shared(scenario.machines.len());
        let journal = std::path::absolute(
            arguments
                .journal
                .clone()
                .unwrap_or_else(|| cluster.site.dir.path().join("journal.jsonl")),
        )?;
        let file =
            File::create(&journal).map_err(|error| format!("{}: {error}", journal.display()))?;
        let (traffic, mut environment) =
            (Traffic::shared(file, Arc::clone(&records)), cluster.site.environment());
        cluster.site.listen(&traffic)?;
        environment.push(("RAFTMQ_JOURNAL", journal.display().to_string()));
        Ok(Run {
            arguments,
            cluster,
            playback: Playback::new(scenario),
            schedule: arguments
                .app_faults
                .then(|| Schedule::new(scenario.duration, !arguments.until_exit)),
            records,
            traffic,
            journal,
            environment,
            application: None,
            feed: Feed::default(),
            planned: Vec::from_iter(Action::OF_APPLICATION.into_iter().filter(|action| {
                arguments.app_faults || scenario.faults.iter().any(|it| it.action == *action)
            })),
            hits: Vec::new(),
            exit_status: None,
            kills: Vec::new(),
            calm_since: Duration::ZERO,
            verdict: Verdict {
                title: scenario.title.clone(),
                again: arguments.again(),
                ..Verdict::default()
            },
            told_leader: None,
        })
    }

    pub(super) fn now(&self) -> Duration {
        self.records.lock().began.elapsed()
    }

    /// Runs the scenario alongside the application.
    pub(super) async fn play(&mut self, scenario: &Scenario) -> Result<(), Failure> {
        let queues = self.start().await?;
        let (sends_per_second, body_bytes) =
            (scenario.sends_per_second as u32, scenario.body_bytes as usize);
        let options = LoadOptions {
            sends_per_second,
            body_bytes,
            senders_per_queue: 1,
            messages_max: usize::MAX,
        };
        let mut load = Load::start(&self.cluster.client, queues, options, &self.records).await?;
        self.start_application()?;
        self.playback.heal();
        let delay = self.await_ready(scenario.duration).await?;
        if !self.has_failed_to_start() {
            self.start_load()?;
            scenario.faults.iter().for_each(|fault| self.playback.add(delay, fault.clone()));
            self.play_timeline(scenario.duration + delay).await?;
        }
        if self.has_failed_to_start() {
            return Ok(());
        }
        if !self.heal().await? {
            self.find(
                Kind::Cluster,
                format!("not all members take part {PROGRESS_TIMEOUT:?} after the last fault"),
            );
        }
        self.tell("the cluster's faults are over");
        if !self.beside(load.stop_sending()).await? {
            let refusal = self.records.lock().refusal.clone();
            self.find(Kind::Cluster, format!("sends still fail after the last fault: {refusal}"));
        }
        self.tell("reading everything back");
        let Totals { lost, duplicated, unknown, .. } = self.beside(load.read_back()).await??;
        self.verdict.statistics =
            vec![("lost", lost.to_string()), ("duplicated", duplicated.to_string())];
        let problems = [
            (lost > 0).then(|| format!("{lost} acknowledged messages are lost")),
            (unknown > 0).then(|| format!("{unknown} received bodies were never sent")),
            scenario.missed_by(&self.records.lock().run_record),
        ];
        self.verdict
            .findings
            .extend(problems.into_iter().flatten().map(|what| Finding::new(Kind::Cluster, what)));
        self.judge_application().await
    }

    /// Waits for an application that takes long to start, so that it misses no fault. Returns the time waited.
    async fn await_ready(&mut self, duration: Duration) -> Result<Duration, Failure> {
        let ChaosArgs { phases, app_faults, .. } = self.arguments;
        if let Some(command) = &phases.ready {
            match self.await_success(command, phases.ready_timeout()).await? {
                true => self.tell("the application is ready"),
                false if self.has_failed_to_start() => {}
                false if self.application.is_none() => {
                    self.find(
                        Kind::NeverReady,
                        "the application has ended before it was ready".to_owned(),
                    );
                }
                false => {
                    let what =
                        format!("the application is not ready after {:?}", phases.ready_timeout());
                    self.find(Kind::NeverReady, what);
                }
            }
            return Ok(self.now());
        }
        // An application behind HTTP may connect only when it has load.
        let limit = match phases.ready_timeout {
            Some(limit) => limit,
            None if *app_faults || phases.messages.is_some() => {
                duration.min(phases.ready_timeout())
            }
            None => Duration::ZERO,
        };
        let has_connected = |run: &Self| run.traffic.lock().connected_at.is_some();
        self.until(|run| has_connected(run) || run.application.is_none() || run.now() >= limit)
            .await?;
        if *app_faults
            && self.application.is_none()
            && !has_connected(self)
            && !self.has_failed_to_start()
        {
            self.find(
                Kind::NeverConnected,
                "the application never connected to a broker".to_owned(),
            );
        }
        Ok(self.now().min(limit))
    }

    /// Whether the run has failed before the application's first message, so that going on would test nothing.
    fn has_failed_to_start(&self) -> bool {
        self.verdict.findings.iter().any(|it| match it.cause {
            Kind::Crash => !self.traffic.lock().has_messages(),
            cause => matches!(cause, Kind::NeverReady | Kind::NeverConnected),
        })
    }

    /// Repeats a shell command until it succeeds. Returns false after `limit`, or if the application has ended.
    pub(super) async fn await_success(
        &mut self,
        command: &str,
        limit: Duration,
    ) -> Result<bool, Failure> {
        let deadline = self.now() + limit;
        let is_over = |run: &Self| run.application.is_none() || run.now() > deadline;
        while !is_over(self) {
            let mut probe = Application::shell(command, &self.environment, Stdio::null())?;
            while probe.child.try_wait()?.is_none() && !is_over(self) {
                self.tick().await?;
            }
            if probe.child.try_wait()?.is_some_and(|it| it.success()) {
                return Ok(true);
            }
            self.beside(sleep(PROBE_PERIOD)).await?;
        }
        Ok(false)
    }

    /// Waits until all members are healthy and the topics exist. The run's time begins then.
    pub(super) async fn start(&mut self) -> Result<Vec<MessageQueue>, Failure> {
        let mut obstacle = "not all members take part".to_owned();
        while self.now() < PROGRESS_TIMEOUT {
            if let Some((machine, how)) = self.cluster.supervise(&self.playback)?.pop() {
                let name = self.records.lock().run_record.name_of(machine);
                return Err(format!("{name} does not start {how}").into());
            }
            if self.cluster.is_healthy() {
                match self.create_topics().await {
                    Ok(queues) => {
                        self.records.lock().began = Instant::now();
                        return Ok(queues);
                    }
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

    async fn create_topics(&self) -> Result<Vec<MessageQueue>, ClientError> {
        let (admin, leaders) = (Admin::new(&self.cluster.client), self.cluster.leader_addresses());
        for topic in &self.arguments.topics {
            load::create_topic(&admin, &leaders, topic).await?;
        }
        load::prepare(&admin, &leaders).await
    }

    pub(super) fn start_application(&mut self) -> Result<(), Failure> {
        if !self.arguments.command.is_empty() {
            self.application = None;
            let application =
                Application::start(&self.arguments.command, &self.environment, Stdio::inherit())?;
            self.traffic.lock().process_group = self.application.insert(application).group;
        }
        Ok(())
    }

    async fn play_timeline(&mut self, duration: Duration) -> Result<(), Failure> {
        let mut progress_at = PROGRESS_PERIOD;
        loop {
            let is_over = self.now() >= duration && self.playback.is_over();
            let has_ended =
                if self.arguments.until_exit { self.application.is_none() } else { is_over };
            if has_ended || self.has_failed_to_start() {
                return Ok(());
            }
            self.tick().await?;
            if self.now() >= progress_at {
                let statistics = self.records.lock().run_record.statistics();
                let statistics = Vec::from_iter(
                    statistics.iter().map(|(name, value)| format!("{name} {value}")),
                )
                .join(", ");
                output::diagnostic(format_args!(
                    "{:>9} s  of {}: {statistics}",
                    progress_at.as_secs(),
                    duration.as_secs()
                ));
                progress_at += PROGRESS_PERIOD;
            }
        }
    }

    /// Ends the cluster's faults, and returns whether it has become healthy in time.
    pub(super) async fn heal(&mut self) -> Result<bool, Failure> {
        self.playback.heal();
        let deadline = self.now() + PROGRESS_TIMEOUT;
        self.until(|run| run.cluster.is_healthy() || run.now() > deadline).await?;
        Ok(self.cluster.is_healthy())
    }

    /// Begins and ends the faults that are due. Returns their lines, as errors for those that were left out.
    pub(super) fn advance(&mut self) -> Result<Vec<Result<String, String>>, Failure> {
        let mut lines = Vec::new();
        for change @ Change { action, machine, begins } in
            self.playback.advance(self.now(), self.cluster.last_leaders[0])
        {
            let at = self.now();
            if machine > self.cluster.site.members() {
                let armed = Armed {
                    action,
                    protocol: None,
                    at,
                    lasts: self.playback.slower_by(machine, action),
                };
                self.traffic.lock().armed.extend(begins.then_some(armed));
                lines
                    .extend(begins.then(|| {
                        Ok(format!("application: {} waits for a message", action.name()))
                    }));
                continue;
            }
            let group = &self.cluster.site.groups[0].configs[0].broker_name;
            let position = self
                .records
                .lock()
                .recent
                .iter()
                .find(|it| it.0 == *group)
                .map_or(u64::MAX, |it| it.1);
            if begins && !self.cluster.inject_fault(change, position)? {
                lines.push(Err(change.left_out(&mut self.records.lock().run_record)));
                continue;
            }
            let line = self.playback.record(change, at, &mut self.records.lock().run_record);
            line.iter().filter(|_| begins).for_each(|line| self.traffic.lock().begin_fault(line));
            lines.extend(line.map(Ok));
            self.calm_since = self.calm_since.max(at);
        }
        lines.iter().for_each(|(Ok(line) | Err(line))| self.tell(line));
        Ok(lines)
    }

    /// Runs one supervision step, then sleeps.
    pub(super) async fn tick(&mut self) -> Result<(), Failure> {
        self.advance()?;
        for (machine, how) in self.cluster.supervise(&self.playback)? {
            let name = self.records.lock().run_record.name_of(machine);
            self.find(Kind::Cluster, format!("{name} exited unexpectedly {how}"));
        }
        let (leader, now) = (self.cluster.leader(0), self.now());
        self.records.lock().run_record.set_leader(now, leader);
        if std::mem::replace(&mut self.told_leader, leader) != leader {
            leader.inspect(|leader| self.tell(&format!("n{leader} leads")));
        }
        self.aim(now)?;
        self.supervise_application(now)?;
        self.supervise_load()?;
        sleep(TICK).await;
        Ok(())
    }

    /// Records the faults that have hit the application, and arms the next one.
    fn aim(&mut self, now: Duration) -> Result<(), Failure> {
        let mut traffic = self.traffic.lock();
        for hit @ Armed { action, protocol, at, lasts } in std::mem::take(&mut traffic.hits) {
            let protocol = protocol.expect("a hit has its protocol");
            self.tell(&format!("application: {} on {}", action.name(), protocol.name()));
            self.hits.push((action, protocol));
            for (at, is_on) in [(at, true), (at + lasts, false)] {
                self.records.lock().run_record.set(
                    self.cluster.site.members() + 1,
                    action.name(),
                    at,
                    is_on,
                );
            }
            let name = format!("{} at {:.1} s", action.name(), at.as_secs_f64());
            self.kills.extend(action.kills_application().then_some((at.as_millis() as u64, name)));
            self.schedule.iter_mut().for_each(|schedule| schedule.on_hit(hit));
            self.calm_since = self.calm_since.max(at + lasts);
        }
        if let Some(schedule) = &mut self.schedule {
            let calm = if self.cluster.is_healthy() {
                self.playback.calm_for(now)
            } else {
                Duration::ZERO
            };
            schedule.step(&mut traffic, now, calm);
        }
        traffic
            .journal_error
            .take()
            .map_or(Ok(()), |error| Err(format!("{}: {error}", self.journal.display()).into()))
    }

    fn supervise_application(&mut self, now: Duration) -> Result<(), Failure> {
        let kill = self.traffic.lock().kill;
        let Some(application) = &mut self.application else {
            self.traffic.lock().kill = None;
            return Ok(());
        };
        if kill.is_some_and(|kill| now >= kill.at + KILL_DELAY) {
            application.signal(Signal::KILL);
            if !application.is_running() {
                self.tell("the application starts again");
                self.start_application()?;
                (self.traffic.lock().kill, self.calm_since) = (None, self.calm_since.max(now));
            }
        } else if let Some(status) = application.child.try_wait()? {
            (self.traffic.lock().process_group, self.application, self.exit_status) =
                (None, None, Some(status));
            // A test suite that was terminated has not passed.
            match status.success() || is_orderly(status) && !self.arguments.until_exit {
                true => self.tell("the application has finished"),
                false => self.find(Kind::Crash, format!("the application has failed ({status})")),
            }
        }
        Ok(())
    }

    /// Supervises the processes at least once, and until a condition holds.
    pub(super) async fn until(&mut self, holds: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        self.tick().await?;
        while !holds(self) {
            self.tick().await?;
        }
        Ok(())
    }

    /// Supervises the processes until `work` completes.
    pub(super) async fn beside<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Failure> {
        let mut ticking = async || -> Result<!, Failure> {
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

    pub(super) fn tell(&self, line: &str) {
        let RunRecords { began, run_record, .. } = &mut *self.records.lock();
        output::diagnostic(format_args!("{:>9.3} s  {line}", began.elapsed().as_secs_f64()));
        run_record.story.push((began.elapsed(), line.to_owned()));
    }

    /// Fails the run, after the fault that began last.
    pub(super) fn find(&mut self, kind: Kind, what: String) {
        if self.verdict.findings.len() < FINDINGS_MAX {
            self.tell(&what);
            let traffic = self.traffic.lock();
            let last = traffic
                .topics
                .values()
                .map(|it| &it.last)
                .chain(traffic.groups.values().flat_map(|it| &it.last));
            let last = last.max_by_key(|it| it.at_ms).filter(|_| kind == Kind::Crash);
            self.verdict.findings.push(Finding {
                fault: traffic.fault.clone(),
                ..Finding::new(kind, what).at(last)
            });
        }
    }
}
