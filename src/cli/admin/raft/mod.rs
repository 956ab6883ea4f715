//! Commands for the Raft group of a broker name. This file implements `raftStatus`, `transferLeader` and
//! `raiseFeatureLevel`.

pub mod controller;
pub mod ha;
pub mod history;
pub mod members;
pub mod secrets;
pub mod sync_members;
pub mod terms;
pub mod time;

use raftmq_base::member_name::MemberName;
use raftmq_base::output;
use raftmq_client::{Admin, BrokerAddress};
use raftmq_protocol::body::RaftStatus;
use serde_json::json;

use crate::arguments::{RaftStatusArgs, RaiseFeatureLevelArgs, TransferLeaderArgs};
use crate::common::leader::leader_of;
use crate::common::table::{Column, left, render, right};
use crate::common::{AdminError, change_each, complete, print};

const STATUS: [Column; 11] = [
    left("#Broker Name", 22),
    left("#Member", 7),
    left("#Addr", 22),
    left("#Role", 12),
    right("#Term", 6),
    right("#Commit", 12),
    right("#Applied", 12),
    right("#Last Index", 12),
    right("#Lag", 8),
    left("#Leader", 7),
    // The group's feature level, and the highest level that the member's binary supports.
    right("#Level", 6),
];

/// A member's address and reported status.
struct Member {
    address: String,
    status: RaftStatus,
}

pub(super) async fn status(admin: &Admin, arguments: &RaftStatusArgs) -> Result<(), AdminError> {
    let addresses = match &arguments.broker {
        Some(address) => vec![address.clone()],
        None => {
            let brokers = admin.brokers(arguments.cluster.as_deref()).await?;
            brokers.into_iter().map(|broker| broker.address).collect()
        }
    };
    let mut members = Vec::new();
    let mut silent = 0;
    for address in addresses {
        match admin.raft_status(&address).await {
            Ok(status) => members.push(Member { address, status }),
            Err(error) => {
                output::diagnostic(format_args!("admin: {error}"));
                silent += 1;
            }
        }
    }
    if arguments.broker.is_none() {
        members.extend(standbys_of(admin, &members).await);
    }
    members.sort_by(|a, b| {
        let key = |member: &Member| (member.status.broker_name.clone(), member.status.member);
        key(a).cmp(&key(b))
    });
    let rows = rows(&members);
    let json = || {
        let member = |member: &Member| {
            let (status, lag) = (&member.status, lag(&members, member));
            let (name, leader) = (member_name(status.member), status.leader.map(member_name));
            json!({
                "address": member.address,
                "member": name,
                "leader": leader,
                "lag": lag,
                "status": status,
            })
        };
        members.iter().map(member).collect()
    };
    complete(silent).and(print(&arguments.common, || render(&STATUS, &rows), json))
}

/// Queries the standbys. Name servers do not list them, so their addresses come from the leaders.
async fn standbys_of(admin: &Admin, listed: &[Member]) -> Vec<Member> {
    let peers = listed
        .iter()
        .filter(|member| leads(&member.status))
        .flat_map(|leader| &leader.status.peers);
    let mut standbys = Vec::new();
    for address in peers.filter(|peer| peer.connected).filter_map(|peer| peer.client_addr.clone()) {
        if listed.iter().chain(&standbys).all(|member| member.address != address)
            && let Ok(status) = admin.raft_status(&address).await
            && status.role == "Standby"
        {
            standbys.push(Member { address, status });
        }
    }
    standbys
}

/// Returns a row for every member that responded or that its leader reports.
fn rows(members: &[Member]) -> Vec<Vec<String>> {
    let mut rows: Vec<Vec<String>> = members.iter().map(|member| row(members, member)).collect();
    for leader in members.iter().filter(|member| leads(&member.status)) {
        let name = &leader.status.broker_name;
        for peer in &leader.status.peers {
            let answered =
                |m: &Member| m.status.broker_name == *name && m.status.member == peer.member;
            if members.iter().any(answered) {
                continue;
            }
            let lag = leader.status.commit.saturating_sub(peer.matched);
            rows.push(vec![
                name.clone(),
                member_name(peer.member),
                peer.client_addr.clone().unwrap_or_else(|| "-".to_owned()),
                if peer.connected { "connected" } else { "unreachable" }.to_owned(),
                "-".to_owned(),
                "-".to_owned(),
                "-".to_owned(),
                peer.matched.to_string(),
                lag.to_string(),
                member_name(leader.status.member),
                format!("-/{}", peer.known_feature_level),
            ]);
        }
    }
    rows.sort();
    rows
}

