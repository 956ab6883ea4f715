//! `prepareRollout` and `completeRollout`: what an operator would do before and after a supervisor, such as a
//! StatefulSet, puts new config files into effect.
//!
//! Invariants: a refused rollout has changed no membership. A member leaves its group before its process is stopped. A
//! new member is a learner before it is started, because the supervisor may wait until it is ready, and only voters
//! are. Both commands are idempotent.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_cli_common::progress;
use raftmq_client::Admin;
use raftmq_config::directory::{self, GroupFile};
use raftmq_config::preflight::{Preflight, Profile};
use raftmq_config::{BrokerConfig, PeerAddress, ServerConfig as _};
use raftmq_protocol::body::RaftStatus;
use serde_json::json;
use tokio::time::{Duration, sleep};

use crate::arguments::{AddBrokerGroupArgs, RolloutArgs};
use crate::catalog::topics_of;
use crate::cluster::add_group;
use crate::cluster::retire_group::{is_drained, remains, summary};
use crate::common::known_groups::{KnownGroups, why_missing};
use crate::common::leader::at_leader;
use crate::common::{AdminError, print, profile};
use crate::doctor::wait::until_rollable;
use crate::raft::members::await_end;
use crate::raft::secrets;
use crate::raft::sync_members::{self, Change};

pub(crate) async fn prepare(admin: &Admin, arguments: &RolloutArgs) -> Result<(), AdminError> {
    let files = read(arguments)?;
    let configs: Vec<BrokerConfig> = files.iter().map(load).collect::<Result<_, _>>()?;
    // First, because this command may itself sign with the secret of the files.
    secrets::check_name_servers(admin, &configs).await?;
    let known = bootstrapped_groups(admin).await?;
    let (mut running, mut voters) = (Vec::new(), BTreeMap::new());
    // A group that is new or wholly stopped has no majority to lose, and new files may be what it needs.
    for (file, config) in files.iter().zip(&configs) {
        let Some(members) = known.registered.get(file.broker_name()) else { continue };
        secrets::check_members(config, members).await?;
        compare(admin, config, &members[0].cluster).await?;
        voters.insert(file.broker_name(), staying_voters(admin, file).await?);
        running.push(file);
    }
    until_rollable(admin, &arguments.wait, &voters).await?;
    check_dropped_groups(admin, &files, known.in_cluster(Some(&configs[0].broker_cluster_name)))
        .await?;

    let mut changes = Vec::new();
    for file in running {
        let (change, members) = sync_members::begin(admin, file).await?;
        if members.goal.is_subset(&members.voters) {
            await_end(admin, file.broker_name(), members, &Mutex::default()).await?;
        }
        changes.push((file.broker_name(), change));
    }
    report(arguments, changes, "The files may be rolled out.")
}

pub(crate) async fn complete(admin: &Admin, arguments: &RolloutArgs) -> Result<(), AdminError> {
    let files = read(arguments)?;
    let doing = Mutex::new("waiting until every group has a leader".to_owned());
    let all = async {
        let limit = Duration::from_secs(arguments.wait.timeout_s.into());
        sync_members::await_leaders(admin, &files, limit).await?;
        let mut changes = Vec::new();
        for file in &files {
            changes
                .push((file.broker_name(), sync_members::sync(admin, file, true, &doing).await?));
        }
        Ok::<_, AdminError>(changes)
    };
    let changes = progress::during(all, || format!("admin: {}", doing.lock())).await?;
    if files.len() > 1 {
        add_empty_groups(admin, arguments, &files).await?;
    }
    report(arguments, changes, "Every group has the members of its file.")
}

fn read(arguments: &RolloutArgs) -> Result<Vec<GroupFile>, AdminError> {
    directory::read(&arguments.directory).map_err(|it| AdminError::Impossible(it.to_string()))
}

/// Leaves out the groups whose members still wait for each other. They hold nothing, and may never get a leader.
async fn bootstrapped_groups(admin: &Admin) -> Result<KnownGroups, AdminError> {
    let mut known = KnownGroups::ask(admin).await?;
    for (name, members) in known.registered.clone() {
        let said = join_all(members.iter().map(|it| admin.raft_status(&it.address))).await;
        // A member that has lost its log is recovering.
        let is_new = |it: &RaftStatus| it.role == "Follower" && (it.term, it.last_index) == (0, 0);
        if said.iter().all(|it| it.as_ref().is_ok_and(is_new)) {
            known.registered.remove(&name);
        }
    }
    admin.renew_patience();
    Ok(known)
}

/// Reads a file as its first member would.
fn load(file: &GroupFile) -> Result<BrokerConfig, AdminError> {
    let first = file.values.dleger_peers.first().map(|it| ("dLegerSelfId", it.name.as_str()));
    BrokerConfig::load_to_start(Some(&file.path), first.as_slice())
        .map_err(|it| AdminError::Impossible(it.to_string()))
}

