//! Sends a message, pops it and acknowledges it. The first send creates the topic.
//!
//! `cargo run -p raftmq-client --example pop -- 127.0.0.1:9876`

use std::error::Error;
use std::time::Duration;

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, Message, PopConsumer, PopOptions, Producer, ProducerOptions,
};

const TOPIC: &str = "ExampleJobs";
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let name_server = std::env::args().nth(1).ok_or("usage: pop HOST:PORT")?;
    let client = Client::start(ClientOptions::new(&name_server)).await?;

    let producer = Producer::start(&client, ProducerOptions::new("example-scheduler"))?;
    let sent = producer.send(&Message::new(TOPIC, "resize photo 7")).await?;
    println!("sent {}: {}", sent.message_id, sent.status.as_str());

    let mut options = PopOptions::new("example-workers").subscribe(TOPIC, "*");
    options.consumer.consume_from = ConsumeFrom::First;
    // A message that is not acknowledged within this time is delivered again.
    options.invisible_time = Duration::from_secs(30);
    let consumer = PopConsumer::start(&client, options).await?;

    // An earlier run may have left messages in the topic.
    let mut has_arrived = false;
    while !has_arrived {
        let messages = consumer.pop(LIMIT).await?;
        if messages.is_empty() {
            return Err("the message did not arrive".into());
        }
        for popped in messages {
            let id = popped.message.message_id();
            println!("popped {id}: {}", String::from_utf8_lossy(&popped.message.body));
            consumer.acknowledge(&popped).await?;
            println!("acknowledged {id}");
            has_arrived |= id == sent.message_id;
        }
    }

    producer.shutdown().await;
    Ok(())
}
