//! `raftmq restore` with a directory: brings all members of a machine to one moment.
//!
//! Each machine does its share without talking to the others. The first member in a group's `dLegerPeers` is restored,
//! and the others are left empty, to be added again.
//!
//! Invariants: nothing changes unless every group of the machine has the restore point and passes the check. Present
//! data is moved, never deleted.

use std::path::{Path, PathBuf};

use raft_log::{Disk as _, RealDisk};
use raftmq_base::{clock, output};
use raftmq_cli_common::progress;
use raftmq_config::{BrokerConfig, directory};
use raftmq_maintenance::restore::{Plan, Planner, RestoreError, Target, used_directories};

use super::Error;
use super::restore::{RestoreArgs, carry_out, checked, is_interrupted, plan_text};

pub(super) async fn restore(arguments: &RestoreArgs) -> Result<(), Error> {
    let RestoreArgs { source, to, run, move_aside, successor: flags } = arguments;
    if !to.is_shared || run.is_some() {
        let why = "all machines need the same moment: give --to a time with its zone or last, and no --run";
        return Err(Error::Refused(why.to_owned()));
    }
    let members = directory::own_members(&source.config, &[])?;
    if members.is_empty() {
        return Err(Error::Refused("no file has a member on this machine".to_owned()));
    }
    let refused = |config: &BrokerConfig, why: &dyn std::fmt::Display| {
        Error::Refused(format!("{}: {why}; nothing was changed", config.broker_name))
    };
    let mut planners = Vec::new();
    for (file, config) in &members {
        let archive = config.archive_at(&source.location_of(config, file)?.with_retries());
        let planner = Planner::new(RealDisk::new(), config, &archive).await;
        planners.push((config, planner.map_err(|error| refused(config, &error))?));
    }
    let (mut shares, mut locks) = (Vec::new(), Vec::new());
    for (config, planner) in &planners {
        let planning = progress::during(plan(planner, to.target), || {
            format!("planning {}", config.broker_name)
        });
        let (plan, ends_early) = planning.await.map_err(|error| refused(config, &error))?;
        let first = &config.dleger_peers[0].name;
        let (mut text, mut successor) = (format!("emptied; {first} is restored"), None);
        if first == config.member_id() {
            let found = &mut successor.insert(checked(&plan, flags).await).found;
            found.warnings.extend(ends_early.then(|| ENDS_EARLY.to_owned()));
            text = format!("restored\n{}\n{found}", plan_text(&plan));
        }
        let (name, member) = (&config.broker_name, config.member_id());
        output::announce(format_args!("{name}: {member} is to be {}", text.trim_end()));
        if flags.check {
            continue;
        }
        if let Some(successor) = &successor {
            successor.found.verdict(flags.force).map_err(|why| refused(config, &why))?;
        }
        let used = match successor.is_some() && is_interrupted(config) {
            true => Vec::new(),
            false => {
                used_directories(&RealDisk::new(), config).map_err(|it| refused(config, &it))?
            }
        };
        if let Some(dir) = used.first().filter(|_| !move_aside) {
            return Err(refused(
                config,
                &format!("{} is not empty: add --moveAside", dir.display()),
            ));
        }
        if used.contains(&config.store_path_dledger_commit_log) {
            let lock = RealDisk::new().lock(&config.store_path_dledger_commit_log.join("lock"));
            locks.push(lock.map_err(|it| {
                refused(config, &format!("{it}: stop the machine's service first"))
            })?);
        }
        shares.push((config, used, successor.map(|it| (plan, it))));
    }
    let now = jiff::Timestamp::from_millisecond(clock::now_ms()).unwrap_or_default();
    let aside = format!("before-{}", now.strftime("%Y%m%dT%H%M%S%.3fZ"));
    for (config, used, restored) in &shares {
        let name = &config.broker_name;
        let unfinished = |why: &dyn std::fmt::Display| {
            Error::Refused(format!(
                "{name}: {why}; run the same command again before you start the machine"
            ))
        };
        for dir in used {
            let to = move_to(dir, &config.store_path_root_dir, &aside);
            let to = to.map_err(|error| unfinished(&format!("{}: {error}", dir.display())))?;
            output::announce(format_args!("{name}: {} is now {}", dir.display(), to.display()));
        }
        if let Some((plan, successor)) = restored {
            let (result, _) =
                carry_out(plan, successor).await.map_err(|error| unfinished(&error))?;
            output::announce(format_args!("{name}: {result}"));
        }
    }
    if !flags.check {
        output::announce(
            "When all machines have got here, start them, and run raftmq admin syncMembers. Set back the stopped \
             consumers that keep their own offsets.",
        );
    }
    Ok(())
}

const ENDS_EARLY: &str =
    "the archive ends before that time: the group was idle, or its later entries are lost";

/// Plans the restore of a group, and says whether its archive ends before the target, as that of an idle group does.
async fn plan<'a>(
    planner: &'a Planner<'_>,
    target: Target,
) -> Result<(Plan<'a>, bool), RestoreError> {
    let refusal = match planner.plan(target, None).await {
        Err(refusal @ RestoreError::Refused(_)) if target != Target::Last => refusal,
        planned => return Ok((planned?, false)),
    };
    match planner.plan(Target::Last, None).await {
        Ok(plan) if target.includes(plan.cut.point_in_time()) => Ok((plan, true)),
        _ => Err(refusal),
    }
}

/// Moves a directory into the folder `aside` of the store's root, which is then a store itself. A directory on another
/// disk gets `aside` as a suffix. Returns the new path.
fn move_to(dir: &Path, root: &Path, aside: &str) -> std::io::Result<PathBuf> {
    let (disk, dir, root) =
        (RealDisk::new(), std::path::absolute(dir)?, std::path::absolute(root)?);
    let to = match dir.strip_prefix(&root) {
        Ok(inside) => root.join(aside).join(inside),
        Err(_) => dir.with_added_extension(aside),
    };
    let [from_parent, to_parent] = [&dir, &to].map(|it| it.parent().unwrap_or(it));
    disk.create_dir_all(to_parent)?;
    disk.rename(&dir, &to)?;
    disk.make_private(&to, &|_| true);
    disk.sync_dir(to_parent).and(disk.sync_dir(from_parent)).map(|()| to.clone())
}
