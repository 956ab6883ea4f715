//! Operators' calls, as mqadmin makes them: topics, groups, resets and progress.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::Player;
use super::look::GET_MIN_OFFSET;
use crate::call::{Attribute, Call, Filter, Group, GroupSettings, Target, Topic, TopicSettings};
use crate::model::{CheckResult, ConsumeStats, Span};
use crate::{Cluster, Frame};

const UPDATE_AND_CREATE_TOPIC: i32 = 17;
pub(super) const UNREGISTER_CLIENT: i32 = 35;
pub(super) const UPDATE_AND_CREATE_GROUP: i32 = 200;
const DELETE_GROUP: i32 = 207;
const GET_CONSUME_STATS: i32 = 208;
const DELETE_TOPIC: i32 = 215;
const RESET_OFFSET: i32 = 222;
const GET_TOPIC_CONFIG: i32 = 351;
const GET_GROUP_CONFIG: i32 = 352;
/// How long a gRPC front end may use a group's stale settings.
const SETTINGS_AGE_MS_MAX: i64 = 5_500;

pub(super) fn topic_request(
    name: &str,
    queues: usize,
    is_writable: bool,
    attributes: &str,
) -> Frame {
    Frame::new(UPDATE_AND_CREATE_TOPIC)
        .with("topic", name)
        .with("defaultTopic", "TBW102")
        .with("readQueueNums", queues)
        .with("writeQueueNums", queues)
        .with("perm", if is_writable { 6 } else { 4 })
        .with("topicFilterType", "SINGLE_TAG")
        .with("topicSysFlag", 0)
        .with("order", false)
        .with("attributes", attributes)
}

pub(super) fn topic_deletion(name: &str) -> Frame {
    Frame::new(DELETE_TOPIC).with("topic", name)
}

pub(super) fn group_deletion(name: &str, with_offsets: bool) -> Frame {
    Frame::new(DELETE_GROUP).with("groupName", name).with("cleanOffset", with_offsets)
}

