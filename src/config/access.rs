//! Cross-key validation of the authentication and authorization settings.
//!
//! Invariant: if authentication is enabled, brokers and name servers have credentials for their own requests.

use raftmq_protocol::credentials::{Credentials, ServerCredentials};

use super::broker_rules::contradiction;
use super::{Problem, Properties};

/// Defaults the inter-server credentials to the initial user. Fails if authentication is enabled without any.
pub(super) fn complete(
    authenticates: bool,
    first_user: &Option<Credentials>,
    own: &mut Option<ServerCredentials>,
) -> Result<(), Problem> {
    if own.is_none() {
        *own = first_user.clone().map(ServerCredentials::from);
    }
    if authenticates && own.is_none() {
        let fix = "set the credentials of brokers and name servers, the same in all their files: \
                   innerClientAuthenticationCredentials={\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}";
        let key = "innerClientAuthenticationCredentials";
        return Err(Problem::Missing { key, fix: fix.to_owned() });
    }
    Ok(())
}

/// Rejects settings that appear to secure a broker but would leave it unprotected.
pub(super) fn check(
    properties: &Properties,
    authenticates: bool,
    authorizes: bool,
) -> Result<(), Problem> {
    if properties.get("aclEnable").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(contradiction(
            "aclEnable",
            true,
            "this broker uses RocketMQ 5 accounts and ACLs",
            "set authenticationEnabled=true and authorizationEnabled=true instead, and import plain_acl.yml with \
             raftmq admin importAcl",
        ));
    }
    if authorizes && !authenticates {
        return Err(contradiction(
            "authorizationEnabled",
            true,
            "authorization requires authentication",
            "set authenticationEnabled=true too",
        ));
    }
    Ok(())
}
