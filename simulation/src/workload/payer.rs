//! A transactional producer. It withholds some outcomes, so that the broker has to send transaction checks.
//!
//! Invariant: the producer keeps responding to checks after it stops sending, because some transactions may still be
//! open.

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
use crate::invariants::one_outcome::Ledger;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The topic of the messages.
pub const PAYMENTS: &str = "payments";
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
    pub ledger: Ledger,
    /// The events of the run.
    pub trace: Trace,
}

/// Runs transactions sequentially until the fault phase ends.
pub async fn pay(with: TransactionWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "payer");
    let Ok(client) = clients::start(client_options(&with.name_server, "payer")).await else {
        return;
    };
    let mut options = ProducerOptions::new(GROUP);
    options.send_timeout = Duration::from_secs(8);
    options.attempt_timeout = Duration::from_secs(2);
    let ledger = with.ledger.clone();
    let check = move |message: ReceivedMessage| {
        let state = ledger.ended(&message.message_id());
        async move { state }
    };
    let Ok(producer) = TransactionProducer::start(&client, options, check) else { return };
    while !with.history.is_calm() {
        let number = with.ledger.next();
        let body = message::body(number, with.parameters.body_bytes_max);
        let state = dice.pick(&[TransactionState::Commit, TransactionState::Rollback]);
        let says_so = !dice.one_in(3);
        let ledger = &with.ledger;
        let message = Message::new(PAYMENTS, body);
        let execute = async |sent: SendResult| {
            ledger.ends(sent.message_id, number, state);
            if says_so { state } else { TransactionState::Unknown }
        };
        match producer.send(&message, execute).await {
            Ok(paid) => with.trace.note(format_args!(
                "payment {number}: {state:?}, known to the broker: {}",
                paid.is_ended
            )),
            Err(error) => with.trace.note(format_args!("payment {number}: {error}")),
        }
        sleep(Duration::from_millis(dice.between(0, 200))).await;
    }
    std::future::pending().await
}
