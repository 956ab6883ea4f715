//! Connects to the group's address as a client would, and checks who answers.
//!
//! The result never affects readiness. It affects leadership only where the leader holds the address, because members
//! may have no route to a balancer.

use std::sync::Arc;

use raft_log::History;
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, Security};
use raftmq_protocol::body::RaftStatus;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::group_address::ADDRESS;
use raftmq_protocol::history::HISTORY;
use raftmq_replication::succession::Dials;
use tokio::time::{Duration, sleep};

use super::GroupAddress;
use crate::member::Member;

const PERIOD: Duration = Duration::from_secs(10);
/// Where the leader holds the address, a failure is an outage that the group can end.
const PERIOD_WHEN_HELD: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(2);
/// So many attempts in a row outlast a failover.
const FAILURES_MIN: u32 = 4;

#[derive(PartialEq, Eq)]
pub(super) struct Failure {
    pub what: String,
    /// Routes must not have the address: the other group would store what clients send to this one.
    pub is_another_groups: bool,
    is_unanswered: bool,
}

/// A follower's attempts to connect, for the choice of a leader.
#[derive(Default)]
pub(super) struct DialRecord {
    leader: Option<u64>,
    /// The attempts in a row that got no answer under that leader.
    failures: u32,
    /// Whether an attempt has worked since failures last could have moved the lead.
    has_worked: bool,
}

impl DialRecord {
    fn note(&mut self, own: u64, leader: Option<u64>, is_answered: bool) {
        if self.leader != leader {
            let has_worked = self.has_worked && self.failures < FAILURES_MIN;
            *self = DialRecord { leader, failures: 0, has_worked };
        }
        self.failures = if is_answered { 0 } else { self.failures.saturating_add(1) };
        // A holder's own connections do not pass its interface.
        self.has_worked = (self.has_worked || is_answered) && leader != Some(own);
    }

    pub fn under(&self, leader: Option<u64>) -> Dials {
        match self.leader == leader && self.failures >= FAILURES_MIN {
            true if self.has_worked => Dials::Broke,
            true => Dials::Fail,
            false => Dials::Work,
        }
    }
}

/// Checks the address while the broker runs.
pub async fn run(group_address: Arc<GroupAddress>, security: Security) {
    let member = &group_address.member;
    let mut failures = 0;
    // An empty member learns from its leader whether it takes part in a rehearsal.
    while member.status.clone().wait_for(|status| status.leader.is_some()).await.is_ok() {
        let Some(address) = member.group_address() else { return };
        let client = RemotingClient::secured(ClientOptions::default(), security.clone(), None);
        let leader = member.status.borrow().leader;
        let failure = dial(member, &client, address).await.err();
        client.shutdown();
        let is_answered = failure.as_ref().is_none_or(|it| !it.is_unanswered);
        group_address.dials.lock().note(member.config.raft_id(), leader, is_answered);
        failures = if failure.is_some() { FAILURES_MIN.min(failures + 1) } else { 0 };
        let was_anothers = group_address.is_another_groups();
        // An outage of the other group does not make its address this group's.
        if failure
            .as_ref()
            .is_none_or(|it| it.is_another_groups || failures == FAILURES_MIN && !was_anothers)
        {
            let mut known = group_address.failure.lock();
            if let Some(Failure { what, .. }) = failure.as_ref().filter(|_| failure != *known) {
                tracing::warn!(address, what, "groupAddress does not lead to this group");
            }
            *known = failure;
        }
        if was_anothers != group_address.is_another_groups() {
            member.registrar.changed();
        }
        let period =
            if member.config.group_address_held_by_leader { PERIOD_WHEN_HELD } else { PERIOD };
        sleep(if failures > 0 { RETRY_PAUSE } else { period }).await;
    }
}

async fn dial(member: &Member, client: &RemotingClient, address: &str) -> Result<(), Failure> {
    let failed = |what| Failure { what, is_another_groups: false, is_unanswered: false };
    let answer =
        client.invoke(address, RemotingCommand::request(request::RAFT_STATUS), TIMEOUT).await;
    let answer =
        answer.map_err(|error| Failure { is_unanswered: true, ..failed(error.to_string()) })?;
    let status = RaftStatus::decode(&answer.body).ok().filter(|_| answer.code == response::SUCCESS);
    let name =
        status.ok_or_else(|| failed(format!("the answer has code {}", answer.code)))?.broker_name;
    if name != member.config.broker_name {
        let is_another_groups = answer.ext_fields.get(ADDRESS) == Some(address);
        return Err(Failure {
            is_another_groups,
            ..failed(format!("the group {name} answers there"))
        });
    }
    let Some(theirs) = answer.ext_fields.get(HISTORY).and_then(History::decode) else {
        return Ok(());
    };
    let own = member.replica.lineage().watch().borrow().history.clone();
    // A new group has a leader before it has a history, and that leader is the first to learn it.
    let leads = member.status.borrow().leader == Some(member.config.raft_id());
    match own.map_or(leads, |own| is_foreign(&own, &theirs)) {
        true => Err(Failure {
            is_another_groups: true,
            ..failed(format!("another group named {name} answers there, with the history {theirs}"))
        }),
        false => Ok(()),
    }
}

/// Returns whether `theirs` is another group, although it has the same name. A successor fences its predecessor, and
/// takes over its address.
fn is_foreign(own: &History, theirs: &History) -> bool {
    own.id != theirs.id && (theirs.is_rehearsal() || !own.succeeds(Some(theirs)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_groups_own_history_and_its_predecessors_may_answer_at_its_address() {
        let (first, copy) = (History::founded(1), History::founded(2));
        let successor = History::successor_of(Some(&first), 3);
        assert!(!is_foreign(&first, &first) && !is_foreign(&successor, &first));
        assert!(is_foreign(&first, &copy) && is_foreign(&successor, &copy));
        assert!(is_foreign(&first, &successor) && is_foreign(&first, &History::rehearsal(4)));
    }

    #[test]
    fn dials_that_worked_can_move_the_lead_only_once() {
        let mut record = DialRecord::default();
        let mut dial = |leader, is_answered, times| {
            (0..times).for_each(|_| record.note(1, Some(leader), is_answered));
            record.under(Some(leader))
        };
        assert_eq!([dial(2, false, 4), dial(2, true, 1)], [Dials::Fail, Dials::Work]);
        assert_eq!([dial(2, false, 3), dial(2, false, 1)], [Dials::Work, Dials::Broke]);
        assert_eq!(dial(3, false, 4), Dials::Fail);
        assert_eq!([dial(1, true, 1), dial(2, false, 4)], [Dials::Work, Dials::Fail]);
    }
}