fn row(members: &[Member], member: &Member) -> Vec<String> {
    let status = &member.status;
    vec![
        status.broker_name.clone(),
        member_name(status.member),
        member.address.clone(),
        status.role.to_lowercase(),
        status.term.to_string(),
        status.commit.to_string(),
        status.applied.to_string(),
        status.last_index.to_string(),
        lag(members, member).to_string(),
        status.leader.map_or_else(|| "-".to_owned(), member_name),
        format!("{}/{}", status.feature_level, status.known_feature_level),
    ]
}

fn leads(status: &RaftStatus) -> bool {
    status.role.eq_ignore_ascii_case("leader")
}

/// Entries that the group has committed and this member has not applied.
fn lag(members: &[Member], member: &Member) -> u64 {
    let of_group = members.iter().filter(|m| m.status.broker_name == member.status.broker_name);
    let committed = of_group.map(|member| member.status.commit).max().unwrap_or(0);
    committed.saturating_sub(member.status.applied)
}

fn member_name(raft_id: u64) -> String {
    MemberName(raft_id).to_string()
}

fn raft_id(member: &str) -> Result<u64, AdminError> {
    let name = MemberName::parse(member);
    name.map(|name| name.0).ok_or_else(|| AdminError::NotAMember(member.to_owned()))
}

pub(super) async fn transfer_leader(
    admin: &Admin,
    arguments: &TransferLeaderArgs,
) -> Result<(), AdminError> {
    let target = arguments.member.as_deref().map(raft_id).transpose()?;
    let address = match (&arguments.broker, &arguments.broker_name) {
        (Some(address), _) => address.clone(),
        (None, name) => {
            let name = name.as_deref().unwrap_or_default();
            leader_of(admin.brokers(None).await?, name)?
        }
    };
    // Every member knows who leads.
    let before = admin.raft_status(&address).await?;
    let leads_already = target.is_some() && before.leader == target;
    let leader = match before.leader {
        Some(leader) if leads_already => leader,
        _ => admin.transfer_leader(&address, target).await?,
    };
    let leader = member_name(leader);
    let table = || match leads_already {
        true => format!("{leader} leads {} already, nothing is changed.\n", before.broker_name),
        false => format!("transfer leader to {leader} success.\n"),
    };
    print(&arguments.common, table, || json!({"leader": leader, "changed": !leads_already}))
}

pub(super) async fn raise_feature_level(
    admin: &Admin,
    arguments: &RaiseFeatureLevelArgs,
) -> Result<(), AdminError> {
    let change = async |BrokerAddress { address, .. }: &BrokerAddress| {
        Ok(admin.raise_feature_level(address).await?)
    };
    let changed = change_each(admin, &arguments.place, false, change).await?;
    let raised =
        Vec::from_iter(changed.done.iter().map(|(it, level)| (it.address.clone(), *level)));
    let line = |(address, level): &(String, u32)| format!("feature level {level}, {address}\n");
    let json = || {
        let one = |(address, level): &(String, u32)| json!({"address": address, "level": level});
        raised.iter().map(one).collect()
    };
    changed.complete().and(print(&arguments.common, || raised.iter().map(line).collect(), json))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raftmq_protocol::body::RaftPeer;

    use super::*;

    fn member(raft_id: u64, role: &str, commit: u64, applied: u64) -> Member {
        let status = RaftStatus {
            broker_name: "b".into(),
            member: raft_id,
            role: role.into(),
            commit,
            applied,
            leader: Some(1),
            ..RaftStatus::default()
        };
        Member { address: format!("h:{raft_id}"), status }
    }

    #[test]
    fn raft_status_measures_replica_lag_against_the_most_advanced_member() {
        let members = [member(1, "leader", 100, 100), member(2, "follower", 90, 80)];
        assert_eq!((lag(&members, &members[0]), lag(&members, &members[1])), (0, 20));
    }

    #[test]
    fn raft_status_shows_an_unreachable_member_from_the_leaders_view() {
        let mut leader = member(1, "Leader", 100, 100);
        leader.status.peers = vec![
            RaftPeer { member: 2, matched: 100, connected: true, ..RaftPeer::default() },
            RaftPeer { member: 3, matched: 40, connected: false, ..RaftPeer::default() },
        ];
        let rows = rows(&[leader, member(2, "follower", 100, 100)]);
        assert_eq!(rows.len(), 3);
        assert_eq!(rows[2][1..4], ["n2", "-", "unreachable"]);
        assert_eq!(rows[2][8], "60");
    }

    #[test]
    fn member_names_such_as_n0_convert_to_and_from_one_based_raft_ids() {
        assert_eq!(raft_id("n0").unwrap(), 1);
        assert_eq!(member_name(3), "n2");
        assert!(raft_id("2").is_err() && raft_id("n").is_err());
    }
}
