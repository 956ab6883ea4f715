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

use raft_log::{Claim, Standing};
use tokio::time::{Duration, Instant};

use crate::standing::Electorate;

/// The claims of this member, and those that the peers remember of it.
pub(super) struct Claims {
    /// The claim of the directory at the start, or of the past that the member has made up for
    /// since.
    pub(super) floor: Claim,
    /// The claim that is durable.
    own: Claim,
    /// The claim that is durable when the current sync ends.
    under_way: Claim,
    /// The claim that was last sent to the peers.
    told: Claim,
    tell_at: Instant,
    /// For each peer, the greatest claim that it heard from this member's earlier processes.
    pub(super) remembered: BTreeMap<u64, Claim>,
    /// A peer whose heartbeat relies on entries that this log does not hold, with the claim that
    /// follows.
    pub(super) missed: Option<(u64, Claim)>,
    /// Since when a majority has reported.
    since: Option<Instant>,
    /// The directory may be used, because nothing shows that it is an older copy.
    pub(super) settled: bool,
}

/// What follows from the claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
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

    pub(super) fn judge(
        &mut self,
        electorate: Electorate<'_>,
        patience: Duration,
        now: Instant,
    ) -> Verdict {
        let mut heard = self.remembered.iter().map(|(&peer, &heard)| (peer, heard));
        let older = heard.find(|(_, heard)| *heard > self.floor).or(self.missed.take());
        if let Some((peer, heard)) = older {
            return Verdict::Older { peer, heard };
        }
        let has_told = |id| self.remembered.contains_key(&id);
        if electorate.has_quorum(has_told) {
            let since = *self.since.get_or_insert(now);
            if electorate.has_everybody(has_told) || now - since >= patience {
                return Verdict::Newest;
            }
        }
        Verdict::Wait
    }

    /// Whether to send the claim to the peers now. If so, it counts as sent.
    pub(super) fn is_due(&mut self, now: Instant, interval: Duration) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::standing::group_of;
    use raft_log::Past;

    const PATIENCE: Duration = Duration::from_secs(1);

    fn judge(claims: &mut Claims, members: u64, patience: Duration, now: Instant) -> Verdict {
        claims.judge(Electorate { member: 1, group: &group_of(members) }, patience, now)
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
