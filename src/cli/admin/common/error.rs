//! Why a command fails, and the exit code for it.

use std::process::ExitCode;

use raftmq_base::output::Unwritten;
use raftmq_cli_common::sign_in::SignInError;
use raftmq_client::ClientError;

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
    #[error("{0} is not a time; use now, milliseconds since 1970, or yyyy-MM-dd#HH:mm:ss:SSS")]
    InvalidTime(String),
    #[error("{0} of the brokers did not answer")]
    Incomplete(usize),
    #[error("the change has not reached {0}. Repeat the command later, or run syncBrokerGroup")]
    MissedGroups(String),
    #[error("{0} of the group's members did not answer")]
    SilentMembers(usize),
    #[error("{0} runs an earlier version: upgrade all members of its group first")]
    EarlierVersion(String),
    #[error("somebody else has changed the members to {0} meanwhile: see auditLog")]
    OtherMembers(String),
    #[error("timed out after {timeout_s} s: {missing}")]
    NotInTime { timeout_s: u32, missing: String },
    #[error("{0}")]
    Impossible(String),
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
    pub fn exit_code(&self) -> ExitCode {
        match self {
            AdminError::Unwell { errors, .. } if *errors > 0 => ExitCode::from(2),
            _ => ExitCode::FAILURE,
        }
    }
}
