//! `addBrokerGroup`: copies the cluster's retention, users, ACLs, consumer groups and topics to a new broker group.
//!
//! Invariant: topics come last, because they put the group into clients' routes. Existing items are never changed.

use std::collections::BTreeMap;

use raftmq_client::{Admin, BrokerAddress, ClientError, ConsumeMode};
use raftmq_config::preflight::Preflight;
use raftmq_protocol::attributes::{Attributes, OF_TOPICS};
use raftmq_protocol::body::{GroupConfigList, TopicConfigList};
use raftmq_protocol::code::response;
use raftmq_protocol::requests::Query;
use raftmq_protocol::retention::{CLEANUP_POLICY, RESERVE_TIME};
use raftmq_protocol::topic::TopicConfig;
use raftmq_protocol::topic_policy::{TopicPolicy, TopicType};
use serde_json::json;

use super::catalog::{Catalog, abbreviated_list, leader_and_others, topics_of};
use crate::arguments::AddBrokerGroupArgs;
use crate::common::{AdminError, print, profile};
use crate::settings::lists::as_changes;

/// Maximum number of topics or groups per request.
const LIST_MAX: usize = 1_000;

pub async fn run(admin: &Admin, arguments: &AddBrokerGroupArgs) -> Result<(), AdminError> {
    let AddBrokerGroupArgs { common, broker_name, from, all_topics, force } = arguments;
    let (new, mut others) = leader_and_others(admin, broker_name).await?;
    others.retain(|other| from.as_ref().is_none_or(|from| other.broker_name == *from));
    let Some((source, rest)) = others.split_first() else {
        let which = from.as_deref().map_or_else(String::new, |name| format!(" {name}"));
        return Err(AdminError::Impossible(format!(
            "cluster {} has no other group{which} that is not retired: see clusterList",
            new.cluster
        )));
    };
    let (to, mut wanted) = (&*new.address, Catalog::of(admin, &source.address).await?);
    for other in rest {
        let topics = topics_of(admin, &other.address).await?;
        wanted.topics.retain(|name, _| topics.contains_key(name));
    }
    let mut popped = popped(admin, &source.address).await?;
    let present = Catalog::of(admin, to).await?;
    let (users, rights) =
        (absent(wanted.users, &present.users), absent(wanted.rights, &present.rights));
    let mut groups = absent(wanted.groups, &present.groups);
    let (mut topics, mut left_out): (Vec<_>, Vec<_>) = absent(wanted.topics, &present.topics)
        .into_iter()
        .partition(|topic| *all_topics || !needs_key_affinity(topic));

    let mut all_stages = Vec::new();
    for other in &others {
        all_stages.extend(stages(admin, &other.address).await?);
    }
    left_out.extend(inputs_without_outputs(&mut topics, &all_stages, |name| {
        present.topics.contains_key(name)
    }));
    let said = admin.runtime_info(&source.address).await?;
    let ignored = said.get("ignoredTopicAttributes").into_iter().flat_map(|list| list.split(','));
    let unconfirmed = Vec::from_iter(
        ignored.filter(|it| it.ends_with(RESERVE_TIME) || it.ends_with(CLEANUP_POLICY)),
    );
    if !unconfirmed.is_empty() {
        return Err(AdminError::Impossible(format!(
            "these attributes have no effect in {}, and would have one in {broker_name}: {}; set them again or remove \
             them with updateTopic -a",
            source.broker_name,
            unconfirmed.join(", ")
        )));
    }
    if users.iter().any(|user| user.password.is_none()) {
        let why = "only a super user can copy users: authenticate as one".to_owned();
        return Err(AdminError::Impossible(why));
    }
    check_and_copy_retention(admin, source, &new, *force).await?;
    for user in &users {
        admin.create_user(to, user).await?;
    }
    for acl in &rights {
        admin.update_acl(to, acl).await?;
    }
    groups.iter_mut().for_each(|group| as_changes(&mut group.attributes));
    for list in groups.chunks(LIST_MAX) {
        admin.update_groups(to, &GroupConfigList { group_config_list: list.to_vec() }).await?;
    }
    for topic in &mut topics {
        // Drop attributes that an earlier release accepted and ignored, because they are now rejected.
        topic.attributes.retain(|key, value| {
            OF_TOPICS.check(key, value).is_ok() || Attributes::is_label(key, value)
        });
        as_changes(&mut topic.attributes);
    }
    for list in topics.chunks(LIST_MAX) {
        admin.update_topics(to, &TopicConfigList { topic_config_list: list.to_vec() }).await?;
    }
    // A consume mode can only be set for an existing topic.
    let (there, set) = (topics_of(admin, to).await?, self::popped(admin, to).await?);
    popped.retain(|key, _| there.contains_key(&key.1) && !set.contains_key(key));
    for ((group, topic), sharing) in &popped {
        admin.set_consume_mode(to, topic, group, ConsumeMode::Pop, *sharing).await?;
    }

    let left_out = Vec::from_iter(left_out.iter().map(|topic| &topic.topic_name));
    let (users, rights, groups, topics) = (users.len(), rights.len(), groups.len(), topics.len());
    let text = || {
        let mut text = format!(
            "{broker_name} got from {}: {users} users, the rights of {rights}, {groups} consumer groups, {topics} \
             topics.\n",
            source.broker_name
        );
        if !left_out.is_empty() {
            text += &format!(
                "Left out, because another group would move their keys or lack their outputs' topic \
                 (--allTopics takes them): {}\n",
                abbreviated_list(&left_out)
            );
        }
        text
    };
    let json = || {
        json!({
            "brokerName": broker_name,
            "from": source.broker_name,
            "users": users,
            "rights": rights,
            "consumerGroups": groups,
            "topics": topics,
            "topicsLeftOut": left_out,
        })
    };
    print(common, text, json)
}

