//! The group's feature level: it decides which commands the log may hold.
//!
//! During an upgrade the members of a group run two versions of this program. The earlier version does not
//! understand the commands of the later one, so each command is proposed only from its level on. An entry raises the
//! level. After that, no member can return to a version that does not know the level. So the level rises by itself
//! only after all members have known the next level for `featureLevelRaiseAfterMs`. An operator may raise it at
//! once. A new group has no earlier version to return to, so it rises as soon as all its members are connected.
//!
//! This is about the levels above `LEVEL_FLOOR`. Every member knows that one, so the sequencer raises a group to it
//! before the leader serves.
//!
//! Invariant: a leader raises the level above the floor only while it is connected to every other member, and only to a
//! level that all of them know. With accounts, it reaches `MEMBER_PROOFS` only if all members will admit each other
//! there.

use std::sync::Arc;

use raft_log::Term;
use raftmq_config::BrokerConfig;
use raftmq_protocol::code::response;
use raftmq_replication::machine::Refusal;
use raftmq_replication::{MemberName, PeerStatus, ReplicaStatus};
use raftmq_state_machine::state::level::MEMBER_PROOFS;
use raftmq_state_machine::state::{Command, LEVEL, LEVEL_FLOOR};
use tokio::time::{Duration, Instant, interval, sleep};

use crate::member::Member;
use crate::request::answer::{Failure, Outcome, success};

const POLL_PERIOD: Duration = Duration::from_secs(1);

/// The highest level that all members have reported. A member that was never reached counts as level zero.
fn known_by_all(status: &ReplicaStatus) -> u32 {
    status.peers.iter().map(|peer| peer.level).fold(LEVEL, u32::min)
}

fn all_connected(status: &ReplicaStatus) -> bool {
    status.peers.iter().all(|peer| peer.connected)
}

/// Returns a member that others may refuse once proofs are required. All members have a secret in common if each has
/// proved the leader's. A member with only a certificate and one with only the secret could not talk.
fn unproved(has_accounts: bool, status: &ReplicaStatus) -> Option<&PeerStatus> {
    let peers = &status.peers;
    let has_accounts = has_accounts || peers.iter().any(|peer| peer.has_accounts);
    if !has_accounts || peers.iter().all(|peer| peer.has_certificate) {
        return None;
    }
    let lacking = peers.iter().filter(|peer| peer.has_proved_secret != Some(true));
    lacking.min_by_key(|peer| peer.has_certificate)
}

/// Returns whether nothing but the members' versions limits the level.
fn all_ready(config: &BrokerConfig, status: &ReplicaStatus) -> bool {
    all_connected(status) && unproved(config.authentication_enabled, status).is_none()
}

/// Tells the replica when the group has reached the level at which members must prove the servers' secret.
pub async fn require_proofs(member: Arc<Member>) {
    let mut status = member.replica.status();
    while member.view.level() < MEMBER_PROOFS {
        if status.changed().await.is_err() {
            return;
        }
    }
    member.replica.require_proofs();
}

/// Raises the feature level once all members have supported a higher one for the configured time.
pub async fn raise_in_time(member: Arc<Member>) {
    let wait = Duration::from_millis(member.config.feature_level_raise_after_ms);
    if wait.is_zero() {
        return;
    }
    let mut looks = interval(POLL_PERIOD);
    // Every member measures the time, so that a new leader need not start from zero.
    let mut known = (0, Instant::now());
    while member.view.level() < LEVEL {
        let now = looks.tick().await;
        let (level, may_raise) = {
            let status = member.status.borrow();
            (known_by_all(&status), status.serving && all_ready(&member.config, &status))
        };
        if level != known.0 {
            known = (level, now);
        }
        if may_raise && level > member.view.level() && now.duration_since(known.1) >= wait {
            // If the proposal is refused, the next check repeats it.
            let _ = raise(&member, level).await;
        }
    }
}

/// Raises a new group to the highest level that its members know, as soon as all of them are connected. Every leader
/// does this, until one has succeeded.
pub async fn begin(member: Arc<Member>, term: Term) {
    if member.view.level() as usize >= threshold!(BootstrapLevel, LEVEL as usize) {
        return;
    }
    let leads = |status: &ReplicaStatus| status.serving && status.term == term;
    let can_rise = |status: &ReplicaStatus| {
        all_ready(&member.config, status) && known_by_all(status) > LEVEL_FLOOR
    };
    let mut status = member.status.clone();
    while member.leads_in(term) {
        match member.view.is_new() {
            Ok(true) => break,
            Ok(false) => return,
            Err(error) => tracing::warn!(%error, "it is not known yet whether the group is new"),
        }
        sleep(POLL_PERIOD).await;
    }
    loop {
        let level = match status.wait_for(|now| !leads(now) || can_rise(now)).await {
            Ok(now) if leads(&now) => known_by_all(&now),
            _ => return,
        };
        if member.view.level() > LEVEL_FLOOR || raise(&member, level).await.is_ok() {
            return;
        }
        sleep(POLL_PERIOD).await;
    }
}

