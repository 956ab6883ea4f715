//! A polling consumer that occasionally commits its offsets.
//!
//! A message counts as consumed as soon as a poll has returned it, before the offset is committed.

use std::time::Duration;

use raftmq_client::{ConsumeFrom, LitePullConsumer, LitePullOptions};
use tokio::sync::Notify;

use super::consumer::{ConsumerWorkload, place_of};
use super::{POLLED_GROUP, TOPIC, client_options};
use crate::clients;
use crate::dice::Dice;

const POLL: Duration = Duration::from_millis(500);

/// Polls until it is asked to stop, then unregisters.
pub async fn poll(with: ConsumerWorkload, stop: &Notify) {
    let name = format!("poller-{}", with.number);
    let Ok(client) = clients::start(client_options(&with.name_server, &name)).await else { return };
    let mut dice = Dice::of(with.parameters.seed, &name);
    let mut options = LitePullOptions::new(POLLED_GROUP).subscribe(TOPIC, "*");
    options.consumer.consume_from = ConsumeFrom::First;
    options.consumer.commit_interval = Duration::from_secs(1);
    options.consumer.rebalance_interval = Duration::from_secs(5);
    options.auto_commit = dice.one_in(2);
    let Ok(consumer) = LitePullConsumer::start(&client, options).await else { return };
    let polling = async {
        loop {
            for message in consumer.poll(POLL).await {
                let Some((queue, _)) = place_of(&with, &message) else { return };
                let given_up = (with.given_up)(queue.group);
                with.no_gap.given(POLLED_GROUP, queue, message.queue_offset, given_up);
                with.no_gap.consumed(POLLED_GROUP, queue, message.queue_offset);
            }
            if dice.one_in(8) {
                // A consumer that has ended cannot commit.
                let _ = consumer.commit().await;
            }
        }
    };
    tokio::select! {
        biased;
        () = stop.notified() => {}
        () = polling => return,
    }
    consumer.shutdown().await;
}