/// Compares the new group with the source, and lets it keep messages at least as long.
async fn check_and_copy_retention(
    admin: &Admin,
    source: &BrokerAddress,
    new: &BrokerAddress,
    is_forced: bool,
) -> Result<(), AdminError> {
    let ask = async |it: &BrokerAddress| {
        let profile =
            profile::ask(admin, &it.broker_name, &it.address, |it| it.in_effect()).await?;
        Ok::<_, ClientError>((profile, admin.group_members(&it.address).await?.1.voters.len()))
    };
    let ((group, voters), (next, next_voters)) = (ask(source).await?, ask(new).await?);
    let mut found = Preflight::default();
    found.compare(&group, &next);
    found.check_voters(voters, next_voters);
    let mut members = Vec::new();
    for member in admin.brokers(None).await?.iter().filter(|it| it.broker_name == new.broker_name) {
        members
            .extend(profile::ask(admin, &member.address, &member.address, |it| it.in_file()).await);
    }
    found.check_room(&group, &members);
    if let Some(address) =
        next.group_address.as_ref().filter(|_| next.group_address == group.group_address)
    {
        found.losses.push(format!(
            "both groups have groupAddress={address}, so no client would reach {}",
            next.name
        ));
    }
    profile::conclude(&found, is_forced)?;
    for (key, kept, _) in group.settings.shortened_by(next.settings) {
        if next.settings.has_archive || key != "tieredStorageLevel" {
            admin.update_broker_config(&new.address, key, &kept).await?;
        }
    }
    Ok(())
}

fn absent<T>(wanted: BTreeMap<String, T>, present: &BTreeMap<String, T>) -> Vec<T> {
    wanted.into_iter().filter(|(name, _)| !present.contains_key(name)).map(|(_, it)| it).collect()
}

/// Returns whether the topic's guarantees depend on each key staying in the same broker group.
fn needs_key_affinity(topic: &TopicConfig) -> bool {
    let TopicPolicy {
        message_type,
        deduplicates,
        is_compacted,
        reserve_ms: _,
        has_batch_queues: _,
    } = TopicPolicy::of(topic);
    topic.order
        || matches!(message_type, TopicType::Fifo | TopicType::Lite)
        || deduplicates
        || is_compacted
}

/// Returns the queue sharing count for each (group, topic) pair in POP mode.
async fn popped(
    admin: &Admin,
    address: &str,
) -> Result<BTreeMap<(String, String), i32>, AdminError> {
    let rows =
        admin.table(address, Query::Popped.name(), "").await.map_err(|error| match error {
            ClientError::Refused { code: response::SYSTEM_ERROR, .. } => {
                AdminError::EarlierVersion(address.to_owned())
            }
            error => error.into(),
        })?;
    let rows: Vec<(String, String, i32)> = serde_json::from_slice(&rows)?;
    Ok(rows.into_iter().map(|(group, topic, sharing)| ((group, topic), sharing)).collect())
}

/// Returns the input and output topic of each exactly-once stage. Empty for an earlier release.
async fn stages(admin: &Admin, address: &str) -> Result<Vec<(String, String)>, AdminError> {
    match admin.table(address, Query::Stages.name(), "").await {
        Err(ClientError::Refused { code: response::SYSTEM_ERROR, .. }) => Ok(Vec::new()),
        rows => Ok(serde_json::from_slice(&rows?)?),
    }
}

/// Removes and returns the input topics whose output topic the new group would lack. An exactly-once stage stores its
/// output in the same broker group as its input.
fn inputs_without_outputs(
    topics: &mut Vec<TopicConfig>,
    stages: &[(String, String)],
    is_present: impl Fn(&str) -> bool,
) -> Vec<TopicConfig> {
    let mut taken = Vec::new();
    loop {
        let place = |name: &str| topics.iter().position(|topic| topic.topic_name == name);
        let mut broken =
            stages.iter().filter(|(_, output)| !is_present(output) && place(output).is_none());
        let Some(at) = broken.find_map(|(input, _)| place(input)) else { return taken };
        taken.push(topics.remove(at));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_a_broker_group_skips_topics_whose_downstream_topic_is_missing() {
        let topics =
            |names: &[&str]| Vec::from_iter(names.iter().map(|name| TopicConfig::new(*name, 1, 6)));
        let stages = [("A", "B"), ("B", "Missing"), ("C", "D"), ("D", "Present")]
            .map(|(from, to)| (from.into(), to.into()));
        let mut all = topics(&["A", "B", "C", "D"]);
        assert_eq!(
            inputs_without_outputs(&mut all, &stages, |name| name == "Present"),
            topics(&["B", "A"])
        );
        assert_eq!(all, topics(&["C", "D"]));
    }
}
