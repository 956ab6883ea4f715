//! The metrics for Prometheus. They have RocketMQ's names and labels if RocketMQ has them, and names with `raftmq_`
//! otherwise.
//!
//! Every metric is a counter or is computed at scrape time, so that sends and pulls need not update it. Only
//! the leader reports consumer lag, so that a sum over all members does not triple it.

mod archive;
mod gateways;
mod pipelines;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftmq_base::metrics::series_limit::SeriesLimit;
use raftmq_base::metrics::text::Kind::{Counter, Gauge, Histogram};
use raftmq_base::metrics::text::{Labels, Page};
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::Connection;
use raftmq_protocol::heartbeat::ConsumeType;
use raftmq_protocol::topic_policy::TopicPolicy;
use raftmq_protocol::{names, version};
use raftmq_replication::{MemberName, ReplicaHandle, ReplicaStatus, Role};
use raftmq_state_machine::state::LEVEL;
use raftmq_state_machine::traffic::{GroupTraffic, TopicTraffic};
use raftmq_state_machine::{GroupView, Write};

use super::replication::standbys_behind_ms;
use crate::clients::Clients;
use crate::clients::manager::Client;
use crate::consume::Consuming;
use crate::consume::backlog::{self, Progress};
use crate::duties::storage::report;
use crate::group_address::GroupAddress;
use crate::member::Member;
use crate::member::topics::is_system_topic;
use crate::parts::Parts;

const PROTOCOL: (&str, &str) = ("protocol_type", "remoting");
const MICROSECONDS_PER_SECOND: f64 = 1e6;
const FIRST_MESSAGE_SEARCH_BYTES: usize = 1 << 20;

/// Renders all of a broker's metrics for Prometheus.
pub fn page(parts: &Parts, limit: Option<Arc<SeriesLimit>>) -> String {
    let member = &parts.member;
    let config = &member.config;
    let mut page = Page::new(&[
        ("cluster", &config.broker_cluster_name),
        ("node_type", "broker"),
        ("node_id", &config.broker_name),
    ]);
    page.set_limit(limit);
    stored(&member.view, &member.config, &mut page);
    handed_out(member, &mut page);
    connections(&parts.clients, &mut page);
    lag(&parts.consuming, &mut page);
    transactions(member, &mut page);
    timers(member, &mut page);
    broker(member, &mut page);
    storage(member, &mut page);
    let own = [("member", config.dleger_self_id.as_str())];
    requests(parts, &own, &mut page);
    raft(&parts.group_address, &own, &mut page);
    peers(member, &own, &mut page);
    dedup(&member.view, &own, &mut page);
    pipelines::write(&member.view, &parts.policy.kept_topics, &own, &mut page);
    gateways::write(&parts.gateways, &own, &mut page);
    work(&member.replica, &own, &mut page);
    archive::write(&parts.storage, &own, &mut page);
    page.finish()
}

fn flag(yes: bool) -> &'static str {
    if yes { "true" } else { "false" }
}

/// The type of a topic's messages, from the topic's attribute. Delayed messages wait in a topic of their own.
fn message_type(view: &GroupView, topic: &str) -> String {
    match topic {
        names::SCHEDULE_TOPIC | names::TIMER_TOPIC => return "delay".to_owned(),
        names::TRANSACTION_HALF_TOPIC => return "transaction".to_owned(),
        _ => {}
    }
    let known = view.topic(topic);
    let named = known.map(|known| TopicPolicy::of(&known.config).message_type);
    named.unwrap_or_default().name().to_ascii_lowercase()
}

