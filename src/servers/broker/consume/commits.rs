//! Collects offset commits and writes them to the log in batches.
//!
//! Consumers commit every queue every few seconds, usually one-way. Only the last commit per group and queue is kept. A
//! flush proposes all buffered commits together: after the flush period, or immediately if a client awaits a response
//! or reads the offset, or on leadership transfer. The log must also record that a group has adopted an offset reset,
//! that is, pulled from the new offset. The leader treats the reset as adopted from that pull on, and writes later
//! commits after that record.
//!
//! Invariant: a commit is acknowledged only after it is applied. A reader that first awaits [`OffsetCommits::settled`]
//! sees every commit that this broker accepted earlier. A commit that was forwarded, or piggybacked on a pull, never
//! replaces a newer one. A commit from before a reset is never written after the entry that marks the reset as adopted.

use std::collections::BTreeMap;
use std::future::Future;

use parking_lot::Mutex;
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::state::CommittedOffset;
use tokio::sync::{Notify, watch};
use tokio::time::{Duration, Instant, timeout};

use super::commit_times::CommitTimes;

/// Identifies a consumer offset.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetKey {
    pub group: String,
    pub topic: String,
    /// Queue in the topic.
    pub queue_id: i32,
}

impl From<&CommittedOffset> for OffsetKey {
    fn from(offset: &CommittedOffset) -> OffsetKey {
        let CommittedOffset { group, topic, queue_id, .. } = offset.clone();
        OffsetKey { group, topic, queue_id }
    }
}

/// Called once with the outcome of a commit.
pub type CommitReply = Box<dyn FnOnce(Result<(), Refusal>) + Send>;

#[derive(Default)]
struct CommitBuffer {
    commits: BTreeMap<OffsetKey, i64>,
    /// The offset resets that consumers have adopted, with their target offsets.
    taken: BTreeMap<OffsetKey, i64>,
    replies: Vec<CommitReply>,
    first_at: Option<Instant>,
    urgent: bool,
    /// The commits of the flush that is under way, by key.
    flushing: Vec<(OffsetKey, i64)>,
    /// The adopted offset resets in the flush in progress.
    flushing_taken: BTreeMap<OffsetKey, i64>,
    /// The number of the flush that will write what is collected now.
    next_flush: u64,
}

/// A batch of offset commits to write to the log.
pub struct Flush {
    /// Offset resets that consumers have adopted. They are written to the log before the commits.
    pub taken: BTreeMap<OffsetKey, i64>,
    pub commits: Vec<(OffsetKey, i64)>,
    replies: Vec<CommitReply>,
    number: u64,
}

/// Collects commits until the next flush.
pub struct OffsetCommits {
    buffer: Mutex<CommitBuffer>,
    wake: Notify,
    /// Number of the last flush whose outcome is known.
    flushed: watch::Sender<u64>,
    period: Duration,
    commits_max: usize,
    pub times: CommitTimes,
}

impl OffsetCommits {
    /// Flushes by itself after `period`, and holds at most `commits_max` commits.
    pub fn new(period: Duration, commits_max: usize) -> Self {
        let buffer = CommitBuffer { next_flush: 1, ..CommitBuffer::default() };
        OffsetCommits {
            buffer: Mutex::new(buffer),
            wake: Notify::new(),
            flushed: watch::channel(0).0,
            period,
            commits_max,
            times: CommitTimes::default(),
        }
    }

    /// Adds a commit. With `reply`, the flush happens at once, and `reply` is called after it.
    pub fn commit(&self, key: OffsetKey, offset: i64, reply: Option<CommitReply>) {
        inject_bug!(AnswersCommitEarly => let reply = reply.and_then(|reply| { reply(Ok(())); None }));
        let refused = self.gather(&mut self.buffer.lock(), key, offset, reply);
        if let Some(reply) = refused {
            reply(Err(Refusal::Overloaded));
        }
    }

    /// Adds a possibly stale commit. If it is below the current offset, it is acknowledged but has no effect. `known`
    /// returns the applied offset. Hands `reply` back while another commit for the key is pending.
    pub fn commit_late(
        &self,
        key: OffsetKey,
        offset: i64,
        reply: CommitReply,
        known: impl FnOnce() -> Option<i64>,
    ) -> Result<(), CommitReply> {
        let (reply, answer) = {
            let mut buffer = self.buffer.lock();
            if buffer.has(&key) {
                return Err(reply);
            }
            if known().is_none_or(|known| known < offset) {
                (self.gather(&mut buffer, key, offset, Some(reply)), Err(Refusal::Overloaded))
            } else {
                (Some(reply), Ok(()))
            }
        };
        if let Some(reply) = reply {
            reply(answer);
        }
        Ok(())
    }

