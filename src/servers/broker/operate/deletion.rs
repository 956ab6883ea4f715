//! Deletes a topic or a consumer group together with the copies of popped messages in its retry topics.
//!
//! The retry topics are found by the consumer offsets, which the deletion removes. A repeated request could not find
//! them again.
//!
//! Invariant: once the topic or group is deleted, no such copy is left, even if the leader fails at that moment.

use std::sync::Arc;

use raftmq_protocol::names;
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::{Command, CommittedOffset};
use tokio::sync::RwLockReadGuard;

use crate::consume::{Consuming, backlog};
use crate::member::Member;
use crate::request::answer::Failure;

/// The most commands in one write, so that it fits into an entry however many retry topics there are.
const COMMANDS_AT_ONCE: usize = 32;

/// While this exists, the applied state has every copy of a popped message, and no further one is written.
pub(super) struct Deletion<'a> {
    member: &'a Member,
    _no_redelivery: RwLockReadGuard<'a, ()>,
}

impl Deletion<'_> {
    pub async fn begin(consuming: &Consuming) -> Result<Deletion<'_>, Failure> {
        let member = &*consuming.member;
        // Buffered offset commits would recreate the deleted offsets, or apply to a recreated topic.
        consuming.commits.settled(None).await;
        let deletion = Deletion { member, _no_redelivery: member.redelivery.read().await };
        // The lead may have moved during those waits, and then a redelivery can be committed but not yet applied.
        match member.serving() {
            true => Ok(deletion),
            false => Err(Refusal::NotLeader { leader: None }.into()),
        }
    }

    /// Deletes the retry topics and proposes `commands`, which drop the in-flight state of popped messages. Returns the
    /// retry topics that existed. `popped` lists each group with the topic that it pops.
    pub async fn finish(
        self,
        commands: Vec<Command>,
        mut retry_topics: Vec<Arc<str>>,
        popped: &[(&str, &str)],
    ) -> Result<Vec<Arc<str>>, Failure> {
        let view = &self.member.view;
        let ends = ends_of_shared_retries(view, popped, &retry_topics);
        // An offset reset also drops the in-flight state of the retry messages that the group has popped.
        let reset = (!ends.is_empty()).then(|| Command::reset_offsets(ends));
        retry_topics.retain(|topic| view.topic(topic).is_some());
        let deletions = retry_topics.iter().map(|topic| Command::delete_topic(topic));
        let all = Vec::from_iter(deletions.chain(commands).chain(reset));
        // Counted from the end, so that `commands` and the reset share the last write.
        for part in all.rchunks(COMMANDS_AT_ONCE).rev() {
            self.member.propose_together(part.to_vec()).await?;
        }
        Ok(retry_topics)
    }
}

/// Returns the name of a group's POP retry topic for `topic`, whether or not it exists. Returns `None` if another group
/// uses the same name, which can happen because group and topic names may contain `_`.
pub(super) fn pop_retry_topic(view: &GroupView, group: &str, topic: &str) -> Option<Arc<str>> {
    let both = format!("{group}_{topic}");
    let mut splits = both.match_indices('_').map(|(at, _)| (&both[..at], &both[at + 1..]));
    let is_shared = view.group(&both).is_some()
        || splits.any(|(other, its)| other != group && !view.progress(other, its).is_empty());
    let is_own = !is_shared && !names::is_retry_topic(topic);
    is_own.then(|| names::kept_topic(names::pop_retry_topic(group, topic)).into())
}

/// Returns the end offsets of the shared retry topics, which must stay for other groups.
fn ends_of_shared_retries(
    view: &GroupView,
    popped: &[(&str, &str)],
    deleted: &[Arc<str>],
) -> Vec<CommittedOffset> {
    let mut ends = Vec::new();
    for &(group, topic) in popped {
        // After an earlier deletion, the group has an offset in the retry topic only.
        let shared = match topic.starts_with(&names::pop_retry_topic(group, "")) {
            true => Some(topic.into()),
            false => view.with_state(|state| backlog::pop_retry_topic(state, group, topic)),
        };
        let shared = shared.filter(|name| !deleted.contains(name));
        let Some(shared) = shared.and_then(|name| view.topic(&name)) else { continue };
        ends.extend((0..shared.config.queue_nums()).map(|queue_id| CommittedOffset {
            group: group.to_owned(),
            topic: shared.name.to_string(),
            queue_id,
            offset: view.max_offset(&shared.name, queue_id),
        }));
    }
    ends
}
