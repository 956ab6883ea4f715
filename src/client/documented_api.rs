//! Uses the client as `docs/applications/rust-client.md` shows it, so that a change which breaks such a program does
//! not compile. The examples and the doc tests cover the rest of the documented calls.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::Duration;

use raftmq_client::types::{
    Credentials, DialSettings, Dialer, KeyPasswords, MessageQueue, RaftStatus,
};
use raftmq_client::{
    Admin, Client, ClientError, ClientOptions, ClientSecurity, ConsumeFrom, ConsumeResult,
    ConsumerOptions, LitePullConsumer, LitePullOptions, Message, MessageModel, PopConsumer,
    PopOptions, Producer, ProducerOptions, PushConsumer,
};

type Outcome = Result<(), Box<dyn Error>>;

async fn sending(client: &Client) -> Outcome {
    let mut options = ProducerOptions::new("shop");
    (options.send_timeout, options.attempt_timeout) = (Duration::MAX, Duration::MAX);
    options.retries = 2;
    let producer = Producer::start(&client.clone(), options)?.clone();
    let message = Message::new("Orders", "hello").with_tag("created").with_key("order-1");
    let _attempts: u32 = producer.send(&message).await?.attempts;
    producer.send_selected(&message, |queues: &[MessageQueue]| queues.len() - 1).await?;
    producer.send_batch(&[message.clone().with_dedup_key("order-1")]).await?;
    producer.send_async(message.clone().as_deletion(), |result| assert!(result.is_ok())).await;
    producer.send_oneway(&message.clone().with_delay_level(3)).await?;
    let reply = producer.request(&message, Duration::MAX).await?;
    producer.send(&message.clone().as_output_of("billing", &reply, 0)).await?;

    let reminder = message.with_delivery_at(0).with_delivery_after(Duration::from_secs(3600));
    if let Some(handle) = &producer.send_timed(&reminder).await?.recall_handle {
        producer.recall("Reminders", handle).await?;
    }
    Ok(())
}

async fn consuming(client: &Client, queue: MessageQueue) -> Outcome {
    let mut options = ConsumerOptions::new("billing").subscribe("Orders", "created || paid");
    (options.in_order, options.consume_from) = (true, ConsumeFrom::First);
    options.model = MessageModel::Broadcasting;
    let options = options.subscribe_sql("Refunds", "amount > 10");
    let push = PushConsumer::start(client, options, |messages| async move {
        match messages[0].body.len() {
            0 => ConsumeResult::GiveUp,
            1 => ConsumeResult::Later,
            _ => ConsumeResult::Success,
        }
    });
    push.await?.shutdown().await;

    let (mut options, queues) = (LitePullOptions::new("billing"), BTreeSet::from([queue.clone()]));
    options.auto_commit = false;
    let pull = LitePullConsumer::start_assigned(client, options, queues.clone()).await?;
    pull.seek(&queue, 0).await?;
    pull.pause(queues.clone()).await?;
    pull.resume(queues).await?;
    pull.poll(Duration::MAX).await;
    pull.commit().await?;

    let pop = PopConsumer::start(client, PopOptions::new("billing")).await?;
    let popped = pop.pop(Duration::MAX).await?;
    pop.acknowledge(&pop.change_invisible_time(&popped[0], Duration::MAX).await?).await?;
    Ok(pop.acknowledge_all(&popped).await?)
}

async fn accounts_and_tls(secret: &str) -> Outcome {
    let settings = DialSettings { authorities: Some("authority.crt".into()), certificate: None };
    let security = ClientSecurity::default()
        .with_credentials(Credentials::new("shop", secret))
        .with_tls(Dialer::new(&settings)?);
    Client::start_secured(ClientOptions::new("name-server:9876"), security).await?;
    Dialer::skipping_verification(&DialSettings::default(), &KeyPasswords::default())?;
    Ok(())
}

async fn members(client: &Client, address: &str) -> Outcome {
    let admin = Admin::new(client);
    let (status, before): (RaftStatus, _) = admin.members(address).await?;
    let after = admin.change_members(address, "n3-host:40911", "n0").await?;
    assert_ne!(before.clone(), after, "{status:?}");
    let _: (u64, &BTreeMap<u64, String>) = (after.version, &after.addresses);
    let _: [&BTreeSet<u64>; 4] = [&after.voters, &after.outgoing, &after.goal, &after.members()];
    let _: [bool; 3] = [after.is_member(1), after.votes(1), after.has_removed(1)];
    let _: [bool; 3] = [after.is_joint(), after.is_changing(), after.is_quorum(|id| id > 1)];
    let _: (Vec<&BTreeSet<u64>>, String) = (after.electorates().collect(), after.encode());
    Ok(())
}

fn may_be_repeated(error: &ClientError) -> bool {
    match error {
        ClientError::IllegalMessage(_) | ClientError::IllegalArgument(_) => false,
        ClientError::NoRoute(_) | ClientError::Transport { .. } => false,
        ClientError::Refused { .. } => error.code() == Some(2),
        ClientError::Unreachable { .. } | ClientError::NoLeader(_) | ClientError::NotReady(_) => {
            true
        }
        ClientError::Budget { last, .. } => may_be_repeated(last),
        _ => false,
    }
}

#[test]
fn the_documented_calls_compile() {
    let _ = (sending, consuming, accounts_and_tls, members, may_be_repeated);
}
