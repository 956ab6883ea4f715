//! Decides who may make a request, and records what operators change.

pub mod audit;
pub mod auth;
pub mod current_accounts;
pub mod rights;
pub mod seen_callers;
