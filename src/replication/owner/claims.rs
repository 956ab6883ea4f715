//! Detects that this member runs on an older copy of its own directory.
//!
//! A member tells all others how far its durable log reaches. That is its claim, and the others remember it. When the
//! member starts, each peer reports the claim of the member's earlier processes in the handshake of the first
//! connection. The member takes no part until all peers have reported, or a majority has and an election timeout has
//! passed. If a peer remembers a greater claim than the directory holds, then or later, the directory is an older copy,
//! and the member counts as lost.
//!
//! Invariants: a claim is durable before it is told. No crash takes a claim back, because a newer term is durable
//! before entries of an older term are removed. A member on its newest directory is never taken for lost.

use std::collections::BTreeMap;

use raft::Ready;
use raft::eraftpb::{Entry, Message};
use raft_log::{Claim, Disk, LogError, Standing};
use tokio::time::{Duration, Instant};

use super::Owner;
use super::standing::Saying;
use crate::MemberName;
use crate::fatal::MemberError;
use crate::machine::Sequencer;
use crate::standing::Seat;

/// The claims of this member, and those that the peers remember of it.
pub(super) struct Claims {
    /// The claim of the directory at the start, or of the past that the member has made up for
    /// since.
    floor: Claim,
    /// The claim that is durable.
    own: Claim,
    /// The claim that is durable when the current sync ends.
    under_way: Claim,
    /// The claim that was last sent to the peers.
    told: Claim,
    tell_at: Instant,
    /// For each peer, the greatest claim that it heard from this member's earlier processes.
    remembered: BTreeMap<u64, Claim>,
    /// A peer whose heartbeat relies on entries that this log does not hold, with the claim that
    /// follows.
    missed: Option<(u64, Claim)>,
    /// Since when a majority has reported.
    since: Option<Instant>,
    /// The directory may be used, because nothing shows that it is an older copy.
    settled: bool,
}

/// What follows from the claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// Not enough peers have reported.
    Wait,
    /// The directory counts as the newest one.
    Newest,
    /// The directory is an older copy: this peer remembers this greater claim.
    Older { peer: u64, heard: Claim },
}

impl Claims {
    pub fn new(standing: Standing, held: Claim, now: Instant) -> Self {
        let made_up = match standing {
            Standing::Recovering(past) => past.into(),
            _ => Claim::default(),
        };
        Claims {
            floor: held.max(made_up),
            own: Claim::default(),
            under_way: Claim::default(),
            told: Claim::default(),
            tell_at: now,
            remembered: BTreeMap::new(),
            missed: None,
            since: None,
            // A member that knows that its directory is empty has nothing to compare.
            settled: matches!(standing, Standing::New | Standing::Lost),
        }
    }

    /// Whether the directory may be used.
    pub fn are_settled(&self) -> bool {
        self.settled
    }

    /// The greatest claim that any peer heard from this member's earlier processes.
    pub fn remembered(&self) -> Claim {
        self.remembered.values().copied().max().unwrap_or_default()
    }

    /// Sets the claim that this lost member makes up for before it takes part.
    pub fn make_up(&mut self, to: Claim) {
        self.floor = self.floor.max(to);
    }

    /// The claim that is durable.
    pub fn own(&self) -> Claim {
        self.own
    }

    /// A sync began that makes this claim durable.
    pub fn sync_began(&mut self, covers: Claim) {
        self.under_way = covers;
    }

    /// The sync that began last has ended.
    pub fn synced(&mut self) {
        self.own = self.own.max(self.under_way);
    }

    fn judge(&mut self, seat: Seat<'_>, patience: Duration, now: Instant) -> Verdict {
        let mut heard = self.remembered.iter().map(|(&peer, &heard)| (peer, heard));
        let older = heard.find(|(_, heard)| *heard > self.floor).or(self.missed.take());
        if let Some((peer, heard)) = older {
            return Verdict::Older { peer, heard };
        }
        let has_told = |id| self.remembered.contains_key(&id);
        if seat.has_quorum(has_told) {
            let since = *self.since.get_or_insert(now);
            if seat.has_everybody(has_told) || now - since >= patience {
                return Verdict::Newest;
            }
        }
        Verdict::Wait
    }