    /// Adds a commit that came with a pull and gets no answer. After the client has created the pull, the pull may
    /// wait for a route or a connection, and a later commit of the client may overtake it. So such a commit never
    /// moves an offset back. `known` returns the applied offset.
    pub fn commit_by_pull(
        &self,
        key: OffsetKey,
        offset: i64,
        known: impl FnOnce(&OffsetKey) -> Option<i64>,
    ) {
        let mut buffer = self.buffer.lock();
        let newest = buffer.newest(&key).or_else(|| known(&key));
        if newest.is_none_or(|newest| newest < offset) {
            self.gather(&mut buffer, key, offset, None);
        }
    }

    /// Buffers a commit. Hands `reply` back if the buffer is full.
    fn gather(
        &self,
        buffer: &mut CommitBuffer,
        key: OffsetKey,
        offset: i64,
        reply: Option<CommitReply>,
    ) -> Option<CommitReply> {
        let full = buffer.commits.len() >= self.commits_max;
        if full && !buffer.commits.contains_key(&key) {
            return reply;
        }
        let first = buffer.first_at.is_none();
        buffer.first_at.get_or_insert_with(Instant::now);
        buffer.commits.insert(key, offset);
        debug_assert!(buffer.commits.len() <= self.commits_max, "the buffer is bounded");
        let urgent = reply.is_some();
        buffer.replies.extend(reply);
        buffer.urgent |= urgent;
        if first || urgent {
            self.wake.notify_one();
        }
        None
    }

    /// Records that a group has adopted an offset reset by pulling from the new offset. Buffered commits predate the
    /// reset and are dropped, like commits that arrive while a reset is pending.
    pub fn take_reset(&self, key: OffsetKey, offset: i64) {
        let mut buffer = self.buffer.lock();
        if buffer.taken(&key) == Some(offset) {
            return;
        }
        buffer.commits.remove(&key);
        buffer.taken.insert(key, offset);
        buffer.first_at.get_or_insert_with(Instant::now);
        buffer.urgent = true;
        self.wake.notify_one();
    }

    /// Returns the offset of an adopted reset, until the adoption is known to be applied.
    pub fn taken_reset(&self, key: &OffsetKey) -> Option<i64> {
        self.buffer.lock().taken(key)
    }

    /// Returns whether `key` has a commit or a reset adoption that is not applied yet.
    pub fn unsettled(&self, key: &OffsetKey) -> bool {
        let buffer = self.buffer.lock();
        buffer.has(key) || buffer.taken(key).is_some()
    }

    /// The last commit for `key` that is not known to be applied yet.
    pub fn newest(&self, key: &OffsetKey) -> Option<i64> {
        self.buffer.lock().newest(key)
    }

    /// Flushes the commits for `key` (or all if `None`) and waits for the outcome.
    pub fn settled(&self, key: Option<&OffsetKey>) -> impl Future<Output = ()> + Send + 'static {
        let mut flushed = self.flushed.subscribe();
        let number = {
            let mut buffer = self.buffer.lock();
            let gathered = match key {
                Some(key) => buffer.commits.contains_key(key) || buffer.taken.contains_key(key),
                None => !buffer.commits.is_empty() || !buffer.taken.is_empty(),
            };
            let flushing = match key {
                Some(key) => {
                    buffer.flushed(key).is_some() || buffer.flushing_taken.contains_key(key)
                }
                None => !buffer.flushing.is_empty() || !buffer.flushing_taken.is_empty(),
            };
            if gathered {
                buffer.urgent = true;
                self.wake.notify_one();
                buffer.next_flush
            } else if flushing {
                buffer.next_flush - 1
            } else {
                0
            }
        };
        async move {
            // An error means that the broker has ended, and there is nothing left to wait for.
            let _ = flushed.wait_for(|flushed| *flushed >= number).await;
        }
    }

    /// Waits until a flush is due and returns it. The caller must pass it to [`OffsetCommits::done`] before it asks
    /// for the next one.
    pub async fn next_flush(&self) -> Flush {
        loop {
            let wait_until = {
                let mut buffer = self.buffer.lock();
                match buffer.first_at {
                    Some(first_at) => {
                        let due = first_at + self.period;
                        if buffer.urgent || due <= Instant::now() {
                            debug_assert!(buffer.flushing.is_empty(), "one flush at a time");
                            let flush = buffer.take();
                            buffer.flushing.clone_from(&flush.commits);
                            debug_assert!(
                                buffer.flushing.is_sorted(),
                                "a flush is searched by key"
                            );
                            buffer.flushing_taken.clone_from(&flush.taken);
                            return flush;
                        }
                        Some(due)
                    }
                    None => None,
                }
            };
            match wait_until {
                // With either outcome the loop checks again.
                Some(due) => drop(
                    timeout(due.saturating_duration_since(Instant::now()), self.wake.notified())
                        .await,
                ),
                None => self.wake.notified().await,
            }
        }
    }

    /// Completes a flush. After a failure, a reset still counts as adopted as long as this member may be the leader.
    /// The next flush retries the adoption, which is idempotent.
    pub fn done(&self, flush: Flush, outcome: &Result<(), Refusal>) {
        {
            let mut buffer = self.buffer.lock();
            self.times.note(buffer.flushing.drain(..).map(|it| it.0), Instant::now());
            let mut taken = std::mem::take(&mut buffer.flushing_taken);
            let again = match outcome {
                Ok(()) | Err(Refusal::NotLeader { .. } | Refusal::ShuttingDown) => false,
                Err(_) => !taken.is_empty(),
            };
            if again {
                taken.append(&mut buffer.taken);
                buffer.taken = taken;
                buffer.first_at.get_or_insert_with(Instant::now);
                self.wake.notify_one();
            }
        }
        self.flushed.send_modify(|flushed| *flushed = flush.number.max(*flushed));
        for reply in flush.replies {
            reply(outcome.clone());
        }
    }

    /// Drops the buffered commits and fails those awaiting a reply. A flush in progress keeps its own outcome.
    pub fn abandon(&self, refusal: &Refusal) {
        let given_up = self.buffer.lock().take();
        self.flushed.send_modify(|flushed| *flushed = given_up.number.max(*flushed));
        for reply in given_up.replies {
            reply(Err(refusal.clone()));
        }
    }
}

