//! Tells a broker group where consumer groups begin in its new topics.
//!
//! A consumer group that is stopped while the broker group is added has no offset there. If it begins at the end, it
//! would skip all that was sent to the new queues meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use raftmq_client::Admin;
use raftmq_protocol::topic::TopicConfig;

use super::catalog::{Catalogs, OWN};
use crate::common::AdminError;

/// Commits the first offset of each queue for the consumer groups that read its topic in another broker group.
/// `created` are the topics that the own group has just got. In the others, a consumer group with offsets stays as is.
pub async fn copy(
    admin: &Admin,
    cluster: &Catalogs,
    created: &[TopicConfig],
) -> Result<(), AdminError> {
    let to = &*cluster.leaders[OWN].address;
    let mut readers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for leader in &cluster.leaders[OWN + 1..] {
        for key in admin.all_offsets(&leader.address).await?.offset_table.keys() {
            let Some((topic, group)) = key.split_once('@') else { continue };
            readers.entry(topic.to_owned()).or_default().insert(group.to_owned());
        }
    }
    let groups = admin.all_group_configs(to).await?.subscription_group_table;
    let own = admin.all_offsets(to).await?.offset_table;
    let present = cluster.catalogs[OWN].topics.values().map(|it| (it, false));
    for (TopicConfig { topic_name: topic, .. }, is_new) in
        created.iter().map(|it| (it, true)).chain(present)
    {
        let offsets = |group: &str| own.get(&format!("{topic}@{group}"));
        let starts =
            |group: &&String| groups.contains_key(*group) && (is_new || offsets(group).is_none());
        let starting = Vec::from_iter(readers.get(topic).into_iter().flatten().filter(starts));
        if starting.is_empty() {
            continue;
        }
        let queues = admin.topic_stats(to, topic).await?.offset_table.0;
        for group in starting {
            let unread = queues
                .iter()
                .filter(|(it, _)| offsets(group).is_none_or(|own| !own.contains_key(&it.queue_id)));
            try_join_all(
                unread.map(|(queue, it)| admin.commit_offset(to, group, queue, it.min_offset)),
            )
            .await?;
        }
    }
    Ok(())
}
