//! Remoting clients: a producer with keys, a consumer, and an exactly-once consume-transform-produce stage.

use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::response;
use raftmq_protocol::exactly_once::{DEDUP_KEY, InputName, OUTPUT_OF};
use raftmq_protocol::properties::{DELAY, KEYS, PropertiesBuilder, UNIQ_KEY};
use raftmq_protocol::record::records;
use tokio::time::sleep;

use super::{Clients, PAUSE, PULLERS, TOPICS, message, mqtt};
use crate::cluster::group_name;
use crate::features::Feature;
use crate::ledger::{AllowedCopies, DELETED, QueueId, Reader, RetentionPolicy};

/// The pull response codes that carry no messages, but do carry the next offset.
pub(super) const EMPTY_PULLS: [i32; 3] =
    [response::PULL_NOT_FOUND, response::PULL_RETRY_IMMEDIATELY, response::PULL_OFFSET_MOVED];

/// Returns an integer field of a response.
pub(super) fn field(answer: &RemotingCommand, name: &'static str) -> i64 {
    answer.ext_fields.get_i64(name).ok().flatten().expect("the answer has this number")
}

impl Clients {
    /// Builds a send request. Each call assigns a new message id, as a restarted application would.
    pub(super) fn sending(
        &self,
        topic: &str,
        number: u64,
        given: &[(&str, &str)],
    ) -> RemotingCommand {
        let mut properties = PropertiesBuilder::new();
        properties.put(UNIQ_KEY, &format!("{:032X}", self.dice.lock().roll()));
        for (name, value) in given {
            properties.put(name, value);
        }
        message::request("shared", topic, properties, self.body(number)).with_ext("e", 0)
    }

    /// Sends keyed values, tombstones, delayed messages, and messages for MQTT clients.
    pub(super) async fn produce(&self) {
        while self.goes_on(100).await {
            let (topic, key) = (self.any_topic(), self.any_key());
            let is_compacted =
                self.shared.ledger.lock().keeps(topic) == RetentionPolicy::NewestOfEachKey;
            let (line, mut properties) = (mqtt::line_of(topic), vec![(KEYS, key.as_str())]);
            let (mut readers, mut has_dedup_key) = (&[][..], self.has(Feature::DedupKeys));
            match self.below(8) {
                0 if is_compacted => properties.push((DELETED, "true")),
                1 => {
                    properties.push((DELAY, "1"));
                    has_dedup_key = false;
                }
                2 | 3 => {
                    properties.push(("originMqttTopic", &line));
                    readers = &mqtt::READERS;
                }
                _ => {}
            }
            let copies =
                if has_dedup_key { AllowedCopies::Deduplicated } else { AllowedCopies::PerAttempt };
            let number = self.enter(topic, copies, readers);
            let dedup_key = number.to_string();
            properties.extend(has_dedup_key.then_some((DEDUP_KEY, dedup_key.as_str())));
            // Only the first group has MQTT clients.
            let may_move = readers.is_empty() && number.is_multiple_of(2);
            let group = if may_move { self.newest_group.load(Ordering::Relaxed) } else { 0 };
            let attempts = if has_dedup_key { 1 + self.below(3) } else { 1 };
            let attempts = (0..attempts)
                .map(|_| self.send(group, topic, self.sending(topic, number, &properties)));
            let successes = join_all(attempts).await.into_iter().flatten().count();
            if successes > 0 {
                self.acknowledged(number, "a producer");
            }
            if successes > 1 {
                self.cluster.work.did(Feature::DedupKeys);
            }
        }
    }

    /// Sends to a random member. With route aliases, may use any of the group's broker names, as a stock producer does.
    async fn send(
        &self,
        group: usize,
        topic: &str,
        send: RemotingCommand,
    ) -> Option<RemotingCommand> {
        if !self.has(Feature::Aliases) || self.below(2) == 0 {
            return self.ask(&self.any_member(group), send, &[]).await;
        }
        let mut route = self.route(topic).await?;
        route.broker_datas.retain(|broker| broker.broker_name.starts_with(group_name(group)));
        let broker = route.broker_datas.get(self.below(route.broker_datas.len().max(1)))?;
        let send = send.with_ext("n", broker.broker_name.as_str());
        let answer = self.ask(broker.master()?, send, &[]).await?;
        if broker.broker_name != group_name(group) {
            self.cluster.work.did(Feature::Aliases);
        }
        Some(answer)
    }

    /// Pulls from offset `next` and advances it. A lagging follower's response never moves it backwards.
    async fn pull(&self, (group, topic, id): QueueId, next: &mut i64) -> RemotingCommand {
        let answer =
            self.retry_request(group, message::pull(PULLERS, topic, id, *next), &EMPTY_PULLS).await;
        *next = field(&answer, "nextBeginOffset").max(*next);
        answer
    }

    /// Pulls a queue forever. During faults the consumer sometimes lags, so that it reads rewritten and archived
    /// messages.
    pub(super) async fn pull_queue(&self, queue: QueueId) {
        let mut next = 0;
        loop {
            let answer = self.pull(queue, &mut next).await;
            for record in records(&answer.body).map_while(Result::ok) {
                self.number_of(record.body).inspect(|it| self.consumed(*it, Reader::Puller));
                if queue.0 > 0 && queue.0 == self.newest_group.load(Ordering::Relaxed) {
                    self.cluster.work.did(Feature::AddedGroup);
                }
            }
            // A pull of rewritten messages stops at the end of their entry, and a stock consumer pulls again
            // immediately.
            let catches_up = self.shared.history.is_calm() && !answer.body.is_empty();
            if !catches_up && self.goes_on(500).await && self.below(20) == 0 {
                sleep(100 * PAUSE).await;
            }
        }
    }

    /// Two competing workers store an output for each input, while a third, a zombie, resends old outputs.
    pub(super) async fn transform(&self) {
        let ([from, to, _], mut next, mut done) = (TOPICS, 0, Vec::new());
        let store = async |(name, number): &(String, u64)| {
            let output = self.sending(to, *number, &[(OUTPUT_OF, name), (KEYS, &self.any_key())]);
            if self.ask(&self.any_member(0), output, &[]).await.is_some() {
                self.acknowledged(*number, "a stage");
            }
        };
        while self.goes_on(200).await {
            let inputs = self.pull((0, from, 0), &mut next).await.body;
            for input in records(&inputs).map_while(Result::ok) {
                let name = InputName {
                    group: PULLERS,
                    broker_name: group_name(0),
                    position: input.physical_offset.cast_unsigned(),
                    message_id: input.property(UNIQ_KEY).unwrap_or_default(),
                };
                done.push((name.to_string(), self.enter(to, AllowedCopies::One, &[])));
                let (new, old) = (&done[done.len() - 1], &done[self.below(done.len())]);
                join_all([new, new, old].map(&store)).await;
            }
        }
    }
}
