//! At a name server a registration never replaces one of a later term. So the leader in a route is the one that
//! was elected last, as far as this name server knows.
//!
//! The check begins again when a name server restarts, because it comes back without data. A name server
//! also forgets the term of a group that was silent for too long.

use std::collections::BTreeMap;
use std::time::Duration;

use raftmq_namesrv::observe::Mastery;

use super::Findings;

const INVARIANT: &str = "a deposed leader's registration never replaces a newer one";

/// The newest registration since each start of a name server.
pub struct NewestRegistration {
    /// The newest registrations, each with the time at which it was seen.
    newest: BTreeMap<(u64, String), (Mastery, Duration)>,
    expiry: Duration,
}

impl NewestRegistration {
    /// Creates the checker for a name server that forgets a group after `expiry` of silence.
    pub fn new(expiry: Duration) -> NewestRegistration {
        NewestRegistration { newest: BTreeMap::new(), expiry }
    }

    /// Checks a registration that the name server accepted at time `now`.
    pub fn seen(&mut self, mastery: Mastery, now: Duration, findings: &Findings) {
        let key = (mastery.life, mastery.broker_name.clone());
        if let Some((newest, _)) = self.newest.get(&key).filter(|(_, at)| now - *at < self.expiry) {
            let other_of_same_term =
                mastery.term == newest.term && mastery.address != newest.address;
            if mastery.term < newest.term || other_of_same_term {
                findings.report(INVARIANT, format!("{mastery:?} after {newest:?}"));
            }
        }
        self.newest.insert(key, (mastery, now));
    }
}
