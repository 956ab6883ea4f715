//! Metrics for exactly-once outputs, and for topics with compaction or per-topic retention.

use raftmq_base::metrics::text::Kind::{Counter, Gauge};
use raftmq_base::metrics::text::{Labels, Page};
use raftmq_state_machine::GroupView;

use crate::policy::kept_topics::KeptTopics;

pub(super) fn write(view: &GroupView, kept_topics: &KeptTopics, own: Labels<'_>, page: &mut Page) {
    let help = "Outputs that were not stored, because their inputs had one already.";
    page.family("raftmq_output_copies_total", Counter, help, own).sample(&[], view.output_copies());
    let help =
        "Memory of the marks of inputs that have their outputs. Its limit is exactlyOnceBytesMax.";
    let bytes = view.with_state(|state| state.done_inputs().bytes());
    page.family("raftmq_input_marks_bytes", Gauge, help, own).sample(&[], bytes);

    let help = "Bytes of a topic's messages that were stored again to outlive the log.";
    let mut family = page.family("raftmq_carried_bytes", Gauge, help, own);
    for (topic, _) in view.all_rules().iter().filter(|(_, rules)| rules.has_own_retention()) {
        let bytes = view.with_state(|state| state.kept_queues().rewritten_bytes(topic));
        family.sample(&[("topic", topic)], bytes);
    }
    let sizes = kept_topics.sizes();
    let help = "Keys of a compacted topic (leader only).";
    let mut family = page.family("raftmq_compacted_keys", Gauge, help, own);
    for (topic, (keys, _)) in &sizes {
        family.sample(&[("topic", topic)], *keys as u64);
    }
    let help = "Live bytes of a compacted topic (leader only). Limit: compactionLiveBytesMax.";
    let mut family = page.family("raftmq_compacted_live_bytes", Gauge, help, own);
    for (topic, (_, bytes)) in &sizes {
        family.sample(&[("topic", topic)], *bytes);
    }
}
