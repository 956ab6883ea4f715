//! Checks that an intact archive is also recent. One to which nobody writes any more verifies for ever.

use raftmq_archive::{Archive, Head};
use raftmq_config::BrokerConfig;
use raftmq_maintenance::restore::{Planner, time_text};
use tokio::time::{Duration, Instant, sleep};

use super::Error;
use crate::successor::survey;

/// An archive is far behind if an entry takes longer than these upload intervals and this margin to arrive.
const LAG_INTERVALS: u64 = 3;
const LAG_MARGIN: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(500);

/// Fails if the last restore point is before `oldest_ms`.
pub(super) async fn check_age(planner: &Planner<'_>, oldest_ms: i64) -> Result<(), Error> {
    match planner.current_run(&planner.runs).await?.last().stored_ms {
        last_ms if last_ms >= oldest_ms => Ok(()),
        last_ms => Err(Error::Refused(format!(
            "the archive ends at {}, before --max-age; unless the group is idle, run raftmq admin doctor",
            time_text(last_ms)
        ))),
    }
}

/// Fails if the group serves, and what it has applied now does not reach the archive in time.
pub(super) async fn check_lag(
    planner: &Planner<'_>,
    config: &BrokerConfig,
    archive: &Archive,
) -> Result<(), Error> {
    let survey = survey(config).await;
    let Some(leader) = survey.leader() else { return Ok(()) };
    let applied = leader.status.applied;
    let has_it = |head: Head| {
        head.last().index >= applied
            && leader.history.as_ref().is_none_or(|it| it.id == head.history.id)
    };
    let deadline = Instant::now()
        + Duration::from_millis(LAG_INTERVALS * config.archive_interval_ms)
        + LAG_MARGIN;
    while !planner.current_run(&archive.survey().await?).await.is_ok_and(has_it) {
        if Instant::now() >= deadline {
            return Err(Error::Refused(format!(
                "the archive is far behind: it lacks entry {applied} of the leader at {}; run raftmq admin doctor",
                leader.address
            )));
        }
        sleep(POLL_PERIOD).await;
    }
    Ok(())
}