    /// Whether to send the claim to the peers now. If so, it counts as sent.
    fn is_due(&mut self, now: Instant, interval: Duration) -> bool {
        let waits = now < self.tell_at && self.own.term == self.told.term;
        if self.own == self.told || waits {
            return false;
        }
        debug_assert!(self.own > self.told, "a claim is never taken back");
        self.told = self.own;
        self.tell_at = now + interval;
        true
    }
}

impl<D: Disk, S: Sequencer> Owner<D, S> {
    /// Takes over the claim that a newly connected peer remembers of this member's earlier
    /// processes.
    pub(super) fn hear_claim(&mut self, peer: u64) {
        let Some(heard) = self.peers.table().get(&peer).map(|peer| peer.remembers()) else {
            return;
        };
        mistake!(BelievesOlderCopies => let heard = Claim::default());
        self.memory.claims.remembered.insert(peer, heard);
    }

    /// Whether the leader relies on entries that this member acknowledged and no longer holds. The heartbeat may arrive
    /// before the leader's handshake is evaluated, and raft would panic on it.
    pub(super) fn misses_entries(&mut self, heartbeat: &Message) -> bool {
        let raft = &self.raft.raft;
        if heartbeat.term < raft.term || heartbeat.commit <= raft.raft_log.last_index() {
            return false;
        }
        mistake!(BelievesOlderCopies => return false);
        let acknowledged = Claim { term: heartbeat.term, index: heartbeat.commit };
        self.memory.claims.missed = Some((heartbeat.from, acknowledged));
        true
    }

    /// Accepts the directory as the newest one, or declares the member lost, once enough peers have
    /// reported.
    pub(super) async fn judge_claims(&mut self) -> Result<(), MemberError> {
        let standing = self.memory.standing();
        if matches!(standing, Standing::New | Standing::Lost) {
            return Ok(());
        }
        let seat = Seat { member: self.options.member, group: &self.members.current };
        let patience = Duration::from_millis(self.options.election_timeout_ms);
        let claims = &mut self.memory.claims;
        match claims.judge(seat, patience, Instant::now()) {
            Verdict::Older { peer, heard } => self.give_up_directory(peer, heard).await,
            Verdict::Newest if !claims.settled => {
                claims.settled = true;
                tracing::debug!(
                    group = %self.options.group, asked = ?claims.remembered.keys(), ?standing,
                    "no other member knows that this member's directory held more"
                );
                self.say_that_it_asks();
                Ok(())
            }
            Verdict::Newest | Verdict::Wait => Ok(()),
        }
    }

    /// Gives the directory up as an older copy. From now on the member makes no promise that rests on the directory,
    /// until it has made up for what the directory lacks.
    async fn give_up_directory(&mut self, peer: u64, heard: Claim) -> Result<(), MemberError> {
        let held = self.memory.claims.floor;
        tracing::error!(
            group = %self.options.group, member = %MemberName(self.options.member), peer = %MemberName(peer),
            held_term = held.term, held_index = held.index,
            heard_term = heard.term, heard_index = heard.index,
            "this member was started on an older copy of its directory: another member knows that \
             it had more. It takes no part until every other member has answered, and then fetches \
             what is missing"
        );
        self.become_lost().await
    }

    /// From now on the member makes no promise that rests on its directory, until it has heard the other members.
    pub(super) async fn become_lost(&mut self) -> Result<(), MemberError> {
        self.memory.claims.settled = true;
        self.step_down();
        self.change_standing(Standing::Lost).await
    }

    /// Gives up leading and standing at once, with all messages that have not left yet.
    pub(super) fn step_down(&mut self) {
        let raft = &mut self.raft.raft;
        let term = raft.term;
        raft.become_follower(term, raft::INVALID_ID);
        raft.msgs.clear();
        self.persist.hush();
        self.observe_role();
    }

    /// Sends the claim to the peers: a new term at once, new entries once in a heartbeat interval.
    pub(super) fn tell_claim(&mut self, now: Instant) {
        let interval = Duration::from_millis(self.options.heartbeat_interval_ms);
        if self.memory.claims.is_due(now, interval) {
            self.report_to_all(Saying::News);
        }
    }

