//! What makes a member fit to lead, as each member reports it about itself.
//!
//! Invariant: handovers cannot circle while the reports stay the same. Every leader ranks a member by that member's own
//! report, and a handover either lowers the handicap or follows a preference that the successor does not contradict.

use raftmq_net::remoting::ExtFields;
use raftmq_protocol::liveness::{NAME_SERVERS, NAME_SERVERS_REACHED};
use raftmq_replication::Role;

use super::Leadership;
use crate::group_address::{self, Reach};
use crate::member::disk::DISK_IS_FULL;
use crate::member::settings::LACKS_ARCHIVE;

/// Fields of the response to `RAFT_STATUS`.
const IS_STALLED: &str = "isStalled";
const MISSES_GATEWAY: &str = "missesGateway";
const LACKS_ADDRESS: &str = "lacksGroupAddress";
const LACKS_SEGMENTS: &str = "lacksSegments";
const PREFERRED: &str = "preferredLeaders";

/// The reasons why a member should not lead, the gravest first. Less is better.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Handicap {
    lacks_address: bool,
    is_stalled: bool,
    misses_gateway: bool,
    lacks_segments: bool,
    /// The share of its name servers that the member misses, if that is at least half.
    missed_percent: usize,
    /// Before free space, because retention waits for the archive.
    lacks_archive: bool,
    is_full: bool,
}

impl Handicap {
    /// Returns whether a leader with this handicap leaves clients unserved.
    pub fn is_outage(self) -> bool {
        Handicap::default().ends_outage_of(self)
    }

    /// Returns whether a member with this handicap would serve clients that the leader does not.
    pub fn ends_outage_of(self, leader: Handicap) -> bool {
        let gravest =
            |it: Handicap| (it.lacks_address, it.is_stalled, it.misses_gateway, it.lacks_segments);
        gravest(self) < gravest(leader)
    }
}

#[derive(Debug)]
pub(super) struct Candidate {
    pub id: u64,
    pub handicap: Handicap,
    /// The member's `preferredLeaderId`.
    pub preferred: Vec<u64>,
}

/// Adds this member's report to a response.
pub fn describe(leadership: &Leadership, fields: &mut ExtFields) {
    let member = &leadership.member;
    let is_absent = member.is_stopping()
        || leadership.clients.drain.has_begun()
        || member.status.borrow().role == Role::Recovering;
    fields.insert(IS_STALLED, is_absent || member.progress.is_stalled());
    fields.insert(LACKS_ADDRESS, group_address::is_lacking(member));
    // Hysteresis: a follower needs a better link to the router than the leader does. Otherwise a router that fails or
    // returns for all members at once would cause a handover.
    let tolerated = if member.serving() { Reach::Fair } else { Reach::Good };
    fields.insert(MISSES_GATEWAY, leadership.group_address.reach() > tolerated);
    fields.insert(LACKS_SEGMENTS, member.view.lacks_kept_log());
    fields.insert(NAME_SERVERS, member.registrar.addresses().len() as u64);
    fields.insert(NAME_SERVERS_REACHED, member.registrar.reached() as u64);
    fields.insert(LACKS_ARCHIVE, member.lacks_archive());
    fields.insert(DISK_IS_FULL, member.disk.is_full());
    let preferred = Vec::from_iter(member.config.preferred_raft_ids().iter().map(u64::to_string));
    fields.insert(PREFERRED, preferred.join(",").as_str());
}

