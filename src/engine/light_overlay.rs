//! The offsets of light queues behind the entries in flight, and within the entry under construction.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftmq_base::hash::FastMap;
use raftmq_protocol::{gateway, light_queue, lite_topic};

use super::state::State;
use super::write::NewMessage;

/// The most bytes that the number of a record takes in a command.
pub(super) const NUMBER_BYTES_MAX: usize = 5;

/// Changed queues are compared with the applied state only when there are at least this many.
const CHANGED_MIN: usize = 1024;

/// The light queues that the leader changed in its term.
#[derive(Default)]
pub(super) struct LightOverlay {
    /// The next offset of each; none for those that an entry forgets.
    pub(crate) changed: FastMap<Arc<str>, Option<i64>>,
    /// The number of queues at which those that the applied state knows are removed.
    changed_max: usize,
    /// Entries in flight have new queues begin here.
    begin: i64,
}

/// Next offsets of light queues behind messages that are not placed yet.
#[derive(Default)]
pub(super) struct Ahead(pub(crate) FastMap<Box<str>, i64>);

impl LightOverlay {
    /// The offset that the next message of a queue gets.
    pub(crate) fn next(&self, queue: &str, state: &State) -> i64 {
        let known = match self.changed.get(queue) {
            Some(changed) => *changed,
            None => state.light_queues().get(queue).map(|queue| queue.next),
        };
        known.unwrap_or_else(|| match gateway::is_queue(queue) {
            true => 0,
            false => self.begin.max(state.light_queues().begin()),
        })
    }

    pub(crate) fn change(&mut self, queue: &str, next: Option<i64>, state: &State) {
        if self.changed.len() >= self.changed_max {
            let applied = |queue: &str| state.light_queues().get(queue).map(|queue| queue.next);
            self.changed.retain(|queue, next| applied(queue) != *next);
            self.changed_max = (2 * self.changed.len()).max(CHANGED_MIN);
        }
        self.changed.insert(Arc::from(queue), next);
    }

    /// The queues of the lite topics below a topic, so many at most.
    pub(super) fn below(&self, parent: &str, queues_max: usize, state: &State) -> Vec<String> {
        let prefix = lite_topic::queue(parent, "");
        let known = state.light_queues().with_prefix(&prefix);
        // The first messages of some may be in flight.
        let changed = self.changed.iter();
        let changed = changed.filter(|(name, next)| next.is_some() && name.starts_with(&prefix));
        let names: BTreeSet<&Arc<str>> = known.chain(changed.map(|(name, _)| name)).collect();
        names.into_iter().take(queues_max).map(|name| name.to_string()).collect()
    }

    /// Notes that an entry forgets queues.
    pub(super) fn forget(&mut self, queues: &[String], state: &State) {
        for queue in queues {
            self.begin = self.begin.max(self.next(queue, state));
            self.change(queue, None, state);
        }
    }
}

/// Gives the messages of an entry their offsets again, in the order in which the log has them. Indexes need that.
/// Together the messages keep their offsets, so the entry keeps its length.
pub(super) fn renumber(messages: &mut [&mut NewMessage]) {
    let mut next: FastMap<Box<str>, i64> = FastMap::default();
    for message in &*messages {
        for (queue, offset) in light_queue::places(&message.properties) {
            let first = next.entry(Box::from(queue)).or_insert(offset);
            *first = offset.min(*first);
        }
    }
    for message in messages {
        let offsets = light_queue::places(&message.properties).map(|(queue, _)| {
            let next = next.entry(Box::from(queue)).or_default();
            *next += 1;
            *next - 1
        });
        let properties = light_queue::with_offsets(&message.properties, offsets);
        message.properties = properties;
    }
}
