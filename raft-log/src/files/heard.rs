//! Records how far each peer reported its log to be durable, to detect a peer that restarts from a stale copy of its
//! directory.
//!
//! A member's [`Claim`] (term and last index) is monotonic: terms only grow, and once the last entry has the current
//! term, nothing is truncated in that term. So a member that starts with a lower claim than before was rolled back.
//!
//! Invariants: every recorded claim was really made by that member. The file is replaced atomically. It is optional:
//! without it, rollbacks just go undetected.

use std::collections::BTreeMap;

use crate::files::recovery_state::Past;
use crate::files::sealed_text::{self, Fields};

const TITLE: &str = "raftmq heard, format 1";

/// A member's durable progress: its term, and its last log index if that entry has this term, otherwise zero. A
/// member's claim never decreases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Claim {
    /// The term.
    pub term: u64,
    /// The last log index if that entry has `term`, otherwise zero.
    pub index: u64,
}

impl Claim {
    /// Returns the claim of a member in `term` whose log ends with the given entry.
    pub fn of(term: u64, last_term: u64, last_index: u64) -> Claim {
        Claim { term, index: if last_term == term { last_index } else { 0 } }
    }
}

impl From<Past> for Claim {
    /// Returns the lowest claim of a member that has caught up to `past`.
    fn from(past: Past) -> Claim {
        Claim::of(past.term, past.last_term, past.last_index)
    }
}

/// The highest claims (term and last index) received from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Heard {
    /// The highest claim (term and last index) of the peer's earlier incarnations.
    before: Claim,
    /// Id of the peer's most recently seen incarnation.
    instance: u64,
    /// The highest claim (term and last index) of the latest incarnation.
    current: Claim,
}

impl Heard {
    /// Records the term and last index reported by one incarnation of the peer.
    pub fn note(&mut self, instance: u64, claim: Claim) {
        if self.instance != instance {
            let before = self.before_that_of(instance);
            *self = Heard { before, instance, current: Claim::default() };
        }
        self.current = self.current.max(claim);
    }

    /// Returns the highest claim (term and last index) of the peer's latest incarnation.
    pub fn current(&self) -> Claim {
        self.current
    }

    /// Returns the highest claim (term and last index) that the peer made before incarnation `instance`.
    pub fn before_that_of(&self, instance: u64) -> Claim {
        if self.instance == instance { self.before } else { self.before.max(self.current) }
    }

    /// Returns whether the incarnation or term differs, rather than only the last index.
    pub fn differs_much(&self, from: &Heard) -> bool {
        (self.instance, self.current.term) != (from.instance, from.current.term)
    }
}

/// The highest reported term and last index of each peer, by member id.
pub type HeardOf = BTreeMap<u64, Heard>;

pub(crate) fn encode(all: &HeardOf) -> String {
    let mut lines = format!("members={}\n", all.len());
    for (member, heard) in all {
        let Heard { before, instance, current } = heard;
        lines.push_str(&format!(
            "member={member}\nbeforeTerm={}\nbeforeIndex={}\ninstance={instance}\nterm={}\nindex={}\n",
            before.term, before.index, current.term, current.index
        ));
    }
    sealed_text::seal(TITLE, &lines)
}

/// Reads the content of the file. None when it is damaged.
pub fn heard_claims(content: &[u8]) -> Option<HeardOf> {
    let mut fields = sealed_text::open(TITLE, std::str::from_utf8(content).ok()?)?;
    let members = number(&mut fields, "members")?;
    let mut all = HeardOf::new();
    for _ in 0..members {
        let member = number(&mut fields, "member")?;
        let before = claim(&mut fields, "beforeTerm", "beforeIndex")?;
        let instance = number(&mut fields, "instance")?;
        let current = claim(&mut fields, "term", "index")?;
        all.insert(member, Heard { before, instance, current });
    }
    Some(all)
}

fn claim(fields: &mut Fields<'_>, term: &str, index: &str) -> Option<Claim> {
    Some(Claim { term: number(fields, term)?, index: number(fields, index)? })
}

fn number(fields: &mut Fields<'_>, name: &str) -> Option<u64> {
    fields.next(name)?.parse().ok()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn claim(term: u64, index: u64) -> Claim {
        Claim { term, index }
    }

    #[test]
    fn a_peers_reported_log_progress_does_not_regress_when_a_new_leader_truncates_it() {
        let story = [
            Claim::of(3, 2, 90),
            Claim::of(3, 3, 91),
            Claim::of(3, 3, 95),
            // The next leader truncates entries and appends different ones.
            Claim::of(4, 3, 92),
            Claim::of(4, 4, 93),
        ];
        assert!(story.is_sorted());
        let past = Past { term: 5, last_term: 5, last_index: 99 };
        assert_eq!(Claim::from(past), claim(5, 99));
    }

    #[test]
    fn the_highest_term_and_index_a_peer_reported_before_its_restart_are_remembered() {
        let mut heard = Heard::default();
        heard.note(7, claim(2, 10));
        heard.note(7, claim(2, 30));
        heard.note(7, claim(2, 20));
        assert_eq!((heard.before_that_of(7), heard.before_that_of(8)), (claim(0, 0), claim(2, 30)));
        heard.note(8, claim(2, 25));
        heard.note(8, claim(3, 0));
        assert_eq!((heard.before_that_of(8), heard.before_that_of(9)), (claim(2, 30), claim(3, 0)));
        heard.note(9, claim(1, 1));
        assert_eq!(heard.before_that_of(9), claim(3, 0), "a smaller claim takes nothing back");
    }

    #[test]
    fn the_peer_log_progress_file_round_trips_and_detects_corruption() {
        let mut all = HeardOf::new();
        assert_eq!(heard_claims(encode(&all).as_bytes()), Some(all.clone()));
        let heard =
            Heard { before: claim(1, 2), instance: u64::MAX, current: claim(3, u64::MAX - 1) };
        all.insert(1, heard);
        all.insert(3, Heard::default());
        let text = encode(&all);
        assert_eq!(heard_claims(text.as_bytes()), Some(all));
        for at in 0..text.len() {
            let mut damaged = text.clone().into_bytes();
            damaged[at] ^= 1;
            assert_eq!(heard_claims(&damaged), None, "byte {at} of {text:?}");
        }
    }
}
