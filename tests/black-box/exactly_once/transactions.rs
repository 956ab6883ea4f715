//! Transactions as an application runs them: a third commit, a third roll back, and a third stay unresolved until a
//! broker checks them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use raftmq_base::clock::now_ms;
use raftmq_client::{
    Client, Message, ProducerOptions, ReceivedMessage, TransactionProducer, TransactionState,
};

use super::verdict::{Promise, Promises, Told};
use crate::support::plan::{PRODUCERS, Plan};

pub const TOPIC: &str = "Transactions";

/// What the application's database knows of a transaction.
struct Local {
    body: String,
    state: TransactionState,
    /// When a broker was told the outcome for the first time.
    ended_ms: Option<i64>,
    /// When the outcome was last sent to a broker or acknowledged by one.
    told_ms: i64,
}

/// The database, by the messages' ids.
#[derive(Default)]
struct Ledger(Mutex<BTreeMap<String, Local>>);

impl Ledger {
    fn begin(&self, id: String, body: String, state: TransactionState) {
        let local = Local { body, state, ended_ms: None, told_ms: 0 };
        assert!(self.0.lock().unwrap().insert(id, local).is_none(), "two messages with one id");
    }

    /// The outcome, which a broker is about to be told.
    fn outcome(&self, id: &str) -> TransactionState {
        let mut locals = self.0.lock().unwrap();
        // A transaction that is not in the database never ran.
        let Some(local) = locals.get_mut(id) else { return TransactionState::Rollback };
        local.told_ms = now_ms();
        local.ended_ms.get_or_insert(local.told_ms);
        local.state
    }
}

/// A producer that keeps responding to the brokers' transaction checks.
pub struct Transactions {
    producer: TransactionProducer,
    ledger: Arc<Ledger>,
    /// Bodies of messages that no broker has taken. Their transactions did not run.
    refused: BTreeSet<String>,
}

impl Transactions {
    pub fn start(client: &Client) -> Transactions {
        let ledger = Arc::new(Ledger::default());
        let asked = Arc::clone(&ledger);
        let check = move |message: ReceivedMessage| {
            let state = asked.outcome(&message.message_id());
            async move { state }
        };
        let options = ProducerOptions::new("payers");
        let producer = TransactionProducer::start(client, options, check).unwrap();
        Transactions { producer, ledger, refused: BTreeSet::new() }
    }

    /// Runs the planned number of transactions.
    pub async fn run(&mut self, plan: Plan) {
        let pay =
            |worker| tokio::spawn(pay(worker, plan, self.producer.clone(), self.ledger.clone()));
        let workers: Vec<_> = (0..PRODUCERS).map(pay).collect();
        for worker in workers {
            self.refused.extend(worker.await.unwrap());
        }
    }

    /// What consumers must see, once no transaction is open any more.
    pub fn promises(&self) -> Promises {
        let locals = self.ledger.0.lock().unwrap();
        let ran = locals.values().map(|local| {
            let told = match local.state {
                TransactionState::Commit => Told::Accepted,
                _ => Told::RolledBack,
            };
            let not_before_ms = local.ended_ms.unwrap_or(i64::MAX);
            (local.body.clone(), Promise::new(told, not_before_ms, local.told_ms))
        });
        let not_run = |body: &String| (body.clone(), Promise::new(Told::NotRun, 0, 0));
        ran.chain(self.refused.iter().map(not_run)).collect()
    }
}

/// Runs this worker's share of the transactions sequentially. Returns the bodies that no broker accepted.
async fn pay(
    worker: usize,
    plan: Plan,
    producer: TransactionProducer,
    ledger: Arc<Ledger>,
) -> Vec<String> {
    let mut refused = Vec::new();
    let share = plan.share(worker);
    let mut run = 0;
    while run < share {
        tokio::time::sleep_until(plan.time_of(run, share).into()).await;
        let body = format!("transaction-{worker}-{run}-{}", refused.len());
        let states = [TransactionState::Commit, TransactionState::Rollback];
        // The application's decision, and whether the producer withholds it until a broker checks.
        let (state, is_silent) = (states[run % 2], run % 3 == 2);
        let execute = async |id: String| {
            ledger.begin(id.clone(), body.clone(), state);
            if is_silent { TransactionState::Unknown } else { ledger.outcome(&id) }
        };
        let message = Message::new(TOPIC, body.clone());
        match producer.send(&message, |sent| execute(sent.message_id)).await {
            Ok(result) => {
                run += 1;
                if result.is_ended {
                    ledger.outcome(&result.sent.message_id);
                }
            }
            Err(_) => refused.push(body),
        }
    }
    refused
}
