//! Creates the source's topics and groups at the target, and starts a copier for each queue.
//!
//! Invariant: nothing is deleted at the target, and settings change only to add queues. Two mirrors in opposite
//! directions therefore converge, and a mistake at one site does not destroy the other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use raftmq_base::output;
use raftmq_client::ClientError;
use raftmq_protocol::attributes::DEDUP_ATTRIBUTE;
use raftmq_protocol::attributes::{AttributeError, Attributes, OF_GROUPS, OF_TOPICS};
use raftmq_protocol::exactly_once::GROUP_ATTRIBUTE;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::names;
use raftmq_protocol::retention::RESERVE_TIME;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::topic_policy::TopicPolicy;
use tokio::task::JoinHandle;

use super::link::Link;
use super::site::{Queue, Site};
use super::{copier, omissions, parking, writer};

const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Catalog {
    copiers: BTreeMap<Queue, JoinHandle<()>>,
    /// Unreadable topics that have already been reported.
    unreadable: BTreeSet<String>,
    /// A rejection by the target in this round. It does not block the other items.
    refused: Option<String>,
}

pub(super) async fn follow(link: &Arc<Link>) {
    let mut catalog = Catalog::default();
    loop {
        let failed = catalog.round(link).await.err();
        let failed = failed.map(|error| format!("topics and groups: {error}"));
        link.state.lock().catalog_problem = failed.or(catalog.refused.take());
        tokio::time::sleep(INTERVAL).await;
    }
}

pub(super) async fn topics(site: &Site) -> Result<BTreeMap<String, TopicConfig>, ClientError> {
    Ok(site.admin.all_topic_configs(&site.leader()).await?.topic_config_table)
}

/// Returns the source topics to mirror, each with its omissions. Reports unreadable topics that are not yet in `told`.
pub(super) async fn copied_topics(
    link: &Link,
    told: &mut BTreeSet<String>,
) -> Result<Vec<(TopicConfig, Vec<&'static str>)>, ClientError> {
    let source = &link.source;
    let all = source.admin.all_topic_configs(&source.leader()).await?;
    let (all, mappings) =
        (all.topic_config_table.into_values(), all.topic_queue_mapping_detail_map);
    let marked =
        if source.is_raftmq { source.all_offsets().await?.marked_topics } else { BTreeSet::new() };
    let (readable, others): (Vec<_>, Vec<_>) = all
        .filter(|topic| link.takes_topic(&topic.topic_name))
        .partition(|topic| permission::is_readable(topic.perm));
    for TopicConfig { topic_name, .. } in others {
        if told.insert(topic_name.clone()) {
            output::diagnostic(format_args!(
                "mirror: {topic_name} of {} is left out until it is readable (updateTopicPerm -p 6)",
                link.source.name
            ));
        }
    }
    let with_omissions = |topic: TopicConfig| {
        let omissions =
            omissions::of(link, &topic, mappings.contains_key(&topic.topic_name), &marked);
        (topic, omissions)
    };
    Ok(readable.into_iter().map(with_omissions).collect())
}

pub(super) fn queues_of(topic: &TopicConfig) -> impl Iterator<Item = Queue> + use<> {
    let name: Arc<str> = topic.topic_name.as_str().into();
    (0..topic.read_queue_nums).map(move |id| Queue { topic: Arc::clone(&name), id })
}

impl Catalog {
    async fn round(&mut self, link: &Arc<Link>) -> Result<(), ClientError> {
        let wanted = copied_topics(link, &mut self.unreadable).await?;
        let groups = self.create_groups(link).await?;
        let known = topics(&link.target).await?;
        let mut omissions = BTreeSet::new();
        for (TopicConfig { topic_name, .. }, own) in &wanted {
            omissions.extend(
                own.iter()
                    .map(|it| format!("{topic_name}: {it}; --accept {topic_name} allows that")),
            );
        }
        if known.contains_key(parking::TOPIC) && !link.accepts(parking::TOPIC) {
            let what = "it holds messages whose properties are too long for a copy; handle them, and delete it";
            omissions.insert(format!("{} at the target: {what}", parking::TOPIC));
        }
        let told = std::mem::replace(&mut link.state.lock().omissions, omissions.clone());
        for omission in omissions.difference(&told) {
            output::diagnostic(format_args!(
                "mirror: {}: {}",
                link.source.name,
                output::escaped(omission)
            ));
        }
        for (topic, _) in &wanted {
            let created = create_topic(&link.target, topic, known.get(&topic.topic_name)).await;
            self.note(&topic.topic_name, created)?;
        }
        self.copy(link, wanted.iter().flat_map(|(topic, _)| queues_of(topic)).collect());
        if wanted.is_empty() {
            self.refused = Some("no topic to copy: create one, or check --topics".to_owned());
        }
        link.state.lock().groups = Some(Arc::new(groups));
        Ok(())
    }

