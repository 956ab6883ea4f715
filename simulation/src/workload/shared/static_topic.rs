//! A static topic with one logical queue, which moves between the first two groups. Its clients may have an old route.

use std::cell::RefCell;
use std::collections::BTreeMap;

use raftmq_net::remoting::{Language, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::record::records;
use raftmq_protocol::static_topic::{IS_LOGICAL, Item, Mapping};

use super::remoting::{EMPTY_PULLS, field};
use super::{Clients, PULLERS, message};
use crate::cluster::group_name;
use crate::features::Feature;
use crate::ledger::{AllowedCopies, Reader};
use crate::workload::operator;

pub(super) const TOPIC: &str = "moving";
const SAME_OFFSET: &str = "a logical queue has a message at the offset that its producer was told";
const MOVES_MAX: i32 = 6;
/// The version code of RocketMQ 5.5.0, which supports logical queues.
const VERSION: i32 = 515;
/// The gap in logical offsets that `mqadmin` leaves between two physical queues.
const GAP: i64 = 1_000;

/// What the clients know of the logical queue.
pub(super) struct LogicalQueue {
    /// The physical queues that make up the logical queue.
    items: RefCell<Vec<Item>>,
    /// The offsets of the acknowledged messages, by number.
    told: RefCell<BTreeMap<u64, i64>>,
}

impl LogicalQueue {
    /// Returns the broker group that owned the logical queue `moves_ago` moves ago.
    fn holder(&self, moves_ago: usize) -> usize {
        self.items.borrow().len().saturating_sub(1 + moves_ago) % 2
    }
}

fn from_java(request: RemotingCommand) -> RemotingCommand {
    RemotingCommand { language: Language::JAVA, version: VERSION, ..request }
}

impl Clients {
    pub(super) async fn create_static_topic(&self) -> LogicalQueue {
        let items = vec![Item { broker_name: group_name(0).to_owned(), ..Item::default() }];
        self.if_on(Feature::StaticTopic, self.set_mapping(0, &items)).await;
        LogicalQueue { items: RefCell::new(items), told: RefCell::default() }
    }

    async fn set_mapping(&self, group: usize, items: &[Item]) {
        let mapping = Mapping {
            broker_name: group_name(group).to_owned(),
            epoch: items.len() as i64,
            hosted_queues: [(0, items.to_vec())].into(),
            scope: "__global__".to_owned(),
            topic: TOPIC.to_owned(),
            total_queues: 1,
        };
        let mut set = from_java(operator::ask(TOPIC, Some(MOVES_MAX)).with_body(mapping.encode()));
        set.code = request::UPDATE_AND_CREATE_STATIC_TOPIC;
        self.retry_request(group, set, &[]).await;
    }

    pub(super) async fn send_and_move(&self, queue: &LogicalQueue) {
        let sending = async {
            while self.goes_on(150).await {
                let number = self.enter(TOPIC, AllowedCopies::PerAttempt, &[]);
                let member = self.any_member(queue.holder(self.below(2)));
                let send = from_java(self.sending(TOPIC, number, &[]));
                if let Some(answer) = self.ask(&member, send, &[]).await {
                    queue.told.borrow_mut().insert(number, field(&answer, "queueOffset"));
                    self.acknowledged(number, "a logical queue");
                }
            }
        };
        let moving = async {
            for _ in 0..MOVES_MAX {
                if self.cluster.groups() == 1 || !self.goes_on(6_000).await {
                    return;
                }
                self.move_queue(queue).await;
            }
        };
        tokio::join!(biased; sending, moving);
    }

    /// Moves the logical queue to the other group, in the steps of `mqadmin remappingStaticTopic`.
    async fn move_queue(&self, queue: &LogicalQueue) {
        let (from, mut items) = (queue.holder(0), queue.items.borrow().clone());
        let (to, generation, last) = (1 - from, items.len() as i32, items[items.len() - 1].clone());
        let (broker_name, queue_id) = (group_name(to).to_owned(), generation / 2);
        items.push(Item { broker_name, generation, queue_id, logic_offset: -1, ..Item::default() });
        self.set_mapping(to, &items).await;
        self.set_mapping(from, &items).await;
        let ask = RemotingCommand::request(request::GET_MAX_OFFSET)
            .with_ext("topic", TOPIC)
            .with_ext(IS_LOGICAL, false)
            .with_ext("queueId", last.queue_id);
        let end = field(&self.retry_request(from, from_java(ask), &[]).await, "offset");
        items[generation as usize].logic_offset = last.logic_offset + end + GAP;
        self.set_mapping(to, &items).await;
        self.set_mapping(from, &items).await;
        self.cluster.trace.tell(format_args!("the logical queue has moved to {}", group_name(to)));
        queue.items.replace(items);
    }

    /// Pulls the logical queue. During faults the consumer is slower than the producer, so that the queue moves with a
    /// backlog.
    pub(super) async fn pull_logical(&self, queue: &LogicalQueue) {
        let mut next = 0;
        loop {
            let count = if self.goes_on(500).await { 2 } else { 32 };
            let pull =
                from_java(message::pull(PULLERS, TOPIC, 0, next).with_ext("maxMsgNums", count));
            let answer = self.retry_request(queue.holder(self.below(2)), pull, &EMPTY_PULLS).await;
            let delta = answer.ext_fields.get_i64("offsetDelta").ok().flatten().unwrap_or(0);
            for record in records(&answer.body).map_while(Result::ok) {
                let Some(number) = self.number_of(record.body) else { return };
                let offset = record.queue_offset + delta;
                // During a move, the send response has offset -1.
                if let Some(told @ 0..) =
                    queue.told.borrow().get(&number).filter(|it| **it != offset)
                {
                    let what = format!("{number} is at {offset}, not at {told}");
                    self.cluster.findings.report(SAME_OFFSET, what);
                }
                self.consumed(number, Reader::Puller);
                self.cluster.work.did(Feature::StaticTopic);
            }
            next = field(&answer, "nextBeginOffset").max(next);
        }
    }
}
