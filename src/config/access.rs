//! Rules between the keys about access.
//!
//! Invariant: where clients have to sign, brokers and name servers can sign too.

use raftmq_protocol::credentials::Credentials;

use super::broker_rules::contradiction;
use super::{Problem, Properties};

/// Completes what brokers and name servers sign with.
pub(super) fn complete(
    authenticates: bool,
    first_user: &Option<Credentials>,
    own: &mut Option<Credentials>,
) -> Result<(), Problem> {
    if own.is_none() {
        own.clone_from(first_user);
    }
    if authenticates && own.is_none() {
        let fix = "say what brokers and name servers sign with, the same in all their files: \
                   innerClientAuthenticationCredentials={\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}";
        let key = "innerClientAuthenticationCredentials";
        return Err(Problem::Missing { key, fix: fix.to_owned() });
    }
    Ok(())
}

/// Refuses settings that would leave a broker open although they seem to close it.
pub(super) fn check(
    properties: &Properties,
    authenticates: bool,
    authorizes: bool,
) -> Result<(), Problem> {
    if properties.get("aclEnable").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(contradiction(
            "aclEnable",
            true,
            "this broker has the accounts of RocketMQ 5",
            "set authenticationEnabled=true and authorizationEnabled=true instead, and take plain_acl.yml in with \
             raftmq admin importAcl",
        ));
    }
    if authorizes && !authenticates {
        return Err(contradiction(
            "authorizationEnabled",
            true,
            "without signatures nobody knows whose rights count",
            "set authenticationEnabled=true too",
        ));
    }
    Ok(())
}
