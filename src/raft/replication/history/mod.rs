//! The history id, which identifies the bootstrap or recovery that this member's log descends from. Shared by all of
//! the member's tasks.
//!
//! The id is agreed like an entry. A leader generates it at random, every append carries it, and a follower persists it
//! before the entries. It commits with the first entry that the leader appends afterwards, because every later leader
//! has that entry. From then on handshakes carry the id, and [`rules`] evaluates them.
//!
//! Invariants: a history is durable before this member acts on it. No entry of one committed history reaches the log
//! of another. A member that has met a running successor stays fenced until an operator recovers it.

mod rules;
mod stamp;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use raft::eraftpb::{Message, MessageType};
use raft_log::{
    Disk, GroupMembers, History, HistoryFile, HistoryRecord, HistoryState, LogError, Origin,
};
use raftmq_base::member_name::MemberName;
use tokio::sync::{Notify, watch};
use tokio::time::{Duration, Instant};

use crate::wire::HistoryReport;
use rules::{HandshakeDecision, LocalHistory};
use stamp::Stamp;

/// How long a history conflict is remembered. A conflicting peer reconnects every second, so after this long it counts
/// as stopped.
const CONFLICT_TTL: Duration = Duration::from_secs(10);
/// Maximum number of tracked peers with a conflicting history.
const CONFLICTS_MAX: usize = 16;

/// A member's history status, as reported to name servers and operators.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HistoryStatus {
    /// The committed history.
    pub history: Option<History>,
    /// Whether the log has entries with a payload.
    pub has_entries: bool,
    /// The history that has superseded this member's and thereby fenced it.
    pub fenced_by: Option<History>,
}

/// Whether a member with an empty data directory may bootstrap its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Bootstrap {
    /// There is no evidence that the group already exists.
    #[default]
    Allowed,
    /// Undecided: the checks for an existing group are not complete.
    Waits,
    /// The group already exists.
    Forbidden,
}

/// Replaces the file `history`.
type Store = Box<dyn Fn(&HistoryRecord) -> Result<(), LogError> + Send + Sync>;

/// This member's history id and fencing state.
pub struct Lineage {
    group: String,
    inner: Mutex<Inner>,
    store: Store,
    status: watch::Sender<HistoryStatus>,
    /// Outside the lock, which is held during disk writes.
    switch_count: AtomicU64,
    /// Wakes the Raft task.
    wake: Arc<Notify>,
}

#[derive(Default)]
struct Inner {
    own: LocalHistory,
    /// The encoded [`Stamp`] of the record; empty without one.
    stamp: Bytes,
    bootstrap: Bootstrap,
    /// A majority of the initial members may not bootstrap the group.
    bootstrap_needs_all: bool,
    /// All members support history ids, so an existing log without an id may be assigned one.
    may_name: bool,
    /// The history that name servers have in place of this member's. It fences the member until its next start.
    rival: Option<History>,
    /// The peers of other histories, and when each was heard last.
    conflicts: BTreeMap<u64, Instant>,
    /// This process learned the history id from a peer's handshake, not from a leader's append.
    is_from_peer: bool,
    /// This member has switched to another history, so its stored votes do not belong to this group.
    has_moved: bool,
    /// A disk error for the Raft task to handle.
    failure: Option<LogError>,
}

impl Inner {
    fn status(&self) -> HistoryStatus {
        HistoryStatus {
            history: self.own.history(HistoryState::Committed).cloned(),
            has_entries: self.own.has_entries,
            fenced_by: self.fenced_by().cloned(),
        }
    }

    fn fenced_by(&self) -> Option<&History> {
        self.own.history(HistoryState::Fenced).or(self.rival.as_ref())
    }

    fn set_record(&mut self, record: Option<HistoryRecord>) {
        self.stamp = record.as_ref().map(|record| Stamp::of(record).encode()).unwrap_or_default();
        if record.as_ref().is_some_and(|record| record.state != HistoryState::Proposed) {
            self.bootstrap = Bootstrap::Forbidden;
        }
        self.own.record = record;
    }
}

