//! Keeps a consumer group's offsets in the physical queues of a moved queue equal to its progress in the logical one.
//!
//! Tools, metrics and retirement all count the lag of physical queues. Their sum is the logical queue's lag if the
//! group stands at the end of each queue that it has left, and has an offset in each later one.
//!
//! Invariant: only a commit that names the logical queue ends a former one. Other clients read the physical queues side
//! by side, and would skip messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::GroupList;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::front_end::ONLY_FORWARD;
use raftmq_protocol::static_topic::Item;
use tokio::time::{Duration, Instant};

use super::mapping::mapping_of;
use super::moved::Queue;
use super::{Logical, StaticTopics};
use crate::request::answer::{Failure, Outcome};

/// How long commits in a later physical queue do not repeat the ending of the former ones.
const ENDED_FOR: Duration = Duration::from_secs(10);
/// Above this many entries, the record of recent endings is cleared.
const ENDINGS_MAX: usize = 100_000;

/// When the former queues were last ended, by consumer group, topic and logical queue.
#[derive(Default)]
pub(super) struct Endings(Mutex<BTreeMap<(String, String, i32), Instant>>);

impl Queue<'_> {
    /// Moves a group to the ends of the physical queues before `place`, in which it has committed. That happens in the
    /// background, because a consumer must not wait for a broker group whose messages it has read.
    pub(super) fn end_former_queues(&self, place: usize, command: &RemotingCommand) {
        let Some(group) = command.ext_fields.get("consumerGroup") else { return };
        let Logical { topic, queue_id } = self.logical;
        let key = (group.to_owned(), topic.clone(), *queue_id);
        let mut endings = self.static_topics.endings.0.lock();
        if place == 0 {
            // A reset has sent the group back.
            endings.remove(&key);
            return;
        } else if endings.get(&key).is_some_and(|at| at.elapsed() < ENDED_FOR) {
            return;
        } else if endings.len() >= ENDINGS_MAX {
            endings.clear();
        }
        endings.insert(key.clone(), Instant::now());
        let (static_topics, items) = (self.static_topics.clone(), self.items[..place].to_vec());
        tokio::spawn(async move {
            let (group, topic, queue_id) = key;
            let queue = Queue {
                static_topics: &static_topics,
                logical: &Logical { topic, queue_id },
                items: &items,
            };
            for item in &items {
                // After a failure, a later commit tries again.
                if let Ok(end) = queue.bound(item, request::GET_MAX_OFFSET).await {
                    let _ = queue.advance(item, &group, end).await;
                }
            }
        });
    }

    fn about(&self, code: i32, group: &str) -> RemotingCommand {
        RemotingCommand::request(code)
            .with_ext("topic", &self.logical.topic)
            .with_ext("consumerGroup", group)
    }

    async fn advance(&self, item: &Item, group: &str, offset: i64) -> Outcome {
        let commit =
            self.about(request::UPDATE_CONSUMER_OFFSET, group).with_ext(ONLY_FORWARD, true);
        self.ask(item, commit.with_ext("commitOffset", offset)).await
    }
}

/// Gives the groups that have an offset in a logical queue's former physical queue one at the start of the present one,
/// so that its messages count as their lag.
pub async fn begin_moved_queues(
    static_topics: &Arc<StaticTopics>,
    topic: &str,
) -> Result<(), Failure> {
    let view = &static_topics.member.view;
    let Some(mapping) = mapping_of(view, topic) else { return Ok(()) };
    for (queue_id, _) in mapping.led_queues() {
        let Some(items @ [.., former, own]) = mapping.led_items(queue_id) else { continue };
        let queue =
            Queue { static_topics, logical: &Logical { topic: topic.to_owned(), queue_id }, items };
        let listed =
            queue.ask(former, queue.about(request::QUERY_TOPIC_CONSUME_BY_WHO, "")).await?;
        for group in GroupList::decode(&listed.body).unwrap_or_default().group_list {
            if view.group(&group).is_none() || view.offset(&group, topic, own.queue_id).is_some() {
                continue;
            }
            let query = queue
                .about(request::QUERY_CONSUMER_OFFSET, &group)
                .with_ext("setZeroIfNotFound", false);
            if queue.ask(former, query).await?.code == response::SUCCESS {
                queue.advance(own, &group, 0).await?;
            }
        }
    }
    Ok(())
}
