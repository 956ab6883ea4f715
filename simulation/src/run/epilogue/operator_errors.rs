//! Operator errors and misleading environments: foreign data on one disk, clocks that are corrected, a drill
//! that is abandoned, older configuration files, and a restored member that starts last.
//!
//! None of these tells the cluster to discard data, so the checks of the log allow no loss.

use std::sync::atomic::Ordering;
use std::time::Duration;

use raft_log::HistoryState;
use raftmq_base::clock;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::properties::{DELAY, PropertiesBuilder, TIMER_DELAY_SEC};
use raftmq_state_machine::state::LEVEL;
use raftmq_state_machine::{Boundary, GroupView};
use tokio::time::sleep;

use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, QUIET, RETRY_INTERVAL, STEP_LIMIT};
use crate::clients;
use crate::cluster::{NAME_SERVER, PeerConfig, group_name};
use crate::features::Feature;
use crate::invariants::retention_time::YEAR_HOURS;
use crate::workload::message;

const ON_TIME: &str = "timers and lookups by time are right after the clocks are corrected";
const ALARM_TOPIC: &str = "alarms";
const CLOCKS_AHEAD_MS: i64 = 8 * 3_600_000;
/// Longer than members take to sample each other's clocks, or to bootstrap a group.
pub(super) const NOTICED: Duration = Duration::from_secs(8);

