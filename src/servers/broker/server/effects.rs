//! Wakes the tasks that wait for effects of applied entries.

use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_state_machine::{Arrival, EffectsSink};

use crate::consume::Waiters;
use crate::gateways::Inboxes;
use crate::member::registrar::Registrar;

/// Everything that waits for applied entries. It exists before the state machine, which calls it.
#[derive(Clone)]
pub struct Effects {
    pub waiters: Waiters,
    pub inboxes: Inboxes,
    /// Registers the topics with the name servers.
    pub registrar: Arc<Registrar>,
}

impl Effects {
    pub fn new(config: &BrokerConfig) -> Effects {
        Effects {
            waiters: Waiters::new(config),
            inboxes: Inboxes::default(),
            registrar: Arc::new(Registrar::new(config)),
        }
    }
}

impl EffectsSink for Effects {
    fn messages_arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            self.waiters.pulls.arrived(&arrival.topic, arrival.queue_id, arrival.max_offset);
            self.waiters.pops.arrived(&arrival.topic, arrival.queue_id);
            self.waiters.lite.arrived(&arrival.topic);
        }
        self.inboxes.arrived(arrivals);
    }

    fn topics_changed(&self, topics: &[Arc<str>]) {
        self.registrar.topics_changed(topics);
    }

    fn state_replaced(&self) {
        self.registrar.changed();
        self.waiters.pulls.release_all();
        self.waiters.pops.release_all();
        self.waiters.lite.release_all();
    }
}
