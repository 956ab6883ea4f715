//! Decides who may make a request, and records what operators change.

use std::sync::Arc;

use raftmq_access::Authorizer;
use raftmq_access::authorizer::AuthorizerOptions;
use raftmq_access::quota::{Allowance, Quotas};
use raftmq_config::BrokerConfig;

use self::current_accounts::CurrentAccounts;
use self::refusal_log::RefusalLog;
use self::seen_users::SeenUsers;
use crate::member::Member;

pub mod audit;
pub mod auth;
pub mod current_accounts;
pub mod refusal_log;
pub mod rights;
pub mod seen_users;
pub mod user_connections;

/// The state with which a broker admits or rejects requests.
pub struct AccessControl {
    pub member: Arc<Member>,
    /// Authenticates and authorizes requests.
    pub authorizer: Authorizer,
    /// Tracks whether this member's accounts are fresh enough for access checks.
    pub current_accounts: CurrentAccounts,
    /// Per-client rate limits.
    pub quotas: Quotas,
    /// Who signs as which user.
    pub seen_users: SeenUsers,
    /// Rate-limits log lines about denied requests.
    refusal_log: RefusalLog,
}

impl AccessControl {
    pub fn new(member: Arc<Member>) -> AccessControl {
        let config = &member.config;
        AccessControl {
            authorizer: authorizer(config),
            current_accounts: CurrentAccounts::default(),
            quotas: quotas(config),
            seen_users: SeenUsers::default(),
            refusal_log: RefusalLog::default(),
            member,
        }
    }
}

/// Builds the access guard from the configuration.
fn authorizer(config: &BrokerConfig) -> Authorizer {
    Authorizer::new(AuthorizerOptions {
        cluster: config.broker_cluster_name.clone(),
        authenticates: config.authentication_enabled,
        authorizes: config.authorization_enabled,
        first_user: config.init_authentication_user.clone(),
        own: config.inner_client_authentication_credentials.clone(),
        open: config.authentication_whitelist.clone(),
        open_to_users: config.authorization_whitelist.clone(),
    })
}

/// Builds the per-client quotas from the configuration.
fn quotas(config: &BrokerConfig) -> Quotas {
    let (requests, bytes) = (config.client_requests_per_second, config.client_bytes_per_second);
    Quotas::new(Allowance { requests, bytes })
}