fn stored(view: &GroupView, config: &BrokerConfig, page: &mut Page) {
    let all = view.traffic().topics();
    let (dead, rest): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|topic| names::is_dead_letter_topic(&topic.topic));
    // Retried messages were already counted when they were first sent.
    let first = rest.into_iter().filter(|topic| !names::is_retry_topic(&topic.topic));
    let topics: Vec<_> = first.map(|topic| (message_type(view, &topic.topic), topic)).collect();
    let each = |page: &mut Page, name, help, figure: fn(&TopicTraffic) -> u64| {
        let mut family = page.family(name, Counter, help, &[]);
        for (message_type, traffic) in &topics {
            let topic: &str = &traffic.topic;
            let is_system = flag(is_system_topic(config, topic));
            let labels =
                [("topic", topic), ("message_type", message_type), ("is_system", is_system)];
            family.sample(&labels, figure(traffic));
        }
    };
    each(page, "rocketmq_messages_in_total", "Messages stored (leader only).", |topic| {
        topic.put.totals().messages
    });
    each(page, "rocketmq_throughput_in_total", "Bytes stored (leader only).", |topic| {
        topic.put.totals().bytes
    });
    let mut family =
        page.family("rocketmq_message_size", Histogram, "Bytes of a stored message.", &[]);
    for (message_type, traffic) in &topics {
        let labels = [("topic", &*traffic.topic), ("message_type", message_type)];
        family.histogram(&labels, &traffic.sizes(), 1.0);
    }
    let help = "Messages that were moved to a dead letter topic.";
    let mut family = page.family("rocketmq_send_to_dlq_messages_total", Counter, help, &[]);
    // A series that first appears with 1 has no increase, so an alert would miss a group's first dead letter.
    let groups = view.groups().0.into_iter().filter(|(group, _)| !names::is_system_group(group));
    let mut counts = std::collections::BTreeMap::from_iter(
        groups.map(|(group, _)| (names::kept_topic(names::dead_letter_topic(&group)), 0)),
    );
    counts.extend(dead.iter().map(|it| (it.topic.to_string(), it.put.totals().messages)));
    for (topic, count) in counts {
        let group = topic.strip_prefix(names::DEAD_LETTER_PREFIX).unwrap_or_default();
        family.sample(&[("consumer_group", group), ("topic", &topic)], count);
    }
}

/// The labels of a group in a topic.
fn group_labels<'a>(
    member: &Member,
    group: &'a str,
    topic: &'a str,
) -> [(&'static str, &'a str); 4] {
    let is_system = is_system_topic(&member.config, topic) || names::is_system_group(group);
    [
        ("consumer_group", group),
        ("topic", topic),
        ("is_retry", flag(names::is_retry_topic(topic))),
        ("is_system", flag(is_system)),
    ]
}

fn handed_out(member: &Member, page: &mut Page) {
    let groups = member.view.traffic().groups();
    let mut each = |name, help, figure: fn(&GroupTraffic) -> u64| {
        let mut family = page.family(name, Counter, help, &[]);
        for group in &groups {
            family.sample(&group_labels(member, &group.group, &group.topic), figure(group));
        }
    };
    each("rocketmq_messages_out_total", "Messages returned to consumers.", |group| {
        group.get.totals().messages
    });
    each("rocketmq_throughput_out_total", "Bytes returned to consumers.", |group| {
        group.get.totals().bytes
    });
    each("raftmq_messages_sent_back_total", "Messages sent back for a retry.", |group| {
        group.sent_back.totals().messages
    });
}

fn consume_mode(consume_type: ConsumeType) -> &'static str {
    match consume_type {
        ConsumeType::Actively => "pull",
        ConsumeType::Passively => "push",
        ConsumeType::Pop => "pop",
    }
}

/// The number of connections for each language and version.
fn count<'a>(
    members: impl Iterator<Item = &'a Client<Connection>>,
) -> BTreeMap<(String, String), usize> {
    let mut seen = BTreeSet::new();
    let mut counts = BTreeMap::new();
    for member in members {
        if seen.insert(member.channel.id()) {
            let language = member.language.name().to_ascii_lowercase();
            *counts
                .entry((language, version::description(member.version).to_lowercase()))
                .or_default() += 1;
        }
    }
    counts
}

