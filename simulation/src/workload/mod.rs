//! The client workloads of a run, which send and consume with the production client.

mod bookkeeper;
mod chatter;
mod consumer;
mod consumers;
mod courier;
mod filler;
mod locker;
pub mod message;
mod operator;
mod payer;
mod polled;
mod producer;
mod reminder;
mod repeater;
mod rereader;
mod resetter;
mod sensor;
pub mod shared;
mod tenant;
mod witness;

pub use bookkeeper::{OffsetWorkload, commit_offsets};
pub use chatter::{CHATS, LISTENERS, LiteTopicWorkload, chat, listen};
pub use consumer::{Consume, Kind, RetentionPositions};
pub use consumers::Consumers;
pub use courier::{COURIERS, PARCELS, PopWorkload, carry, post};
pub use filler::{ARCHIVE, store_one};
pub use locker::{Lock, lock_queues};
pub use operator::{Operate, keep_changing, make_topic, operate, transfer_leader};
pub use payer::{PAYMENTS, TransactionWorkload, pay};
pub use producer::{Produce, produce};
pub use reminder::{REMINDERS, TimerWorkload, remind};
pub use repeater::{DuplicateWorkload, RECEIPTS, repeat};
pub use rereader::reread;
pub use resetter::{ResetWorkload, set_back};
pub use sensor::{LIGHT_QUEUES, LightQueueWorkload, given, read, sense};
pub use tenant::{CREW, TASKS, Tenant};
pub use witness::{WITNESS_TOPIC, witness};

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
