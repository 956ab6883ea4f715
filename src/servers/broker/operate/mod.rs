//! Requests of operators and their tools, one file for each subject.

pub mod access;
pub mod aliases;
mod attributes;
pub mod broker;
pub mod client;
mod deletion;
pub mod group;
pub mod message;
pub mod offset;
pub mod replication;
pub mod retirement;
pub mod settings;
pub mod static_topic;
pub mod time;
pub mod topic;
pub mod upkeep;
