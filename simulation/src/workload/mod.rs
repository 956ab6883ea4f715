//! The client workloads of a run, which send and consume with the production client.

mod consumer;
mod consumers;
mod damaged_read;
mod duplicates;
mod large_message;
mod light_queues;
mod lite_topics;
pub mod message;
mod offset_resets;
mod offsets;
mod operator;
mod pinned_producer;
mod polling_consumer;
mod pop;
mod producer;
mod queue_locks;
mod recreation;
pub mod shared;
mod timers;
mod transactions;

pub use consumer::{ConsumerWorkload, Kind, RetentionPositions};
pub use consumers::Consumers;
pub use damaged_read::reread;
pub use duplicates::{DEDUP_TOPIC, DuplicateWorkload, send_duplicates};
pub use large_message::{ARCHIVE, store_one};
pub use light_queues::{LIGHT_QUEUES, LightQueueWorkload, given, read_light, send_light};
pub use lite_topics::{LITE_GROUP, LITE_PARENT_TOPIC, LiteTopicWorkload, consume_lite, send_lite};
pub use offset_resets::{ResetWorkload, reset_offsets};
pub use offsets::{OffsetWorkload, commit_offsets};
pub use operator::{OperatorWorkload, keep_changing, make_topic, operate, transfer_leader};
pub use pinned_producer::{PINNED_TOPIC, send_pinned};
pub use pop::{POP_GROUP, POP_TOPIC, PopWorkload, consume_by_pop, send_for_pop};
pub use producer::{ProducerWorkload, produce};
pub use queue_locks::{QueueLockWorkload, lock_queues};
pub use recreation::{RECREATED_GROUP, RECREATED_TOPIC, RecreationWorkload};
pub use timers::{TIMER_WORKLOAD_TOPIC, TimerWorkload, send_timers};
pub use transactions::{TRANSACTION_TOPIC, TransactionWorkload, send_transactions};

use std::time::Duration;

use raftmq_client::ClientOptions;

/// The topic of most messages.
pub const TOPIC: &str = "orders";
/// The group of the concurrent consumers.
pub const CONSUMER_GROUP: &str = "billing";
/// The consumer group of the orderly consumers.
pub const IN_ORDER_GROUP: &str = "shipping";
/// The group of the polling consumers.
pub const POLLED_GROUP: &str = "auditing";
/// The route refresh interval. A producer resumes sending to a recovered group only after a refresh.
const ROUTE_INTERVAL: Duration = Duration::from_secs(5);

fn client_options(name_server: &str, instance: &str) -> ClientOptions {
    let mut options = ClientOptions::new(name_server).with_instance_name(instance);
    options.route_interval = ROUTE_INTERVAL;
    options
}

/// Returns the random stream name of a per-group component. The first group uses the same names as a single-group run.
fn part(name: &str, group: usize) -> String {
    match group {
        0 => name.to_owned(),
        _ => format!("{name} of {}", crate::cluster::group_name(group)),
    }
}

/// The group of the producers.
pub const PRODUCER_GROUP: &str = "shop";
