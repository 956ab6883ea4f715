//! `addBrokerGroup`: copies the cluster's retention, users, ACLs, consumer groups and topics to a new broker group.
//!
//! Invariant: topics come last, because they put the group into clients' routes. Existing items are never changed, and
//! nothing is copied that a group has deleted.

use std::collections::BTreeSet;

use raftmq_client::{Admin, BrokerAddress, ClientError};
use raftmq_config::preflight::Preflight;
use raftmq_protocol::body::GroupConfigList;
use serde_json::json;

use super::catalog::{Catalogs, LIST_MAX, OWN, abbreviated_list};
use super::key_move::{self, OrderLists, keeping_order};
use super::new_topics::{NewTopics, needs_key_affinity};
use super::newest::{Item, Kind, Newest};
use crate::arguments::AddBrokerGroupArgs;
use crate::common::{AdminError, print, profile};
use crate::settings::lists::as_changes;

pub async fn run(admin: &Admin, arguments: &AddBrokerGroupArgs) -> Result<(), AdminError> {
    let AddBrokerGroupArgs { common, broker_name, from, all_topics, keep_order, force } = arguments;
    let cluster = Catalogs::around(admin, broker_name).await?;
    let models = cluster.models(from.as_deref())?;
    let (new, source) = (&cluster.leaders[OWN], &cluster.leaders[models[0]]);
    let (to, present, wanted) =
        (&*new.address, &cluster.catalogs[OWN], &cluster.catalogs[models[0]]);
    let (mut users, mut rights, mut groups, mut doubtful) = (vec![], vec![], vec![], vec![]);
    for item @ Item(kind, name) in
        wanted.items().filter(|it| present.version(*it) != wanted.version(*it))
    {
        let model = match cluster.newest(item) {
            Newest::In(at) => &cluster.catalogs[at],
            Newest::Undecided(None) if from.is_some() || kind != Kind::User => wanted,
            Newest::Deleted(_) | Newest::Undecided(_) => {
                doubtful.push(item.to_string());
                continue;
            }
        };
        match kind {
            Kind::User => {
                let subject = item.to_string();
                users.extend(model.users.get(name).filter(|_| !present.users.contains_key(name)));
                rights.extend(
                    model.rights.get(&subject).filter(|_| !present.rights.contains_key(&subject)),
                );
            }
            Kind::Group if !present.groups.contains_key(name) => {
                groups.extend(model.groups.get(name).cloned());
            }
            Kind::Group | Kind::Topic => {}
        }
    }
    let topics = NewTopics::choose(admin, &cluster, &models, *all_topics).await?;
    if users.iter().any(|user| user.password.is_none()) {
        let why = "only a super user can copy users: authenticate as one".to_owned();
        return Err(AdminError::Impossible(why));
    }
    check_and_copy_retention(admin, source, new, *force).await?;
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
    let moving = topics.taken.iter().filter(|it| needs_key_affinity(it));
    let mut moving = BTreeSet::from_iter(moving.map(|it| it.topic_name.as_str()));
    let closed = if *keep_order { std::mem::take(&mut moving) } else { BTreeSet::new() };
    // A repeated command completes the lists of the topics that an interrupted one has created.
    let listed = topics.taken.iter().chain(present.topics.values().filter(|_| *all_topics));
    let lists = OrderLists::plan(admin, broker_name, listed, true).await?;
    let change = async {
        topics.create(admin, &cluster, &models, &closed).await?;
        lists.store(admin).await
    };
    keeping_order(admin, &cluster, (&closed, &topics.taken), change).await?;

    let (users, rights, groups) = (users.len(), rights.len(), groups.len());
    let text = || {
        let mut text = format!(
            "{broker_name} got from {}: {users} users, the rights of {rights}, {groups} consumer groups, {} \
             topics.\n{}",
            source.broker_name,
            topics.taken.len(),
            topics.remarks()
        );
        text += &key_move::warning(&moving);
        if !doubtful.is_empty() {
            text += &format!(
                "Left out, because they were deleted or differ between groups (see doctor): {}\n",
                abbreviated_list(&doubtful)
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
            "topics": topics.taken.len(),
            "topicsLeftOut": topics.left_out,
            "topicsNotEverywhere": topics.not_everywhere,
            "topicsWithMovedKeys": moving,
            "deletedOrUndecided": doubtful,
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