fn connections(clients: &Clients, page: &mut Page) {
    let producers = clients.manager.all_producers();
    let help = "Connections of producers, by language and version.";
    let mut family = page.family("rocketmq_producer_connections", Gauge, help, &[]);
    for ((language, version), connections) in count(producers.values().flatten()) {
        let labels = [("language", language.as_str()), ("version", &version), PROTOCOL];
        family.sample(&labels, connections);
    }
    let help = "Connections of consumers, by group, language and version.";
    let mut family = page.family("rocketmq_consumer_connections", Gauge, help, &[]);
    for group in clients.manager.consumer_groups() {
        let Some(description) = clients.manager.describe_consumers(&group) else { continue };
        for ((language, version), connections) in count(description.members.iter()) {
            let labels = [
                ("consumer_group", group.as_str()),
                ("language", &language),
                ("version", &version),
                ("consume_mode", consume_mode(description.consume_type)),
                PROTOCOL,
                ("is_system", flag(names::is_system_group(&group))),
            ];
            family.sample(&labels, connections);
        }
    }
}

/// How far a group is behind in a topic.
struct Lag {
    group: Arc<str>,
    topic: Arc<str>,
    messages: i64,
    /// Number of lagging messages that are delivered but not acked or committed.
    in_flight: i64,
    /// The age of the oldest message that the group has not consumed.
    latency_ms: i64,
    /// The age of the oldest undelivered message.
    queueing_ms: i64,
}

fn lag(consuming: &Consuming, page: &mut Page) {
    let member = &consuming.member;
    let lags = if member.serving() { lags(consuming) } else { Vec::new() };
    let mut each = |name, help, figure: fn(&Lag) -> i64| {
        let mut family = page.family(name, Gauge, help, &[]);
        for lag in &lags {
            family.sample(&group_labels(member, &lag.group, &lag.topic), figure(lag));
        }
    };
    let help = "Messages that a group has not consumed yet (leader only).";
    each("rocketmq_consumer_lag_messages", help, |lag| lag.messages);
    let help =
        "Age in milliseconds of the oldest message that a group has not consumed (leader only).";
    each("rocketmq_consumer_lag_latency_milliseconds", help, |lag| lag.latency_ms);
    each("rocketmq_consumer_lag_latency", help, |lag| lag.latency_ms);
    let help = "Messages that no consumer of a group has got yet (leader only).";
    each("rocketmq_consumer_ready_messages", help, |lag| (lag.messages - lag.in_flight).max(0));
    let help = "Age in milliseconds of the oldest undelivered message (leader only).";
    each("rocketmq_consumer_queueing_latency_milliseconds", help, |lag| lag.queueing_ms);
    in_flight(member, page, &lags);
}

fn lags(consuming: &Consuming) -> Vec<Lag> {
    let member = &consuming.member;
    let groups = member.view.with_state(|state| {
        let with_offsets = state.offsets().iter().map(|(group, ..)| Arc::clone(group));
        BTreeSet::from_iter(with_offsets)
    });
    let mut lags = Vec::new();
    for group in groups {
        let topics = member.view.with_state(|state| backlog::topics_of(state, &group));
        // One series for each client of an MQTT proxy would be too many.
        let topics = topics.into_iter().filter(|topic| !member.view.is_light_queue(topic));
        lags.extend(topics.map(|topic| lag_in(consuming, Arc::clone(&group), topic)));
    }
    lags
}

fn lag_in(consuming: &Consuming, group: Arc<str>, topic: Arc<str>) -> Lag {
    let member = &consuming.member;
    let queues = Progress::in_topic(&member.view, &group, &topic);
    let now_ms = member.replica.now_ms();
    let (mut messages, mut in_flight, mut latency_ms, mut queueing_ms) = (0, 0, 0, 0);
    for (queue_id, progress) in queues.into_iter().filter(|(_, progress)| progress.lag() > 0) {
        messages += progress.lag();
        let held = consuming.pulled.in_flight((&group, &topic), queue_id, progress);
        in_flight += held;
        let age_ms = |offset| match member.view.store_time(&topic, queue_id, offset) {
            Ok(Some(stored_ms)) => now_ms - stored_ms,
            _ => 0,
        };
        latency_ms = latency_ms.max(age_ms(progress.consumed));
        if held < progress.lag() {
            queueing_ms = queueing_ms.max(age_ms(progress.consumed + held));
        }
    }
    Lag { group, topic, messages, in_flight, latency_ms, queueing_ms }
}

