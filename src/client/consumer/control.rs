//! Requests of a polling application to its coordinator. Only the coordinator changes the pullers.
//!
//! Invariant: the answer comes after the change, so that later polls reflect it.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftmq_protocol::queue::MessageQueue;
use tokio::sync::oneshot;

use super::coordinator::{Pullers, commit};
use super::{ClientError, Shared};

/// A request with the channel for its answer.
pub(super) enum Control {
    /// Continues a queue at another offset.
    Seek(MessageQueue, i64, oneshot::Sender<Result<(), ClientError>>),
    /// Pauses these queues, or resumes them.
    Pause(BTreeSet<MessageQueue>, bool, oneshot::Sender<()>),
    /// Commits the offsets of consumed messages.
    Commit(oneshot::Sender<()>),
    /// Returns the queues that are consumed now.
    Assignment(oneshot::Sender<BTreeSet<MessageQueue>>),
    /// Tells that the application named other queues.
    Reassigned(oneshot::Sender<()>),
}

/// Carries out a request. If the queues have to be distributed again, returns the sender for the answer, which is
/// due after that.
pub(super) async fn obey(
    shared: &Arc<Shared>,
    pullers: &mut Pullers,
    control: Control,
) -> Option<oneshot::Sender<()>> {
    match control {
        Control::Seek(queue, offset, done) => {
            // Here and below, the send fails if the application no longer waits. It then needs no answer.
            let _ = done.send(seek(shared, pullers, &queue, offset));
            None
        }
        Control::Pause(queues, paused, done) => {
            let wanted = pullers.iter().filter(|(queue, _)| queues.contains(queue));
            wanted.for_each(|(_, puller)| puller.set_paused(paused));
            if let Some(assigned) = &shared.assigned {
                let later = queues.into_iter().filter(|queue| !pullers.contains_key(queue));
                assigned.begin_paused(later.collect(), paused);
            }
            let _ = done.send(());
            None
        }
        Control::Commit(done) => {
            commit(shared, pullers).await;
            let _ = done.send(());
            None
        }
        Control::Assignment(answer) => {
            let _ = answer.send(match &shared.assigned {
                Some(assigned) => assigned.queues(),
                None => pullers.keys().cloned().collect(),
            });
            None
        }
        Control::Reassigned(done) => Some(done),
    }
}

fn seek(
    shared: &Arc<Shared>,
    pullers: &mut Pullers,
    queue: &MessageQueue,
    offset: i64,
) -> Result<(), ClientError> {
    let Some(before) = pullers.get(queue) else {
        if shared.assigned.as_ref().is_some_and(|assigned| assigned.begin_at(queue, offset)) {
            return Ok(());
        }
        let what = format!("{queue:?} is not assigned to this consumer");
        return Err(ClientError::IllegalArgument(what));
    };
    shared.abandon(before);
    let puller = before.start_at(shared, offset);
    pullers.insert(queue.clone(), puller);
    Ok(())
}
