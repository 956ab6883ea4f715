//! Samples the counters that make up a member's metric history.

use std::sync::Arc;
use std::time::Duration;

use raftmq_base::metrics::history::SAMPLE_PERIOD_MS;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_protocol::requests::Query;
use raftmq_state_machine::GroupView;

use crate::consume::backlog::{self, Progress};
use crate::member::Member;
use crate::member::timeline::{POINTS_PER_LAGS, Reading};

/// Adds a sample to the metric history; called every `SAMPLE_PERIOD_MS`.
pub fn sample_timeline(member: &Member, now_ms: i64) {
    let timeline = &member.stats.timeline;
    if timeline.lock().readings.is_multiple_of(POINTS_PER_LAGS) {
        let groups = member.view.groups().0.into_iter();
        let lags =
            groups.map(|(group, _)| (Arc::clone(&group), lag_of(&member.view, &group))).collect();
        timeline.lock().add_lags(now_ms, lags);
    }
    let (traffic, status) = (member.view.traffic(), member.status.borrow().clone());
    timeline.lock().add(Reading {
        at_ms: now_ms,
        stored: traffic.put.totals().messages,
        pulled: traffic.get.totals().messages,
        commit_us: member.replica.metrics().commit_us.snapshot(),
        term: status.term.0,
        leader: status.leader,
        is_leader: member.serving(),
    });
}

/// The messages that a group has not consumed. The state is locked for one group at a time, so that entries are
/// applied in between.
pub(super) fn lag_of(view: &GroupView, group: &str) -> i64 {
    let topics = view.with_state(|state| backlog::topics_of(state, group));
    let queues = topics.iter().flat_map(|topic| Progress::in_topic(view, group, topic));
    queues.map(|(_, progress)| progress.lag()).fold(0, i64::saturating_add)
}

/// Copies the leader's samples, so that the console's charts survive it.
pub async fn copy_leader_timeline(member: Arc<Member>) {
    let period = Duration::from_millis(SAMPLE_PERIOD_MS.unsigned_abs());
    loop {
        tokio::time::sleep(period).await;
        let Some(leader) = member.leader_elsewhere() else { continue };
        let begin_ms = member.stats.timeline.lock().copied_until_ms();
        let ask = RemotingCommand::request(request::VIEW_BROKER_STATS_DATA)
            .with_ext("statsName", Query::Timeline.name())
            .with_ext("statsKey", begin_ms);
        if let Ok(answer) = member.client.invoke(&leader, ask, period).await {
            member
                .stats
                .timeline
                .lock()
                .copy(serde_json::from_slice(&answer.body).unwrap_or_default());
        }
    }
}