/// Returns a random id, unique for practical purposes.
pub fn random_id() -> u64 {
    RandomState::new().build_hasher().finish()
}

impl Lineage {
    /// Loads the history record from a log's directory.
    pub(super) fn open<D: Disk>(
        group: &str,
        file: HistoryFile<D>,
        has_entries: bool,
        wake: Arc<Notify>,
    ) -> Result<Lineage, LogError> {
        let mut inner = Inner {
            own: LocalHistory { has_entries, ..LocalHistory::default() },
            ..Inner::default()
        };
        inner.set_record(file.load()?);
        if let Some(successor) = inner.fenced_by() {
            log_fence(group, successor);
        }
        Ok(Lineage::new(group, inner, Box::new(move |record| file.store(record)), wake))
    }

    /// Returns the lineage of a process that has no log, and only asks the members about theirs.
    pub(super) fn without_log(group: &str) -> Lineage {
        let store: Store = Box::new(|_| unreachable!("a question adopts no history"));
        Lineage::new(group, Inner::default(), store, Arc::default())
    }

    fn new(group: &str, inner: Inner, store: Store, wake: Arc<Notify>) -> Lineage {
        Lineage {
            group: group.to_owned(),
            status: watch::Sender::new(inner.status()),
            inner: Mutex::new(inner),
            switch_count: AtomicU64::new(0),
            store,
            wake,
        }
    }

    /// Subscribes to the history status.
    pub fn watch(&self) -> watch::Receiver<HistoryStatus> {
        self.status.subscribe()
    }

    /// Returns whether this member is fenced because another history has superseded its own.
    pub fn is_fenced(&self) -> bool {
        self.inner.lock().fenced_by().is_some()
    }

    /// The peers of other histories that have tried to connect lately.
    pub fn conflicts(&self) -> Vec<u64> {
        let inner = self.inner.lock();
        let lately = inner.conflicts.iter().filter(|(_, at)| at.elapsed() < CONFLICT_TTL);
        lately.map(|(peer, _)| *peer).collect()
    }

    /// Returns whether a member with an empty data directory may bootstrap the group.
    pub fn bootstrap(&self) -> Bootstrap {
        self.inner.lock().bootstrap
    }

    /// Sets whether this member may bootstrap the group. `Forbidden` is final.
    pub fn set_bootstrap(&self, bootstrap: Bootstrap) {
        let mut inner = self.inner.lock();
        if inner.bootstrap != Bootstrap::Forbidden {
            inner.bootstrap = bootstrap;
            self.wake.notify_one();
        }
    }

    /// From now on only all initial members together bootstrap the group. An absent one may have its only copy.
    pub fn require_all_for_bootstrap(&self) {
        self.inner.lock().bootstrap_needs_all = true;
    }

    pub(super) fn bootstrap_needs_all(&self) -> bool {
        self.inner.lock().bootstrap_needs_all
    }

    /// Allows a leader to assign a history id to a non-empty log. Called once all members support history ids.
    pub fn allow_naming(&self) {
        self.inner.lock().may_name = true;
    }

    /// Handles a history listed by a name server. If it supersedes this member's, it is treated like a peer's report.
    /// One that `is_remembered`, without a running member, may be abandoned. It fences only until the next start.
    pub fn hear_of(&self, listed: &History, is_remembered: bool) {
        inject_bug!(FencesByMemory => let is_remembered = false);
        let mut inner = self.inner.lock();
        if !listed.succeeds(inner.own.history(HistoryState::Committed))
            || inner.own.history(HistoryState::Fenced).is_some()
        {
            return;
        }
        let report = HistoryReport { history: listed.encode(), ..HistoryReport::default() };
        let verdict = rules::meet(&inner.own, 0, &report);
        if !is_remembered || !matches!(verdict, HandshakeDecision::Fence(_)) {
            self.apply_decision(&mut inner, verdict);
        } else if inner.rival.is_none() {
            tracing::error!(
                group = self.group, successor = %listed,
                "this member is fenced until its next start: a name server remembers a recovery that replaced its \
                 history. If that was abandoned, run raftmq admin forgetHistory and restart this member"
            );
            inner.rival = Some(listed.clone());
            self.publish(&inner);
        }
    }

