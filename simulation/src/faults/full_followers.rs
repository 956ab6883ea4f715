//! Fills the followers' disks while the leader still has free space.
//!
//! Invariant: the leader's disk is not filled, so only the followers' reports can make it reject sends.

use std::time::Duration;

use madsim::runtime::Handle;
use raft_log::Fatal;
use tokio::time::{Instant, sleep};

use super::Kind;
use super::nemesis::Nemesis;
use crate::cluster::{Cluster, Running};
use crate::dice::Dice;
use crate::invariants::answered_when_full::{self, ANSWER_LIMIT, ROOM_LIMIT};
use crate::workload::store_one;

/// The exit code of a process that ends for a reason other than its log.
const OTHER_CODE: i32 = 1;
/// The longest time for which large messages are sent to a group with full followers.
const FILLING: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(20);

/// A leader and its term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Lead {
    member: usize,
    term: u64,
}

impl Cluster {
    /// Returns the first `count` followers after the leader, in machine order.
    pub fn followers(&self, leader: usize, count: usize) -> Vec<usize> {
        let (machines, group) = (self.members.len(), self.memberships.newest());
        let others = (1..machines).map(|next| (leader + next) % machines);
        let follows = |id| group.is_member(id) && !group.is_standby(id);
        others.filter(|number| follows(*number as u64 + 1)).take(count).collect()
    }

    /// Returns how many followers must have full disks so that no majority can store a message.
    pub fn too_many_full(&self) -> usize {
        self.memberships.newest().voters.len().div_ceil(2)
    }

    /// Limits the free space of a member's disk to `room_bytes`. `None` removes the limit.
    pub fn limit_free_space(&self, number: usize, room_bytes: Option<u64>) {
        let member = &self.members[number];
        let name = &member.machine.name;
        match room_bytes {
            Some(bytes) => {
                self.trace.tell(format_args!("{name}'s disk has room for {bytes} bytes more"));
                member.expect_exit_codes(&[Fatal::DiskFull.exit_code(), OTHER_CODE]);
            }
            None => self.trace.tell(format_args!("{name}'s disk has room again")),
        }
        member.machine.limit_free_space(room_bytes);
    }

    /// The leader of a group that is not retired, and whose members all run and are connected.
    fn steady(&self, group: usize) -> Option<Lead> {
        let all_run = self
            .members
            .iter()
            .all(|member| member.running() == Running::Up && member.has_started());
        let member = self.leader(group)?;
        let status = self.members[member].status(group)?;
        let are_connected = status.peers.iter().all(|peer| peer.connected);
        let view = self.members[member].live(group)?.view;
        let is_open = view.with_state(|state| state.retired_at_ms().is_none());
        (all_run && are_connected && is_open).then_some(Lead { member, term: status.term.0 })
    }

    /// Sends a large message to the leader of a group. Returns the response code, if a response arrived. The outer
    /// `None` means that the group was not stable throughout.
    async fn try_store(&self, group: usize) -> Option<Option<i32>> {
        let lead = self.steady(group)?;
        let operator = Handle::current().get_node(self.operator).expect("it was made");
        let code = operator.spawn(store_one(group, lead.member, ANSWER_LIMIT)).await.ok()?;
        (self.steady(group) == Some(lead)).then_some(code)
    }

    /// Sends large messages until one is rejected or time runs out, and checks the responses. Returns whether one was
    /// rejected.
    pub async fn fill_up(&self, group: usize) -> bool {
        let began = Instant::now();
        while began.elapsed() < FILLING {
            if let Some(code) = self.try_store(group).await {
                answered_when_full::judge(code, &self.findings);
                if code != Some(0) {
                    return true;
                }
            }
            sleep(PAUSE).await;
        }
        false
    }

    /// Checks that a group stores a message in time once its followers have free space again.
    pub async fn stores_again(&self, group: usize) {
        let began = Instant::now();
        let lead = self.steady(group);
        while began.elapsed() < ROOM_LIMIT {
            if self.try_store(group).await == Some(Some(0)) {
                return;
            }
            sleep(PAUSE).await;
        }
        if lead.is_some() && self.steady(group) == lead {
            answered_when_full::judge_room(false, &self.findings);
        }
    }
}

impl Nemesis {
    /// Fills the disk of one follower, or of enough followers that no majority has free space. Then frees space on one
    /// of them.
    pub(super) async fn fill_followers(&mut self, dice: &mut Dice, long_ms: u64) {
        let cluster = self.cluster.clone();
        let group = self.any_group(dice);
        let count = if dice.one_in(3) { 1 } else { cluster.too_many_full() };
        let room_bytes = dice.pick(&[0, 16 << 10, 128 << 10]);
        let Some(leader) = cluster.leader(group) else { return };
        self.counts.struck(Kind::FullFollowers);
        let full = cluster.followers(leader, count);
        full.iter().for_each(|number| cluster.limit_free_space(*number, Some(room_bytes)));
        // With a concurrent fault, a late response would prove nothing.
        if self.is_alone() {
            cluster.fill_up(group).await;
            cluster.limit_free_space(full[0], None);
            cluster.stores_again(group).await;
        }
        self.wait_ms(long_ms).await;
        full.iter().for_each(|number| cluster.limit_free_space(*number, None));
    }
}
