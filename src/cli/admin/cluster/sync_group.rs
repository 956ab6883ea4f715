//! `syncBrokerGroup`: gives a broker group the changes that it has missed.
//!
//! Invariants: only the named groups change, and only with `--apply`. Nothing that a group has deleted is copied. A
//! step that can delete messages needs `--deleteMessages`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftmq_client::{Admin, ClientError};
use raftmq_protocol::body::{AclInfo, TopicConfigList};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::retention::{CLEANUP_POLICY, RESERVE_TIME};
use raftmq_protocol::topic::TopicConfig;
use serde_json::json;

use crate::arguments::SyncBrokerGroupArgs;
use crate::catalog::new_topics::{NewTopics, Scope};
use crate::catalog::newest::{Item, Kind, Newest};
use crate::catalog::{Catalog, Catalogs, OWN};
use crate::common::old_passwords;
use crate::common::table::{left, render};
use crate::common::{AdminError, print_each};

/// What is to be done about one item.
struct Step<'a> {
    item: Item<'a>,
    /// The index of the group whose version the item gets.
    model: Option<usize>,
    action: &'static str,
    /// Why the step is not taken.
    held: Option<&'static str>,
}

pub async fn run(admin: &Admin, arguments: &SyncBrokerGroupArgs) -> Result<(), AdminError> {
    let SyncBrokerGroupArgs { common, broker_names, from, apply, .. } = arguments;
    let cluster = Catalogs::of(admin, broker_names, arguments.cluster.as_deref()).await?;
    let count = if broker_names.is_empty() { cluster.leaders.len() } else { broker_names.len() };
    let (mut reports, mut held, mut outcome) = (Vec::new(), 0, Ok(()));
    for at in 0..count {
        if broker_names.is_empty()
            && (count == 1 || from.as_ref() == Some(&cluster.leaders[at].broker_name))
        {
            continue;
        }
        match sync(admin, arguments, &cluster.seen_from(at, &[])).await {
            Ok((report, not_done)) => {
                reports.push(report);
                held += not_done;
            }
            Err(error) if reports.is_empty() => return Err(error),
            // What the other groups have got is still reported.
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome.and(print_each(common, broker_names, reports))?;
    match held {
        1.. if *apply => Err(AdminError::Impossible(format!(
            "{held} of the steps were not done; the list says what each needs"
        ))),
        _ => Ok(()),
    }
}

/// Plans for the own group, and carries the plan out if asked. Returns its report, and how many steps are held back.
async fn sync(
    admin: &Admin,
    arguments: &SyncBrokerGroupArgs,
    cluster: &Catalogs,
) -> Result<((String, serde_json::Value), usize), AdminError> {
    let SyncBrokerGroupArgs { from, apply, delete_messages, .. } = arguments;
    let broker_name = &cluster.leaders[OWN].broker_name;
    let models = cluster.models(from.as_deref())?;
    let topics = NewTopics::choose(admin, cluster, &models, false).await?;
    let mut steps = plan(cluster, from.as_ref().map(|_| models[0]), *delete_messages);
    if *apply {
        for step in steps.iter().filter(|it| it.held.is_none()) {
            let Some(model) = step.model else { continue };
            take(admin, cluster, step.item, &cluster.catalogs[model]).await?;
        }
        topics.create(admin, cluster, &models, &BTreeSet::new(), Scope::NewTopics).await?;
    }
    steps.extend(topics.taken.iter().map(|it| Step {
        item: Item(Kind::Topic, &it.topic_name),
        model: Some(models[0]),
        action: "create",
        held: None,
    }));
    let model_of = |step: &Step<'_>| step.model.map(|at| cluster.leaders[at].broker_name.as_str());
    let text = || {
        let row = |step: &Step<'_>| {
            let (model, held) = (model_of(step).unwrap_or("-"), step.held.unwrap_or_default());
            vec![step.action.to_owned(), step.item.to_string(), model.to_owned(), held.to_owned()]
        };
        let columns =
            [left("#Action", 8), left("#Item", 40), left("#As In", 16), left("#Not Done", 9)];
        let table = render(&columns, &Vec::from_iter(steps.iter().map(row)));
        let mut text = match (steps.is_empty(), apply) {
            (true, _) => format!("{broker_name} has missed no change.\n"),
            (false, true) => format!("{broker_name} has missed:\n{table}"),
            (false, false) => {
                format!(
                    "{broker_name} has missed:\n{table}This is the plan; --apply carries it out.\n"
                )
            }
        };
        if !topics.remarks().is_empty() {
            text += &format!("For addBrokerGroup:\n{}", topics.remarks());
        }
        text
    };
    let json = || {
        let one = |it: &Step<'_>| json!({"action": it.action, "item": it.item.to_string(), "asIn": model_of(it), "notDone": it.held});
        json!({"brokerName": broker_name, "applied": apply, "steps": Vec::from_iter(steps.iter().map(one))})
    };
    Ok(((text(), json()), steps.iter().filter(|it| it.held.is_some()).count()))
}

/// Returns the steps for all items but missing topics. `chosen` is the group that the operator has named as right.
fn plan(cluster: &Catalogs, chosen: Option<usize>, may_delete_messages: bool) -> Vec<Step<'_>> {
    let own = &cluster.catalogs[OWN];
    let items = BTreeSet::from_iter(cluster.catalogs.iter().flat_map(|it| it.items()));
    let step = |item: Item<'_>| {
        let version = own.version(item);
        if item.0 == Kind::Topic && version.is_none() {
            return None;
        }
        let ask = |held| Some((None, "ask", Some(held)));
        let has_it = |at: &usize| cluster.catalogs[*at].version(item).is_some();
        let differs = |it: &Arc<Catalog>| it.version(item).is_some_and(|it| Some(it) != version);
        let model = match (cluster.newest(item), chosen) {
            (Newest::In(at) | Newest::Deleted(at), _) => at,
            (Newest::Undecided(Some(_)), Some(at)) if !has_it(&at) => at,
            (Newest::Undecided(Some(_)), _) if version.is_none() => return None,
            (Newest::Undecided(Some(_)), _) => {
                return ask("another group has deleted it: delete or create it with -c");
            }
            (Newest::Undecided(None), Some(at)) if has_it(&at) => at,
            (Newest::Undecided(None), _) if !cluster.catalogs.iter().any(differs) => return None,
            (Newest::Undecided(None), _) => {
                return ask("the logs do not decide: name the right group with --from");
            }
        };
        let theirs = &cluster.catalogs[model];
        let action = match (version, theirs.version(item)) {
            (own, wanted) if own == wanted => return None,
            (None, _) => "create",
            (_, None) => "delete",
            _ => "update",
        };
        let retention = |it: &Catalog| {
            let topic = it.topics.get(item.1)?;
            Some([RESERVE_TIME, CLEANUP_POLICY].map(|key| topic.attributes.get(key).cloned()))
        };
        let held = match item.0 {
            Kind::Topic if retention(own) != retention(theirs) && !may_delete_messages => {
                Some("it can delete messages: add --deleteMessages")
            }
            Kind::User if theirs.users.get(item.1).is_some_and(|it| it.password.is_none()) => {
                Some("only a super user can copy users: authenticate as one")
            }
            _ => None,
        };
        Some((Some(model), action, held))
    };
    let steps = items.into_iter().filter_map(|item| {
        step(item).map(|(model, action, held)| Step { item, model, action, held })
    });
    steps.collect()
}

