//! Messages above 16 MiB, which `maxMessageSize` may allow: every member has them, and clients read them whole.

use std::time::Duration;

use crate::support::cluster::Cluster;
use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, LitePullConsumer, LitePullOptions, Message, Producer,
    ProducerOptions, ReceivedMessage,
};

const TOPIC: &str = "Large";
const BODY_BYTES: usize = 32 << 20;
const LIMIT: Duration = Duration::from_secs(120);

/// Returns a non-repeating body, so that a misplaced chunk is detected.
fn body() -> Vec<u8> {
    (0..BODY_BYTES as u32 / 4)
        .flat_map(|word| word.wrapping_mul(0x9E37_79B9).to_be_bytes())
        .collect()
}

async fn pulled(client: &Client, group: &str) -> ReceivedMessage {
    let mut options = LitePullOptions::new(group).subscribe(TOPIC, "*");
    options.consumer.consume_from = ConsumeFrom::First;
    let consumer = LitePullConsumer::start(client, options).await.unwrap();
    let message = consumer.poll(LIMIT).await.pop().expect("a message within the time limit");
    consumer.shutdown().await;
    message
}

#[tokio::test(flavor = "multi_thread")]
async fn a_32_mib_message_is_replicated_and_readable_after_failover() {
    let mut cluster = Cluster::start_with(&format!("maxMessageSize={BODY_BYTES}\n"));
    let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
    let mut options = ProducerOptions::new("large");
    (options.send_timeout, options.attempt_timeout) = (LIMIT, LIMIT);
    options.body_bytes_max = 2 * BODY_BYTES;
    let producer = Producer::start(&client, options).unwrap();
    let message = Message::new(TOPIC, body());
    // A new group raises its feature level once all its members are up.
    while let Err(error) = producer.send(&message).await {
        assert!(error.to_string().contains("feature level"), "{error}");
    }
    let refused = producer.send(&Message::new(TOPIC, vec![0; BODY_BYTES + 1])).await.unwrap_err();
    assert!(refused.to_string().contains("exceeds maxMessageSize"), "{refused}");

    assert!(pulled(&client, "from_the_first_leader").await.body == message.body);
    cluster.await_equal_logs(LIMIT);
    let (first, _) = cluster.await_leader(None);
    cluster.kill(first);
    cluster.await_leader(Some(first));
    assert!(pulled(&client, "from_the_second_leader").await.body == message.body);
}