    /// Fences this member because all name servers list an unrelated history. Only an operator can decide which one is
    /// right.
    pub fn yield_to(&self, rival: History) {
        inject_bug!(IgnoresHistories => return);
        inject_bug!(FencesNobody => return);
        let mut inner = self.inner.lock();
        // Since the name servers answered, an empty member may have adopted that history.
        let is_own = inner.own.history(HistoryState::Committed).is_some_and(|it| it.id == rival.id);
        if inner.fenced_by().is_none() && !is_own && !rival.is_rehearsal() {
            tracing::error!(
                group = self.group, %rival,
                "the name servers list another group under this broker name, so this member takes \
                 no part until it is started again: stop the group that is not wanted, and compare \
                 the two with raftmq inspect"
            );
            inner.rival = Some(rival);
            self.publish(&inner);
        }
    }

    /// Builds the history report for a handshake with `peer`.
    pub(super) fn report_to(&self, peer: u64) -> HistoryReport {
        let inner = self.inner.lock();
        let own = &inner.own;
        // A fenced member reports the superseding history, so that the other old members are fenced too.
        let is_fenced = inner.fenced_by().is_some();
        let history =
            own.history(if is_fenced { HistoryState::Fenced } else { HistoryState::Committed });
        let (standby_term, standby_index) = own.standby_end.unwrap_or_default();
        HistoryReport {
            history: history.map(History::encode).unwrap_or_default(),
            has_entries: own.has_entries,
            is_fenced,
            vouches: own.vouches_for(peer),
            standby_term,
            standby_index,
        }
    }

    /// Processes the history report in a peer's handshake. Returns the reason if the peer must be rejected.
    pub(super) fn meet(&self, peer: u64, report: &HistoryReport) -> Result<(), String> {
        let mut inner = self.inner.lock();
        if report.has_entries || !report.history.is_empty() {
            inner.bootstrap = Bootstrap::Forbidden;
        }
        let verdict = match inner.fenced_by() {
            Some(_) => HandshakeDecision::Refuse,
            None => rules::meet(&inner.own, peer, report),
        };
        let fits = self.apply_decision(&mut inner, verdict.clone());
        let name = MemberName(peer);
        if let Some(successor) = inner.fenced_by() {
            return Err(format!("history {successor} has superseded this member's"));
        }
        if report.is_fenced {
            return Err(format!("member {name} is fenced"));
        }
        if verdict == HandshakeDecision::Refuse {
            inner.conflicts.retain(|_, at| at.elapsed() < CONFLICT_TTL);
            if inner.conflicts.len() < CONFLICTS_MAX {
                inner.conflicts.insert(peer, Instant::now());
            }
            return Err(format!(
                "member {name} has the log of another history: compare both directories with \
                 raftmq inspect, and move the unwanted one aside"
            ));
        }
        if fits { Ok(()) } else { Err("the disk has no room for the group's history".to_owned()) }
    }

    /// Returns whether a peer's report names this member's committed history, as its own or as a replaced one.
    pub(super) fn is_named_in(&self, report: &HistoryReport) -> bool {
        let inner = self.inner.lock();
        let both = inner.own.history(HistoryState::Committed).zip(History::decode(&report.history));
        both.is_some_and(|(own, theirs)| theirs.id == own.id || theirs.replaced().contains(&own.id))
    }

    /// Returns whether the log has, or had, an entry with a payload.
    pub(super) fn has_entries(&self) -> bool {
        self.status.borrow().has_entries
    }

    /// Returns whether an accepted peer's report is still compatible after this member's history has changed.
    pub(super) fn is_still_compatible(&self, peer: u64, report: &HistoryReport) -> bool {
        let inner = self.inner.lock();
        inner.fenced_by().is_none()
            && rules::meet(&inner.own, peer, report) == HandshakeDecision::Accept
    }

