//! This member's role in its group: the tasks that follow it, leadership transfers, membership and the feature level.

pub mod candidate;
pub mod level_raise;
pub mod members;
pub mod preferred_leader;
