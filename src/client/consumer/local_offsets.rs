//! The offsets of a broadcast consumer. They are in a file on this machine, because brokers keep only one offset for
//! a whole group.
//!
//! The file has the format and path of the Java client's: `DIRECTORY/INSTANCE/GROUP/offsets.json`.
//!
//! The file is replaced as a whole, and the previous version is kept as a backup. An unreadable file is skipped, so
//! that it never prevents a consumer from starting.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use raftmq_protocol::body::ResetOffsetBody;
use raftmq_protocol::queue::{MessageQueue, QueueMap};

use super::ClientError;

const FILE: &str = "offsets.json";

/// Offsets of one group on this machine.
pub(super) struct LocalOffsets {
    directory: PathBuf,
    offsets: Mutex<BTreeMap<MessageQueue, i64>>,
}

impl LocalOffsets {
    /// Opens the offsets that this instance stored for the group.
    ///
    /// # Errors
    /// When the instance name cannot be used as a folder name, or the folder cannot be created.
    pub(super) fn open(
        directory: &Path,
        instance: &str,
        group: &str,
    ) -> Result<LocalOffsets, ClientError> {
        if instance.is_empty() || instance.contains(['/', '\\']) || instance.starts_with('.') {
            let what = format!("instance name {instance:?} does not name a folder for offsets");
            return Err(ClientError::IllegalArgument(what));
        }
        let directory = directory.join(instance).join(group);
        fs::create_dir_all(&directory).map_err(|error| {
            let what = format!("no folder {} for offsets: {error}", directory.display());
            ClientError::IllegalArgument(what)
        })?;
        let readable = [FILE.to_owned(), format!("{FILE}.bak")]
            .iter()
            .find_map(|name| read(&directory.join(name)));
        Ok(LocalOffsets { directory, offsets: Mutex::new(readable.unwrap_or_default()) })
    }

    pub(super) fn get(&self, queue: &MessageQueue) -> Option<i64> {
        self.offsets.lock().get(queue).copied()
    }

    /// Sets an offset in memory. The next [`LocalOffsets::store`] writes it to the file.
    pub(super) fn set(&self, queue: &MessageQueue, offset: i64) {
        self.offsets.lock().insert(queue.clone(), offset);
    }

    /// Writes the file. It has a few kilobytes and is written every few seconds, so waiting for the disk here delays
    /// other tasks only briefly.
    pub(super) fn store(&self) {
        let offsets = QueueMap(self.offsets.lock().clone());
        if let Err(error) = self.replace(&ResetOffsetBody { offset_table: offsets }.encode()) {
            let directory = self.directory.display();
            tracing::warn!(%directory, %error, "offsets not written: a restart consumes more messages again");
        }
    }

    #[allow(clippy::disallowed_methods, reason = "a client has no log, and so no `Disk`")]
    fn replace(&self, content: &[u8]) -> std::io::Result<()> {
        let path = self.directory.join(FILE);
        let (new, old) = (path.with_extension("json.tmp"), path.with_extension("json.bak"));
        let mut file = File::create(&new)?;
        file.write_all(content)?;
        file.sync_data()?;
        match fs::rename(&path, &old) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        fs::rename(&new, &path)?;
        File::open(&self.directory)?.sync_all()
    }
}

fn read(path: &Path) -> Option<BTreeMap<MessageQueue, i64>> {
    ResetOffsetBody::decode(&fs::read(path).ok()?)
        .inspect_err(|error| tracing::warn!(file = %path.display(), %error, "unreadable offsets file is skipped"))
        .ok()
        .map(|body| body.offset_table.0)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn queue(queue_id: i32) -> MessageQueue {
        MessageQueue { broker_name: "b".into(), queue_id, topic: "T".into() }
    }

    #[test]
    fn local_offsets_persist_and_fall_back_to_the_backup_if_corrupt() {
        let folder = tempfile::tempdir().unwrap();
        let open = || LocalOffsets::open(folder.path(), "DEFAULT", "g").unwrap();
        let offsets = open();
        assert_eq!(offsets.get(&queue(0)), None);
        offsets.set(&queue(0), 7);
        offsets.store();
        offsets.set(&queue(1), 9);
        offsets.store();
        let again = open();
        assert_eq!((again.get(&queue(0)), again.get(&queue(1))), (Some(7), Some(9)));
        let file = folder.path().join("DEFAULT/g/offsets.json");
        #[allow(clippy::disallowed_methods, reason = "damages a file")]
        std::fs::write(&file, b"{\"offsetTable\":").unwrap();
        let before = open();
        assert_eq!((before.get(&queue(0)), before.get(&queue(1))), (Some(7), None));
    }

    #[test]
    fn the_local_offset_store_rejects_an_empty_or_path_like_client_instance_name() {
        let folder = tempfile::tempdir().unwrap();
        for wrong in ["", "..", "a/b"] {
            assert!(LocalOffsets::open(folder.path(), wrong, "g").is_err(), "{wrong:?}");
        }
    }
}
