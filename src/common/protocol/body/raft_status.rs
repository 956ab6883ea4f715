//! Response to the raftmq-specific request `RAFT_STATUS`: a member's view of its group.
//!
//! The answer describes the member that sends it. The request is never forwarded.

use base64::Engine as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::credentials::Secret;
use crate::fastjson::JsonBody;

/// A member's view of its Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftStatus {
    /// Broker name of the group.
    pub broker_name: String,
    /// Raft id of the member that answers.
    pub member: u64,
    /// `leader`, `follower`, `candidate` or `recovering` (the member's disk was lost).
    pub role: String,
    /// The member's term.
    pub term: u64,
    /// Raft id of the leader, if the member knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// Whether the member leads and has applied the first entry of its term.
    pub serving: bool,
    /// Last index known to be committed.
    pub commit: u64,
    /// Last index applied.
    pub applied: u64,
    /// First index kept.
    pub first_index: u64,
    /// Last index in the log.
    pub last_index: u64,
    /// Position of the first byte kept.
    pub first_position: u64,
    /// Log position just past the last byte.
    pub last_position: u64,
    /// The member's clock at the time of the response; zero if its version does not report it.
    pub timestamp_ms: i64,
    /// How far the member's clock is ahead of the majority's; negative if behind. Zero if its version does not report
    /// it.
    pub clock_ahead_ms: i64,
    /// The group's feature level, as far as the member has applied the log.
    pub feature_level: u32,
    /// The highest feature level that the member's binary supports; zero if its version does not report it.
    pub known_feature_level: u32,
    /// The other members, as the answering one knows them. Only the leader knows their progress.
    pub peers: Vec<RaftPeer>,
    /// Only for a request with the digests of secrets, and not from release 0.1.2.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_match: Option<SecretMatch>,
}

/// How a member's secrets compare with those of a new config file. The request has the digests, so that a member gives
/// nothing away against which passwords could be tried.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SecretMatch {
    pub has_accounts: bool,
    pub has_secret: bool,
    /// The member accepts the secret with which the file signs.
    pub accepts_file: bool,
    /// The file accepts the secret with which the member signs.
    pub file_accepts: bool,
}

impl SecretMatch {
    /// The fields of the request: the salt, and the digests of the file's two secrets.
    pub const SALT: &'static str = "secretSalt";
    pub const SIGNING: &'static str = "secretDigest";
    pub const ACCEPTED: &'static str = "acceptedSecretDigest";

    pub fn digest(salt: &str, secret: &Secret) -> String {
        let digest = Sha256::new().chain_update(Sha256::digest(salt)).chain_update(secret.expose());
        base64::engine::general_purpose::STANDARD.encode(digest.finalize())
    }
}

/// Another member of the group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftPeer {
    /// Raft id.
    pub member: u64,
    /// Last index known to be in the member's log.
    pub matched: u64,
    /// `Probe`, `Replicate` or `Snapshot`.
    pub state: String,
    /// Whether the responding member is connected to this peer.
    pub connected: bool,
    /// The address at which clients reach the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_addr: Option<String>,
    /// The highest feature level that the peer's binary supports, from the last handshake.
    pub known_feature_level: u32,
    /// Whether the peer proved, in the last handshake, the secret with which the responding member signs. `None` if
    /// that member has no secret, if the peer does not answer, or if one of the two runs release 0.1.2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_proved_secret: Option<bool>,
}

impl JsonBody for RaftStatus {
    const WHAT: &'static str = "raft status";
}
