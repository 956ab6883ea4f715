//! Sends a message and receives it with a push consumer. The first send creates the topic.
//!
//! `cargo run -p raftmq-client --example send_and_consume -- 127.0.0.1:9876`

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};
use tokio::sync::mpsc;
use tokio::time::timeout;

const TOPIC: &str = "ExampleOrders";
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let name_server = std::env::args().nth(1).ok_or("usage: send_and_consume HOST:PORT")?;
    let client = Client::start(ClientOptions::new(&name_server)).await?;

    let producer = Producer::start(&client, ProducerOptions::new("example-shop"))?;
    let message = Message::new(TOPIC, "hello").with_tag("created").with_key("order-1");
    let sent = producer.send(&message).await?;
    println!("sent {}: {}", sent.message_id, sent.status.as_str());

    let (consumed, mut consumed_ids) = mpsc::channel::<String>(16);
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let consumed = consumed.clone();
        async move {
            for message in messages.iter() {
                let id = message.message_id();
                println!("consumed {id}: {}", String::from_utf8_lossy(&message.body));
                // This fails only when `main` has its message and no longer listens.
                let _ = consumed.send(id).await;
            }
            ConsumeResult::Success
        }
    };
    let mut options = ConsumerOptions::new("example-billing").subscribe(TOPIC, "created");
    options.consume_from = ConsumeFrom::First;
    let consumer = PushConsumer::start(&client, options, listener).await?;

    // An earlier run may have left messages in the topic.
    loop {
        let next = timeout(LIMIT, consumed_ids.recv()).await;
        let id = next.ok().flatten().ok_or("the message did not arrive")?;
        if id == sent.message_id {
            break;
        }
    }
    drop(consumed_ids);

    // Commits the group's offsets.
    consumer.shutdown().await;
    producer.shutdown().await;
    Ok(())
}
