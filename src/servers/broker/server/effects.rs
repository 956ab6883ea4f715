//! Wakes the tasks that wait for effects of applied entries.

use std::sync::Arc;

use raftmq_state_machine::{Arrival, EffectsSink};

use crate::consume::long_polling::LongPolling;
use crate::consume::parked_pull::Pull;
use crate::consume::pop::lite::subscriptions::LiteSubscriptions;
use crate::consume::pop::waiting::WaitingPops;
use crate::gateways::Gateways;
use crate::member::registrar::Registrar;

/// Everything that waits for applied entries. It exists before the state machine, which calls it.
#[derive(Clone)]
pub struct Effects {
    /// The waiting pulls.
    pub long_polling: Arc<LongPolling<Pull>>,
    pub waiting_pops: Arc<WaitingPops>,
    /// The clients that wait for messages of lite topics.
    pub lite: Arc<LiteSubscriptions>,
    /// The gateways for MQTT and AMQP.
    pub gateways: Arc<Gateways>,
    /// Registers the topics with the name servers.
    pub registrar: Arc<Registrar>,
}

impl EffectsSink for Effects {
    fn messages_arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            self.long_polling.arrived(&arrival.topic, arrival.queue_id, arrival.max_offset);
            self.waiting_pops.arrived(&arrival.topic, arrival.queue_id);
            self.lite.arrived(&arrival.topic);
        }
        self.gateways.arrived(arrivals);
    }

    fn topics_changed(&self, topics: &[Arc<str>]) {
        self.registrar.topics_changed(topics);
    }

    fn state_replaced(&self) {
        self.registrar.changed();
        self.long_polling.release_all();
        self.waiting_pops.release_all();
        self.lite.release_all();
    }
}
