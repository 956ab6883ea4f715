//! A deployment in progress: members of a group come and go while it adds subscriptions, topics get more queues, and
//! an operator closes and opens them under producers' stale routes.
//!
//! Invariants: a group reads a queue that is younger than its subscription from the start, and replays no other that a
//! new group would skip. A closing reaches the route and refuses sends, except one-way sends.

use serde_json::json;

use super::Player;
use super::look::GET_MAX_OFFSET;
use super::operate::{
    UNREGISTER_CLIENT, UPDATE_AND_CREATE_GROUP, group_deletion, topic_deletion, topic_request,
};
use crate::client::TIMEOUT_MS;
use crate::client::remoting::{
    HEART_BEAT, QUERY_CONSUMER_OFFSET, QUERY_NOT_FOUND, SEND_MESSAGE_V2, TOOLS_GROUP,
    UPDATE_CONSUMER_OFFSET,
};
use crate::model::{CheckResult, violation};
use crate::{Cluster, Dice, Frame};

const UPDATE_BROKER_CONFIG: i32 = 25;
const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
const NO_PERMISSION: i32 = 16;
const STEPS: usize = 14;
const MEMBERS: usize = 2;

#[derive(Clone, Default)]
struct Queue {
    end: i64,
    committed: Option<i64>,
    /// Whether it has a message from before the subscription.
    is_older: bool,
    /// Its ends before and after the subscription began. They differ only if a repeated send arrives meanwhile.
    stood: Option<(i64, i64)>,
}

struct Topic {
    name: String,
    queues: Vec<Queue>,
}

impl Topic {
    fn is_subscribed(&self) -> bool {
        self.queues.iter().any(|queue| queue.committed.is_some())
    }

    fn settings(&self, is_writable: bool) -> Frame {
        topic_request(&self.name, self.queues.len(), is_writable, "")
    }

    fn about(&self, code: i32, group: &str, queue: usize) -> Frame {
        Frame::new(code)
            .with("consumerGroup", group)
            .with("topic", &self.name)
            .with("queueId", queue)
    }

    fn send(&self, queue: usize) -> Frame {
        let fields = [
            ("a", "p"),
            ("b", &*self.name),
            ("c", "TBW102"),
            ("d", "4"),
            ("f", "0"),
            ("g", "1"),
            ("h", "0"),
        ];
        fields
            .into_iter()
            .fold(Frame::new(SEND_MESSAGE_V2), |it, (key, value)| it.with(key, value))
            .with("e", queue)
            .with_body("order")
    }
}

fn expect(holds: bool, rule: &str, text: String) -> CheckResult {
    if holds { Ok(()) } else { violation(rule, text) }
}