/// Makes an item of the own group equal to that of `model`.
async fn take(
    admin: &Admin,
    cluster: &Catalogs,
    item @ Item(kind, name): Item<'_>,
    model: &Catalog,
) -> Result<(), AdminError> {
    let (leader, own) = (&cluster.leaders[OWN], &cluster.catalogs[OWN]);
    let to = &*leader.address;
    match kind {
        Kind::User => {
            let Some(user) = model.users.get(name) else {
                return Ok(admin.delete_user(to, name).await?);
            };
            match (own.users.get(name), model.old_passwords.get(name)) {
                (_, Some(old)) => old_passwords::copy(admin, to, user, old).await?,
                (None, None) => admin.create_user(to, user).await?,
                (Some(known), None) if known != user || own.old_passwords.contains_key(name) => {
                    admin.update_user(to, user).await?;
                }
                (Some(_), None) => {}
            }
            let subject = item.to_string();
            set_rights(admin, to, &subject, own.rights.get(&subject), model.rights.get(&subject))
                .await?;
        }
        Kind::Group => match model.groups.get(name) {
            // Its offsets and its retry and dead letter topics stay, so that no message is lost.
            None => admin.delete_group(to, name, false).await?,
            Some(group) => {
                let known = own.groups.get(name).map(|it| &it.attributes);
                let attributes =
                    attribute_changes(known.unwrap_or(&BTreeMap::new()), &group.attributes);
                admin
                    .update_group(to, &SubscriptionGroupConfig { attributes, ..group.clone() })
                    .await?;
            }
        },
        Kind::Topic => match (own.topics.get(name), model.topics.get(name)) {
            (Some(known), Some(topic)) => {
                let attributes = attribute_changes(&known.attributes, &topic.attributes);
                let changed = TopicConfig { order: topic.order, attributes, ..known.clone() };
                admin
                    .update_topics(to, &TopicConfigList { topic_config_list: vec![changed] })
                    .await?;
            }
            _ => {
                admin.delete_topic_in_broker(to, name).await?;
                admin.delete_topic_in_name_servers(&leader.cluster, name).await?;
            }
        },
    }
    Ok(())
}

/// Replaces a user's rules. If any has to go, all go first, so that no moment allows more than either version.
async fn set_rights(
    admin: &Admin,
    to: &str,
    subject: &str,
    known: Option<&AclInfo>,
    wanted: Option<&AclInfo>,
) -> Result<(), ClientError> {
    let resources = |acl: Option<&AclInfo>| {
        let policies = acl.into_iter().flat_map(|it| &it.policies);
        BTreeSet::from_iter(policies.flat_map(|policy| {
            policy.entries.iter().map(|it| (policy.policy_type.clone(), it.resource.clone()))
        }))
    };
    if !resources(known).is_subset(&resources(wanted)) {
        admin.delete_acl(to, subject, None).await?;
    }
    match wanted {
        Some(acl) => admin.update_acl(to, acl).await,
        None => Ok(()),
    }
}

/// Returns the `+key` and `-key` changes that turn `known` into `wanted`.
fn attribute_changes(
    known: &BTreeMap<String, String>,
    wanted: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let removed = known.keys().filter(|key| !wanted.contains_key(*key));
    let set = wanted.iter().filter(|(key, value)| known.get(*key) != Some(value));
    let removed = removed.map(|key| (format!("-{key}"), String::new()));
    removed.chain(set.map(|(key, value)| (format!("+{key}"), value.clone()))).collect()
}
