//! Access control: accounts, ACL rules, and the authorization of each request.
//!
//! This module does no I/O and reads no clock. Accounts are part of a group's replicated state, so every member makes
//! the same decision.
//!
//! | module | what it does |
//! |---|---|
//! | [`account`], `accounts` | one user with its permissions, and all users of a group |
//! | `password` | a user's password, and the previous one during a rotation |
//! | `policy` | a rule: which actions on which resources, from where |
//! | [`gateway_rules`] | rules for the names of MQTT and AMQP |
//! | [`changes`] | what operators change about users and rules |
//! | `needs` | the permissions that each request needs |
//! | [`authorizer`] | authenticates and authorizes requests |
//! | [`principal`] | per-message authorization |
//! | [`quota`] | per-client rate limits |
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod account;
mod accounts;
pub mod authorizer;
pub mod changes;
pub mod gateway_rules;
mod needs;
mod password;
mod policy;
pub mod principal;
pub mod quota;

pub use account::Account;
pub use accounts::Accounts;
pub use authorizer::{Authorizer, Caller, Denied};
pub use needs::{Need, Needs};
pub use password::{Password, PasswordId, PreviousPassword};
pub use policy::{Action, Decision, Resource, ResourceKind, Rule};
pub use principal::{Principal, Reading};
