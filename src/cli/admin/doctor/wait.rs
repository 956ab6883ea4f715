//! `waitUntilStoppable` and `waitUntilBack`: the two waits of a rolling restart.
//!
//! Unlike `status`, these commands ignore configuration and version differences, which are normal in a rolling restart.
//!
//! Invariant: a member counts as ready only if it votes, has reached a recent commit index, and is in the routes.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftmq_base::member_name::MemberName;
use raftmq_cli_common::progress;
use raftmq_client::Admin;
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use super::examine::{Group, groups};
use super::{ClusterState, gather};
use crate::arguments::{StoppableArgs, WaitArgs, WaitUntilBackArgs};
use crate::common::{AdminError, print};

const POLL_PERIOD: Duration = Duration::from_millis(200);
/// Within this time every running broker has registered with a name server that was restarted.
const REGISTERED_WITHIN: Duration = Duration::from_secs(2);

/// Why the wait is not over.
#[derive(Debug, PartialEq, Eq)]
enum NotReady {
    ForNow(String),
    ForGood(String),
}

impl From<String> for NotReady {
    fn from(what: String) -> NotReady {
        NotReady::ForNow(what)
    }
}

/// The polled cluster state, and each group's commit index at the previous poll. Under load no member has reached the
/// very latest commit index.
struct PolledState<'a> {
    facts: &'a ClusterState,
    committed_before: &'a BTreeMap<String, u64>,
}

pub(crate) async fn until_stoppable(
    admin: &Admin,
    StoppableArgs { wait, broker_name, member }: &StoppableArgs,
) -> Result<(), AdminError> {
    let id = raft_id(member)?;
    until(admin, wait, Duration::ZERO, |look| look.is_stoppable(broker_name, id)).await?;
    let text = || format!("{broker_name} keeps its majority without {member}.\n");
    print(&wait.common, text, || json!({"stoppable": true}))
}

pub(crate) async fn until_back(
    admin: &Admin,
    WaitUntilBackArgs { wait, broker_name, member }: &WaitUntilBackArgs,
) -> Result<(), AdminError> {
    let id = member.as_deref().map(raft_id).transpose()?;
    match broker_name {
        Some(name) => {
            until(admin, wait, Duration::ZERO, |look| look.is_back(&look.group(name)?, id)).await?
        }
        None => until(admin, wait, REGISTERED_WITHIN, |look| look.are_all_back()).await?,
    }
    let who = Vec::from_iter(broker_name.iter().chain(member).map(String::as_str)).join(" ");
    let text = || format!("{} is back.\n", if who.is_empty() { "Every member" } else { &who });
    print(&wait.common, text, || json!({"back": true}))
}

fn raft_id(member: &str) -> Result<u64, AdminError> {
    MemberName::parse(member)
        .map(|name| name.0)
        .ok_or_else(|| AdminError::NotAMember(member.to_owned()))
}

