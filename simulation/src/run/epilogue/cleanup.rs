//! The operator deletes everything that clients created, and full disks force retention to remove the old log.
//!
//! Invariant: afterwards neither log nor state holds any data from the run, apart from the bounded audit trail.

use std::time::Duration;

use raftmq_state_machine::state::State;
use tokio::time::{Instant, sleep};

use super::{Epilogue, GROUP, RETRY_INTERVAL};
use crate::features::Feature;
use crate::parameters::LEAN_USED_PERCENT;
use crate::workload::store_one;

const SHRINKS: &str = "state and log shrink back when everything is deleted";
/// The deadline for shrinking. Longer than a queue lock's lease and the leader's cleanup interval.
const SHRINKS_WITHIN: Duration = Duration::from_secs(150);
/// The key prefixes that may remain in any state: counters, system topics and groups, the cursors of delay levels,
/// timers and light queues, and each gateway's last id.
const PERMANENT_KEY_PREFIXES: [&[u8]; 9] =
    [&[0], &[1], &[2], &[4], b"=SCHEDULE_TOPIC", &[12], &[41], b"Fid", b"Gid"];
const AUDIT: u8 = 51;
/// The maximum size of the remaining state, excluding the audit trail.
const LASTING_BYTES_MAX: usize = 8 << 10;

/// Describes any state left over compared with a new group.
fn surplus(state: &State) -> Option<String> {
    let pieces = Vec::from_iter(state.entries().filter(|(key, _)| key[0] != AUDIT));
    let bytes: usize = pieces.iter().map(|(_, value)| value.len()).sum();
    let left = pieces
        .iter()
        .filter(|(key, _)| !PERMANENT_KEY_PREFIXES.iter().any(|it| key.starts_with(it)));
    let left = Vec::from_iter(left.map(|(key, _)| key.escape_ascii().to_string()));
    (bytes > LASTING_BYTES_MAX || !left.is_empty()).then(|| format!("{bytes} bytes, with {left:?}"))
}

impl Epilogue<'_> {
    pub(super) async fn clean_up(&mut self) -> Option<()> {
        self.operate(async |clients| clients.delete_all().await).await?;
        let fill = |percent| self.cluster.members.iter().for_each(|it| it.machine.fill(percent));
        fill(LEAN_USED_PERCENT);
        let deleted_at = self.inspector.seen().groups[GROUP].equal_logs.entries().last()?.end();
        let began = Instant::now();
        loop {
            let leader = self.acknowledges(&self.all()).await?;
            let view = self.cluster.members[leader].live(GROUP)?.view;
            let rest = if view.min_position() < deleted_at {
                self.client.spawn(store_one(GROUP, leader, RETRY_INTERVAL)).await.ok()?;
                Some(format!("the log begins at {}, before {deleted_at}", view.min_position()))
            } else {
                sleep(RETRY_INTERVAL).await;
                view.with_state(surplus)
            };
            let Some(rest) = rest else { break };
            if began.elapsed() > SHRINKS_WITHIN {
                self.world.findings.report(SHRINKS, rest);
                return None;
            }
        }
        fill(0);
        self.cluster.work.did(Feature::Cleanup);
        Some(())
    }
}
