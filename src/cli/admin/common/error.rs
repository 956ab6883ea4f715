//! Why a command fails, and the exit code for it.

use std::process::ExitCode;

use raftmq_base::output::Unwritten;
use raftmq_cli_common::sign_in::SignInError;
use raftmq_cli_common::time::InvalidTime;
use raftmq_client::ClientError;
use raftmq_protocol::code::response;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    SignIn(#[from] SignInError),
    #[error("no name server is given: use -n host:port, or set NAMESRV_ADDR")]
    NoNameServer,
    #[error("cluster {0} has no broker with a leader: raftmq admin status says why")]
    NoMaster(String),
    #[error(
        "topic {0} has no broker with a leader: try again after the election, or see raftmq admin \
         status"
    )]
    NoTopicMaster(String),
    #[error("no consumer group {0}: it has never sent a heartbeat, or was deleted")]
    NoGroup(String),
    #[error("no user {0}: listUser shows them all")]
    NoUser(String),
    #[error("no message {id}: {why}")]
    NoMessage { id: String, why: String },
    #[error("{0} is not a member; members have names such as n0")]
    NotAMember(String),
    #[error("broker name {0} is not registered at the NameServer")]
    NoBrokerName(String),
    #[error(
        "consumers of topic {topic} have no such queue on {broker_name:?}; topicRoute shows the \
         queues"
    )]
    NoQueue { topic: String, broker_name: String },
    #[error(
        "the name servers have no order configuration of topic {0}; updateOrderConf -m put makes \
         one"
    )]
    NoOrder(String),
    #[error("file {file}: {source}")]
    File { file: String, source: std::io::Error },
    #[error("file {file} does not hold the expected list: {source}")]
    List { file: String, source: serde_json::Error },
    #[error("consumer group {0} has no connected member: start a consumer first")]
    NoMembers(String),
    #[error("producer group {0} has no connected member: start a producer first")]
    NoProducers(String),
    #[error(
        "{0} is not a push consumer: only a consumer with a listener can be told to consume a \
         message"
    )]
    NoListener(String),
    #[error(transparent)]
    InvalidTime(#[from] InvalidTime),
    #[error("{0} of the brokers did not answer")]
    Incomplete(usize),
    #[error("the change has not reached {0}. Repeat the command later, or run syncBrokerGroup")]
    MissedGroups(String),
    #[error("{0} of the group's members did not answer")]
    SilentMembers(usize),
    #[error("somebody else has changed the members to {0} meanwhile: see auditLog")]
    OtherMembers(String),
    #[error("timed out after {timeout_s} s: {missing}")]
    NotInTime { timeout_s: u32, missing: String },
    #[error("{0}")]
    Impossible(String),
    /// A command that has done a part of its work.
    #[error("{what}")]
    Stopped { what: String, cause: Option<ClientError> },
    #[error("{0} is not drained yet: run the command again, or with --wait")]
    NotEmpty(String),
    #[error("{errors} errors and {warnings} warnings")]
    Unwell { errors: usize, warnings: usize },
    #[error("output: {0}")]
    Output(#[from] serde_json::Error),
    #[error(transparent)]
    Unwritten(#[from] Unwritten),
    #[error("runtime: {0}")]
    Runtime(#[from] std::io::Error),
}

impl AdminError {
    /// Says what was not reached, and what to try. `is_signed` is whether the command had an account.
    pub fn advice(&self, name_servers: &str, is_signed: bool) -> Option<String> {
        let (AdminError::Client(error) | AdminError::Stopped { cause: Some(error), .. }) = self
        else {
            return None;
        };
        let error = if let ClientError::Budget { last, .. } = error { last } else { error };
        let is_given =
            |address: &str| name_servers.split([';', ',']).any(|it| it.trim() == address);
        Some(match error {
            // The server was reached, and the error says what to do about its certificate.
            ClientError::Unreachable { reason, .. } if reason.contains("--tlsSkipVerify") => {
                return None;
            }
            ClientError::Unreachable { address, .. } if is_given(address) => format!(
                "no server was reached at {address}. Name your name server with -n or NAMESRV_ADDR, or start a cluster \
                 with raftmq quickstart"
            ),
            ClientError::Transport { address, .. } if is_given(address) => format!(
                "{address} took the connection, but gave no answer. If it demands TLS, add --tls, and for a client \
                 certificate --tlsCertPath and --tlsKeyPath"
            ),
            ClientError::Unreachable { address, .. } | ClientError::Transport { address, .. } => {
                format!(
                    "the broker at {address} was not reached. raftmq admin doctor checks its group; if only brokers demand \
                 TLS, add --tls"
                )
            }
            _ if error.code() == Some(response::NO_PERMISSION)
                && !is_signed
                && error.to_string().contains("sign") =>
            {
                "the cluster has accounts: set RAFTMQ_ACCESS_KEY and RAFTMQ_SECRET_KEY".to_owned()
            }
            _ if matches!(error, ClientError::NoLeader(_))
                || error.code() == Some(response::SERVICE_NOT_AVAILABLE) =>
            {
                "raftmq admin doctor says whether the group has a leader, and what it lacks"
                    .to_owned()
            }
            ClientError::NoRoute(topic) => {
                format!("raftmq topics lists the topics; raftmq topics create {topic} makes it")
            }
            _ => return None,
        })
    }

    pub fn exit_code(&self) -> ExitCode {
        match self {
            AdminError::Unwell { errors, .. } if *errors > 0 => ExitCode::from(2),
            _ => ExitCode::FAILURE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_tells_a_name_server_from_a_broker_and_names_what_to_try() {
        let (address, reason) = (|it: &str| it.to_owned(), String::new);
        let unsigned = "the request is not signed".to_owned();
        for (error, words) in [
            (
                ClientError::Unreachable { address: address("b:1"), reason: reason() },
                "raftmq quickstart",
            ),
            (ClientError::Transport { address: address("a:1"), reason: reason() }, "add --tls"),
            (
                ClientError::Unreachable { address: address("c:1"), reason: reason() },
                "the broker at c:1",
            ),
            (
                ClientError::Refused { address: address("c:1"), code: 16, remark: unsigned },
                "RAFTMQ_SECRET_KEY",
            ),
        ] {
            let (waited, last) = (std::time::Duration::ZERO, Box::new(error));
            let advice = AdminError::from(ClientError::Budget { waited, attempts: 2, last })
                .advice("a:1;b:1", false);
            assert!(advice.unwrap().contains(words), "{words}");
        }
    }
}