/// Returns when `check` has held for `lasting`.
async fn until(
    admin: &Admin,
    arguments: &WaitArgs,
    lasting: Duration,
    check: impl Fn(&PolledState<'_>) -> Result<(), NotReady>,
) -> Result<(), AdminError> {
    let (timeout_s, doing) = (arguments.timeout_s, Mutex::new(String::new()));
    let deadline = Instant::now() + Duration::from_secs(timeout_s.into());
    let waiting = async {
        let (mut committed, mut holds_since) = (BTreeMap::new(), None);
        loop {
            admin.renew_patience();
            let facts = gather(admin).await;
            match check(&PolledState { facts: &facts, committed_before: &committed }) {
                Ok(()) if holds_since.get_or_insert_with(Instant::now).elapsed() >= lasting => {
                    return Ok(());
                }
                Ok(()) => {}
                Err(NotReady::ForGood(why)) => return Err(AdminError::Impossible(why)),
                Err(NotReady::ForNow(missing)) if Instant::now() >= deadline => {
                    return Err(AdminError::NotInTime { timeout_s, missing });
                }
                Err(NotReady::ForNow(missing)) => (*doing.lock(), holds_since) = (missing, None),
            }
            committed =
                groups(&facts).iter().map(|it| (it.name.to_owned(), it.committed())).collect();
            sleep(POLL_PERIOD).await;
        }
    };
    progress::during(waiting, || format!("admin: {}", doing.lock())).await
}

impl<'a> PolledState<'a> {
    fn group(&self, name: &str) -> Result<Group<'a>, String> {
        if self.facts.listed.is_empty() {
            self.do_name_servers_answer()?;
        }
        let found = groups(self.facts).into_iter().find(|group| group.name == name);
        found.ok_or_else(|| {
            format!("no member of {name} is registered; clusterList names the groups")
        })
    }

    fn do_name_servers_answer(&self) -> Result<(), String> {
        let problem = self.facts.name_servers.iter().find_map(|(_, why)| why.as_ref());
        problem.map_or(Ok(()), |why| Err(format!("name server {why}")))
    }

    fn are_all_back(&self) -> Result<(), NotReady> {
        self.do_name_servers_answer()?;
        let groups = groups(self.facts);
        if groups.is_empty() {
            return Err("no broker is registered".to_owned().into());
        }
        groups.iter().try_for_each(|group| self.is_back(group, None))
    }

    fn is_back(&self, group: &Group<'_>, member: Option<u64>) -> Result<(), NotReady> {
        let leader = leader_of(group)?;
        let members = member.map_or_else(|| group.members.clone(), |one| [one].into());
        Ok(members.into_iter().try_for_each(|member| self.counts(group, leader, member))?)
    }

    fn is_stoppable(&self, name: &str, member: u64) -> Result<(), NotReady> {
        let group = self.group(name)?;
        let leader = leader_of(&group)?;
        if let Some(goal) = group.reported("raftMembersGoal").next() {
            return Err(format!("the members of {name} are changing to {goal}").into());
        }
        let (stopping, quorum) = (MemberName(member), group.quorum());
        if !group.members.contains(&member) {
            let members = MemberName::list(&group.members);
            return Err(NotReady::ForGood(format!(
                "{name} has no member {stopping}: it has {members}"
            )));
        }
        if group.is_standby(member) {
            return Ok(());
        }
        if group.voters_among(group.members.iter()) <= quorum {
            let why = format!(
                "{name} has no majority without {stopping}: add members first, or accept the pause"
            );
            return Err(NotReady::ForGood(why));
        }
        let (mut staying, mut missing) = (Vec::new(), None);
        for other in group
            .members
            .iter()
            .copied()
            .filter(|other| *other != member && !group.is_standby(*other))
        {
            match self.counts(&group, leader, other) {
                Ok(()) => staying.push(other),
                Err(why) => missing = Some(why),
            }
        }
        let has_majority =
            |one: &u64| staying.iter().filter(|it| group.are_linked(*one, **it)).count() >= quorum;
        if staying.iter().any(has_majority) {
            return Ok(());
        }
        Err(missing
            .unwrap_or_else(|| format!("the other members of {name} do not reach each other"))
            .into())
    }

    /// Checks that a member is ready. The error gives the reason if it is not.
    fn counts(&self, group: &Group<'_>, leader: u64, member: u64) -> Result<(), String> {
        let lacks = |what: &str| Err(format!("{} {what}", group.place(member)));
        let Some((address, said)) = group.said.get(&member) else {
            return lacks("does not answer");
        };
        let committed = self.committed_before.get(group.name).copied().unwrap_or(group.committed());
        if said.is_stopping() {
            lacks("is stopping")
        } else if !matches!(&*said.status.role, "Leader" | "Follower" | "Standby") {
            lacks(&format!("has the role {}", said.status.role.to_lowercase()))
        } else if !group.are_linked(leader, member) {
            lacks("is not connected with the leader")
        } else if said.status.applied < committed {
            lacks(&format!("is {} entries behind", committed - said.status.applied))
        } else if said.runtime.contains_key("logMissingBytes") {
            lacks("lacks segments of the log")
        } else if !group.is_standby(member)
            && !self.facts.listed.iter().all(|addresses| addresses.contains(*address))
        {
            lacks("is not registered with every name server")
        } else {
            Ok(())
        }
    }
}

fn leader_of(group: &Group<'_>) -> Result<u64, String> {
    group
        .leaders()
        .next()
        .map(|leader| leader.0)
        .ok_or_else(|| format!("{} has no leader", group.name))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::super::BrokerReport;
    use super::super::examine::tests::healthy;
    use super::*;

    fn stoppable(facts: &ClusterState, member: u64) -> Result<(), NotReady> {
        PolledState { facts, committed_before: &BTreeMap::new() }.is_stoppable("g", member)
    }

    #[test]
    fn a_member_is_safe_to_stop_only_while_both_peers_are_healthy() {
        assert_eq!(stoppable(&healthy(), 1), Ok(()));
        type Fault = fn(&mut BrokerReport);
        let faults: [(&str, Fault); 4] = [
            ("is 1 entries behind", |said| said.status.applied -= 1),
            ("has the role recovering", |said| said.status.role = "Recovering".into()),
            ("is stopping", |said| {
                drop(said.runtime.insert("brokerActive".into(), "false".into()))
            }),
            ("is not connected with the leader", |said| said.status.peers[0].connected = false),
        ];
        for (what, fault) in faults {
            let mut facts = healthy();
            fault(facts.brokers.get_mut("h:2").unwrap().said.as_mut().unwrap());
            assert_eq!(stoppable(&facts, 3), Err(format!("g n1 (h:2) {what}").into()));
            assert_eq!(stoppable(&facts, 2), Ok(()), "{what}");
        }
        let mut facts = healthy();
        facts.listed[0].remove("h:2");
        assert!(stoppable(&facts, 3).is_err());
        assert!(matches!(stoppable(&facts, 4), Err(NotReady::ForGood(_))));
    }

    #[test]
    fn a_leader_is_unsafe_to_stop_while_its_followers_cannot_reach_each_other() {
        let mut facts = healthy();
        facts.brokers.get_mut("h:2").unwrap().said.as_mut().unwrap().status.peers[1].connected =
            false;
        assert!(stoppable(&facts, 1).is_err() && stoppable(&facts, 3).is_ok());
    }
}
