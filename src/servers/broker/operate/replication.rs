//! The state of replication in RocketMQ's terms: how far followers are behind (907), and the terms in the log
//! (1007).
//!
//! Each member reports its own state. Only the leader reports that of the others.

use std::collections::BTreeMap;

use raft_log::LogIndex;
use raftmq_config::BrokerConfig;
use raftmq_protocol::body::{
    EpochEntry, EpochEntryCache, HaClientInfo, HaConnectionInfo, HaRuntimeInfo,
};
use raftmq_protocol::fastjson::JsonBody;
use raftmq_replication::{MemberName, PeerStatus, ReplicaStatus, Role};
use raftmq_state_machine::GroupView;

use crate::member::Member;
use crate::request::answer::{Outcome, success_with};
use crate::stats::replication::{position_after, standbys_behind_ms};

/// Maximum number of terms in a response; the newest are listed.
const TERMS_MAX: usize = 64;

/// Reports replication status: the followers' lag on a leader, and the member's own progress on a follower.
pub fn ha_status(member: &Member) -> Outcome {
    let status = member.status.borrow().clone();
    let leads = status.role == Role::Leader;
    let max_offset = status.last_position.0.cast_signed();
    let mut info = HaRuntimeInfo {
        master: leads,
        master_commit_log_max_offset: max_offset,
        ..HaRuntimeInfo::default()
    };
    if leads {
        info.ha_connection_info = status
            .peers
            .iter()
            .map(|peer| connection(&member.view, &member.config, &status, peer))
            .collect();
        let in_sync = info.ha_connection_info.iter().filter(|peer| peer.in_sync).count();
        info.in_sync_slave_nums = i32::try_from(in_sync).unwrap_or(i32::MAX);
    } else {
        let committed = position_after(&member.view, &status, status.commit);
        info.ha_client_runtime_info = HaClientInfo {
            activated: status.leader.is_some(),
            master_addr: member.leader_elsewhere().unwrap_or_default(),
            master_flush_offset: committed.0.cast_signed(),
            max_offset,
            ..HaClientInfo::default()
        };
    }
    Ok(success_with(info.encode()))
}

/// What `doctor` needs to know of the group's members and its history, as a part of the runtime information.
pub(super) fn members_info(member: &Member) -> BTreeMap<String, String> {
    let members = member.members();
    let highest_id = members.addresses.keys().max().copied().unwrap_or(0);
    let mut info = BTreeMap::from([
        ("raftMembersVersion".to_owned(), members.version.to_string()),
        ("raftHeard".to_owned(), MemberName::list(&member.replica.heard_peers())),
        ("raftUnusedName".to_owned(), MemberName(highest_id.saturating_add(1)).to_string()),
    ]);
    let stalled = member.progress.stalled_for().max(member.replica.metrics().sync_pending_for());
    if stalled.as_secs() > 0 {
        info.insert("raftStalledSeconds".to_owned(), stalled.as_secs().to_string());
    }
    let lineage = member.replica.lineage();
    if let Some(history) = &lineage.watch().borrow().history {
        info.insert("raftHistory".to_owned(), history.to_string());
    }
    let conflicts = lineage.conflicts();
    if !conflicts.is_empty() {
        info.insert("raftOtherHistory".to_owned(), MemberName::list(&conflicts));
    }
    if members.is_changing() {
        info.insert("raftMembersGoal".to_owned(), MemberName::list(&members.goal));
        let learners = members.goal.difference(&members.voters);
        info.insert("raftLearners".to_owned(), MemberName::list(learners));
    }
    if !members.standbys.is_empty() {
        let standbys = members.standbys.iter().filter(|id| members.is_standby(**id));
        info.insert("raftStandbys".to_owned(), MemberName::list(standbys));
    }
    for (id, behind_ms) in standbys_behind_ms(member) {
        info.insert(format!("raftStandbyBehindMs.{}", MemberName(id)), behind_ms.to_string());
    }
    let status = member.status.borrow().clone();
    let yielding =
        status.peers.iter().filter(|peer| status.serving && peer.connected && !peer.may_lead);
    let yielding =
        Vec::from_iter(yielding.map(|peer| peer.id).filter(|id| !members.is_standby(*id)));
    if !yielding.is_empty() {
        info.insert("raftUnfitToLead".to_owned(), MemberName::list(&yielding));
    }
    for id in members.members() {
        let absent_s = member.replica.absence_of(id).as_secs();
        if absent_s > 0 {
            info.insert(format!("raftAbsentSeconds.{}", MemberName(id)), absent_s.to_string());
        }
    }
    info
}

fn connection(
    view: &GroupView,
    config: &BrokerConfig,
    status: &ReplicaStatus,
    peer: &PeerStatus,
) -> HaConnectionInfo {
    let configured = config.dleger_peers.iter().find(|known| known.raft_id() == peer.id);
    let own = configured.map(ToString::to_string).unwrap_or_default();
    let acknowledged = position_after(view, status, peer.matched);
    let in_sync =
        status.reaches(peer) && peer.matched.0 >= status.commit.0.min(status.last_index.0);
    HaConnectionInfo {
        addr: peer.client_addr.clone().unwrap_or(own),
        diff: status.last_position.0.saturating_sub(acknowledged.0).cast_signed(),
        in_sync,
        slave_ack_offset: acknowledged.0.cast_signed(),
        transfer_from_where: acknowledged.0.cast_signed(),
        transferred_byte_in_second: 0,
    }
}

/// The terms in the log, each with its range.
pub fn epochs(member: &Member) -> Outcome {
    let status = member.status.borrow().clone();
    let end = status.last_position;
    let mut found = Vec::new();
    let (first, mut last) = (status.first_index.0, status.last_index.0);
    let mut end_of_term = end;
    while last >= first && first > 0 && found.len() < TERMS_MAX {
        let Some(term) = member.view.term_of(LogIndex(last))? else { break };
        let begins = first_of_term(&member.view, first, last, term.0)?;
        let Some(start) = member.view.position_of(LogIndex(begins)) else { break };
        found.push(EpochEntry {
            epoch: term.0.cast_signed(),
            start_offset: start.0.cast_signed(),
            end_offset: end_of_term.0.cast_signed(),
        });
        end_of_term = start;
        last = begins - 1;
    }
    found.reverse();
    let broker_id = if member.serving() { 0 } else { member.config.follower_broker_id() };
    let cache = EpochEntryCache {
        broker_id,
        broker_name: member.config.broker_name.clone(),
        cluster_name: member.config.broker_cluster_name.clone(),
        epoch_list: found,
        max_offset: end.0.cast_signed(),
    };
    Ok(success_with(cache.encode()))
}

/// The index of the first entry of a term. Terms never decrease from one entry to the next, so a binary search finds
/// it.
fn first_of_term(
    view: &GroupView,
    first: u64,
    last: u64,
    term: u64,
) -> Result<u64, crate::request::answer::Failure> {
    let (mut low, mut high) = (first, last);
    while low < high {
        let middle = low + (high - low) / 2;
        match view.term_of(LogIndex(middle))? {
            Some(found) if found.0 >= term => high = middle,
            // Retention may have removed the entry meanwhile, and with it all entries before.
            _ => low = middle + 1,
        }
    }
    Ok(low)
}
