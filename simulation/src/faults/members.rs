//! Membership changes and switchovers to standbys, concurrent with other faults. Such a run has one group.

use std::collections::BTreeSet;
use std::time::Duration;

use madsim::runtime::Handle;
use raft_log::GroupMembers;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use tokio::time::{Instant, sleep};

use super::Kind;
use super::nemesis::Nemesis;
use crate::clients;
use crate::cluster::{self, Cluster};
use crate::dice::Dice;
use crate::features::Feature;

const GROUP: usize = 0;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The deadline for a membership change, long enough for several new members to replicate the whole log.
const CHANGE_LIMIT: Duration = Duration::from_secs(300);

/// The request that makes these machines the members of a group.
pub fn members_request(present: &GroupMembers, wanted: &BTreeSet<usize>) -> RemotingCommand {
    let present = present.members().into_iter().map(|id| id as usize - 1);
    let leave = present.filter(|number| !wanted.contains(number));
    let remove = Vec::from_iter(leave.map(|number| format!("n{number}")));
    let add = Vec::from_iter(wanted.iter().map(|number| cluster::peer(GROUP, *number)));
    RemotingCommand::request(request::CHANGE_MEMBERS)
        .with_ext("add", add.join(";").as_str())
        .with_ext("remove", remove.join(";").as_str())
}

/// Returns the next request needed to make `wanted` the voters and all other members standbys.
pub fn switch_request(present: &GroupMembers, wanted: &BTreeSet<usize>) -> RemotingCommand {
    let outside = wanted.iter().filter(|number| !present.is_member(**number as u64 + 1));
    let add = Vec::from_iter(outside.map(|number| cluster::peer(GROUP, *number))).join(";");
    let voters = Vec::from_iter(wanted.iter().map(|number| format!("n{number}"))).join(";");
    match add.is_empty() {
        true => RemotingCommand::request(request::SWITCH_SITE).with_ext("voters", voters.as_str()),
        false => RemotingCommand::request(request::ADD_STANDBYS).with_ext("add", add.as_str()),
    }
}

impl Cluster {
    /// Sends machine `asked` a request to change the membership to `wanted`. The request may be rejected or have no
    /// effect.
    pub fn ask_for_members(&self, asked: usize, wanted: &BTreeSet<usize>) {
        self.trace.tell(format_args!("n{asked} is asked for the members {wanted:?}"));
        self.ask(asked, members_request(&self.memberships.newest(), wanted));
    }

    fn ask(&self, asked: usize, command: RemotingCommand) {
        let operator = Handle::current().get_node(self.operator).expect("it was made");
        drop(operator.spawn(async move {
            let client = clients::remoting();
            let _ = client
                .invoke(&cluster::client_address(GROUP, asked), command, RETRY_INTERVAL)
                .await;
        }));
    }

    /// Retries a membership change until the `wanted` machines are the members and have all adopted it. Reports a
    /// violation on timeout.
    pub async fn change_members(&self, wanted: &BTreeSet<usize>) {
        let goal: BTreeSet<u64> = wanted.iter().map(|number| *number as u64 + 1).collect();
        let began = Instant::now();
        while self.findings.is_empty() {
            let newest = self.memberships.newest();
            let knows = |number: &usize| {
                let live = self.members[*number].live(GROUP);
                live.is_some_and(|live| live.members.borrow().version == newest.version)
            };
            if newest.goal == goal && !newest.is_changing() && wanted.iter().all(knows) {
                return self.trace.tell(format_args!("the members are {wanted:?}"));
            }
            if began.elapsed() >= CHANGE_LIMIT {
                self.findings.report("a change of members ends", format!("it stays at {newest:?}"));
            }
            if let Some(leader) = self.leader(GROUP).filter(|_| !newest.is_changing()) {
                self.ask_for_members(leader, wanted);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Nemesis {
    pub(super) fn change_members(&self, dice: &mut Dice) {
        let machines = self.cluster.members.len();
        // A group of fewer than three members does not survive full or partial loss of a disk.
        let loses =
            self.parameters.faults.contains(&Kind::LostDisk) || self.parameters.damages_logs();
        let least = if loses { 3 } else { 1 };
        let count = dice.pick(&[1, 2, 3, 3, 3, 4, machines]).max(least);
        let mut wanted = BTreeSet::new();
        if dice.one_in(5) {
            // Requesting the current voters cancels a change in progress.
            wanted
                .extend(self.cluster.memberships.newest().voters.iter().map(|id| *id as usize - 1));
        } else {
            while wanted.len() < count {
                wanted.insert(self.any(dice));
            }
        }
        if self.parameters.has(Feature::Standbys) && !dice.one_in(4) {
            let (asked, present) = (self.any(dice), self.cluster.memberships.newest());
            self.cluster.trace.tell(format_args!("n{asked} is asked to switch to {wanted:?}"));
            return self.cluster.ask(asked, switch_request(&present, &wanted));
        }
        self.cluster.ask_for_members(self.any(dice), &wanted);
    }

    /// Requests random membership changes until stopped.
    pub(super) async fn keep_changing_members(mut self, mut dice: Dice) {
        while !self.is_stopped() {
            self.counts.struck(Kind::Members);
            self.change_members(&mut dice);
            self.wait_ms(dice.between(50, 2_000)).await;
        }
    }
}
