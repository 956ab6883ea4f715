//! The periodic tasks of every member: timeouts, samples and index checks.

use std::sync::Arc;

use raftmq_base::metrics::history::SAMPLE_PERIOD;
use raftmq_protocol::light_queue;
use tokio::time::{Duration, Instant, interval, sleep};

use crate::consume::stuck;
use crate::member::Member;
use crate::parts::Parts;
use crate::stats::sample::sample_timeline;

/// Interval between expiry sweeps. A parked pull may overrun its deadline by this much.
const SWEEP_PERIOD: Duration = Duration::from_millis(50);

/// Periodically times out parked pulls, expires clients, and samples the counters.
pub async fn sweep(parts: Arc<Parts>) {
    let mut sweeps = interval(SWEEP_PERIOD);
    let mut sampled_at = Instant::now();
    loop {
        sweeps.tick().await;
        let now = Instant::now();
        parts.consuming.long_polling.expire(now);
        if now.duration_since(sampled_at) >= SAMPLE_PERIOD {
            sampled_at = now;
            parts.clients.manager.expire(now);
            parts.clients.front_ends.expire(now);
            parts.consuming.popping.lite.expire(now);
            stuck::look(&parts.consuming);
            sample(&parts.member);
        }
    }
}

/// Marks all indexes for re-verification on next use, once per log scrub interval. No client would notice if a corrupt
/// index hid messages from key queries.
pub async fn doubt_indexes(member: Arc<Member>) {
    if member.config.log_scrub_bytes_per_second == 0 {
        return;
    }
    loop {
        sleep(Duration::from_millis(member.config.log_scrub_interval_ms)).await;
        member.view.doubt_indexes();
    }
}

/// Takes the samples for rates, and removes counters of deleted topics and groups.
fn sample(member: &Member) {
    let (traffic, now_ms) = (member.view.traffic(), raftmq_base::clock::now_ms());
    member.stats.sample(now_ms);
    traffic.sample(now_ms);
    sample_timeline(member, now_ms);
    let totals = (traffic.put.totals().messages, traffic.get.totals().messages);
    member.stats.observe_day(now_ms, totals);
    traffic.retain_groups(|counted| {
        let is_topic =
            &*counted.topic == light_queue::PREFIX || member.view.topic(&counted.topic).is_some();
        member.view.group(&counted.group).is_some() && is_topic
    });
}