/// Reports each group's delivered but unacked messages. Lite topics report no lag, but do report these.
fn in_flight(member: &Member, page: &mut Page, lags: &[Lag]) {
    let mut family = page.family(
        "rocketmq_consumer_inflight_messages",
        Gauge,
        "Messages that a group has popped or pulled, and not acknowledged or committed (leader only).",
        &[],
    );
    let counted = lags.iter().filter(|lag| lag.in_flight > 0);
    let mut counts: BTreeMap<_, _> = counted
        .map(|lag| ((Arc::clone(&lag.group), Arc::clone(&lag.topic)), lag.in_flight))
        .collect();
    if member.serving() {
        let popped = member.view.with_state(|state| Vec::from_iter(state.popped().queues()));
        for (queue, count) in
            popped.into_iter().filter(|(it, _)| member.view.is_light_queue(&it.topic))
        {
            counts.insert((queue.group, queue.topic), i64::try_from(count).unwrap_or(i64::MAX));
        }
    }
    for ((group, topic), count) in &counts {
        family.sample(&group_labels(member, group, topic), *count);
    }
}

fn transactions(member: &Member, page: &mut Page) {
    let open: Vec<(String, usize)> = match member.serving() {
        true => member.view.with_state(|state| {
            let groups = state.transactions().groups();
            groups.map(|(group, count)| (group.to_string(), count)).collect()
        }),
        false => Vec::new(),
    };
    let help = "Open transactions (leader only).";
    let mut family = page.family("rocketmq_half_messages", Gauge, help, &[]);
    for (group, count) in &open {
        family.sample(&[("producer_group", group)], count);
    }
    let help = "Committed transactions (leader only).";
    page.family("rocketmq_commit_messages_total", Counter, help, &[])
        .sample(&[], member.stats.committed.totals().messages);
    let help = "Transactions that were rolled back (leader only).";
    page.family("rocketmq_rollback_messages_total", Counter, help, &[])
        .sample(&[], member.stats.rolled_back.totals().messages);
}

fn dedup(view: &GroupView, own: Labels<'_>, page: &mut Page) {
    let measured = view.dedup();
    let help = "Messages that were sent again and not stored again, in topics with dedup=true.";
    page.family("raftmq_dedup_copies_total", Counter, help, own).sample(&[], measured.copies);
    let help = "Unique keys in the member's deduplication window.";
    page.family("raftmq_dedup_keys", Gauge, help, own).sample(&[], measured.keys);
    let help = "Effective deduplication window. Below dedupWindowMs while there are too many keys.";
    let seconds = measured.window_ms as f64 / 1000.0;
    page.family("raftmq_dedup_window_seconds", Gauge, help, own).sample(&[], seconds);
}

fn timers(member: &Member, page: &mut Page) {
    let help = "Messages that wait for their delivery time (leader only).";
    let mut family = page.family("rocketmq_timing_messages", Gauge, help, &[]);
    if member.serving() {
        family.sample(&[], member.view.timers_waiting());
    }
    let topics = member.view.traffic().topics();
    let mut each = |name, help, figure: fn(&TopicTraffic) -> &AtomicU64| {
        let mut family = page.family(name, Counter, help, &[]);
        for topic in &topics {
            let count = figure(topic).load(Ordering::Relaxed);
            if count > 0 {
                family.sample(&[("topic", &*topic.topic)], count);
            }
        }
    };
    let help = "Messages that began to wait for their delivery time (leader only).";
    each("rocketmq_timer_enqueue_total", help, |topic| &topic.timers_begun);
    let help = "Messages whose delivery time came (leader only).";
    each("rocketmq_timer_dequeue_total", help, |topic| &topic.timers_delivered);
}

