//! Messages that wait until the application polls.
//!
//! Invariant: once a queue is revoked or its offset is moved, its buffered messages are never returned. Returned
//! messages count as consumed only at the next poll, so that they are redelivered after a crash.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::puller::Puller;
use crate::message::ReceivedMessage;

/// Pulled messages waiting for a poll. The pullers' in-flight limits bound the size.
#[derive(Default)]
pub(super) struct Buffer {
    content: Mutex<Content>,
    arrived: Notify,
}

#[derive(Default)]
struct Content {
    waiting: VecDeque<(Arc<Puller>, VecDeque<ReceivedMessage>)>,
    /// The messages of the last polls, and when they were returned.
    handed_out: Vec<(Arc<Puller>, Vec<ReceivedMessage>, Instant)>,
}

impl Buffer {
    /// Adds the messages of a pull.
    pub(super) fn push(&self, puller: &Arc<Puller>, messages: Vec<ReceivedMessage>) {
        let mut content = self.content.lock();
        // Checked under the lock: when a queue is revoked, its puller is marked abandoned before its messages are
        // removed.
        if messages.is_empty() || puller.is_abandoned() {
            return;
        }
        inject_bug!(CountsUnpolled => puller.consumed(&messages));
        content.waiting.push_back((puller.clone(), messages.into()));
        self.arrived.notify_one();
    }

    /// Removes the messages of an abandoned puller.
    pub(super) fn forget(&self, puller: &Arc<Puller>) {
        self.content.lock().waiting.retain(|(of, _)| !Arc::ptr_eq(of, puller));
    }

    /// Drops a queue's messages after the broker moved its offset. A restore assigns their offsets to other messages,
    /// which must not count as consumed in their place.
    pub(super) fn offset_moved(&self, puller: &Arc<Puller>) {
        self.forget(puller);
        self.content.lock().handed_out.retain(|(of, ..)| !Arc::ptr_eq(of, puller));
    }

    /// Marks all returned messages as consumed.
    pub(super) fn consumed(&self) {
        let handed_out = std::mem::take(&mut self.content.lock().handed_out);
        for (puller, messages, returned_at) in handed_out {
            puller.rates.handled(messages.len(), true, returned_at.elapsed());
            puller.consumed(&messages);
        }
    }

    /// Returns messages of one queue, in order. Waits until there are some.
    pub(super) async fn take(&self, messages_max: usize) -> Vec<ReceivedMessage> {
        loop {
            let arrived = self.arrived.notified();
            let taken = self.take_now(messages_max);
            if !taken.is_empty() {
                return taken;
            }
            arrived.await;
        }
    }

    fn take_now(&self, messages_max: usize) -> Vec<ReceivedMessage> {
        let mut content = self.content.lock();
        let Some((puller, mut messages)) = content.waiting.pop_front() else { return Vec::new() };
        let count = messages.len().min(messages_max.max(1));
        let taken: Vec<ReceivedMessage> = messages.drain(..count).collect();
        content.handed_out.push((puller.clone(), taken.clone(), Instant::now()));
        if !messages.is_empty() {
            content.waiting.push_front((puller, messages));
        }
        taken
    }
}