    /// Returns how often this process has replaced its committed history with a successor.
    pub(super) fn switch_count(&self) -> u64 {
        self.switch_count.load(Ordering::Acquire)
    }

    /// Stops vouching for a peer whose accepted handshake shows that it has a history id, or no entries.
    pub(super) fn stop_vouching(&self, peer: u64, report: &HistoryReport) {
        let mut inner = self.inner.lock();
        let needs_id = report.history.is_empty() && report.has_entries;
        let is_founded = |record: &&HistoryRecord| {
            record.state == HistoryState::Committed && record.history.origin == Origin::Founded
        };
        if let Some(record) = inner.own.record.as_ref().filter(is_founded)
            && record.unnamed_members.contains(&peer)
            && !needs_id
        {
            let mut record = record.clone();
            record.unnamed_members.remove(&peer);
            self.adopt(&mut inner, record);
        }
    }

    /// Attaches the leader's history id to an outgoing append or snapshot.
    pub(super) fn stamp(&self, message: &mut Message) {
        if carries_entries(message) {
            message.context = self.inner.lock().stamp.clone();
        }
    }

    /// Returns whether a message from the current leader may be passed to raft. Persists the leader's history id first.
    pub(super) fn admits(&self, message: &Message) -> bool {
        if !carries_entries(message) {
            return true;
        }
        let mut inner = self.inner.lock();
        let stamp = Stamp::decode(&message.context);
        inject_bug!(IgnoresHistories => if inner.own.has_entries { return true });
        let fits = match (inner.own.history(HistoryState::Committed), stamp) {
            _ if inner.fenced_by().is_some() => false,
            (Some(own), Some(stamp)) => own.id == stamp.id,
            (Some(own), None) => own.origin != Origin::Recovered,
            (None, Some(_)) if inner.stamp == message.context => true,
            (None, Some(stamp)) => stamp.record().is_some_and(|new| {
                rules::may_follow(&inner.own, &new.history) && self.adopt(&mut inner, new)
            }),
            (None, None) => true,
        };
        // A handshake may be judged before the Raft task has noted these entries.
        if let Some((term, index)) = inner.own.standby_end.as_mut().filter(|_| fits) {
            let last = message.entries.last().map_or(0, |entry| entry.index);
            *index = last.max(message.get_snapshot().get_metadata().index).max(*index);
            *term = message.term.max(*term);
        }
        let has_payload = || message.entries.iter().any(|entry| !entry.data.is_empty());
        if fits && !inner.own.has_entries && (message.has_snapshot() || has_payload()) {
            inner.own.has_entries = true;
            self.publish(&inner);
        }
        fits
    }

    /// Records where this member's log ends. A standby follows a successor that has all of it.
    pub(super) fn note_end(&self, members: &GroupMembers, member: u64, end: (u64, u64)) {
        let is_standby = members.is_standby(member) && !members.is_changing();
        self.inner.lock().own.standby_end = is_standby.then_some(end);
    }

    /// The state of this member's history; none without an id.
    pub(super) fn state(&self) -> Option<HistoryState> {
        self.inner.lock().own.record.as_ref().map(|record| record.state)
    }

    /// Generates and proposes a history id, on a leader whose log has none. Returns `false` if that is not possible
    /// yet.
    pub(super) fn propose(&self, is_first_entry: bool) -> bool {
        let mut inner = self.inner.lock();
        let history = match is_first_entry {
            _ if inner.own.record.is_some() => return false,
            true if !inner.own.has_entries => History::founded(random_id()),
            _ if inner.may_name => History::upgraded(random_id()),
            _ => return false,
        };
        self.adopt(&mut inner, HistoryRecord::new(HistoryState::Proposed, history))
    }

    /// Marks the proposed history id as committed, once a majority has stored it.
    pub(super) fn commit(&self) {
        let mut inner = self.inner.lock();
        if let Some(history) = inner.own.history(HistoryState::Proposed).cloned() {
            self.adopt(&mut inner, HistoryRecord::new(HistoryState::Committed, history));
        }
    }

