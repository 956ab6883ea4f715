//! `addBrokerGroup`: copies the cluster's retention, users, ACLs, consumer groups and topics to new broker groups.
//!
//! Invariant: topics come last, because they put the group into clients' routes. Existing items are never changed, and
//! nothing is copied that a group has deleted.

use std::collections::BTreeSet;

use raftmq_base::output;
use raftmq_client::{Admin, BrokerAddress, ClientError};
use raftmq_config::preflight::Preflight;
use raftmq_protocol::body::GroupConfigList;
use serde_json::json;

use crate::arguments::AddBrokerGroupArgs;
use crate::catalog::key_move::{self, OrderLists, keeping_order};
use crate::catalog::new_topics::{NewTopics, Scope, needs_key_affinity};
use crate::catalog::newest::{Item, Kind, Newest};
use crate::catalog::{Catalogs, LIST_MAX, OWN};
use crate::common::abbreviated_list;
use crate::common::as_changes;
use crate::common::old_passwords;
use crate::common::{AdminError, print_each, profile};

/// A new group that has everything but its topics.
struct Prepared {
    cluster: Catalogs,
    models: Vec<usize>,
    topics: NewTopics,
    /// How many users, rights and consumer groups it has got.
    copied: [usize; 3],
    doubtful: Vec<String>,
}

pub async fn run(admin: &Admin, arguments: &AddBrokerGroupArgs) -> Result<(), AdminError> {
    let reports = add(admin, arguments).await?;
    if reports.is_empty() {
        output::diagnostic(
            "admin: every group has topics already; to complete one, name it with -g",
        );
    }
    print_each(&arguments.common, &arguments.broker_names, reports)
}

/// Returns the report of each added group, as text and as JSON.
pub async fn add(
    admin: &Admin,
    arguments: &AddBrokerGroupArgs,
) -> Result<Vec<(String, serde_json::Value)>, AdminError> {
    let AddBrokerGroupArgs { broker_names, all_topics, keep_order, .. } = arguments;
    let cluster = Catalogs::of(admin, broker_names, arguments.cluster.as_deref()).await?;
    let new = match broker_names.len() {
        0 => without_topics(&cluster, arguments.from.as_deref()),
        named => Vec::from_iter(0..named),
    };
    let mut groups = Vec::new();
    for at in &new {
        groups.push(prepare(admin, arguments, cluster.seen_from(*at, &new)).await?);
    }
    let (mut closed, mut listed) = (BTreeSet::new(), Vec::new());
    for group @ Prepared { cluster, topics, .. } in &groups {
        closed.extend(group.moving().filter(|_| *keep_order));
        // A repeated command completes the lists of the topics that an interrupted one has created.
        let present = cluster.catalogs[OWN].topics.values().filter(|_| *all_topics);
        let name = cluster.leaders[OWN].broker_name.as_str();
        listed.extend(topics.taken.iter().chain(present).map(|it| (name, it)));
    }
    let lists = OrderLists::plan(admin, listed, true).await?;
    let change = async {
        for Prepared { cluster, models, topics, .. } in &groups {
            topics.create(admin, cluster, models, &closed, Scope::AllTopics).await?;
        }
        lists.store(admin).await
    };
    keeping_order(admin, &cluster, &closed, change).await?;
    Ok(groups.iter().map(|it| it.report(&closed)).collect())
}

/// Returns the indexes of the groups without topics. If no group has any, the one with the most items is the source.
fn without_topics(cluster: &Catalogs, from: Option<&str>) -> Vec<usize> {
    let all = 0..cluster.leaders.len();
    let source = all.clone().rev().max_by_key(|at| {
        let (name, catalog) = (&cluster.leaders[*at].broker_name, &cluster.catalogs[*at]);
        (from == Some(name), !catalog.topics.is_empty(), catalog.items().count())
    });
    all.filter(|at| Some(*at) != source && cluster.catalogs[*at].topics.is_empty()).collect()
}

/// Gives the own group its retention, users, rights and consumer groups, and chooses its topics.
async fn prepare(
    admin: &Admin,
    arguments: &AddBrokerGroupArgs,
    cluster: Catalogs,
) -> Result<Prepared, AdminError> {
    let AddBrokerGroupArgs { from, all_topics, force, .. } = arguments;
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
                let user = model.users.get(name).filter(|_| !present.users.contains_key(name));
                users.extend(user.map(|user| (user, model.old_passwords.get(name))));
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
    if users.iter().any(|(user, _)| user.password.is_none()) {
        let why = "only a super user can copy users: authenticate as one".to_owned();
        return Err(AdminError::Impossible(why));
    }
    check_and_copy_retention(admin, source, new, *force).await?;
    for (user, old_password) in &users {
        match old_password {
            Some(old) => old_passwords::copy(admin, to, user, old).await?,
            None => admin.create_user(to, user).await?,
        }
    }
    for acl in &rights {
        admin.update_acl(to, acl).await?;
    }
    groups.iter_mut().for_each(|group| as_changes(&mut group.attributes));
    for list in groups.chunks(LIST_MAX) {
        admin.update_groups(to, &GroupConfigList { group_config_list: list.to_vec() }).await?;
    }
    let copied = [users.len(), rights.len(), groups.len()];
    Ok(Prepared { cluster, models, topics, copied, doubtful })
}

impl Prepared {
    /// The topics whose keys move.
    fn moving(&self) -> impl Iterator<Item = &str> {
        self.topics
            .taken
            .iter()
            .filter(|it| needs_key_affinity(it))
            .map(|it| it.topic_name.as_str())
    }

    fn report(&self, drained: &BTreeSet<&str>) -> (String, serde_json::Value) {
        let Prepared { cluster, models, topics, copied: [users, rights, groups], doubtful } = self;
        let [name, source] = [OWN, models[0]].map(|at| &cluster.leaders[at].broker_name);
        let moved = BTreeSet::from_iter(self.moving().filter(|it| !drained.contains(it)));
        let mut text = format!(
            "{name} got from {source}: {users} users, the rights of {rights}, {groups} consumer groups, {} topics.\n{}",
            topics.taken.len(),
            topics.remarks()
        );
        text += &key_move::warning(&moved);
        if !doubtful.is_empty() {
            text += &format!(
                "Left out, because they were deleted or differ between groups (see doctor): {}\n",
                abbreviated_list(doubtful)
            );
        }
        let json = json!({
            "brokerName": name,
            "from": source,
            "users": users,
            "rights": rights,
            "consumerGroups": groups,
            "topics": topics.taken.len(),
            "topicsLeftOut": topics.left_out,
            "topicsNotEverywhere": topics.not_everywhere,
            "topicsWithMovedKeys": moved,
            "deletedOrUndecided": doubtful,
        });
        (text, json)
    }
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
