//! Why a mirror cannot start, or cannot go on with a part of its work.

use raftmq_base::output::Unwritten;
use raftmq_cli_common::sign_in::SignInError;
use raftmq_client::ClientError;
use raftmq_protocol::record::RecordError;

#[derive(Debug, thiserror::Error)]
pub(super) enum MirrorError {
    #[error("{0}")]
    Usage(String),
    #[error(
        "the source's queue ends at {end}, but was copied up to {copied}: it lost messages or was created \
         again; delete the topic at the target to copy it anew"
    )]
    Shrunk { end: i64, copied: i64 },
    #[error(
        "the source has another message at offset {0} than was copied: it lost messages or was created again; \
         delete the topic at the target to copy it anew, or find the differences with --compare and name the topic in \
         --accept to go on without them"
    )]
    Rewritten(i64),
    #[error("the body of message {0} does not match its checksum: repair the source")]
    Damaged(i64),
    #[error("a message cannot be copied: {0}")]
    Record(#[from] RecordError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    SignIn(#[from] SignInError),
    #[error(transparent)]
    Unwritten(#[from] Unwritten),
    #[error("the runtime cannot start: {0}")]
    Runtime(#[from] std::io::Error),
}