impl Epilogue<'_> {
    /// Called while all processes are down.
    pub(super) fn prepare_operator_errors(&self) {
        self.cluster
            .members
            .iter()
            .for_each(|it| it.machine.was_full.store(false, Ordering::Relaxed));
        if self.has(Feature::OlderFiles) {
            self.cluster.edit_files(&self.all(), |file| file.file_reserved_time_hours = YEAR_HOURS);
        }
    }

    /// Injects the errors that need all members running, and leaves all of them running.
    pub(super) async fn inject_operator_errors(&mut self) -> Option<()> {
        if self.has(Feature::OlderFiles) {
            let keeps_year = |view: GroupView| {
                view.with_state(|it| {
                    it.settings()
                        .get("fileReservedTime")
                        .is_some_and(|it| it.value.parse() == Ok(YEAR_HOURS))
                })
            };
            self.until("the edited files are not adopted", || self.view().is_some_and(keeps_year))
                .await?;
        }
        if self.has(Feature::ForeignData) {
            self.fill_leaders_disk().await?;
        }
        if self.has(Feature::CorrectedClocks) {
            self.correct_clocks().await?;
        }
        if self.has(Feature::Drill) {
            self.abandon_drill().await?;
        }
        Some(())
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.world.parameters.has(feature)
    }

    pub(super) fn view(&self) -> Option<GroupView> {
        Some(self.cluster.members[self.leader(&self.all())?].live(GROUP)?.view)
    }

    /// Gives these machines files from before retention was raised, if the run has that feature.
    pub(super) fn use_older_files(&self, machines: &Machines) -> bool {
        if self.has(Feature::OlderFiles) {
            self.world.trace.tell(format_args!("{machines:?} have older files"));
            self.cluster.edit_files(machines, |file| file.file_reserved_time_hours = 1);
            self.cluster.work.did(Feature::OlderFiles);
        }
        self.has(Feature::OlderFiles)
    }

    async fn fill_leaders_disk(&self) -> Option<()> {
        let full = self.acknowledges(&self.all()).await?;
        self.world.trace.tell(format_args!("another program fills n{full}'s disk"));
        self.cluster.members[full].machine.fill(95);
        self.acknowledges(&(&self.all() - &[full].into())).await?;
        self.cluster.members[full].machine.fill(0);
        self.cluster.work.did(Feature::ForeignData);
        sleep(QUIET).await;
        Some(())
    }

    async fn correct_clocks(&self) -> Option<()> {
        self.until("the feature level does not rise", || {
            self.view().is_some_and(|it| it.level() == LEVEL)
        })
        .await?;
        let set_clocks = async |offset_ms| {
            self.world.trace.tell(format_args!("all clocks are off by {offset_ms} ms"));
            self.cluster.members.iter().for_each(|it| clock::set_offset_ms(it.node, offset_ms));
            sleep(NOTICED).await;
        };
        // The first timer comes early and moves the cursor ahead. The second must still wait afterwards.
        self.send_alarm(TIMER_DELAY_SEC, "3600").await?;
        self.send_alarm(TIMER_DELAY_SEC, "72000").await?;
        set_clocks(CLOCKS_AHEAD_MS).await;
        self.send_alarm(DELAY, "1").await?;
        set_clocks(0).await;
        let (corrected_ms, before) = (clock::now_ms(), self.alarms_before(i64::MAX).await?);
        self.send_alarm(TIMER_DELAY_SEC, "1").await?;
        self.send_alarm(DELAY, "1").await?;
        sleep(NOTICED / 2).await;
        let found = (
            before,
            self.alarms_before(corrected_ms).await?,
            self.alarms_before(i64::MAX).await?,
            self.view()?.timers_waiting(),
        );
        // A send that timed out may be stored twice.
        if !matches!(found, (2.., by_time, all, 1..) if by_time == before && all >= before + 2) {
            self.world
                .findings
                .report(ON_TIME, format!("before, by time, all, waiting: {found:?}"));
        }
        self.cluster.work.did(Feature::CorrectedClocks);
        Some(())
    }

    pub(super) fn alarm(&self, property: &str, value: &str) -> RemotingCommand {
        let mut properties = PropertiesBuilder::new();
        properties.put(property, value);
        let body = message::body(0, self.world.parameters.body_bytes_max);
        message::request("witnesses", ALARM_TOPIC, properties, body).with_ext("e", 0)
    }

    async fn send_alarm(&self, property: &str, value: &str) -> Option<()> {
        let send = self.alarm(property, value);
        self.operate(async move |clients| {
            drop(clients.retry_request(GROUP, send, &[response::SUCCESS]).await)
        })
        .await
    }

    pub(super) async fn alarms_before(&self, time_ms: i64) -> Option<i64> {
        let look_up = || self.view()?.offset_by_time(ALARM_TOPIC, 0, time_ms, Boundary::Lower).ok();
        // Offloaded messages are fetched first.
        self.until("no leader looks up a time", || look_up().is_some()).await?;
        look_up()
    }

    /// The group is shut down for a drill. Afterwards only the name server remembers the drill's history.
    async fn abandon_drill(&mut self) -> Option<()> {
        let (all, number) = (self.all(), self.dice.below(self.cluster.members.len()));
        let real = &all - &[number].into();
        self.kill(&all);
        sleep(QUIET).await;
        self.drill(number, &Machines::new()).await?;
        self.start(&real);
        sleep(QUIET * 2).await;
        let forget = RemotingCommand::request(request::FORGET_HISTORY)
            .with_ext("brokerName", group_name(GROUP));
        let told = self.client.spawn(async move {
            clients::remoting_as_server().invoke(NAME_SERVER, forget, STEP_LIMIT).await
        });
        if !told.await.ok()?.is_ok_and(|answer| answer.code == response::SUCCESS) {
            return self.fail("the name server does not forget the drill");
        }
        self.kill(&real);
        self.start(&all);
        let commit = self.cluster.members[self.acknowledges(&all).await?].status(GROUP)?.commit;
        let has_caught_up =
            || self.cluster.members[number].status(GROUP).is_some_and(|it| it.applied > commit);
        self.within(CHANGE_LIMIT, "the drilled machine does not catch up", has_caught_up).await?;
        sleep(QUIET).await;
        Some(())
    }

    /// Recovers a stopped machine and lets it serve, until it has fenced the `met` machines. Then empties it.
    pub(super) async fn drill(&self, number: usize, met: &Machines) -> Option<()> {
        let (drilled, survivor) = (Machines::from([number]), self.open(number)?);
        self.world.trace.tell(format_args!("n{number} is recovered as a drill"));
        let plan = self.plan(&survivor).await?;
        if let Err(error) = survivor.recover(&plan).await {
            return self.fail(&format!("n{number} is not recovered: {error}"));
        }
        sleep(RETRY_INTERVAL).await;
        self.cluster.members[number].machine.process_ended();
        self.set_strangers(&drilled);
        self.pinned_acks.distrust(&drilled);
        sleep(QUIET).await;
        self.start(&drilled);
        self.until("the drill does not serve", || self.leader(&drilled).is_some()).await?;
        sleep(QUIET).await;
        self.start(met);
        let is_fenced =
            |it: &usize| self.history_on(*it).is_some_and(|it| it.state == HistoryState::Fenced);
        self.until("the drill fences nobody", || met.iter().all(is_fenced)).await?;
        self.kill(met);
        self.wipe(&drilled);
        sleep(QUIET).await;
        self.pinned_acks.distrust(&Machines::new());
        self.cluster.work.did(Feature::Drill);
        Some(())
    }

    /// Starts empty machines with their usual files before the restored one, if the run has that feature.
    pub(super) async fn start_empty_members_first(&self, empty: &Machines) -> Option<()> {
        if !self.has(Feature::SlowStart) {
            return Some(());
        }
        let usual = PeerConfig { peers: self.all(), joins: false };
        empty.iter().for_each(|number| self.cluster.rewrite_file(*number, &usual));
        self.cluster.kill_name_server();
        self.heal();
        self.set_strangers(empty);
        self.start(empty);
        sleep(NOTICED).await;
        self.wipe(empty);
        self.cluster.work.did(Feature::SlowStart);
        self.judge()
    }
}
