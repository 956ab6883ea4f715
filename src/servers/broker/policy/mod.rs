//! The rules that every write must pass.

pub mod admission;
#[cfg(madsim)]
pub mod observe;
pub mod permissions;
pub mod restored;
pub mod topic_rules;
