//! Background tasks, most of which run only on the leader.

pub mod agreement;
pub mod comparison;
pub mod due;
pub mod duties;
pub mod feature_level;
pub mod history;
pub mod inventory;
pub mod kept_topics;
pub mod members;
pub mod name_server_list;
pub mod name_servers;
mod old_timers;
pub mod pacing;
mod pins;
pub mod preferred_leader;
pub mod registrar;
mod registration;
pub mod retention;
pub mod revival;
pub mod schedule;
pub mod timers;
mod topic_changes;
pub mod transactions;
mod waiting_queues;
