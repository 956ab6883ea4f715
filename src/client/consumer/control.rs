//! Requests of a polling application to its coordinator. Only the coordinator changes the pullers.
//!
//! Invariant: the reply is sent after the change takes effect, so that later polls reflect it.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftmq_protocol::queue::MessageQueue;
use tokio::sync::oneshot;

use super::coordinator::{Pullers, commit};
use super::{ClientError, Shared};

/// A request to the coordinator, with its reply channel.
pub(super) enum Control {
    /// Seeks a queue to another offset.
    Seek(MessageQueue, i64, oneshot::Sender<Result<(), ClientError>>),
    /// Pauses these queues, or resumes them.
    Pause(BTreeSet<MessageQueue>, bool, oneshot::Sender<()>),
    /// Commits the offsets of consumed messages.
    Commit(oneshot::Sender<()>),
    /// Returns the queues that are consumed now.
    Assignment(oneshot::Sender<BTreeSet<MessageQueue>>),
    /// Signals that the application changed the manual queue assignment.
    Reassigned(oneshot::Sender<()>),
}

/// Executes a request. If a rebalance is needed, returns the reply sender, to be used after the rebalance.
pub(super) async fn handle_control(
    shared: &Arc<Shared>,
    pullers: &mut Pullers,
    control: Control,
) -> Option<oneshot::Sender<()>> {
    match control {
        Control::Seek(queue, offset, done) => {
            // Here and below, the send fails only if the application stopped waiting for the reply, which is harmless.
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