fn broker(member: &Member, page: &mut Page) {
    let mut gauge = |name, help, labels: Labels<'_>, value: i64| {
        page.family(name, Gauge, help, &[]).sample(labels, value);
    };
    let waiting = i64::try_from(member.replica.waiting()).unwrap_or(i64::MAX);
    let help = "Sends that wait to become part of a log entry.";
    gauge("rocketmq_processor_watermark", help, &[("processor", "send")], waiting);
    let help = "The broker's permission: 2 write, 4 read, 6 both.";
    gauge("rocketmq_broker_permission", help, &[], member.settings().broker_permission.into());
    let (topics, groups) = member
        .view
        .with_state(|state| (state.topics().iter().count(), state.groups().iter().count()));
    let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    gauge("rocketmq_topic_number", "Topics.", &[], number(topics));
    gauge("rocketmq_consumer_group_number", "Consumer groups.", &[], number(groups));
}

fn storage(member: &Member, page: &mut Page) {
    let (first, last, applied) = {
        let status = member.status.borrow();
        // The log's end is aligned for the next entry, and the end of the applied entry is not.
        let is_applied = member.view.applied() >= status.last_index;
        let applied = if is_applied { status.last_position } else { member.view.max_position() };
        (status.first_position.0, status.last_position.0, applied.0)
    };
    let labels = [("storage_type", "local"), ("storage_medium", "disk")];
    let help = "Bytes from the log's beginning to its end.";
    for name in ["rocketmq_storage_size_bytes", "rocketmq_storage_size"] {
        page.family(name, Gauge, help, &[]).sample(&labels, last - first.min(last));
    }
    let help = "Bytes of the log that are not applied yet.";
    page.family("rocketmq_storage_dispatch_behind_bytes", Gauge, help, &[])
        .sample(&labels, last.saturating_sub(applied));
    let help = "Milliseconds since the oldest kept message was stored.";
    // Retention caches this time only on its first run after the first message.
    let noted_ms = Some(member.disk.earliest_stored_ms()).filter(|it| *it > 0);
    let oldest_ms = noted_ms.or_else(|| {
        member.view.stored_ms_from(member.view.min_position(), FIRST_MESSAGE_SEARCH_BYTES)
    });
    for name in [
        "rocketmq_storage_message_reserve_time_milliseconds",
        "rocketmq_storage_message_reserve_time",
    ] {
        let mut family = page.family(name, Gauge, help, &[]);
        if let Some(oldest_ms) = oldest_ms {
            family.sample(&labels, (member.replica.now_ms() - oldest_ms).max(0));
        }
    }
    let help = "Size of the state, which is all that the group keeps besides messages.";
    page.family("raftmq_state_bytes", Gauge, help, &[]).sample(&[], member.view.state_bytes());
    let help = "The size of the state from which new objects are refused: stateBytesMax.";
    let bytes_max = member.settings().state_bytes_max;
    page.family("raftmq_state_limit_bytes", Gauge, help, &[]).sample(&[], bytes_max);
    let help = "Used space of the disk in percent.";
    let used = member.disk.used_percent();
    page.family("raftmq_disk_used_percent", Gauge, help, &[]).sample(&[], used);
    let help = "Removals of messages before their time, because no majority had room.";
    let removals = member.disk.early_removals.load(Ordering::Relaxed);
    page.family("raftmq_early_removals_total", Counter, help, &[]).sample(&[], removals);
}

