//! The stopped members of one RocketMQ group, read as one store.
//!
//! Invariant: the import uses the most up-to-date log by Raft's rule: highest last term, then longest. If a majority of
//! the members is given, that log has every acknowledged message. Logs with the same last term agree on their common
//! range, so one can substitute for another's corrupt parts.

mod commit_log;
mod consume_queues;
pub mod files;
mod member;
mod other_stores;
pub mod settings;

use std::cmp::Reverse;

use self::commit_log::{Frame, Tail};
use self::consume_queues::ConsumeQueues;
use self::member::Member;
pub use self::other_stores::InRocksDb;
use self::settings::Settings;
use super::ImportArgs;
use super::error::ImportError;
use super::report::Report;

pub struct Source {
    /// The members whose logs end with the newest term, the last leader first.
    members: Vec<Member>,
    /// Start of the first frame and end of the last.
    pub start: u64,
    pub end: u64,
    /// Store timestamp of the last message.
    pub last_stored_ms: i64,
    /// The first member's settings. A follower's copy lags by a few seconds.
    pub settings: Settings,
    pub queues: ConsumeQueues,
    /// Report items collected before the log is read.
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
            findings.record_skipped(format!("{root}, whose log ends with an older term"), 0);
        }
        let tails = members.iter().map(|member| member.tail);
        let tail = tails
            .max_by_key(|tail| (tail.position, !tail.lacks_file, tail.torn_bytes == 0))
            .unwrap_or_default();
        let (root, start) = (members[0].root.clone(), members[0].log.start());
        other_stores::report_rocksdb(&root, &arguments.without_rocksdb, &mut findings)?;
        let mut settings = Settings::read(&root, &arguments.without_topic)?;
        if other_stores::has_indexes_in_rocksdb(&root)? {
            // Ignore the timer checkpoint. Only the log shows which timers are pending.
            (settings.timer_offset, settings.timer_read_ms) = (0, 0);
        }
        let queues = ConsumeQueues::read(&root, settings.topics.keys())?;

        let given_up = arguments.end_at.filter(|end| *end <= tail.position);
        let end = given_up.unwrap_or(tail.position).max(start);
        let stored_to = queues.dispatched.max(ConsumeQueues::end_of_waiting(&root)?);
        let file = members[0].log.file_of(end).path.display().to_string();
        if given_up.is_some() {
            let furthest = members.iter_mut().max_by_key(|member| member.tail.position);
            let count =
                furthest.map_or(Ok(0), |member| member.log.count_whole(end, tail.position))?;
            let bytes = tail.position - end + tail.torn_bytes;
            let what =
                format!("the {bytes} bytes of the CommitLog from position {end} on (--end-at)");
            findings.record_skipped(what, count);
        } else if stored_to > end || committed > tail.entry.map(|(_, index)| index) {
            let reason = format!("{file}: the log ends there, but later messages were stored");
            return Err(ImportError::Damaged { position: end, reason });
        } else if tail.lacks_file {
            let reason = format!(
                "{file} is full and the next file is missing; if storePathCommitLog has several \
                 directories, name each with --commit-log"
            );
            return Err(ImportError::Damaged { position: end, reason });
        } else {
            report_tail(&tail, &mut findings);
        }
        settings.report_skipped(&root, &mut findings)?;
        other_stores::count_compacted(&root, start, &mut findings)?;
        other_stores::report_unknown_files(&root, members[0].log.paths(), &mut findings)?;
        findings.source = format!("{}, positions {start} to {end}", root.display());
        let last_stored_ms = tail.stored_ms;
        Ok(Source { members, start, end, last_stored_ms, settings, queues, findings })
    }

    /// Returns a fingerprint that changes if a broker modifies the store or the options select different data.
    pub fn fingerprint(&self) -> u32 {
        let facts = (self.start, self.end, self.last_stored_ms, &self.settings, &self.queues);
        crc32fast::hash(format!("{facts:?}").as_bytes())
    }

    /// Reads the frame at a position before the end. Also returns whether it came from a fallback member.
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

/// Reports truncated or torn data after the end of the log.
fn report_tail(tail: &Tail, findings: &mut Report) {
    let Tail { position, torn_bytes, taken_back, .. } = *tail;
    if taken_back > 0 {
        let what = format!(
            "the {torn_bytes} bytes from position {position} on, which RocketMQ had taken back"
        );
        findings.record_skipped(what, taken_back);
    } else if torn_bytes > 0 {
        let what = format!("an unfinished write of {torn_bytes} bytes at position {position}");
        findings.record_skipped(what, 0);
    }
}

/// Moves the last leader to the front, inferring it from the votes because no file records it. The sort is stable.
fn put_leader_first(members: &mut [Member], term: Option<u64>) {
    let votes: Vec<_> = members.iter().filter_map(|member| member.vote.clone()).collect();
    members.sort_by_key(|member| {
        let own = votes.iter().filter(|(voted_in, id)| Some(*voted_in) == term && *id == member.id);
        Reverse((own.count(), member.reach()))
    });
}

/// Opens the `--from` directories. The command line guarantees at least one.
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
