//! Builds the consumer status that operators request through a broker, for example with `consumerStatus`.

use std::collections::BTreeMap;

use raftmq_net::remoting::command::VERSION;
use raftmq_protocol::body::{ConsumerRunningInfo, ConsumerStatusBody};
use raftmq_protocol::queue::QueueMap;
use raftmq_protocol::version;
use serde_json::Value;

use super::Shared;
use super::coordinator::Pullers;

/// The offsets that the consumer has reached in a topic.
pub(super) fn offsets_in(topic: &str, pullers: &Pullers) -> ConsumerStatusBody {
    let of_topic = pullers.iter().filter(|(queue, _)| queue.topic == topic);
    let offsets = of_topic.map(|(queue, puller)| (queue.clone(), puller.describe().commit_offset));
    let message_queue_table = QueueMap(offsets.collect());
    ConsumerStatusBody { message_queue_table, ..ConsumerStatusBody::default() }
}

pub(super) fn describe(shared: &Shared, pullers: &Pullers) -> ConsumerRunningInfo {
    let client = &shared.client.shared;
    let properties = [
        ("PROP_CLIENT_VERSION", version::description(VERSION).into()),
        ("PROP_CONSUMEORDERLY", shared.options.in_order.to_string().into()),
        ("PROP_CONSUMER_START_TIMESTAMP", shared.started_ms.to_string().into()),
        ("PROP_CONSUME_TYPE", shared.consume_type.as_str().into()),
        ("PROP_NAMESERVER_ADDR", client.options.name_servers.join(";").into()),
        ("PROP_THREADPOOL_CORE_SIZE", shared.options.concurrency.to_string().into()),
        ("consumerGroup", shared.options.group.clone().into()),
        ("messageModel", shared.options.model.as_str().into()),
        ("pullBatchSize", shared.options.pull_batch_max.to_string().into()),
    ];
    let properties: BTreeMap<String, Value> =
        properties.map(|(name, value): (&str, Value)| (name.to_owned(), value)).into();
    let queues = pullers.iter().map(|(queue, puller)| (queue.clone(), puller.describe()));
    let rates = shared.rates.iter().map(|(topic, rates)| (topic.clone(), rates.status()));
    ConsumerRunningInfo {
        mq_table: QueueMap(queues.collect()),
        properties,
        status_table: rates.collect(),
        subscription_set: shared.subscriptions.values().cloned().collect(),
        ..ConsumerRunningInfo::default()
    }
}
