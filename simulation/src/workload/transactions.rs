//! A transactional producer. It withholds some outcomes, so that the broker has to send transaction checks.
//!
//! The producer keeps responding to checks after it stops sending, because some transactions may still be open.

use std::sync::Arc;
use std::time::Duration;

use raftmq_client::{
    Message, ProducerOptions, ReceivedMessage, SendResult, TransactionProducer, TransactionState,
};
use tokio::time::sleep;

use super::{client_options, message};
use crate::clients;
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::transaction_outcomes::TransactionOutcomes;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The topic of the messages.
pub const TRANSACTION_TOPIC: &str = "payments";
const GROUP: &str = "payers";

/// The context of the transactional producer.
pub struct TransactionWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The name server's address.
    pub name_server: String,
    /// Tells the producer when to stop.
    pub history: History,
    /// The outcomes of the producer's local transactions.
    pub outcomes: TransactionOutcomes,
    /// The events of the run.
    pub trace: Trace,
}

/// Runs transactions sequentially until the fault phase ends.
pub async fn send_transactions(with: TransactionWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "payer");
    let Ok(client) = clients::start(client_options(&with.name_server, "payer")).await else {
        return;
    };
    let mut options = ProducerOptions::new(GROUP);
    options.send_timeout = Duration::from_secs(8);
    options.attempt_timeout = Duration::from_secs(2);
    let outcomes = with.outcomes.clone();
    let check = move |message: ReceivedMessage| {
        let state = outcomes.ended(&message.message_id());
        async move { state }
    };
    let Ok(producer) = TransactionProducer::start(&client, options, check) else { return };
    while !with.history.is_calm() {
        let number = with.outcomes.next();
        let body = message::body(number, with.parameters.body_bytes_max);
        let state = dice.pick(&[TransactionState::Commit, TransactionState::Rollback]);
        let says_so = !dice.one_in(3);
        let outcomes = &with.outcomes;
        let message = Message::new(TRANSACTION_TOPIC, body);
        let execute = async |sent: SendResult| {
            outcomes.ends(sent.message_id, number, state);
            if says_so { state } else { TransactionState::Unknown }
        };
        match producer.send(&message, execute).await {
            Ok(committed) => with.trace.note(format_args!(
                "payment {number}: {state:?}, known to the broker: {}",
                committed.is_ended
            )),
            Err(error) => with.trace.note(format_args!("payment {number}: {error}")),
        }
        sleep(Duration::from_millis(dice.between(0, 200))).await;
    }
    std::future::pending().await
}