impl CommitBuffer {
    /// Returns whether a commit for `key` waits or is being flushed.
    fn has(&self, key: &OffsetKey) -> bool {
        self.newest(key).is_some()
    }

    /// The last commit for `key` that is not known to be applied yet.
    fn newest(&self, key: &OffsetKey) -> Option<i64> {
        self.commits.get(key).copied().or_else(|| self.flushed(key))
    }

    /// The commit for `key` in the flush that is under way.
    fn flushed(&self, key: &OffsetKey) -> Option<i64> {
        let found = self.flushing.binary_search_by(|(flushing, _)| flushing.cmp(key));
        found.ok().map(|at| self.flushing[at].1)
    }

    /// Returns the offset of a reset that the group has adopted.
    fn taken(&self, key: &OffsetKey) -> Option<i64> {
        self.taken.get(key).or_else(|| self.flushing_taken.get(key)).copied()
    }

    fn take(&mut self) -> Flush {
        let commits: Vec<_> = std::mem::take(&mut self.commits).into_iter().collect();
        self.first_at = None;
        self.urgent = false;
        let number = self.next_flush;
        self.next_flush += 1;
        let taken = std::mem::take(&mut self.taken);
        Flush { taken, commits, replies: std::mem::take(&mut self.replies), number }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use tokio::sync::oneshot;

    use super::*;

    fn key(queue_id: i32) -> OffsetKey {
        OffsetKey { group: "g".into(), topic: "t".into(), queue_id }
    }

    #[tokio::test(start_paused = true)]
    async fn offset_commits_are_coalesced_per_queue_and_flushed_periodically() {
        let commits = OffsetCommits::new(Duration::from_millis(200), 100);
        let begin = Instant::now();
        commits.commit(key(0), 1, None);
        commits.commit(key(0), 5, None);
        commits.commit(key(1), 3, None);
        let flush = commits.next_flush().await;
        assert_eq!(begin.elapsed(), Duration::from_millis(200));
        assert_eq!(flush.commits, vec![(key(0), 5), (key(1), 3)]);
        assert!(commits.unsettled(&key(0)), "until the outcome is known");
        commits.done(flush, &Ok(()));
        assert!(!commits.unsettled(&key(0)));
    }

    #[tokio::test(start_paused = true)]
    async fn an_offset_commit_awaiting_a_reply_is_flushed_immediately() {
        let commits = OffsetCommits::new(Duration::from_secs(3600), 100);
        let (tell, told) = oneshot::channel();
        commits.commit(key(0), 1, Some(Box::new(move |outcome| tell.send(outcome).unwrap())));
        let begin = Instant::now();
        let flush = commits.next_flush().await;
        assert_eq!(begin.elapsed(), Duration::ZERO);
        commits.done(flush, &Err(Refusal::Unknown));
        assert_eq!(told.await.unwrap(), Err(Refusal::Unknown));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_commit_never_rewinds_the_consumer_offset() {
        let commits = OffsetCommits::new(Duration::from_secs(3600), 100);
        let late = |offset, known| {
            let (tell, told) = oneshot::channel();
            let reply: CommitReply = Box::new(move |outcome| drop(tell.send(outcome)));
            (commits.commit_late(key(0), offset, reply, || known).is_ok(), told)
        };
        let (taken, told) = late(5, Some(7));
        assert!(taken && !commits.unsettled(&key(0)), "answered, and nothing is to be done");
        assert_eq!(told.await.unwrap(), Ok(()));
        assert!(late(8, Some(7)).0);
        assert!(!late(9, Some(7)).0, "what is under way may be newer");
        let flush = commits.next_flush().await;
        assert_eq!(flush.commits, vec![(key(0), 8)]);
        assert!(!late(9, Some(7)).0);
        commits.done(flush, &Ok(()));
        assert!(late(9, None).0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_piggybacked_on_a_pull_never_rewinds_the_consumer_offset() {
        let commits = OffsetCommits::new(Duration::from_millis(200), 100);
        let by_pull = |offset, known| commits.commit_by_pull(key(0), offset, |_| known);
        by_pull(66, Some(67));
        by_pull(67, Some(67));
        assert!(!commits.unsettled(&key(0)), "nothing is to be done");
        commits.commit(key(0), 70, None);
        by_pull(69, Some(67));
        let flush = commits.next_flush().await;
        assert_eq!(flush.commits, vec![(key(0), 70)]);
        by_pull(69, Some(67));
        by_pull(71, Some(67));
        commits.done(flush, &Ok(()));
        assert_eq!(commits.next_flush().await.commits, vec![(key(0), 71)]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_offset_query_waits_only_for_pending_commits_of_its_queue() {
        let commits = Arc::new(OffsetCommits::new(Duration::from_secs(3600), 100));
        commits.commit(key(0), 1, None);
        commits.settled(Some(&key(9))).await;
        let mut settled = Box::pin(commits.settled(Some(&key(0))));
        let flush = commits.next_flush().await;
        assert!(futures_util::poll!(&mut settled).is_pending());
        let mut during = Box::pin(commits.settled(Some(&key(0))));
        assert!(futures_util::poll!(&mut during).is_pending());
        commits.done(flush, &Ok(()));
        settled.await;
        during.await;
    }

    #[tokio::test(start_paused = true)]
    async fn an_offset_reset_discards_earlier_pending_commits_and_keeps_later_ones() {
        let commits = OffsetCommits::new(Duration::from_secs(3600), 100);
        commits.commit(key(0), 9, None);
        commits.commit(key(1), 9, None);
        commits.take_reset(key(0), 2);
        assert_eq!((commits.taken_reset(&key(0)), commits.taken_reset(&key(1))), (Some(2), None));
        assert_eq!(commits.newest(&key(0)), None, "that was before the reset");
        commits.commit(key(0), 3, None);
        let flush = commits.next_flush().await;
        assert_eq!(flush.taken, BTreeMap::from([(key(0), 2)]));
        assert_eq!(flush.commits, vec![(key(0), 3), (key(1), 9)]);
        assert_eq!(commits.taken_reset(&key(0)), Some(2), "until it is applied");
        commits.done(flush, &Ok(()));
        assert!(commits.taken_reset(&key(0)).is_none() && !commits.unsettled(&key(0)));
    }

    #[tokio::test(start_paused = true)]
    async fn flushing_an_offset_reset_is_retried_on_overload_but_not_after_leadership_loss() {
        let commits = OffsetCommits::new(Duration::from_millis(200), 100);
        commits.take_reset(key(0), 2);
        let flush = commits.next_flush().await;
        commits.done(flush, &Err(Refusal::Overloaded));
        assert_eq!(commits.taken_reset(&key(0)), Some(2));
        let begin = Instant::now();
        let flush = commits.next_flush().await;
        assert_eq!(begin.elapsed(), Duration::from_millis(200), "a busy log is left in peace");
        assert_eq!(flush.taken, BTreeMap::from([(key(0), 2)]));
        commits.done(flush, &Err(Refusal::NotLeader { leader: None }));
        assert_eq!(commits.taken_reset(&key(0)), None, "the next leader decides");
    }

    #[tokio::test(start_paused = true)]
    async fn offset_commits_fail_on_buffer_overflow_and_on_leadership_loss() {
        let commits = OffsetCommits::new(Duration::from_secs(3600), 1);
        let answer = |tell: oneshot::Sender<_>| -> CommitReply {
            Box::new(move |outcome| tell.send(outcome).unwrap())
        };
        let (tell, first) = oneshot::channel();
        commits.commit(key(0), 1, Some(answer(tell)));
        let (tell, second) = oneshot::channel();
        commits.commit(key(1), 1, Some(answer(tell)));
        assert_eq!(second.await.unwrap(), Err(Refusal::Overloaded));
        commits.abandon(&Refusal::NotLeader { leader: None });
        assert_eq!(first.await.unwrap(), Err(Refusal::NotLeader { leader: None }));
        commits.settled(None).await;
    }
}
