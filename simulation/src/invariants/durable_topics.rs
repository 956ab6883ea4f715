//! An acknowledged change of a topic is kept, whichever member leads and whichever machines fail.
//!
//! One client changes these topics sequentially. So at the end each topic must match the last acknowledged change, or a
//! change with an unknown outcome, which may have taken effect later.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use raftmq_state_machine::state::State;

use super::Findings;

const INVARIANT: &str = "an acknowledged change of a topic is kept";

/// The number of a topic's queues. `None` if the topic does not exist.
type Queues = Option<i32>;

#[derive(Default)]
struct Topic {
    acknowledged: Queues,
    /// One item for each change with an unknown outcome.
    unknown: Vec<Queues>,
}

/// The expected state of the topics. Clones share it.
#[derive(Clone, Default)]
pub struct DurableTopics {
    topics: Arc<Mutex<BTreeMap<String, Topic>>>,
}

impl DurableTopics {
    fn change(&self, topic: &str, change: impl FnOnce(&mut Topic)) {
        let mut topics = self.topics.lock().unwrap_or_else(PoisonError::into_inner);
        change(topics.entry(topic.to_owned()).or_default());
    }

    /// A change was requested.
    pub fn asked(&self, topic: &str, queues: Queues) {
        self.change(topic, |topic| topic.unknown.push(queues));
    }

    /// The last change was acknowledged.
    pub fn acknowledged(&self, topic: &str, queues: Queues) {
        self.change(topic, |topic| {
            let asked = topic.unknown.iter().rposition(|unknown| *unknown == queues);
            asked.map(|at| topic.unknown.remove(at));
            topic.acknowledged = queues;
        });
    }

    /// Compares the expected topics with the state replayed from the log.
    pub fn judge(&self, state: &State, findings: &Findings) {
        for (name, topic) in &*self.topics.lock().unwrap_or_else(PoisonError::into_inner) {
            let known = state.topics().get(name);
            let found: Queues = known.map(|topic| topic.config.write_queue_nums);
            if found != topic.acknowledged && !topic.unknown.contains(&found) {
                let Topic { acknowledged, unknown } = topic;
                let what = format!(
                    "{name} has {found:?} queues; {acknowledged:?} was acknowledged, {unknown:?} may be"
                );
                findings.report(INVARIANT, what);
            }
        }
    }
}
