//! Counts the live data that a group still holds, for decommissioning it.

use std::collections::BTreeSet;
use std::ops::Range;

use raftmq_config::BrokerConfig;
use raftmq_protocol::gateway::{self, Gateway};
use raftmq_protocol::names;
use raftmq_protocol::remains::{LISTED_MAX, Remains};
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::State;

use crate::consume::backlog::{self, Progress};
use crate::duties::retention::kept_topics::long_lived_topics;
use crate::member::Member;
use crate::member::topics::is_system_topic;
use crate::request::answer::Failure;
use crate::request::long_names::whole_topic;

fn queue_ids(view: &GroupView, topic: &str) -> Range<i32> {
    0..view.topic(topic).map_or(0, |it| it.config.queue_nums())
}

/// Counts a topic's messages by offset range, which includes the gaps of a compacted topic.
fn message_count(view: &GroupView, topic: &str) -> Result<i64, Failure> {
    queue_ids(view, topic).map(|id| Ok(view.bounds(topic, id).map(|it| it.max - it.min)?)).sum()
}

fn add<Row>((sum, rows): (&mut i64, &mut Vec<Row>), count: i64, row: Row) {
    *sum += count;
    if count > 0 && rows.len() < LISTED_MAX {
        rows.push(row);
    }
}

fn add_kept(remains: &mut Remains, what: String, count: i64) {
    add((&mut remains.kept, &mut remains.kept_by), count, (what, count));
}

pub fn delayed(view: &GroupView, remains: &mut Remains) {
    let waiting = |id| (view.max_offset(names::SCHEDULE_TOPIC, id) - view.schedule_next(id)).max(0);
    remains.waiting += queue_ids(view, names::SCHEDULE_TOPIC).map(waiting).sum::<i64>();
}

pub fn backlogs(
    view: &GroupView,
    config: &BrokerConfig,
    remains: &mut Remains,
) -> Result<(), Failure> {
    let mut read = BTreeSet::new();
    for (group, _) in view.groups().0 {
        for topic in view.with_state(|state| backlog::topics_of(state, &group)) {
            let mut lag = 0;
            for id in queue_ids(view, &topic) {
                let kept = view.bounds(&topic, id)?;
                let progress = view.with_state(|state| {
                    Progress::in_queue(state, &group, (&topic, id), (kept.min, kept.max))
                });
                lag += progress.lag().min(kept.max - kept.min).max(progress.in_flight);
            }
            let row = (group.to_string(), whole_topic(view, &topic).into_owned(), lag);
            add((&mut remains.unconsumed, &mut remains.unconsumed_by), lag, row);
            read.insert(topic);
        }
    }
    for topic in view.topics().0 {
        let name = &*topic.name;
        let is_for_operators = name == names::TRANSACTION_GIVEN_UP_TOPIC;
        if !read.contains(name) && (is_for_operators || !is_system_topic(config, name)) {
            let count = message_count(view, name)?;
            add(
                (&mut remains.unread, &mut remains.unread_by),
                count,
                (whole_topic(view, name).into_owned(), count),
            );
        }
    }
    Ok(())
}

pub fn amqp_queues(view: &GroupView, remains: &mut Remains) {
    // Each of these queues has at least one unacked message. Later ones are counted even if acked.
    for (queue, first) in view.with_state(State::held_queues) {
        let lag = view.with_state(|state| state.light_queues().next_offset(&queue)) - first;
        add(
            (&mut remains.unconsumed, &mut remains.unconsumed_by),
            lag,
            (queue, gateway::AMQP_TOPIC.to_owned(), lag),
        );
    }
}

pub fn kept_topics(member: &Member, remains: &mut Remains) -> Result<(), Failure> {
    for (topic, rules) in long_lived_topics(member) {
        let why = if rules.is_compacted { "is compacted" } else { "has a long reserve.time" };
        add_kept(
            remains,
            format!("messages of {}, which {why}", whole_topic(&member.view, &topic)),
            message_count(&member.view, &topic)?,
        );
    }
    Ok(())
}

pub fn logical_queues(view: &GroupView, remains: &mut Remains) {
    for (topic, rules) in view.all_rules() {
        let count = rules.mapping.as_ref().map_or(0, |mapping| mapping.led_queues().count());
        add_kept(remains, format!("logical queues of {topic}"), count as i64);
    }
}

pub fn mqtt_state(view: &GroupView, remains: &mut Remains) {
    for (what, prefix) in
        [("sessions", raftmq_mqtt::SESSIONS), ("retained messages", raftmq_mqtt::RETAINED)]
    {
        let count = view.with_state(|state| state.rows(Gateway::Mqtt).below(prefix).count());
        add_kept(remains, format!("{what} of MQTT"), count as i64);
    }
}