    /// Creates missing consumer groups at the target. Returns the source's group names.
    async fn create_groups(&mut self, link: &Link) -> Result<BTreeSet<String>, ClientError> {
        let Link { source, target, .. } = link;
        let mut groups =
            source.admin.all_group_configs(&source.leader()).await?.subscription_group_table;
        groups.retain(|name, _| !names::is_system_group(name));
        let names = groups.keys().cloned().collect();
        let known =
            target.admin.all_group_configs(&target.leader()).await?.subscription_group_table;
        let mut wanted: Vec<_> = groups.into_values().collect();
        if !target.is_raftmq {
            wanted.extend(writer::bookmark_groups(link).map(SubscriptionGroupConfig::new));
        }
        wanted.retain(|group| !known.contains_key(&group.group_name));
        for mut group in wanted {
            let taken =
                accepted_attributes(target, &group.group_name, OF_GROUPS, &group.attributes);
            group.attributes =
                taken.map(|(key, value)| (format!("+{key}"), value.clone())).collect();
            self.note(
                &group.group_name,
                target.admin.update_group(&target.leader(), &group).await,
            )?;
        }
        Ok(names)
    }

    fn note(&mut self, name: &str, created: Result<(), ClientError>) -> Result<(), ClientError> {
        if let Err(error @ ClientError::Refused { .. }) = &created {
            self.refused = Some(format!("{name} cannot be created: {error}"));
            return Ok(());
        }
        created
    }

    /// Starts and stops copiers so that exactly `queues` are mirrored.
    fn copy(&mut self, link: &Arc<Link>, queues: BTreeSet<Queue>) {
        let mut states = link.queues.lock();
        states.retain(|queue, _| queues.contains(queue));
        self.copiers.retain(|queue, copier| {
            let stays = queues.contains(queue) && !copier.is_finished();
            if !stays {
                copier.abort();
            }
            stays
        });
        for queue in queues {
            self.copiers.entry(queue).or_insert_with_key(|queue| {
                let state = Arc::clone(states.entry(queue.clone()).or_default());
                tokio::spawn(copier::follow(Arc::clone(link), queue.clone(), state))
            });
        }
    }
}

/// Returns the attributes that the target accepts. A rejected attribute would block mirroring of the messages.
fn accepted_attributes<'a>(
    target: &'a Site,
    name: &'a str,
    known: Attributes,
    attributes: &'a BTreeMap<String, String>,
) -> impl Iterator<Item = (&'a String, &'a String)> {
    attributes.iter().filter(move |(key, value)| match known.check(key, value) {
        Ok(()) => target.is_raftmq || ![DEDUP_ATTRIBUTE, GROUP_ATTRIBUTE].contains(&key.as_str()),
        Err(AttributeError::NoEffect { .. }) if !target.is_raftmq => true,
        Err(error) => {
            tracing::warn!(name, %error, "an attribute is not copied");
            false
        }
    })
}

fn copied_attributes(target: &Site, topic: &TopicConfig) -> BTreeMap<String, String> {
    let TopicPolicy {
        reserve_ms,
        message_type: _,
        deduplicates: _,
        is_compacted: _,
        has_batch_queues: _,
    } = TopicPolicy::of(topic);
    let mut attributes = topic.attributes.clone();
    if target.is_raftmq && reserve_ms.is_some() {
        // At the source this attribute may have no effect, or may apply only to tiered storage.
        let (name, value) = (&topic.topic_name, attributes.remove(RESERVE_TIME));
        tracing::warn!(
            name,
            value,
            "reserve.time is not copied: set it at the target if it should apply there"
        );
    }
    attributes
}

async fn create_topic(
    target: &Site,
    wanted: &TopicConfig,
    known: Option<&TopicConfig>,
) -> Result<(), ClientError> {
    let Some(known) = known else {
        let attributes = copied_attributes(target, wanted);
        let attributes = accepted_attributes(target, &wanted.topic_name, OF_TOPICS, &attributes);
        let changes: Vec<_> = attributes.map(|(key, value)| format!("+{key}={value}")).collect();
        return target.admin.update_topic(&target.leader(), wanted, Some(&changes.join(","))).await;
    };
    if known.read_queue_nums >= wanted.read_queue_nums {
        return Ok(());
    }
    let grown = TopicConfig {
        read_queue_nums: wanted.read_queue_nums,
        write_queue_nums: wanted.write_queue_nums.max(known.write_queue_nums),
        ..known.clone()
    };
    target.admin.update_topic(&target.leader(), &grown, None).await
}