    /// Marks the log as holding data. Called before this member proposes entries with a payload.
    pub(super) fn note_entries(&self) {
        let mut inner = self.inner.lock();
        if !std::mem::replace(&mut inner.own.has_entries, true) {
            self.publish(&inner);
        }
    }

    /// Returns `true`, once, after this member finds that its votes belong to another history. `leads_empty` means it
    /// was elected with an empty log, which is impossible in a history that a peer reported as committed, because there
    /// a majority has entries.
    pub(super) fn take_move(&self, leads_empty: bool) -> bool {
        let mut inner = self.inner.lock();
        let is_usurper = leads_empty && std::mem::take(&mut inner.is_from_peer);
        std::mem::take(&mut inner.has_moved) || is_usurper
    }

    /// Takes the pending fatal disk error, if any.
    pub(super) fn take_failure(&self) -> Option<LogError> {
        self.inner.lock().failure.take()
    }

    /// Applies a handshake decision. Returns whether this member now shares the peer's history.
    fn apply_decision(&self, inner: &mut Inner, verdict: HandshakeDecision) -> bool {
        match verdict {
            HandshakeDecision::Accept => true,
            HandshakeDecision::Refuse => false,
            HandshakeDecision::Adopt(history) => {
                let is_same = inner.own.record.as_ref().map(|own| own.history.id == history.id);
                let is_stored =
                    self.adopt(inner, HistoryRecord::new(HistoryState::Committed, history));
                if is_stored && !inner.own.has_entries {
                    inner.has_moved |= is_same == Some(false);
                    inner.is_from_peer = is_same.is_none();
                }
                is_stored
            }
            HandshakeDecision::Fence(successor) => {
                inject_bug!(FencesNobody => return false);
                log_fence(&self.group, &successor);
                // The member is fenced even if its disk has no room for the record.
                inner.rival = Some(successor.clone());
                self.publish(inner);
                let mut record = HistoryRecord::new(HistoryState::Fenced, successor);
                record.former = inner.own.history(HistoryState::Committed).cloned();
                self.adopt(inner, record);
                false
            }
        }
    }

    /// Persists a history record and makes it current. Returns `false` if the write failed.
    fn adopt(&self, inner: &mut Inner, record: HistoryRecord) -> bool {
        debug_assert!(inner.own.history(HistoryState::Fenced).is_none(), "a fence stays");
        let committed = inner.own.history(HistoryState::Committed);
        let is_known = committed == Some(&record.history);
        debug_assert!(
            committed.is_none() || is_known || record.history.succeeds(committed),
            "only a successor replaces a committed history"
        );
        match (self.store)(&record) {
            Ok(()) => {}
            Err(LogError::NoSpace { .. }) => return false,
            Err(error) => {
                inner.failure.get_or_insert(error);
                self.wake.notify_one();
                return false;
            }
        }
        if record.state == HistoryState::Committed && !is_known {
            let (history, origin) = (&record.history, record.history.origin.word());
            tracing::info!(group = self.group, %history, origin, "the group's history");
            self.switch_count.fetch_add(u64::from(committed.is_some()), Ordering::Release);
        }
        inner.set_record(Some(record));
        self.publish(inner);
        true
    }

    fn publish(&self, inner: &Inner) {
        let status = inner.status();
        self.status.send_if_modified(|published| {
            let is_new = *published != status;
            *published = status;
            is_new
        });
        self.wake.notify_one();
    }
}

fn carries_entries(message: &Message) -> bool {
    matches!(message.get_msg_type(), MessageType::MsgAppend | MessageType::MsgSnapshot)
}

fn log_fence(group: &str, successor: &History) {
    tracing::error!(
        group, %successor,
        "this member is fenced and takes no part: a forced recovery has replaced its history. Its \
         data may be the last copy, so keep it until raftmq inspect --lost-after has exported it. If \
         that recovery was abandoned, raftmq recover --unfence goes on from this log"
    );
}
