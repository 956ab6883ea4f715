//! Runs the user's application and reports on its consumer groups.
//!
//! Invariant: the application runs in its own process group, which is terminated as a whole.

use std::ffi::OsString;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use raftmq_client::{Admin, ClientError};
use raftmq_protocol::names::{dead_letter_topic, is_retry_topic, is_system_group, retry_topic};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout_at};

use crate::load;

/// Grace period for the application to commit its offsets and exit.
const STOP_LIMIT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(20);

/// The running application. Dropping it kills its process group.
pub(super) struct Application {
    child: Child,
    group: Option<Pid>,
}

impl Application {
    /// Spawns the application. Returns `None` if `command` is empty.
    pub(super) fn start(
        command: &[OsString],
        environment: Vec<(&str, String)>,
    ) -> io::Result<Option<Application>> {
        let Some((program, arguments)) = command.split_first() else { return Ok(None) };
        let child = Command::new(program)
            .args(arguments)
            .envs(environment)
            .stdin(Stdio::null())
            .process_group(0)
            .spawn();
        let child = child
            .map_err(|error| io::Error::other(format!("{program:?} cannot be started: {error}")))?;
        Ok(Some(Application {
            group: child.id().and_then(|id| Pid::from_raw(id.cast_signed())),
            child,
        }))
    }

    /// Returns the exit status if the application has exited. The caller should then drop it.
    pub(super) fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Sends SIGTERM and returns the exit status if the application exits in time.
    pub(super) async fn stop(mut self) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        let deadline = Instant::now() + STOP_LIMIT;
        let status = timeout_at(deadline, self.child.wait()).await.ok()?.ok();
        // Poll the process group: a wrapper script exits before its child, and only a parent can wait for a process.
        let is_running = || self.group.is_some_and(|group| test_kill_process_group(group).is_ok());
        while is_running() && Instant::now() < deadline {
            sleep(POLL_PERIOD).await;
        }
        status
    }

    fn signal(&self, signal: Signal) {
        // The group may be empty already.
        let _ = self.group.map(|group| kill_process_group(group, signal));
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

/// Renders a table of the application's consumer groups, excluding the built-in workload's. Empty if there are none.
pub(super) async fn describe_groups(admin: &Admin, leader: &str) -> Result<String, ClientError> {
    let topics = admin.all_topic_configs(leader).await?.topic_config_table;
    let stored = async |topic: &str| -> Result<i64, ClientError> {
        if !topics.contains_key(topic) {
            return Ok(0);
        }
        Ok(admin
            .topic_stats(leader, topic)
            .await?
            .offset_table
            .0
            .values()
            .map(|it| it.max_offset)
            .sum())
    };
    let groups = admin.all_group_configs(leader).await?.subscription_group_table;
    let mut rows = String::new();
    for group in
        groups.keys().filter(|it| !is_system_group(it) && !load::GROUPS.contains(&it.as_str()))
    {
        let queues = admin.consume_stats(leader, group, None).await?.offset_table.0;
        if queues.is_empty() {
            continue;
        }
        let backlog: i64 =
            queues.values().map(|it| (it.broker_offset - it.consumer_offset).max(0)).sum();
        let read = queues.keys().map(|queue| queue.topic.clone()).filter(|it| is_retry_topic(it));
        let mut redeliveries = 0;
        for topic in std::collections::BTreeSet::from_iter(read.chain([retry_topic(group)])) {
            redeliveries += stored(&topic).await?;
        }
        let dead_letters = stored(&dead_letter_topic(group)).await?;
        rows += &format!("\n{group:<32}{backlog:>10}{redeliveries:>14}{dead_letters:>14}");
    }
    let head =
        format!("{:<32}{:>10}{:>14}{:>14}", "group", "backlog", "redeliveries", "dead letters");
    Ok(if rows.is_empty() { rows } else { head + &rows })
}
