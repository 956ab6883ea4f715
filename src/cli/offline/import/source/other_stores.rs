//! The parts of a RocketMQ store other than its CommitLog, ConsumeQueues and JSON files.
//!
//! Invariant: every file and directory in the store is derivable from the imported data, is listed in the report with
//! its size, or aborts the import.

use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::Path;

use bytes::Buf as _;
use clap::ValueEnum;
use raftmq_protocol::record::{MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT};

use super::files;
use crate::import::error::ImportError;
use crate::import::report::Report;

/// What a store has in RocksDB and nowhere else. An import does not read RocksDB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InRocksDb {
    /// Topics, groups and their offsets; the JSON files in config/ are used.
    Config,
    /// Popped messages without an acknowledgement.
    Pops,
}

/// The directory of timers, transactions and keys in RocksDB. All of them point into the CommitLog.
const INDEXES: &str = "rocksdbstore";
const COMPACTED_LOGS: &str = "compaction/compactionLog";
const ONLY_IN_ROCKSDB: [(&str, InRocksDb); 6] = [
    ("config/topics", InRocksDb::Config),
    ("config/subscriptionGroups", InRocksDb::Config),
    ("config/consumerOffsets", InRocksDb::Config),
    ("config/metadata", InRocksDb::Config),
    ("config/rdb", InRocksDb::Config),
    ("kvStore", InRocksDb::Pops),
];
/// Databases that the import may skip, with their descriptions for the report.
const NAMED_ROCKSDB: [(&str, &str); 4] = [
    ("config/users", "users"),
    ("config/acls", "the rights of users"),
    ("consumequeue", QUEUE_ENDS),
    ("consumequeue_rocksdb", QUEUE_ENDS),
];
const QUEUE_ENDS: &str = "where queues without messages end";
/// Entries of the store's root that are imported, are derived from the CommitLog, or hold no client data.
const KNOWN: [&str; 20] = [
    "abort",
    "batchconsumequeue",
    "brokerIdentity",
    "checkpoint",
    "commitlog",
    "compaction",
    "config",
    "consumequeue",
    "consumequeue_ext",
    "consumequeue_rocksdb",
    "epochFileCheckpoint",
    "epochFileCheckpoint.bak",
    "index",
    "kvStore",
    "lock",
    "lost+found",
    INDEXES,
    "tiered_index_file",
    "timerlog",
    "timerwheel",
];

impl InRocksDb {
    fn content(self) -> &'static str {
        match self {
            InRocksDb::Config => "topics, groups or offsets",
            InRocksDb::Pops => "notes about popped messages",
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            InRocksDb::Config => {
                "export them as topics.json, subscriptionGroup.json and consumerOffset.json into \
                 config/ (mqadmin rocksDBConfigToJson), and add --without-rocksdb config"
            }
            InRocksDb::Pops => {
                "stop the consumers, run mqadmin exportPopRecord before the broker stops, and add \
                 --without-rocksdb pops"
            }
        }
    }
}

/// Lists the store's RocksDB databases in the report.
///
/// # Errors
/// When skipping a database could lose messages and it is not in `given_up`.
pub fn report_rocksdb(
    root: &Path,
    given_up: &[InRocksDb],
    report: &mut Report,
) -> Result<(), ImportError> {
    let mut name = |what: &str, directory: &str, bytes: u64| {
        report.record_skipped(format!("{what}: {bytes} bytes in RocksDB ({directory})"), 0);
    };
    for (directory, kind) in ONLY_IN_ROCKSDB {
        let path = root.join(directory);
        let bytes = rocksdb_bytes(&path)?;
        if bytes > 0 && !given_up.contains(&kind) {
            let (content, remedy) = (kind.content(), kind.remedy());
            return Err(ImportError::RocksDb { path, bytes, content, remedy });
        } else if bytes > 0 {
            name(kind.content(), directory, bytes);
        }
    }
    for (directory, what) in NAMED_ROCKSDB {
        let bytes = rocksdb_bytes(&root.join(directory))?;
        if bytes > 0 {
            name(what, directory, bytes);
        }
    }
    Ok(())
}

