//! The stopped members of one RocketMQ group, read as one store.
//!
//! Invariant: the log is that of the member which Raft prefers as a leader: it ends with the newest term, and is the
//! longest of those. If a majority of the members is given, it has every acknowledged message. Logs that end with the
//! same term are equal as far as they reach, so they stand in for each other where one is damaged.

mod commit_log;
mod consume_queues;
pub mod files;
mod member;
pub mod settings;

use std::cmp::Reverse;

use self::commit_log::Frame;
use self::consume_queues::ConsumeQueues;
use self::member::Member;
use self::settings::Settings;
use super::ImportArgs;
use super::error::ImportError;
use super::report::Report;

pub struct Source {
    /// The members whose logs end with the newest term, the last leader first.
    members: Vec<Member>,
    /// The positions of the first frame, and behind the last one.
    pub start: u64,
    pub end: u64,
    /// Store timestamp of the last message.
    pub last_stored_ms: i64,
    /// Those of the first member. A follower's copies of them are some seconds old.
    pub settings: Settings,
    pub queues: ConsumeQueues,
    /// What is known before the log is read.
    pub findings: Report,
}

impl Source {
    pub fn open(arguments: &ImportArgs) -> Result<Source, ImportError> {
        let mut members = open_members(arguments)?;
        let mut findings = Report::default();
        let committed = members.iter().filter_map(|member| member.committed).max();
        let term = members.iter().filter_map(Member::last_term).max();
        put_leader_first(&mut members, term);
        for behind in members.extract_if(.., |member| member.last_term() != term) {
            let root = behind.root.display();
            findings.leave_out(format!("{root}, whose log ends with an older term"), 0);
        }
        let tails = members.iter().map(|member| member.tail);
        let tail = tails.max_by_key(|tail| (tail.position, !tail.is_torn)).unwrap_or_default();
        let (root, start) = (members[0].root.clone(), members[0].log.start());
        let settings = Settings::read(&root, &arguments.without_topic)?;
        let queues = ConsumeQueues::read(&root, settings.topics.keys())?;

        let given_up = arguments.end_at.filter(|end| *end <= tail.position);
        let end = given_up.unwrap_or(tail.position).max(start);
        if given_up.is_some() {
            findings.leave_out(format!("the CommitLog from position {end} on (--end-at)"), 0);
        } else if queues.dispatched > end || committed > tail.entry.map(|(_, index)| index) {
            let file = members[0].log.file_of(end).path.display();
            let reason = format!("{file}: the log ends there, but later messages were stored");
            return Err(ImportError::Damaged { position: end, reason });
        } else if tail.is_torn {
            findings.leave_out(format!("an unfinished write at position {end}"), 0);
        }
        for feature in settings::features_not_taken(&root)? {
            findings.leave_out(feature.to_owned(), 0);
        }
        findings.source = format!("{}, positions {start} to {end}", root.display());
        let last_stored_ms = tail.stored_ms;
        Ok(Source { members, start, end, last_stored_ms, settings, queues, findings })
    }

    /// Changes when a broker has worked on the store, or when other options select other parts of it.
    pub fn fingerprint(&self) -> u32 {
        let facts = (self.start, self.end, self.last_stored_ms, &self.settings, &self.queues);
        crc32fast::hash(format!("{facts:?}").as_bytes())
    }

    /// The frame at a position below the end, and whether another member than the first one had to give it.
    pub fn frame(&mut self, position: u64) -> Result<(Frame, bool), ImportError> {
        let mut reasons = Vec::new();
        for (number, member) in self.members.iter_mut().enumerate() {
            if position >= member.tail.position {
                continue;
            }
            match member.log.frame(position) {
                Ok(frame) => return Ok((frame, number > 0)),
                Err(why) => {
                    let file = member.log.file_of(position);
                    let place = if position < file.end { "in" } else { "behind" };
                    reasons.push(format!("{place} {}: {why}", file.path.display()));
                }
            }
        }
        Err(ImportError::Damaged { position, reason: reasons.join("; ") })
    }
}

/// No file names the leader of a term, but the votes point to it. Members that are equal keep their order.
fn put_leader_first(members: &mut [Member], term: Option<u64>) {
    let votes: Vec<_> = members.iter().filter_map(|member| member.vote.clone()).collect();
    members.sort_by_key(|member| {
        let own = votes.iter().filter(|(voted_in, id)| Some(*voted_in) == term && *id == member.id);
        Reverse((own.count(), member.reach()))
    });
}

/// At least one member, because the command line demands that.
fn open_members(arguments: &ImportArgs) -> Result<Vec<Member>, ImportError> {
    let mut members: Vec<Member> = Vec::new();
    for root in &arguments.from {
        let log_directories = if members.is_empty() { &arguments.commit_log[..] } else { &[] };
        let mut member = Member::open(root, log_directories)?;
        for earlier in &mut members {
            if earlier.contradicts(&mut member) {
                return Err(ImportError::OtherGroup(earlier.root.clone(), member.root));
            }
        }
        members.push(member);
    }
    Ok(members)
}
