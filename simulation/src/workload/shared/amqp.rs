//! AMQP clients: a publisher with confirms, and consumers that requeue and reject.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use raftmq_model::amqp::{self, DURABLE, Delivery, Event};

use super::link::Link;
use super::{Clients, TOPICS};
use crate::clients::{SECRET, USER};
use crate::cluster::AMQP_PORT;
use crate::dice::Dice;
use crate::features::Feature;
use crate::ledger::{AllowedCopies, Reader};

/// This queue also gets what is published to MQTT's topics.
pub(super) const BOUND: &str = TOPICS[0];
/// The consumer of this queue rejects some messages, which go to [`DEAD`].
const REJECTING: &str = TOPICS[1];
/// This queue is consumed only after the faults end, so its messages must be rewritten to survive retention.
const IDLE: &str = TOPICS[2];
const DEAD: &str = "dead";
/// This queue is deleted and declared again while messages for it are on their way.
const PASSING: &str = "passing";
const QUEUES: [&str; 4] = [BOUND, REJECTING, IDLE, DEAD];
const KEPT: &str = "a durable queue of AMQP is kept";
const CHANNEL_OPEN_OK: Event = Event::Other(20, 11);
pub(super) const CONSUME_OK: Event = Event::Other(60, 21);
pub(super) const SELECT_OK: Event = Event::Other(85, 11);

/// Sends frames, and waits for the reply to the last one.
pub(super) async fn call(link: &mut Link<Event>, frames: &[Vec<u8>], answer: Event) -> Option<()> {
    link.send(&frames.concat()).await?;
    while link.next().await.filter(|event| !matches!(event, Event::Closed(_)))? != answer {}
    Some(())
}

impl Clients {
    pub(super) async fn as_application(
        &self,
        user: &str,
        mut talk: impl AsyncFnMut(&mut Link<Event>) -> Option<()>,
    ) {
        self.converse((AMQP_PORT, amqp::decode), async |link| {
            call(link, &[amqp::opening((user, SECRET))], CHANNEL_OPEN_OK).await?;
            talk(link).await
        })
        .await;
    }

    /// Whether the queues have priorities, delivery counts and a limit in bytes.
    fn has_extensions(&self) -> bool {
        Dice::of(self.cluster.parameters.seed, "queue arguments").roll().is_multiple_of(2)
    }

    pub(super) async fn declare_queues(&self) {
        let declare = |queue| {
            let mut arguments = Vec::new();
            if queue == REJECTING {
                arguments
                    .extend([("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", DEAD)]);
            }
            if self.has_extensions() {
                arguments.extend([("x-max-priority", "2"), ("x-queue-type", "quorum")]);
                // Every message that these limits evict must be dead-lettered.
                arguments.extend(
                    [("x-delivery-limit", "1"), ("x-max-length-bytes", "4000")]
                        .iter()
                        .filter(|_| queue == REJECTING),
                );
            }
            amqp::declare_queue(queue, DURABLE, &arguments)
        };
        let frames = [
            QUEUES.map(declare).concat(),
            amqp::bind(BOUND, "amq.topic", "*.*"),
            amqp::select_confirms(),
        ];
        self.as_application(self.gateway_user(), async |link| call(link, &frames, SELECT_OK).await)
            .await;
    }

    pub(super) async fn delete_queues(&self) {
        self.operate(format!(r#"{{"deleteQueue":{{"vhost":"/","name":"{IDLE}"}}}}"#)).await;
        let frames = [
            [BOUND, REJECTING, DEAD, PASSING].map(amqp::delete_queue).concat(),
            amqp::select_confirms(),
        ];
        self.as_application(USER, async |link| call(link, &frames, SELECT_OK).await).await;
    }

    pub(super) async fn publish_with_confirms(&self) {
        self.as_application(self.gateway_user(), async |link| {
            call(link, &[amqp::select_confirms()], SELECT_OK).await?;
            let (mut tags, mut open) = (1.., BTreeMap::new());
            while self.goes_on(200).await {
                for tag in tags.by_ref().take(1 + self.below(4)) {
                    let queue = if self.below(10) == 0 { IDLE } else { TOPICS[self.below(2)] };
                    let number = self.enter(queue, AllowedCopies::One, &[Reader::Queue(queue)]);
                    open.insert(tag, number);
                    link.send(&amqp::publish_with(
                        "",
                        queue,
                        &amqp::priority((number % 4) as u8),
                        &self.body(number),
                    ))
                    .await?;
                }
                while !open.is_empty() {
                    match link.next().await? {
                        Event::Confirm(tag, true) => {
                            self.acknowledged(open.remove(&tag)?, "a publisher")
                        }
                        Event::Confirm(tag, false) => _ = open.remove(&tag),
                        Event::Returned => self
                            .cluster
                            .findings
                            .report(KEPT, format!("one of {open:?} is returned")),
                        _ => return None,
                    }
                }
            }
            Some(())
        })
        .await;
    }

    pub(super) async fn consume_queues(&self) {
        tokio::join!(biased; join_all(QUEUES.map(|queue| self.consume(queue))), self.replace_queue());
    }

    async fn replace_queue(&self) {
        let frames = [
            amqp::delete_queue(PASSING),
            amqp::declare_queue(PASSING, DURABLE, &[]),
            amqp::bind(PASSING, "amq.topic", "#"),
            amqp::select_confirms(),
        ];
        while self.goes_on(4_000).await {
            self.as_application(self.gateway_user(), async |link| {
                call(link, &frames, SELECT_OK).await
            })
            .await;
        }
    }

    /// Consumes a queue slowly, so that many messages are unacked at a failover.
    async fn consume(&self, queue: &'static str) {
        while queue == IDLE && self.goes_on(500).await {}
        let reader = Reader::Queue(if queue == DEAD { REJECTING } else { queue });
        self.as_application(self.gateway_user(), async |link| {
            call(link, &[amqp::prefetch(16), amqp::consume(queue)], CONSUME_OK).await?;
            loop {
                let Event::Delivery(Delivery { tag, is_again, body, .. }) = link.next().await?
                else {
                    return None;
                };
                let number = self.number_of(&body)?;
                if !is_again {
                    self.shared.ledger.lock().given_as_new(number, Reader::Queue(queue));
                }
                let answer = match (self.goes_on(20).await, self.below(10)) {
                    (true, 0) => amqp::reject(tag, true),
                    (true, 1) if queue == REJECTING => amqp::reject(tag, false),
                    _ => {
                        self.consumed(number, reader);
                        self.cluster.work.did(Feature::Amqp);
                        amqp::ack(tag)
                    }
                };
                link.send(&answer).await?;
            }
        })
        .await;
    }
}
