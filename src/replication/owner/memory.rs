//! Whether this member remembers all its promises, and what its peers have said of theirs.

use raft::eraftpb::{Message, MessageType};
use raft_log::{Disk, GroupMembers, Log, Standing};
use tokio::time::{Duration, Instant};

use super::claims::Claims;
use crate::standing::Reports;
use crate::wire::{DiskSpace, StandingReport};

/// How often a member that is not sure of its memory asks for reports.
pub(super) const ASK_EVERY: Duration = Duration::from_millis(250);
/// After a majority has answered, a group is founded without silent members after this long. Members of an existing
/// group connect again every second, also those that this member's configuration does not name.
pub(super) const ANSWER_PATIENCE: Duration = Duration::from_millis(1250);
/// After a majority has founded the group, it begins without members that are connected but slower
/// after this long.
pub(super) const FOUNDING_PATIENCE: Duration = Duration::from_secs(1);
/// After this long the operator is told which members are missing, and then every `NEXT_WARNING`.
const FIRST_WARNING: Duration = Duration::from_secs(3);
pub(super) const NEXT_WARNING: Duration = Duration::from_secs(60);

/// Why a report is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Saying {
    Update,
    Question,
    Answer,
}

/// What this member knows of its own past and of the other members' past.
pub(super) struct Memory {
    pub(super) standing: Standing,
    /// The last report of each peer.
    pub(super) reports: Reports,
    /// The last report of each peer that answered a question of this member since its start.
    pub(super) answers: Reports,
    /// Since when a majority has reported, or is founding the group.
    pub(super) since: Option<Instant>,
    pub(super) ask_at: Instant,
    pub(super) warn_at: Instant,
    /// A new report has not been judged yet.
    pub(super) has_new_report: bool,
    pub claims: Claims,
    /// This member has a reason not to lead.
    pub yields: bool,
    /// That reason is its stop, so it lasts.
    pub yields_for_good: bool,
    /// The room on this member's disk, and its used space in percent, as the peers were told.
    pub told_disk: (DiskSpace, u8),
}

impl Memory {
    pub fn new<D: Disk>(log: &Log<D>, now: Instant) -> Self {
        let standing = log.standing();
        Memory {
            standing,
            claims: Claims::new(standing, log.claim(), now),
            reports: Reports::new(),
            answers: Reports::new(),
            since: None,
            ask_at: now,
            warn_at: now + FIRST_WARNING,
            has_new_report: true,
            yields: false,
            yields_for_good: false,
            told_disk: (DiskSpace::Ample, 0),
        }
    }

    /// Whether this member is an ordinary voter on its newest directory.
    pub fn is_whole(&self) -> bool {
        self.standing == Standing::Voter && self.claims.are_settled()
    }

    /// The member's standing, which holds if the directory is the newest one.
    pub fn standing(&self) -> Standing {
        self.standing
    }

    /// Whether this member asks the others for reports.
    pub fn asks(&self) -> bool {
        !self.is_whole() && self.claims.are_settled()
    }

    /// Whether this member knows that it lost votes or entries.
    pub fn is_lost(&self) -> bool {
        matches!(self.standing, Standing::Lost | Standing::Doubtful | Standing::Recovering(_))
    }

    /// Whether a report has to be judged before further messages are read.
    pub fn has_changed(&self) -> bool {
        self.has_new_report && !self.is_whole()
    }

    /// The reports to judge by. A member that lost votes or entries uses only answers to its own questions: a peer
    /// forgets what it believed of this member before it answers.
    pub(super) fn heard(&self, group: &GroupMembers) -> Reports {
        let mut heard = match self.standing {
            Standing::Lost | Standing::Doubtful => self.answers.clone(),
            _ => self.reports.clone(),
        };
        // A peer with another membership may still follow a leader that this member does not ask.
        heard.retain(|_, report| report.members_version == group.version);
        // Majorities of two different lists need not overlap.
        heard.retain(|_, report| !report.has_other_first_voters(group));
        heard
    }

    /// Forgets what former members said.
    pub fn keep_members(&mut self, group: &GroupMembers) {
        self.reports.retain(|id, _| group.is_member(*id));
    }

    /// The version of a peer's membership, by its last report.
    pub fn members_version_of(&self, peer: u64) -> u64 {
        self.reports.get(&peer).map_or(0, |report| report.members_version)
    }

    /// Whether a peer has reported this membership in this term.
    pub fn has_adopted(&self, peer: u64, term: u64, version: u64) -> bool {
        let report = self.reports.get(&peer).filter(|report| !report.forgot());
        report.is_some_and(|report| (report.term, report.members_version) == (term, version))
    }

    /// Whether a peer has reported that it remembers all its promises.
    pub fn is_full_member(&self, peer: u64) -> bool {
        self.reports.get(&peer).is_some_and(StandingReport::is_whole)
    }

    /// Whether leadership may be handed to this peer, by its last report.
    pub fn may_lead(&self, peer: u64) -> bool {
        self.reports.get(&peer).is_none_or(StandingReport::may_lead)
    }

    /// How much room a peer's disk has, by its last report.
    pub fn space_of(&self, peer: u64) -> DiskSpace {
        self.reports.get(&peer).map_or(DiskSpace::Ample, StandingReport::space)
    }

    /// Used space of a peer's disk in percent, by its last report.
    pub fn disk_used_percent_of(&self, peer: u64) -> u8 {
        let reported = self.reports.get(&peer).map_or(0, |report| report.disk_used_percent);
        u8::try_from(reported.min(100)).unwrap_or(100)
    }

    /// Whether raft may receive the message. While this member recovers, a vote request is accepted only from a
    /// candidate whose log holds everything that this member can have acknowledged.
    pub(super) fn admits(&self, message: &Message) -> bool {
        if !self.claims.are_settled() {
            return false;
        }
        match self.standing {
            Standing::Voter => true,
            Standing::New | Standing::Founding | Standing::Lost | Standing::Doubtful => false,
            Standing::Recovering(past) => match message.get_msg_type() {
                MessageType::MsgTimeoutNow => false,
                MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                    past.is_within(message.log_term, message.index)
                }
                _ => true,
            },
        }
    }
}
