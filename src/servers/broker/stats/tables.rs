//! Summary tables for the console and other tools, requested like named statistics (315). One request covers all topics
//! or groups, where RocketMQ needs one request for each.
//!
//! A table is computed when it is asked for. Rows are arrays, to keep 10,000 of them small; new
//! columns go to the end, because a console may be older than its brokers.

use std::collections::BTreeSet;

use raftmq_protocol::body::ClientConnection;
use raftmq_protocol::gateway::{Gateway, ROUTE_ROWS, route_of};
use raftmq_protocol::requests::Query;
use raftmq_protocol::{names, version};
use raftmq_state_machine::GroupView;
use serde::Serialize;

use super::named::{get_tps, put_tps};
use super::sample::lag_of;
use super::stored;
use crate::clients::Clients;
use crate::clients::heartbeat::client_connection;
use crate::consume::{Consuming, stuck};
use crate::member::Member;
use crate::member::live_data::LiveDataKind;
use crate::member::topics::is_system_topic;
use crate::parts::Parts;
use crate::policy::kept_topics::KeptTopics;
use crate::request::answer::{Outcome, success_json};
use crate::request::long_names::whole_topic;

/// Maximum number of stuck queues that are listed.
const STUCK_MAX: usize = 100;

/// The table of this name, if there is one.
pub(super) fn named(parts: &Parts, name: &str, key: &str) -> Option<Outcome> {
    let member = &parts.member;
    Some(match Query::named(name)? {
        Query::Topics => success_json(&topics(member)),
        Query::Groups => success_json(&groups(&parts.clients)),
        Query::Clients => success_json(&clients(&parts.clients)),
        Query::Inventory => inventory(member),
        Query::Popped => success_json(&popped(&member.view)),
        Query::Stages => success_json(&stages(&member.view)),
        Query::Gateways => success_json(&parts.gateways.reports()),
        Query::GatewayTopics => success_json(&gateway_topics(&member.view)),
        Query::Stuck => success_json(&stuck(&parts.consuming)),
        Query::Unreadable => success_json(&stored::unreadable(&member.view, key)),
        Query::TopicSize => {
            topic_size(&member.view, &parts.policy.kept_topics, &names::kept_topic(key.to_owned()))
        }
        Query::Timeline => {
            let points = member.stats.timeline.lock().since(key.parse().unwrap_or(0));
            success_json(&points)
        }
        Query::LeaderTimeline => {
            success_json(&member.stats.timeline.lock().of_leaders_since(key.parse().unwrap_or(0)))
        }
        Query::GroupTimeline => success_json(&member.stats.timeline.lock().of_group(key)),
    })
}

/// Lists each kind of live data, its size, and whether it blocks retention. Popped messages count as backlog.
fn inventory(member: &Member) -> Outcome {
    let mut rows = Vec::new();
    for kind in LiveDataKind::ALL {
        let pins = member.disk.held_by() == Some(*kind);
        rows.push((format!("{kind:?}"), kind.size(member)?, pins));
    }
    success_json(&rows)
}

/// Returns a topic's bytes, rewritten bytes, key count, live bytes, logical queues, and the number of exactly-once
/// pipelines that consume it. Columns that do not apply are null.
fn topic_size(view: &GroupView, kept_topics: &KeptTopics, topic: &str) -> Outcome {
    let rules = view.rules(topic).unwrap_or_default();
    let (keys, live_bytes) = kept_topics.sizes().remove(topic).unzip();
    let logical = rules
        .mapping
        .as_ref()
        .map(|it| Vec::from_iter(it.led_queues().map(|(logical, _)| logical)));
    let (rewritten_bytes, pipeline_count) = view.with_state(|state| {
        let pipelines = state.done_inputs().pipelines().filter(|it| it.topic == topic);
        let ways = BTreeSet::from_iter(pipelines.map(|it| (&it.group, &it.output_topic)));
        (rules.has_own_retention().then(|| state.kept_queues().rewritten_bytes(topic)), ways.len())
    });
    success_json(&(
        stored::size_bytes(view, topic)?,
        rewritten_bytes,
        keys,
        live_bytes,
        logical,
        pipeline_count,
    ))
}

/// Returns one row per topic: name, whether internal, queues, permission, messages since creation, messages per second.
fn topics(member: &Member) -> Vec<impl Serialize> {
    let mut rows = Vec::new();
    for topic in member.view.topics().0 {
        let (name, config) = (&*topic.name, &topic.config);
        let is_internal = is_system_topic(&member.config, name)
            || names::is_retry_topic(name)
            || names::is_dead_letter_topic(name);
        let whole = whole_topic(&member.view, name).into_owned();
        let (queues, stored) = (config.queue_nums(), stored(&member.view, name));
        rows.push((whole, is_internal, queues, config.perm, stored, put_tps(&member.view, name)));
    }
    rows
}

