//! The rules that every write must pass.

pub mod admission;
pub mod defaults;
pub mod kept_topics;
pub mod message_size;
#[cfg(madsim)]
pub mod observe;
pub mod permissions;
pub mod restored;
pub mod retention_time;
pub mod retirement;
pub mod settings;
pub mod topic_rules;
