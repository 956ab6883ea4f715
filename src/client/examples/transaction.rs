//! Sends a message together with a local transaction, and receives it with a lite pull consumer. The first send
//! creates the topic.
//!
//! `cargo run -p raftmq-client --example transaction -- 127.0.0.1:9876`

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, LitePullConsumer, LitePullOptions, Message,
    ProducerOptions, ReceivedMessage, SendResult, TransactionProducer, TransactionState,
};
use tokio::sync::Mutex;

const TOPIC: &str = "ExamplePayments";
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let name_server = std::env::args().nth(1).ok_or("usage: transaction HOST:PORT")?;
    let client = Client::start(ClientOptions::new(&name_server)).await?;

    // Stands for a database table with the message id of each payment.
    let payments = Arc::new(Mutex::new(BTreeSet::<String>::new()));

    // The broker checks back when it has not received a transaction's outcome, for example after a producer crash.
    let table = Arc::clone(&payments);
    let check = move |message: ReceivedMessage| {
        let table = Arc::clone(&table);
        async move {
            let is_paid = table.lock().await.contains(&message.message_id());
            // Without a row, the transaction may still run in another process. A real check answers `Rollback` once
            // the message is older than the longest transaction.
            if is_paid { TransactionState::Commit } else { TransactionState::Unknown }
        }
    };
    let producer =
        TransactionProducer::start(&client, ProducerOptions::new("example-payments"), check)?;

    // Runs when the broker has stored the half message, which no consumer sees.
    let pay = move |half: SendResult| async move {
        payments.lock().await.insert(half.message_id);
        TransactionState::Commit
    };
    let result = producer.send(&Message::new(TOPIC, "paid"), pay).await?;
    println!("sent {}: {:?}", result.sent.message_id, result.state);

    let mut options = LitePullOptions::new("example-accounting").subscribe(TOPIC, "*");
    options.consumer.consume_from = ConsumeFrom::First;
    let consumer = LitePullConsumer::start(&client, options).await?;

    // An earlier run may have left messages in the topic.
    let mut has_arrived = false;
    while !has_arrived {
        let messages = consumer.poll(LIMIT).await;
        if messages.is_empty() {
            return Err("the committed message did not arrive".into());
        }
        for message in messages {
            let id = message.message_id();
            println!("consumed {id}: {}", String::from_utf8_lossy(&message.body));
            has_arrived |= id == result.sent.message_id;
        }
    }

    // Commits the group's offsets.
    consumer.shutdown().await;
    producer.shutdown().await;
    Ok(())
}
