//! The group's rules: what may be written, for how long it is kept, and how the settings change.

use std::sync::Arc;

use self::kept_topics::KeptTopics;
use crate::member::Member;

pub mod admission;
pub mod defaults;
pub mod kept_topics;
pub mod message_size;
#[cfg(madsim)]
pub mod observe;
pub mod permissions;
pub mod restored;
pub mod retention_hold;
pub mod retention_time;
pub mod retirement;
pub mod settings;
pub mod topic_rules;

/// Admission control for writes: see [`WritePolicy::admit`].
pub struct WritePolicy {
    pub member: Arc<Member>,
    /// The leader's bookkeeping for topics with compaction or their own retention.
    pub kept_topics: KeptTopics,
}

impl WritePolicy {
    pub fn new(member: Arc<Member>) -> WritePolicy {
        WritePolicy { member, kept_topics: KeptTopics::default() }
    }
}
