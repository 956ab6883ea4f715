//! Information about crashed or vanished brokers, which name servers report to the `doctor` command.

use serde::{Deserialize, Serialize};

/// In a cluster info request: also report exited brokers. In the response: those brokers as a JSON array.
pub const ENDED_BROKERS: &str = "raftEndedBrokers";
/// Error remark of a name server that requires authentication but cannot reach a broker to verify the signature.
pub const NO_AUTHORIZING_BROKER: &str =
    "no broker can check the signature at the moment; try again";

/// A broker that exited without a graceful shutdown and has not registered since.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EndedBroker {
    /// The broker's group.
    pub broker_name: String,
    /// The broker's client address.
    pub address: String,
    /// The broker's exit report. `None` if it was killed or became unresponsive.
    pub last_words: Option<ExitReport>,
}

/// A broker's own report of why it is exiting.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ExitReport {
    /// The broker's Raft id.
    pub member: u64,
    /// The exit code of its process.
    pub exit_code: i32,
    /// The cause and the suggested remedy.
    pub reason: String,
}