async fn raise(member: &Member, level: u32) -> Result<(), Refusal> {
    debug_assert!(level <= LEVEL, "a leader raises the level only to one that it knows");
    let broker = &member.config.broker_name;
    let outcome = member.propose(Command::raise_level(level)).await;
    match &outcome {
        Ok(()) => tracing::info!(broker, level, "feature level raised"),
        Err(refusal) => tracing::warn!(broker, level, %refusal, "feature level not raised"),
    }
    outcome
}

/// Raises the level at once on an operator's request.
pub async fn raise_on_request(member: &Member) -> Outcome {
    let status = member.status.borrow().clone();
    if member.view.level() < LEVEL {
        if let Some(reason) = obstacle(member.view.level() + 1, &member.config, &status) {
            return Err(Failure::new(response::SYSTEM_ERROR, reason));
        }
        raise(member, known_by_all(&status)).await?;
    }
    let mut answer = success();
    answer.ext_fields.insert("level", member.view.level());
    Ok(answer)
}

/// The member that prevents the next level, and what to do about it.
fn obstacle(next: u32, config: &BrokerConfig, status: &ReplicaStatus) -> Option<String> {
    let behind = status.peers.iter().find(|peer| !peer.connected || peer.level < next);
    let peer = behind.or_else(|| unproved(config.authentication_enabled, status))?;
    let configured = config.dleger_peers.iter().find(|known| known.raft_id() == peer.id);
    let name = configured.map_or_else(|| MemberName(peer.id).to_string(), ToString::to_string);
    Some(if peer.connected && peer.level < next {
        format!("member {name} does not know feature level {next}: upgrade it first")
    } else if peer.connected
        || (config.authentication_enabled && peer.has_proved_secret == Some(false))
    {
        format!(
            "member {name} has not proved the servers' secret, which feature level {MEMBER_PROOFS} demands: give all \
             members the same innerClientAuthenticationCredentials"
        )
    } else {
        format!(
            "member {name} is not connected: start it first, because every member must know the \
             new level"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(peers: &[(bool, u32)]) -> ReplicaStatus {
        let peers = peers.iter().zip(2..).map(|(&(connected, level), id)| PeerStatus {
            id,
            connected,
            level,
            ..PeerStatus::default()
        });
        ReplicaStatus { member: 1, peers: peers.collect(), ..ReplicaStatus::default() }
    }

    #[test]
    fn with_accounts_all_members_need_the_leaders_secret_or_all_a_certificate() {
        let (proved, differs) = ((Some(true), false), (Some(false), false));
        let (certified, both) = ((Some(false), true), (Some(true), true));
        for (shown, lacking) in [
            ([proved, both], None),
            ([certified, both], None),
            ([proved, differs], Some(3)),
            ([(None, false), proved], Some(2)),
            ([certified, differs], Some(3)),
            ([certified, proved], Some(2)),
        ] {
            let mut status = status(&[(true, LEVEL); 2]);
            for (peer, shown) in status.peers.iter_mut().zip(shown) {
                (peer.has_proved_secret, peer.has_certificate) = shown;
            }
            assert_eq!(unproved(true, &status).map(|it| it.id), lacking, "{shown:?}");
            assert_eq!(unproved(false, &status), None);
            status.peers[0].has_accounts = true;
            assert_eq!(
                unproved(false, &status).map(|it| it.id),
                lacking,
                "a follower has accounts"
            );
        }
    }

    #[test]
    fn the_supported_feature_level_is_the_minimum_across_members() {
        for (peers, level, connected) in [
            (&[][..], LEVEL, true),
            (&[(true, LEVEL), (true, LEVEL + 1)], LEVEL, true),
            (&[(true, LEVEL), (true, 0)], 0, true),
            (&[(true, LEVEL), (false, LEVEL)], LEVEL, false),
        ] {
            let status = status(peers);
            assert_eq!((known_by_all(&status), all_connected(&status)), (level, connected));
        }
    }
}
