//! Transactions and timers. Their messages enter the shared topics only some time after they were acknowledged.

use std::future::{pending, ready};

use raftmq_client::{
    Message, ProducerOptions, ReceivedMessage, TransactionProducer, TransactionState,
};
use raftmq_protocol::properties::{KEYS, TIMER_DELAY_MS};

use super::Clients;
use crate::clients;
use crate::cluster::NAME_SERVER;
use crate::features::Feature;
use crate::ledger::AllowedCopies;
use crate::workload::client_options;

const PRODUCERS: &str = "deferred";
/// The tag of a transaction that commits.
const COMMITS: &str = "commits";
/// The maximum timer delay. It exceeds the retention time under `Turnover`, so pending timers must be rewritten.
const DELAY_MAX_MS: usize = 12_000;

fn outcome_of(tag: Option<&str>) -> TransactionState {
    if tag == Some(COMMITS) { TransactionState::Commit } else { TransactionState::Rollback }
}

impl Clients {
    pub(super) async fn send_deferred(&self) {
        tokio::join!(biased; self.send_timers(), self.send_transactions());
    }

    async fn send_timers(&self) {
        while self.goes_on(600).await {
            let (topic, delay_ms) = (self.any_topic(), (1 + self.below(DELAY_MAX_MS)).to_string());
            let number = self.enter(topic, AllowedCopies::PerAttempt, &[]);
            let properties = [(KEYS, &*self.any_key()), (TIMER_DELAY_MS, &delay_ms)];
            let send = self.sending(topic, number, &properties);
            if self.ask(&self.any_member(0), send, &[]).await.is_some() {
                self.acknowledged(number, "a producer of timers");
            }
        }
    }

    /// While a topic has no route, this producer creates it anew in any group, as stock producers do.
    async fn send_transactions(&self) {
        let client = clients::start(client_options(NAME_SERVER, PRODUCERS)).await;
        let client = client.expect("it has a name server");
        let check = |message: ReceivedMessage| ready(outcome_of(message.tag()));
        let producer = TransactionProducer::start(&client, ProducerOptions::new(PRODUCERS), check);
        let producer = producer.expect("its options are right");
        while self.goes_on(600).await {
            let (tag, copies) = match self.below(3) {
                0 => ("rolls-back", AllowedCopies::None),
                _ => (COMMITS, AllowedCopies::PerAttempt),
            };
            let topic = self.any_topic();
            let number = self.enter(topic, copies, &[]);
            let message =
                Message::new(topic, self.body(number)).with_tag(tag).with_key(&self.any_key());
            let told = [outcome_of(Some(tag)), TransactionState::Unknown][self.below(2)];
            if producer.send(&message, async |_| told).await.is_ok() && tag == COMMITS {
                self.acknowledged(number, "a producer of transactions");
                self.cluster.work.did(Feature::DeferredWrites);
            }
        }
        // The producer has to answer the checks of transactions that are still open.
        drop(tokio::spawn(async move {
            let _running = (client, producer);
            pending::<()>().await;
        }));
    }
}