fn requests(parts: &Parts, own: Labels<'_>, page: &mut Page) {
    let stats = &parts.member.stats;
    let help = "Sends that were refused.";
    let refused = stats.put_failed.totals().messages;
    page.family("raftmq_sends_refused_total", Counter, help, own).sample(&[], refused);
    page.family("raftmq_pulls_total", Counter, "Pulls, by whether they found messages.", own)
        .sample(&[("found", "true")], stats.get_found.totals().messages)
        .sample(&[("found", "false")], stats.get_missed.totals().messages);
    let help = "Pulls that wait for messages.";
    page.family("raftmq_pulls_parked", Gauge, help, own)
        .sample(&[], parts.consuming.long_polling.parked());
    let help = "Pops that wait for messages.";
    page.family("raftmq_pops_parked", Gauge, help, own)
        .sample(&[], parts.consuming.popping.waiting.count());
    let help = "Client connections refused because the broker had no room for them.";
    let refused = parts.admission.refused();
    page.family("raftmq_clients_refused_total", Counter, help, own).sample(&[], refused);
    let help = "Requests forwarded to the leader.";
    let forwarded = stats.forwarded.totals().messages;
    page.family("raftmq_requests_forwarded_total", Counter, help, own).sample(&[], forwarded);
    let help = "Requests denied for lack of permission.";
    let denied = stats.denied.totals().messages;
    page.family("raftmq_requests_denied_total", Counter, help, own).sample(&[], denied);
    let help = "Messages that were skipped or not forwarded for lack of a permission.";
    let denied = stats.denied_messages.load(Ordering::Relaxed);
    page.family("raftmq_messages_denied_total", Counter, help, own).sample(&[], denied);
}

fn raft(group_address: &GroupAddress, own: Labels<'_>, page: &mut Page) {
    let member = &group_address.member;
    let status: ReplicaStatus = member.status.borrow().clone();
    let mut family = page.family("raftmq_raft_role", Gauge, "1 for the member's role.", own);
    for (name, role) in [
        ("leader", Role::Leader),
        ("follower", Role::Follower),
        ("candidate", Role::Candidate),
        ("recovering", Role::Recovering),
    ] {
        family.sample(&[("role", name)], u8::from(status.role == role));
    }
    let mut gauge = |name, help, value: u64| {
        page.family(name, Gauge, help, own).sample(&[], value);
    };
    gauge("raftmq_raft_term", "The member's term.", status.term.0);
    let help = "1 if the member leads and has applied the first entry of its term.";
    gauge("raftmq_raft_serving", help, status.serving.into());
    let help = "Raft id of the leader that the member knows, 0 for none.";
    gauge("raftmq_raft_leader", help, status.leader.unwrap_or(0));
    let help = "The group's feature level, as far as the member has applied the log.";
    gauge("raftmq_feature_level", help, member.view.level().into());
    let help = "Highest feature level that the member's program knows.";
    gauge("raftmq_known_feature_level", help, LEVEL.into());
    let applied = member.view.applied().0;
    gauge("raftmq_raft_last_index", "Index of the log's last entry.", status.last_index.0);
    gauge("raftmq_raft_commit_index", "Index known to be committed.", status.commit.0);
    gauge("raftmq_raft_applied_index", "Index applied.", applied);
    let help = "Entries in the log that are not known to be committed.";
    let lag = status.last_index.0.saturating_sub(status.commit.0);
    gauge("raftmq_raft_commit_lag_entries", help, lag);
    let help = "Committed entries that are not applied yet.";
    gauge("raftmq_raft_apply_lag_entries", help, status.commit.0.saturating_sub(applied));
    let help = "Seconds for which the member has applied nothing while committed entries wait.";
    gauge("raftmq_raft_stalled_seconds", help, member.progress.stalled_for().as_secs());
    gauge(
        "raftmq_group_address_held",
        "1 if the member holds its group's address.",
        group_address.is_held().into(),
    );
    let help = "1 if the group's address does not lead to this group alone, as the member sees it.";
    gauge("raftmq_group_address_failing", help, group_address.is_failing().into());
    let help = "Seconds for which the present write or sync of the log has been running.";
    gauge(
        "raftmq_log_sync_pending_seconds",
        help,
        member.replica.metrics().sync_pending_for().as_secs(),
    );
    let help = "Seconds that the machine's clock is ahead of what most members' clocks show.";
    let ahead_ms = member.replica.clock_ahead_ms();
    #[allow(clippy::cast_precision_loss)]
    page.family("raftmq_clock_ahead_seconds", Gauge, help, own).sample(&[], ahead_ms as f64 / 1e3);
    let help = "Seconds that the log's time is ahead of what most members' clocks show.";
    let lead_s = crate::produce::timers::lead_ms(member).unsigned_abs() / 1_000;
    page.family("raftmq_log_time_ahead_seconds", Gauge, help, own).sample(&[], lead_s);
    let help = "Bytes at the start of the log that this member must have, and lacks.";
    page.family("raftmq_log_missing_bytes", Gauge, help, own)
        .sample(&[], report::missing_bytes(&member.view));
    let help = "Bytes of the log that no member and no archive had, until they would have expired.";
    page.family("raftmq_log_lost_bytes", Gauge, help, own).sample(&[], report::lost_bytes(member));
    let measured = member.replica.metrics();
    let mut counter = |name, help, value: u64| {
        page.family(name, Counter, help, own).sample(&[], value);
    };
    let help = "Terms in which the member stood for election.";
    counter("raftmq_raft_elections_total", help, measured.elections());
    counter("raftmq_raft_leaderships_total", "Terms led by the member.", measured.leaderships());
    let help = "How often the member saw another leader than before.";
    counter("raftmq_raft_leader_changes_total", help, measured.leader_changes());
}