impl Candidate {
    /// Reads a member's report. What an earlier release does not report counts as equal to the leader's.
    pub fn read(id: u64, report: &ExtFields, of_leader: &ExtFields) -> Candidate {
        let text = |key| report.get(key).or(of_leader.get(key)).unwrap_or_default();
        let [all, reached] = [NAME_SERVERS, NAME_SERVERS_REACHED]
            .map(|key| text(key).parse::<u16>().map_or(0, usize::from));
        let missed_percent = 100 * all.saturating_sub(reached) / all.max(1);
        let handicap = Handicap {
            lacks_address: text(LACKS_ADDRESS) == "true",
            is_stalled: text(IS_STALLED) == "true",
            misses_gateway: text(MISSES_GATEWAY) == "true",
            lacks_segments: text(LACKS_SEGMENTS) == "true",
            missed_percent: if missed_percent >= 50 { missed_percent } else { 0 },
            lacks_archive: text(LACKS_ARCHIVE) == "true",
            is_full: text(DISK_IS_FULL) == "true",
        };
        Candidate {
            id,
            handicap,
            preferred: text(PREFERRED).split(',').flat_map(str::parse).collect(),
        }
    }

    /// Returns the member that should lead instead of this one.
    pub fn successor<'a>(&self, others: &'a [Candidate]) -> Option<&'a Candidate> {
        let rank = |it: &Candidate| {
            let agrees = it.preferred == self.preferred
                || it.preferred.first().is_none_or(|first| *first == it.id);
            let preference = self.preferred.iter().position(|id| *id == it.id && agrees);
            (it.handicap, preference.unwrap_or(usize::MAX))
        };
        others.iter().min_by_key(|it| rank(it)).filter(|it| rank(it) < rank(self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, preferred: &str, (reached, all): (u64, u64), is_full: bool) -> Candidate {
        let mut report = ExtFields::default();
        report.insert(PREFERRED, preferred);
        report.insert(NAME_SERVERS, all);
        report.insert(NAME_SERVERS_REACHED, reached);
        report.insert(DISK_IS_FULL, is_full);
        Candidate::read(id, &report, &ExtFields::default())
    }

    /// Returns who leads after member 1.
    fn next(member: impl Fn(u64) -> Candidate) -> u64 {
        member(1).successor(&[member(2), member(3)]).map_or(1, |it| it.id)
    }

    #[test]
    fn leader_choice_ranks_name_server_reachability_above_the_preferred_leader_setting() {
        let first = |preferred, reached: [u64; 3]| {
            next(|id| member(id, preferred, (reached[id as usize - 1], 3), false))
        };
        assert_eq!(first("1", [0, 3, 3]), 2);
        assert_eq!(first("1,3", [1, 2, 2]), 3);
        assert_eq!(first("", [2, 3, 3]), 1, "most name servers know the leader");
        assert_eq!(first("", [0, 0, 0]), 1, "all name servers are down");
        assert_eq!(first("2", [3, 1, 3]), 1, "the preferred member would hand back");
        assert_eq!(first("2", [0, 0, 0]), 2);
    }

    #[test]
    fn a_preferred_leader_with_a_full_disk_ranks_below_members_with_free_space() {
        let first = |preferred, full: [bool; 3]| {
            next(|id| member(id, preferred, (1, 1), full[id as usize - 1]))
        };
        assert_eq!(first("2", [false, true, false]), 1);
        assert_eq!(first("1", [true, false, false]), 2);
        assert_eq!(first("", [true; 3]), 1, "a transfer would gain nothing");
    }

    #[test]
    fn leadership_settles_whatever_preferences_and_name_servers_the_members_have() {
        let lists = ["", "1", "2", "3", "1,2", "2,1", "2,3", "3,1,2"];
        let files = Vec::from_iter(
            lists.into_iter().flat_map(|list| [(list, (3, 3)), (list, (2, 4)), (list, (1, 3))]),
        );
        for draw in 0..files.len().pow(3) {
            let members = [0, 1, 2].map(|number| {
                let (list, reached) = files[draw / files.len().pow(number) % files.len()];
                member(u64::from(number) + 1, list, reached, false)
            });
            let mut leaders = std::iter::successors(members.first(), |it| it.successor(&members));
            assert!(leaders.nth(members.len()).is_none(), "{members:?}");
        }
    }
}