    /// Makes a newer leader's term durable before its entries replace entries of this log. Otherwise, after a crash in
    /// between, the directory would hold less in the older term than the member has claimed.
    pub(super) async fn keep_claim(&mut self, ready: &Ready) -> Result<(), LogError> {
        // An earlier ready may have brought the hard state, and its sync may not have ended.
        let hard_state = ready.hs().unwrap_or(self.promises.given());
        if hard_state.term <= self.promises.durable_term() {
            return Ok(());
        }
        let log = self.raft.mut_store();
        let last = log.last_index().0;
        let takes_back = |entry: &Entry| entry.index <= last;
        if ready.entries().first().is_some_and(takes_back) || !ready.snapshot().is_empty() {
            log.set_hard_state(hard_state.clone());
            // On a full disk, the entries may go on waiting for room.
            log.begin_hard_state_sync().await?;
            self.promises.stored(hard_state.term);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::standing::group_of;
    use raft_log::Past;

    const PATIENCE: Duration = Duration::from_secs(1);

    fn judge(claims: &mut Claims, members: u64, patience: Duration, now: Instant) -> Verdict {
        claims.judge(Seat { member: 1, group: &group_of(members) }, patience, now)
    }

    fn claim(term: u64, index: u64) -> Claim {
        Claim { term, index }
    }

    #[test]
    fn all_others_or_a_majority_for_a_while_settle_it() {
        let now = Instant::now();
        let mut claims = Claims::new(Standing::Voter, claim(3, 9), now);
        assert!(!claims.are_settled());
        assert_eq!(judge(&mut claims, 1, PATIENCE, now), Verdict::Newest, "alone");
        let mut claims = Claims::new(Standing::Voter, claim(3, 9), now);
        assert_eq!(judge(&mut claims, 3, PATIENCE, now + 9 * PATIENCE), Verdict::Wait);
        claims.remembered.insert(2, claim(3, 9));
        assert_eq!(judge(&mut claims, 3, PATIENCE, now), Verdict::Wait);
        assert_eq!(judge(&mut claims, 5, PATIENCE, now), Verdict::Wait);
        assert_eq!(judge(&mut claims, 3, PATIENCE, now + PATIENCE), Verdict::Newest);
        claims.remembered.insert(3, claim(3, 8));
        assert_eq!(judge(&mut claims, 3, PATIENCE, now), Verdict::Newest);
    }

    #[test]
    fn one_who_heard_of_more_is_enough_at_any_time() {
        let now = Instant::now();
        let mut claims = Claims::new(Standing::Voter, claim(3, 9), now);
        claims.remembered.insert(2, claim(3, 9));
        assert_eq!(judge(&mut claims, 3, Duration::ZERO, now), Verdict::Newest);
        // Entries stored since the start do not make up for what the copy lacks.
        claims.sync_began(claim(5, 20));
        claims.synced();
        claims.remembered.insert(3, claim(4, 0));
        let older = Verdict::Older { peer: 3, heard: claim(4, 0) };
        assert_eq!(judge(&mut claims, 3, PATIENCE, now), older);
        claims.make_up(claim(5, 0));
        assert_eq!(judge(&mut claims, 3, PATIENCE, now), Verdict::Newest);
        // A recovering member may hold less than it once claimed.
        let past = Past { term: 4, last_term: 4, last_index: 70 };
        let mut claims = Claims::new(Standing::Recovering(past), claim(3, 9), now);
        claims.remembered.insert(2, claim(4, 70));
        assert_eq!(judge(&mut claims, 3, PATIENCE, now), Verdict::Wait);
    }

    #[test]
    fn only_what_is_durable_is_told_a_new_term_at_once_and_entries_now_and_then() {
        let now = Instant::now();
        let mut claims = Claims::new(Standing::Voter, claim(3, 9), now);
        claims.sync_began(claim(3, 10));
        assert!(!claims.is_due(now, PATIENCE));
        claims.synced();
        assert!(claims.is_due(now, PATIENCE) && !claims.is_due(now, PATIENCE));
        claims.sync_began(claim(3, 11));
        claims.synced();
        assert!(!claims.is_due(now, PATIENCE) && claims.is_due(now + PATIENCE, PATIENCE));
        claims.sync_began(claim(4, 0));
        claims.synced();
        assert!(claims.is_due(now + PATIENCE, PATIENCE));
    }
}