fn peers(member: &Member, own: Labels<'_>, page: &mut Page) {
    let status = member.status.borrow().clone();
    let name = |id: u64| {
        let known = member.config.dleger_peers.iter().find(|peer| peer.raft_id() == id);
        known.map_or_else(|| MemberName(id).to_string(), |peer| peer.name.clone())
    };
    let members = member.members();
    let learners = members.goal.difference(&members.voters).count();
    let help = "Members of the group, as far as this member knows.";
    let mut family = page.family("raftmq_raft_members", Gauge, help, own);
    family.sample(&[("kind", "voter")], (&members.voters | &members.outgoing).len());
    family.sample(&[("kind", "learner")], learners);
    family.sample(
        &[("kind", "standby")],
        members.standbys.iter().filter(|id| members.is_standby(**id)).count(),
    );
    let help = "Age of the oldest entry that a standby lacks, as far as the leader knows.";
    let mut family = page.family("raftmq_standby_behind_seconds", Gauge, help, own);
    for (id, behind_ms) in standbys_behind_ms(member) {
        family.sample(&[("peer", &name(id))], behind_ms as f64 / 1_000.0);
    }
    let help = "Entries that another member does not have yet, as far as the leader knows.";
    let mut family = page.family("raftmq_raft_peer_lag_entries", Gauge, help, own);
    for peer in status.peers.iter().filter(|_| status.role == Role::Leader) {
        let lag = status.last_index.0.saturating_sub(peer.matched.0);
        family.sample(&[("peer", &name(peer.id))], lag);
    }
    let help = "1 if the member is connected to another member.";
    let mut family = page.family("raftmq_raft_peer_connected", Gauge, help, own);
    for peer in &status.peers {
        family.sample(&[("peer", &name(peer.id))], u8::from(peer.connected));
    }
}

fn work(replica: &ReplicaHandle<Write>, own: Labels<'_>, page: &mut Page) {
    let measured = replica.metrics();
    let help = "Duration of a sync of the log to disk.";
    page.family("raftmq_log_sync_seconds", Histogram, help, own).histogram(
        &[],
        &measured.sync_us.snapshot(),
        MICROSECONDS_PER_SECOND,
    );
    let help = "Time from an entry's proposal to its commit on the leader.";
    page.family("raftmq_raft_commit_seconds", Histogram, help, own).histogram(
        &[],
        &measured.commit_us.snapshot(),
        MICROSECONDS_PER_SECOND,
    );
    let help = "Sends and commands in one log entry.";
    page.family("raftmq_raft_entry_proposals", Histogram, help, own).histogram(
        &[],
        &measured.entry_proposals.snapshot(),
        1.0,
    );
    let help = "Size in bytes of an entry that the member proposed.";
    page.family("raftmq_raft_entry_bytes", Histogram, help, own).histogram(
        &[],
        &measured.entry_bytes.snapshot(),
        1.0,
    );
}
