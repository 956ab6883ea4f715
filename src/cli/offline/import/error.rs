//! Import errors, with advice for the operator.

use std::io;
use std::path::{Path, PathBuf};

use raft_log::LogError;
use raftmq_base::output::Unwritten;
use raftmq_config::ConfigError;
use raftmq_state_machine::store::StoreError;

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error(
        "{0} has no CommitLog files in commitlog/ or dledger-*/data/; name RocketMQ's \
         storePathRootDir, and with --commit-log the files' directory if that is elsewhere"
    )]
    NoCommitLog(PathBuf),
    #[error("{0} and {1} are files for the same position; move away the one that is not in use")]
    TwoCommitLogs(PathBuf, PathBuf),
    #[error("a broker is running on {0}; stop it first")]
    Running(PathBuf),
    #[error(
        "{0} and {1} hold different messages, so they are not members of one group; import each \
         group by itself"
    )]
    OtherGroup(PathBuf, PathBuf),
    #[error("{path}: {reason}; restore the file, or import the store of another member")]
    Settings { path: PathBuf, reason: String },
    #[error(
        "{0} has different offsets in consumerOffset.json and lmqConsumerOffset.json; RocketMQ \
         uses the second if enableLmq is true; move the other one and its .bak file away"
    )]
    TwoOffsetFiles(PathBuf),
    #[error(
        "{path} has {bytes} bytes of {content} in RocksDB, which raftmq does not read; {remedy}"
    )]
    RocksDb { path: PathBuf, bytes: u64, content: &'static str, remedy: &'static str },
    #[error(
        "the CommitLog is damaged at position {position} ({reason}); add the store of another \
         member with --from, or give up everything from there on with --end-at {position}"
    )]
    Damaged { position: u64, reason: String },
    #[error(
        "the message at position {position} has offset {offset} of queue {queue_id} of topic \
         {topic}, which does not continue that queue; import the store of another member, or add \
         --without-topic {topic}"
    )]
    Gap { position: u64, topic: String, queue_id: i32, offset: i64 },
    #[error(
        "a message or setting of {bytes} bytes does not fit an entry of the new log; raise \
         maxMessageSize and mappedFileSizeCommitLog to RocketMQ's values"
    )]
    TooLarge { bytes: usize },
    #[error(
        "{0} is a part of RocketMQ's store, which is only read; name another directory as \
         storePathRootDir (and storePathDLedgerCommitLog) in the file of -c"
    )]
    TargetInSource(PathBuf),
    #[error("{0} is not empty; an import writes a new store, so name an empty directory")]
    TargetInUse(PathBuf),
    #[error(
        "{0} holds an unfinished import with another source, other options or another version; \
         delete that store and import again"
    )]
    OtherImport(PathBuf),
    #[error(
        "all members need the same log, so the import of {0} needs --same-as with the checksum \
         that the import of the first member, or --check, printed"
    )]
    NeedsChecksum(String),
    #[error(
        "the checksum is {found:08x} and not {expected:08x}; every member has to import the same \
         source with the same options, version and mappedFileSizeCommitLog"
    )]
    OtherChecksum { expected: u32, found: u32 },
    #[error("entry {0} of the new log does not fit its state, which is a defect of raftmq")]
    Void(u64),
    #[error("{0}; rerun the same command to resume the import")]
    Log(#[from] LogError),
    #[error("{0}; rerun the same command to resume the import")]
    Store(#[from] StoreError),
    #[error("a thread of the import failed: {0}")]
    Thread(io::Error),
    #[error("a thread of the import has ended early")]
    Abandoned,
    #[error(transparent)]
    Output(#[from] Unwritten),
}

impl ImportError {
    /// Adds the path to an I/O error.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> ImportError {
        move |source| ImportError::File { path: path.to_owned(), source }
    }
}