/// Returns whether RocksDB may hold pending timers, which the timer wheel's checkpoint does not cover.
pub fn has_indexes_in_rocksdb(root: &Path) -> Result<bool, ImportError> {
    Ok(rocksdb_bytes(&root.join(INDEXES))? > 0)
}

/// The bytes in the tables and write-ahead logs of a database. RocketMQ also creates databases that it does not use.
fn rocksdb_bytes(directory: &Path) -> Result<u64, ImportError> {
    if !directory.join("CURRENT").is_file() {
        return Ok(0);
    }
    let has_data = |name: &String| [".sst", ".log", ".blob"].iter().any(|end| name.ends_with(end));
    let names = files::names(directory)?.into_iter().filter(has_data);
    names.map(|name| bytes_below(&directory.join(name))).sum()
}

/// Reports entries of the store's root that belong to no known RocketMQ version. `logs` are the CommitLog's files.
pub fn report_unknown_files<'a>(
    root: &Path,
    logs: impl Iterator<Item = &'a Path>,
    report: &mut Report,
) -> Result<(), ImportError> {
    let logs: Vec<_> = logs.filter_map(|file| file.canonicalize().ok()).collect();
    for name in files::names(root)? {
        let path = root.join(&name);
        let is_known = KNOWN.contains(&name.as_str())
            || ["dledger-", "timerwheel"].iter().any(|prefix| name.starts_with(prefix))
            || path.canonicalize().is_ok_and(|path| logs.iter().any(|log| log.starts_with(&path)));
        if !is_known {
            let (name, bytes) = (name.escape_debug(), bytes_below(&path)?);
            report.record_skipped(format!("{name}, which raftmq does not know: {bytes} bytes"), 0);
        }
    }
    Ok(())
}

/// The bytes of a file, or of all files in a directory. Links are not followed.
fn bytes_below(path: &Path) -> Result<u64, ImportError> {
    let metadata = path.symlink_metadata().map_err(ImportError::at(path))?;
    if !metadata.is_dir() {
        return Ok(metadata.len());
    }
    files::names(path)?.iter().map(|name| bytes_below(&path.join(name))).sum()
}

/// Counts the messages that compacted topics keep in their own files, and that lay before the CommitLog's `start`.
pub fn count_compacted(root: &Path, start: u64, report: &mut Report) -> Result<(), ImportError> {
    let logs = root.join(COMPACTED_LOGS);
    for topic in files::names(&logs)? {
        let mut count = 0;
        for queue in files::names(&logs.join(&topic))? {
            for file in files::numbered(&logs.join(&topic).join(queue))? {
                count += records_below(&file.path, start).map_err(ImportError::at(&file.path))?;
            }
        }
        if count > 0 {
            report.record_skipped_in_topic(&topic, "only in its compacted files", count);
        }
    }
    Ok(())
}

/// Counts a compacted file's records whose original CommitLog position is below `start`.
fn records_below(path: &Path, start: u64) -> io::Result<u64> {
    const HEAD_BYTES: usize = PHYSICAL_OFFSET_AT + size_of::<u64>();
    let (mut file, mut head, mut count) = (BufReader::new(files::open(path)?), [0; HEAD_BYTES], 0);
    loop {
        match file.read_exact(&mut head) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(count),
            read => read?,
        }
        let mut fields = &head[..];
        let rest = i64::from(fields.get_i32()) - HEAD_BYTES as i64;
        if rest < 0 || ![MAGIC_V1, MAGIC_V2].contains(&fields.get_i32()) {
            return Ok(count);
        }
        count += u64::from((&head[PHYSICAL_OFFSET_AT..]).get_u64() < start);
        file.seek_relative(rest)?;
    }
}
