//! This member of the group.

pub mod audit_record;
pub mod counters;
pub mod disk;
pub mod feature_level;
pub mod follower_read;
pub mod forward;
pub mod live_data;
pub mod logical_queues;
pub mod pacing;
pub mod progress;
pub mod propose;
pub mod registrar;
pub mod repair_wait;
pub mod settings;
pub mod timeline;
pub mod topic_changes;
pub mod topics;