impl<C: Cluster> Player<'_, C> {
    /// Sends an admin request that must succeed. Returns the interval in which it took effect.
    pub(super) async fn operate(&mut self, case: &str, request: &Frame) -> CheckResult<Span> {
        let outcome = self.client.retry_request(request).await?;
        self.model.must_succeed(case, &outcome)?;
        Ok(outcome.whole_span())
    }

    /// Creates or updates a topic. Never reduces its queue count.
    pub(super) async fn set_topic(
        &mut self,
        topic: Topic,
        mut settings: TopicSettings,
    ) -> CheckResult {
        let known = self.model.ends(topic).len();
        settings.queues = settings.queues.max(known);
        let (name, mut attributes) =
            (self.names.topic(topic), format!("+message.type={}", settings.message_type));
        attributes.extend(settings.retention.map(|attribute| format!(",+{attribute}")));
        let request = topic_request(&name, settings.queues, settings.is_writable, &attributes);
        let span = self.operate("topic", &request).await?;
        let mut firsts = vec![0; settings.queues - known];
        if self.model.was_deleted(topic) {
            for (queue, first) in (known..).zip(&mut firsts) {
                *first = self.bound(GET_MIN_OFFSET, topic, queue).await?;
            }
        }
        self.model.set_topic(topic, settings, &firsts, span);
        Ok(())
    }

    pub(super) async fn delete_topic(&mut self, topic: Topic) -> CheckResult {
        // Check arrivals first, because that is impossible after the deletion.
        self.await_arrivals(topic).await?;
        let span =
            self.operate("topic-deletion", &topic_deletion(&self.names.topic(topic))).await?;
        self.positions.retain(|key, _| key.1 != topic);
        self.model.delete_topic(topic, span);
        Ok(())
    }

    pub(super) async fn set_group(&mut self, group: Group, settings: GroupSettings) -> CheckResult {
        let body = json!({
            "groupName": self.names.group(group), "consumeEnable": settings.is_enabled,
            "retryMaxTimes": settings.retries, "consumeMessageOrderly": group == Group::Ordered,
        });
        self.operate("group", &Frame::new(UPDATE_AND_CREATE_GROUP).with_body(body.to_string()))
            .await?;
        let fresh_ms = self.now_ms() + SETTINGS_AGE_MS_MAX;
        self.grpc_groups.entry(group).and_modify(|until_ms| *until_ms = fresh_ms);
        self.model.set_group(group, settings);
        Ok(())
    }

    pub(super) async fn delete_group(&mut self, group: Group, with_offsets: bool) -> CheckResult {
        let request = group_deletion(&self.names.group(group), with_offsets);
        let span = self.operate("group-deletion", &request).await?;
        self.positions.retain(|key, _| key.0 != group);
        self.model.delete_group(group, with_offsets, span);
        Ok(())
    }

    /// Creates a temporary topic or group with the attribute, reads it back and deletes it.
    pub(super) async fn attribute(&mut self, attribute: Attribute) -> CheckResult {
        let (Attribute { key, value, .. }, name) = (attribute, format!("{}a", self.names.prefix));
        let (create, show, delete) = if attribute.is_of_group {
            let body = json!({"groupName": name, "attributes": {format!("+{key}"): value}});
            let create = Frame::new(UPDATE_AND_CREATE_GROUP).with_body(body.to_string());
            (create, Frame::new(GET_GROUP_CONFIG).with("group", &name), group_deletion(&name, true))
        } else {
            let create = topic_request(&name, 1, true, &format!("+{key}={value}"));
            (create, Frame::new(GET_TOPIC_CONFIG).with("topic", &name), topic_deletion(&name))
        };
        let outcome = self.client.retry_request(&create).await?;
        let shown =
            self.client.read(&show, &[]).await?.success().map(Frame::json).unwrap_or_default();
        self.model.attribute(attribute, &outcome, shown["attributes"][key].as_str());
        self.client.retry_request(&delete).await.map(drop)
    }

    pub(super) async fn reset(
        &mut self,
        group: Group,
        topic: Topic,
        target: Target,
    ) -> CheckResult {
        self.await_arrivals(topic).await?;
        let ends = self.model.ends(topic);
        let mut request = Frame::new(RESET_OFFSET)
            .with("topic", self.names.topic(topic))
            .with("group", self.names.group(group))
            .with("timestamp", if target == Target::End { -1 } else { 0 })
            .with("isForce", true);
        if let Target::Back(back) = target {
            let offset =
                self.model.first_offset(topic, 0).max(ends.first().map_or(0, |end| end - back));
            // The following reset overrides this commit, whatever its outcome.
            self.client.commit((group, topic), (0, offset)).await?;
            request = request.with("queueId", 0).with("offset", offset).with("isForce", false);
        }
        let outcome = self.client.retry_request(&request).await?.map(|answer| {
            let rows = answer.offset_table().into_iter();
            BTreeMap::from_iter(
                rows.filter_map(|(_, queue, offset)| Some((queue, offset.as_i64()?))),
            )
        });
        let shown = outcome.success().into_iter().flatten().map(|(queue, end)| (*queue, *end));
        self.catch_up(topic, shown.collect(), outcome.span.from_ms).await?;
        self.model.reset((group, topic), target, &ends, &outcome)
    }

    /// Checks a group's consume statistics. They lag after a message becomes visible, so wrong values are queried
    /// again.
    pub(super) async fn progress(&mut self, group: Group, topic: Topic) -> CheckResult {
        if self.model.obstacle(group, topic, Filter::All).is_some() {
            return Ok(());
        }
        self.await_arrivals(topic).await?;
        let request = Frame::new(GET_CONSUME_STATS).with("consumerGroup", self.names.group(group));
        let began_ms = self.now_ms();
        loop {
            let outcome = self.client.read(&request, &[]).await?;
            self.model.must_succeed("progress", &outcome)?;
            let mut figures = ConsumeStats::default();
            for (name, _, row) in outcome.success().map(Frame::offset_table).unwrap_or_default() {
                let is_topic = name == self.names.topic(topic);
                if is_topic || self.names.is_pop_retry_topic(&name, group, topic) {
                    let [end, consumed, pulled] = ["brokerOffset", "consumerOffset", "pullOffset"]
                        .map(|key| row[key].as_i64().unwrap_or(0));
                    figures.lists_topic |= is_topic;
                    figures.backlog += end - consumed;
                    figures.in_flight += pulled - consumed;
                }
            }
            self.catch_up(topic, Vec::new(), outcome.span.from_ms).await?;
            let check = self.model.progress(group, topic, &figures, outcome.span);
            match self.should_retry(check, began_ms).await {
                Ok(true) => {}
                ended => {
                    self.model.note(ended.map(drop));
                    return Ok(());
                }
            }
        }
    }

    /// Removes what the calls have created, so that a long run does not fill the cluster.
    pub(super) async fn clean_up(&mut self, calls: &[Call]) -> CheckResult {
        let (mut topics, mut groups) = (BTreeSet::new(), BTreeSet::new());
        for call in calls {
            match *call {
                Call::Topic(topic, _) => drop(topics.insert(self.names.topic(topic))),
                Call::Group(group, _) => drop(groups.insert(group)),
                _ => {}
            }
        }
        for group in groups {
            if self.grpc_groups.contains_key(&group) {
                self.client.grpc_stop(group).await;
            }
            let name = self.names.group(group);
            // A heartbeat creates the retry topic.
            if self.version > 0 {
                let leave = Frame::new(UNREGISTER_CLIENT).with("clientID", &self.names.prefix);
                self.client.read(&leave.with("consumerGroup", &name), &[]).await?;
                topics.insert(self.names.side_topic(group, false));
            }
            if self.side_positions.contains_key(&(group, true)) {
                topics.insert(self.names.side_topic(group, true));
            }
            self.operate("group-deletion", &group_deletion(&name, true)).await?;
        }
        for topic in topics {
            self.operate("topic-deletion", &topic_deletion(&topic)).await?;
        }
        Ok(())
    }
}
