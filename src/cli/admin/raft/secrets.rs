//! Checks that servers with new config files and the running servers will accept each other's secret.
//!
//! The secret is rotated in three rounds: accept the new one, sign with it, drop the old one. Servers work together if
//! their files are at most one round apart.
//!
//! Invariant: no secret is sent or printed. A server that does not answer refuses nothing here.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_client::{Admin, BrokerAddress};
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, Security};
use raftmq_net::tls::Dialer;
use raftmq_protocol::body::{RaftStatus, SecretMatch};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::credentials::ServerCredentials;
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::time::Duration;

use crate::common::AdminError;

const ANSWER_LIMIT: Duration = Duration::from_secs(3);

const NOT_ACCEPTED: &str = "does not accept the servers' secret with which the new file signs. Round 1 of the \
    rotation is missing: keep the running secretKey in innerClientAuthenticationCredentials, add the new secret as \
    acceptedSecretKey, and roll that out first";
const DROPPED: &str = "still signs with a servers' secret that the new file does not accept. Round 2 of the rotation \
    is missing: keep that secret as acceptedSecretKey in innerClientAuthenticationCredentials, and roll that out first";
const NO_SECRET: &str = "has no servers' secret, which the new file demands. Roll out \
    innerClientAuthenticationCredentials first, and authenticationEnabled afterwards";

/// Refuses files whose signatures a running name server rejects.
pub(crate) async fn check_name_servers(
    admin: &Admin,
    configs: &[BrokerConfig],
) -> Result<(), AdminError> {
    let of_files = configs.iter().flat_map(|it| &it.inner_client_authentication_credentials);
    let mut distinct = Vec::from_iter(of_files);
    distinct.dedup();
    for credentials in distinct {
        let addresses = admin.name_servers().iter().map(String::as_str);
        let question = || RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO);
        let answers = ask_all(credentials, addresses, question).await;
        if let Some((address, _)) = answers.iter().find(|(_, answer)| rejects_signature(answer)) {
            return Err(AdminError::Impossible(format!("name server {address} {NOT_ACCEPTED}")));
        }
    }
    Ok(())
}

/// Refuses a file with which a member could not work beside the running members of its group.
pub(crate) async fn check_members(
    config: &BrokerConfig,
    members: &[BrokerAddress],
) -> Result<(), AdminError> {
    let Some(credentials) = &config.inner_client_authentication_credentials else { return Ok(()) };
    let salt = format!("{} {}", config.broker_name, raftmq_base::clock::now_ms());
    let question = || {
        let mut question = RemotingCommand::request(request::RAFT_STATUS);
        question.ext_fields.insert(SecretMatch::SALT, salt.as_str());
        let fields = [SecretMatch::SIGNING, SecretMatch::ACCEPTED];
        for (field, secret) in fields.into_iter().zip(credentials.secrets()) {
            question.ext_fields.insert(field, SecretMatch::digest(&salt, secret).as_str());
        }
        question
    };
    let addresses = members.iter().map(|it| it.address.as_str());
    for (address, answer) in ask_all(credentials, addresses, question).await {
        // A member of release 0.1.2 compares no digests. It has one secret, so the signature tells all.
        let compared = RaftStatus::decode(&answer.body).ok().and_then(|it| it.secret_match);
        let fault = match rejects_signature(&answer) {
            true => Some(NOT_ACCEPTED),
            false => compared.and_then(|it| fault(it, config.authentication_enabled)),
        };
        if let Some(fault) = fault {
            let name = &config.broker_name;
            return Err(AdminError::Impossible(format!(
                "the member of {name} at {address} {fault}"
            )));
        }
    }
    Ok(())
}

fn fault(member: SecretMatch, file_has_accounts: bool) -> Option<&'static str> {
    if member.has_accounts && !member.accepts_file {
        Some(NOT_ACCEPTED)
    } else if file_has_accounts && !member.file_accepts {
        Some(if member.has_secret { DROPPED } else { NO_SECRET })
    } else {
        None
    }
}

/// A server without accounts refuses an address with the same code.
fn rejects_signature(answer: &RemotingCommand) -> bool {
    answer.code == response::NO_PERMISSION
        && !answer.remark.as_deref().is_some_and(|it| it.contains("trustedNetworks"))
}

/// Asks servers as a server with these credentials would. Returns the answers that arrive in time.
async fn ask_all<'a>(
    credentials: &ServerCredentials,
    addresses: impl Iterator<Item = &'a str>,
    question: impl Fn() -> RemotingCommand,
) -> Vec<(&'a str, RemotingCommand)> {
    let credentials = Some(Arc::new(credentials.signing.clone()));
    let security = Security { credentials, tls: Dialer::of_process() };
    let (client, question) =
        (&RemotingClient::secured(ClientOptions::default(), security, None), &question);
    let asked = Vec::from_iter(addresses.map(|address| async move {
        Some((address, client.invoke(address, question(), ANSWER_LIMIT).await.ok()?))
    }));
    join_all(asked).await.into_iter().flatten().collect()
}
