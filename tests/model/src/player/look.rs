//! Reads the queues directly, so that the model knows their exact contents.

use super::Player;
use crate::call::{Filter, Group, Topic};
use crate::client::{TOOLS_GROUP, pull_request};
use crate::model::{CheckResult, Pulled, Rejection, Span, violation};
use crate::wire::record::Record;
use crate::{Cluster, Frame};

pub const GET_MAX_OFFSET: i32 = 30;
pub const GET_MIN_OFFSET: i32 = 31;
const TOPIC_NOT_EXIST: i32 = 17;
/// A pull that returns fewer messages than this has reached the end of the queue, since all messages are small.
const PULLED_AT_LEAST: usize = 8;

impl<C: Cluster> Player<'_, C> {
    pub(super) async fn bound(
        &mut self,
        code: i32,
        topic: Topic,
        queue: usize,
    ) -> CheckResult<i64> {
        let request =
            Frame::new(code).with("topic", self.names.topic(topic)).with("queueId", queue);
        let outcome = self.client.read(&request, &[]).await?;
        self.model.must_succeed("queue-bound", &outcome)?;
        Ok(outcome.success().and_then(|answer| answer.number("offset")).unwrap_or(-1))
    }

    /// The records of a queue from an offset on. A missing topic has none.
    async fn read_queue(
        &mut self,
        topic: &str,
        queue: usize,
        from: i64,
    ) -> CheckResult<(Vec<Record>, Span)> {
        let (mut all, began_ms) = (Vec::<Record>::new(), self.now_ms());
        loop {
            let next = all.last().map_or(from, |last| last.offset + 1);
            let request = pull_request(TOOLS_GROUP, topic, (queue, next), Filter::All);
            match self.client.pull(&request).await?.answer {
                Some(Ok(Pulled::Messages { records, .. })) => {
                    let may_be_cut = records.len() >= PULLED_AT_LEAST;
                    all.extend(records);
                    if may_be_cut {
                        continue;
                    }
                }
                Some(Ok(Pulled::Moved { to })) => {
                    return violation(
                        "queue-moved",
                        format!("offset {next} of {topic} is now {to}"),
                    );
                }
                Some(Err(Rejection { code, remark })) if code != TOPIC_NOT_EXIST => {
                    return violation("queue-unreadable", format!("code {code}: {remark}"));
                }
                _ => {}
            }
            return Ok((all, self.client.since(began_ms)));
        }
    }

    /// Reads what is new in a topic's queues.
    pub(super) async fn look(&mut self, topic: Topic) -> CheckResult {
        for (queue, end) in self.model.ends(topic).into_iter().enumerate() {
            let (records, span) = self.read_queue(&self.names.topic(topic), queue, end).await?;
            for record in &records {
                self.view("in its queue".to_owned(), record);
                self.model.stored(topic, queue, record, span)?;
            }
        }
        Ok(())
    }

    /// Reads until the messages that are due have arrived.
    pub(super) async fn await_arrivals(&mut self, topic: Topic) -> CheckResult {
        let began_ms = self.now_ms();
        while self.model.may_have_more(topic, self.now_ms()) {
            self.look(topic).await?;
            if !self.should_retry(self.model.check_arrived(topic, began_ms), began_ms).await? {
                break;
            }
        }
        Ok(())
    }

    /// Reads all messages that a call started at `began_ms` may have seen. `ends` are the minimum end offsets that its
    /// response implies.
    pub(super) async fn catch_up(
        &mut self,
        topic: Topic,
        mut ends: Vec<(usize, i64)>,
        began_ms: i64,
    ) -> CheckResult {
        let mut looks = self.model.may_have_more(topic, self.now_ms());
        if looks && self.client.cluster.was_disturbed_since(began_ms) {
            // A deposed leader may serve pulls from a stale log.
            for queue in 0..self.model.ends(topic).len() {
                ends.push((queue, self.bound(GET_MAX_OFFSET, topic, queue).await?));
            }
        }
        let (due_ms, mut has_looked) = (self.now_ms(), false);
        loop {
            if looks {
                self.look(topic).await?;
                has_looked = true;
            }
            let known = self.model.ends(topic);
            let beyond =
                ends.iter().find(|(queue, end)| known.get(*queue).is_some_and(|at| at < end));
            let Some((queue, end)) = beyond else { return Ok(()) };
            if has_looked {
                let check =
                    violation("beyond-the-end", format!("{topic}/{queue} does not reach {end}"));
                self.should_retry(check, due_ms).await?;
            }
            looks = true;
        }
    }

    /// Reads what is new in a group's retry topic, or among its dead letters.
    pub(super) async fn read_retry_or_dlq(&mut self, group: Group, is_dead: bool) -> CheckResult {
        let from = self.side_positions.get(&(group, is_dead)).copied().unwrap_or(0);
        let (records, span) =
            self.read_queue(&self.names.side_topic(group, is_dead), 0, from).await?;
        for record in records {
            self.side_positions.insert((group, is_dead), record.offset + 1);
            self.model.returned(group, is_dead, &record, span)?;
            if is_dead {
                continue;
            }
            self.view(format!("sent back by {group} {} times", record.attempt), &record);
            if let Some(message) = self.names.message_of(&record.body) {
                self.pulled.insert((group, message), record);
            }
        }
        Ok(())
    }

    /// Reads until the messages that a group has sent back have arrived.
    pub(super) async fn await_returns(&mut self, group: Group) -> CheckResult {
        let due_ms = self.model.last_return_ms(group).unwrap_or(0).max(self.now_ms());
        for is_dead in [true, false] {
            self.read_retry_or_dlq(group, is_dead).await?;
            while self.should_retry(self.model.check_returned(group, is_dead), due_ms).await? {
                self.read_retry_or_dlq(group, is_dead).await?;
            }
        }
        Ok(())
    }
}