impl<C: Cluster> Player<'_, C> {
    pub(super) async fn rollout(&mut self, seed: u64) -> CheckResult {
        let (mut dice, group) = (Dice(seed), format!("{}r", self.names.prefix));
        let mut topics = [0, 1]
            .map(|nth| Topic { name: format!("{group}{nth}"), queues: vec![Queue::default(); 2] });
        self.operate(
            "group",
            &Frame::new(UPDATE_AND_CREATE_GROUP).with_body(json!({"groupName": group}).to_string()),
        )
        .await?;
        for topic in &topics {
            self.operate("topic", &topic.settings(true)).await?;
        }
        for _ in 0..STEPS {
            let topic = &mut topics[dice.below(2)];
            match dice.below(10) {
                0 => {
                    let is_group = dice.one_in(2) && self.client.setup.is_alone;
                    self.close_and_open(topic, is_group).await?;
                }
                1 => {
                    topic.queues.push(Queue::default());
                    self.operate("topic", &topic.settings(true)).await?;
                }
                2..6 => {
                    for queue in (0..topic.queues.len()).filter(|_| !dice.one_in(3)) {
                        self.operate("rollout-send", &topic.send(queue)).await?;
                        self.await_growth(topic, queue, "acknowledged-send-lost").await?;
                    }
                }
                _ => self.visit(&group, topic, dice.below(MEMBERS)).await?,
            }
        }
        self.operate("group-deletion", &group_deletion(&group, true)).await?;
        for topic in topics.map(|it| it.name).into_iter().chain([format!("%RETRY%{group}")]) {
            self.operate("topic-deletion", &topic_deletion(&topic)).await?;
        }
        Ok(())
    }

    async fn await_growth(&mut self, topic: &mut Topic, queue: usize, rule: &str) -> CheckResult {
        let (began_ms, before) = (self.now_ms(), topic.queues[queue].end);
        loop {
            let end = self.read_end(topic, queue).await?;
            if !self
                .should_retry(
                    expect(end > before, rule, format!("queue {queue} still ends at {end}")),
                    began_ms,
                )
                .await?
            {
                return Ok(());
            }
        }
    }

    async fn read_end(&mut self, topic: &mut Topic, queue: usize) -> CheckResult<i64> {
        let end = self.offset_of(topic.about(GET_MAX_OFFSET, "", queue)).await?.unwrap_or(0);
        topic.queues[queue].is_older |= end > 0 && !topic.is_subscribed();
        topic.queues[queue].end = end;
        Ok(end)
    }

    async fn offset_of(&mut self, request: Frame) -> CheckResult<Option<i64>> {
        let outcome = self.client.read(&request, &[QUERY_NOT_FOUND]).await?;
        self.model.must_succeed("rollout-query", &outcome)?;
        Ok(outcome.success().filter(|it| it.code == 0).and_then(|it| it.number("offset")))
    }

    /// A member joins, consumes its share of the queues to their ends, and leaves.
    async fn visit(&mut self, group: &str, topic: &mut Topic, member: usize) -> CheckResult {
        // A message from the millisecond in which a subscription begins counts as younger.
        self.sleep(20).await;
        let (is_first, before) = (!topic.is_subscribed(), topic.queues.clone());
        let consumer = json!({
            "groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
            "subscriptionDataSet": [{"topic": topic.name, "subString": "*"}],
        });
        let heartbeat =
            json!({"clientID": format!("{group}{member}"), "consumerDataSet": [consumer]});
        self.operate("rollout-join", &Frame::new(HEART_BEAT).with_body(heartbeat.to_string()))
            .await?;
        for queue in (member..topic.queues.len()).step_by(MEMBERS) {
            let Queue { end, committed, is_older, stood } = topic.queues[queue];
            let of_new_group =
                self.offset_of(topic.about(QUERY_CONSUMER_OFFSET, TOOLS_GROUP, queue)).await?;
            let begin = self.offset_of(topic.about(QUERY_CONSUMER_OFFSET, group, queue)).await?;
            let (case, rule, holds) = match committed {
                Some(_) => ("begin-at-commit", "commit-forgotten", begin == committed),
                // The queue's messages may cease to be recent between the two queries.
                None if is_older => {
                    // In the first visit the queue stands where it stood, but for a repeated send.
                    let stood = stood.or(is_first.then_some((end, i64::MAX)));
                    let skips_older = begin
                        .zip(stood)
                        .is_some_and(|(it, (low, high))| (low..=high).contains(&it));
                    (
                        "begin-in-older-queue",
                        "older-queue-replayed",
                        skips_older || begin <= of_new_group,
                    )
                }
                None => {
                    ("begin-in-younger-queue", "younger-queue-skipped", begin.unwrap_or(end) == 0)
                }
            };
            self.model.answers.push((
                case.to_owned(),
                if is_older && begin.is_none() { QUERY_NOT_FOUND } else { 0 },
            ));
            self.model.note(expect(
                holds,
                rule,
                format!("the group begins at {begin:?} in queue {queue}, which ends at {end}"),
            ));
            self.operate(
                "rollout-commit",
                &topic.about(UPDATE_CONSUMER_OFFSET, group, queue).with("commitOffset", end),
            )
            .await?;
            topic.queues[queue].committed = Some(end);
        }
        for (queue, Queue { end, .. }) in before.into_iter().enumerate().filter(|_| is_first) {
            topic.queues[queue].stood = Some((end, self.read_end(topic, queue).await?));
        }
        self.operate(
            "rollout-leave",
            &Frame::new(UNREGISTER_CLIENT)
                .with("clientID", format!("{group}{member}"))
                .with("consumerGroup", group),
        )
        .await
        .map(drop)
    }

    async fn close_and_open(&mut self, topic: &mut Topic, is_group: bool) -> CheckResult {
        let began_ms = self.now_ms();
        self.set_writable(topic, is_group, false).await?;
        let code = self
            .client
            .retry_request(&topic.send(0))
            .await?
            .answer
            .and_then(Result::err)
            .map_or(0, |it| it.code);
        let rule = if is_group { "closed-group-accepts" } else { "stale-send-read-only-accepted" };
        self.model.note(expect(code == NO_PERMISSION, rule, format!("the answer is {code}")));
        if code == 0 {
            self.await_growth(topic, 0, "acknowledged-send-lost").await?;
        }
        self.client.oneway(topic.send(1)).await?;
        let stored = self.await_growth(topic, 1, "oneway-send-dropped").await;
        // A fault may lose any one-way send.
        if !self.client.cluster.was_disturbed_since(began_ms) {
            self.model.note(stored);
        }
        self.set_writable(topic, is_group, true).await
    }

    async fn set_writable(
        &mut self,
        topic: &Topic,
        is_group: bool,
        is_writable: bool,
    ) -> CheckResult {
        let perm = if is_writable { 6 } else { 4 };
        let of_group =
            Frame::new(UPDATE_BROKER_CONFIG).with_body(format!("brokerPermission={perm}"));
        self.operate("permission", &if is_group { of_group } else { topic.settings(is_writable) })
            .await?;
        let (request, began_ms) =
            (Frame::new(GET_ROUTEINFO_BY_TOPIC).with("topic", &topic.name), self.now_ms());
        loop {
            let route = self
                .client
                .cluster
                .remoting(&self.client.setup.name_server, &request, TIMEOUT_MS)
                .await;
            let routed = &route.unwrap_or_default().json()["queueDatas"][0]["perm"];
            if !self
                .should_retry(
                    expect(
                        routed == perm,
                        "route-misses-permission",
                        format!("the route has {routed}, not {perm}"),
                    ),
                    began_ms,
                )
                .await?
            {
                return Ok(());
            }
        }
    }
}