/// Returns one row per group: name, whether internal, consumers, lag, messages per second, dead letters since creation.
fn groups(clients: &Clients) -> Vec<impl Serialize> {
    let view = &clients.member.view;
    let mut rows = Vec::new();
    for (name, _) in view.groups().0 {
        let topics = view.topics_of_group(&name);
        let rate: f64 = topics.iter().map(|topic| get_tps(view, &name, topic)).sum();
        let dead = stored(view, &names::kept_topic(names::dead_letter_topic(&name)));
        let (is_internal, members) =
            (names::is_system_group(&name), consumers(clients, &name).len());
        rows.push((name.to_string(), is_internal, members, lag_of(view, &name), rate, dead));
    }
    rows
}

/// Returns one row per subscription that `setConsumeMode` has set to POP: group, topic, and the number of other
/// consumers with which each shares its queues.
fn popped(view: &GroupView) -> Vec<(String, String, i32)> {
    view.with_state(|state| {
        let modes = state.request_modes().iter();
        modes
            .map(|(group, topic, sharing)| (group.to_string(), topic.to_string(), sharing))
            .collect()
    })
}

/// The input and the output topic of each exactly-once stage.
fn stages(view: &GroupView) -> BTreeSet<(String, String)> {
    view.with_state(|state| {
        state
            .done_inputs()
            .pipelines()
            .map(|it| (it.topic.clone(), it.output_topic.clone()))
            .collect()
    })
}

/// Returns the topics through which RocketMQ's producers reach a subscription of MQTT or a binding of `amq.topic`.
fn gateway_topics(view: &GroupView) -> BTreeSet<String> {
    view.with_state(|state| {
        let mut topics = BTreeSet::new();
        for gateway in Gateway::ALL {
            let separator = if gateway == Gateway::Amqp { '.' } else { '/' };
            let routes = state.rows(gateway).below(ROUTE_ROWS).filter_map(|(key, _)| route_of(key));
            let firsts = routes.filter_map(|(_, pattern)| pattern.split(separator).next());
            let known = firsts
                .chain([gateway.default_topic()])
                .filter(|it| state.topics().get(it).is_some());
            topics.extend(known.map(str::to_owned));
        }
        topics
    })
}

/// Returns one row per stuck queue: group, topic, queue, offset, and seconds stuck.
fn stuck(consuming: &Consuming) -> Vec<impl Serialize> {
    let rows = stuck::look(consuming).into_iter().take(STUCK_MAX).map(|(queue, offset, time)| {
        let topic = whole_topic(&consuming.member.view, &queue.topic).into_owned();
        (queue.group.to_string(), topic, queue.queue_id, offset, time.as_secs())
    });
    rows.collect()
}

/// Returns one row per client: id, `consumer` or `producer`, group, address, language, version.
fn clients(clients: &Clients) -> Vec<impl Serialize> {
    let mut rows = Vec::new();
    let mut add = |kind: &'static str, group: &str, clients: Vec<ClientConnection>| {
        for ClientConnection { client_addr, client_id, language, version } in clients {
            let version = version::description(version);
            rows.push((client_id, kind, group.to_owned(), client_addr, language, version));
        }
    };
    for (group, _) in clients.member.view.groups().0 {
        add("consumer", &group, consumers(clients, &group));
    }
    for (group, members) in clients.manager.all_producers() {
        let own = members.iter().filter(|member| !clients.front_ends.has(member.channel.id()));
        add("producer", &group, own.map(client_connection).collect());
    }
    for group in clients.front_ends.producer_groups() {
        add("producer", &group, clients.front_ends.producers(&group));
    }
    rows
}

fn consumers(clients: &Clients, group: &str) -> Vec<ClientConnection> {
    let own = clients.manager.describe_consumers(group).into_iter().flat_map(|found| found.members);
    let others =
        clients.front_ends.consumers(group).into_iter().flat_map(|found| found.connection_set);
    own.map(|member| client_connection(&member)).chain(others).collect()
}

/// Returns the number of messages ever stored in a topic. Only the on-disk indexes know how many retention has deleted.
fn stored(view: &GroupView, topic: &str) -> i64 {
    view.with_state(|state| {
        let Some(topic) = state.topics().get(topic) else { return 0 };
        let in_queue = |id| topic.queues.next(id).saturating_sub(topic.first_offset(id)).max(0);
        (0..topic.config.queue_nums()).map(in_queue).fold(0, i64::saturating_add)
    })
}
