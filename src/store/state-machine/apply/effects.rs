//! Notifies the broker of the effects of applied entries.
//!
//! A sink is called once per batch of entries, after the effect is visible to readers. It runs on the apply
//! task, so it must only record the event and wake other tasks.

use std::sync::Arc;

/// A queue that got messages.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Arrival {
    pub topic: Arc<str>,
    pub queue_id: i32,
    /// Offset that the queue's next message gets.
    pub max_offset: i64,
}

/// A listener for the effects of applied entries.
pub trait EffectsSink: Send + Sync + 'static {
    /// Called when messages become visible, with at most one arrival per queue.
    fn messages_arrived(&self, _arrivals: &[Arrival]) {}

    /// Called when topics were created, changed or removed.
    fn topics_changed(&self, _topics: &[Arc<str>]) {}

    /// Called when consumer groups were created, changed or removed.
    fn groups_changed(&self, _groups: &[Arc<str>]) {}

    /// Called when a snapshot has replaced the whole state.
    fn state_replaced(&self) {}
}

/// Ignores all effects.
impl EffectsSink for () {}