/// Refuses a file with which members could not read the group's messages, and prints the warnings about it.
async fn compare(admin: &Admin, config: &BrokerConfig, cluster: &str) -> Result<(), AdminError> {
    let name = config.broker_name.as_str();
    let ask = |leader: String| async move {
        profile::ask(admin, name, &leader, |it| it.in_effect()).await
    };
    let (group, next) = (at_leader(admin, name, ask).await?, Profile::of_file(name, config));
    let mut found = Preflight::default();
    found.compare(&group, &next);
    if group.has_key && !next.has_key {
        found.losses.push(format!("{name} cannot be read without its key: keep encryptionKeyFile"));
    }
    if cluster != config.broker_cluster_name {
        found
            .losses
            .push(format!("the stores of {name} belong to cluster {cluster}: keep that name"));
    }
    if !found.losses.is_empty() {
        return Err(AdminError::Impossible(found.losses.join("; ")));
    }
    found.to_string().lines().for_each(output::diagnostic);
    Ok(())
}

/// Returns the group's voters that its file lists.
async fn staying_voters(admin: &Admin, file: &GroupFile) -> Result<BTreeSet<u64>, AdminError> {
    let listed = file.values.dleger_peers.iter().map(PeerAddress::raft_id).collect();
    let staying = &sync_members::members_of(admin, file).await?.voters & &listed;
    if staying.is_empty() {
        let name = file.broker_name();
        return Err(AdminError::Impossible(format!(
            "the file of {name} lists none of its voters: keep one until the new members have caught up"
        )));
    }
    Ok(staying)
}

/// Refuses to go on without a group that holds anything. One without topics is retired here, so that a rollout that has
/// added it can be rolled back.
async fn check_dropped_groups(
    admin: &Admin,
    files: &[GroupFile],
    known: KnownGroups,
) -> Result<(), AdminError> {
    let is_dropped = |name: &&String| files.iter().all(|it| it.broker_name() != *name);
    if let Some(name) = known.missing().find(is_dropped) {
        return Err(AdminError::Impossible(format!(
            "{name} has no file, and {}",
            why_missing(name)
        )));
    }
    for name in known.registered.keys().filter(is_dropped) {
        let mut left = remains(admin, name).await?;
        if !left.retired && !has_topics(admin, name).await? {
            set_retired(admin, name, true).await?;
            left = remains(admin, name).await?;
        }
        while left.retired && left.takes_sends_for_ms > 0 {
            sleep(Duration::from_millis(left.takes_sends_for_ms.unsigned_abs())).await;
            left = remains(admin, name).await?;
        }
        if !is_drained(&left) || left.unread + left.kept > 0 {
            return Err(AdminError::Impossible(format!(
                "{name} has no file, but is still in use ({}): run retireBrokerGroup -g {name} --wait first",
                summary(&left)
            )));
        }
    }
    Ok(())
}

async fn add_empty_groups(
    admin: &Admin,
    arguments: &RolloutArgs,
    files: &[GroupFile],
) -> Result<(), AdminError> {
    let mut has_empty = false;
    for name in files.iter().map(GroupFile::broker_name) {
        if !has_topics(admin, name).await? {
            has_empty = true;
            // A rollback may have retired it.
            set_retired(admin, name, false).await?;
        }
    }
    let adding = AddBrokerGroupArgs {
        common: arguments.wait.common.clone(),
        broker_names: Vec::new(),
        cluster: Some(files[0].values.broker_cluster_name.clone()),
        from: None,
        all_topics: false,
        keep_order: false,
        force: false,
    };
    if has_empty {
        add_group::add(admin, &adding)
            .await?
            .iter()
            .for_each(|(text, _)| output::diagnostic(text.trim_end()));
    }
    Ok(())
}

async fn has_topics(admin: &Admin, name: &str) -> Result<bool, AdminError> {
    let topics = at_leader(admin, name, |leader| async move { topics_of(admin, &leader).await });
    Ok(!topics.await?.is_empty())
}

async fn set_retired(admin: &Admin, name: &str, is_retired: bool) -> Result<(), AdminError> {
    if remains(admin, name).await?.retired != is_retired {
        at_leader(
            admin,
            name,
            |leader| async move { admin.set_retired(&leader, is_retired).await },
        )
        .await?;
    }
    Ok(())
}

fn report(
    arguments: &RolloutArgs,
    mut changes: Vec<(&str, Change)>,
    last_line: &str,
) -> Result<(), AdminError> {
    changes.retain(|(_, it)| *it != Change::default());
    let text = || {
        let lines = changes
            .iter()
            .flat_map(|(name, it)| [(name, "adds", &it.add), (name, "removes", &it.remove)]);
        let lines = lines
            .filter(|it| !it.2.is_empty())
            .map(|(name, verb, who)| format!("{name} {verb} {who}.\n"));
        lines.chain([format!("{last_line}\n")]).collect()
    };
    let json =
        || json!({"changes": Vec::from_iter(changes.iter().map(|(name, it)| it.json(name)))});
    print(&arguments.wait.common, text, json)
}
