//! The demo: it kills the leader under the checked load, and then accounts for every message.

use std::process::ExitCode;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_cli_common::ledger::Totals;
use raftmq_client::Admin;
use raftmq_protocol::queue::MessageQueue;
use tokio::time::{Instant, sleep};

use super::QuickstartError;
use super::group::Group;
use super::layout::{Layout, MEMBERS};
use crate::load::{self, Load, LoadOptions, PROGRESS_TIMEOUT, RunRecords};

/// Slow enough that the leader dies while messages are sent.
const LOAD: LoadOptions = LoadOptions {
    sends_per_second: 2_000,
    body_bytes: 256,
    senders_per_queue: 16,
    messages_max: 0,
};
const POLL_PERIOD: Duration = Duration::from_millis(20);
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);

/// Runs the demo and prints its table.
pub(super) async fn run(layout: Layout, messages: u32) -> Result<ExitCode, QuickstartError> {
    output::diagnostic(format_args!(
        "starting a NameServer and three brokers in {}",
        layout.dir.display()
    ));
    let mut group = Group::start(layout.clone()).await?;
    let roles = group.await_leader().await?;
    output::diagnostic(group.describe(&roles));
    let (queues, records) = (create_topic(&group).await?, RunRecords::shared(MEMBERS.into()));
    let options = LoadOptions { messages_max: messages as usize, ..LOAD };
    let mut load = Load::start(&group.client, queues, options, &records).await?;
    let killed_at = kill_leader_midway(&mut group, &records, messages.into()).await;
    load.stop_sending().await;
    let Totals { sent, acknowledged, consumed, lost, duplicated, .. } = load.read_back().await?;
    load.shutdown().await;
    drop(group);
    let failover = killed_at.and_then(|at| records.lock().run_record.outage_from(at));
    let failover =
        failover.map_or("not measured".to_owned(), |it| format!("{} ms", it.as_millis()));
    output::announce(format_args!(
        "sent          {sent:>8}\n\
         acknowledged  {acknowledged:>8}\n\
         consumed      {consumed:>8}\n\
         lost          {lost:>8}\n\
         duplicated    {duplicated:>8}  (sent again because the answer died with the leader)\n\
         failover      {failover:>8}  (leader killed to next acknowledgement)"
    ));
    // Zero loss is not a success if the group rejected every send. After a failure the stores are evidence.
    if lost > 0 || acknowledged == 0 && messages > 0 {
        return Ok(ExitCode::FAILURE);
    }
    layout.remove_stores().map(|()| ExitCode::SUCCESS)
}

async fn create_topic(group: &Group) -> Result<Vec<MessageQueue>, QuickstartError> {
    let (admin, started) = (Admin::new(&group.client), Instant::now());
    loop {
        // A follower forwards the requests.
        match load::prepare(&admin, &[group.layout.client_address(0)]).await {
            Err(_) if started.elapsed() < PROGRESS_TIMEOUT => sleep(POLL_PERIOD).await,
            queues => return Ok(queues?),
        }
    }
}

/// Shows the progress until the last send has begun, or sends stall. Returns when the leader was killed.
async fn kill_leader_midway(
    group: &mut Group,
    records: &Mutex<RunRecords>,
    messages: u64,
) -> Option<Duration> {
    let (began, mut killed_at, mut shown_at) = (records.lock().began, None, Instant::now());
    loop {
        let Totals { sent, acknowledged, consumed, .. } = records.lock().ledger.totals();
        let pause = records.lock().run_record.longest_pause();
        if sent == messages
            || pause.end - pause.start > PROGRESS_TIMEOUT
            || acknowledged == 0 && began.elapsed() > PROGRESS_TIMEOUT
        {
            return killed_at;
        }
        if shown_at.elapsed() >= PROGRESS_PERIOD {
            output::diagnostic(format_args!(
                "{acknowledged}/{messages} acknowledged, {consumed} consumed"
            ));
            shown_at = Instant::now();
        }
        if killed_at.is_none()
            && acknowledged >= messages * 2 / 5
            && let Ok(Some(leader)) = group.roles().await.map(|roles| roles.leader())
        {
            killed_at = Some(began.elapsed());
            group.supervisor.kill(leader.into());
            output::diagnostic(format_args!("kill -9 of the leader, broker n{leader}"));
        }
        sleep(POLL_PERIOD).await;
    }
}
