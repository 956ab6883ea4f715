//! The master keys of a run. Their file is on a machine's system disk, which no fault hits.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::LazyLock;

use raft_log::{Disk as _, DiskFile as _};
use raftmq_encryption::{Cipher, KeyId, Keys};

use super::Machine;

/// The value of `encryptionKeyFile`.
pub const KEY_FILE: &str = "/master.key";
/// The highest key number, counting from one. This key is reserved for the run's final phase.
pub const LAST_KEY: u64 = 5;
/// All keys, for the checks.
pub static ALL: LazyLock<Keys> = LazyLock::new(|| ring(1..=LAST_KEY));

fn file_text(numbers: impl DoubleEndedIterator<Item = u64>) -> String {
    numbers.rev().map(|number| format!("{number:064x}\n")).collect()
}

/// The keys with these numbers. The last one is the current key.
pub fn ring(numbers: RangeInclusive<u64>) -> Keys {
    let keys = Keys::default();
    keys.load(&file_text(numbers), &[], Cipher::ALL[0]).expect("these are keys");
    keys
}

/// Returns, in ascending order, the numbers of the keys obtainable from `key` and the wrapped keys.
pub fn opened_by(key: u64, wrapped: &[u8]) -> Vec<u64> {
    let keys = ring(key..=key);
    keys.hear(wrapped);
    (1..=LAST_KEY).filter(|number| keys.known().contains(&id(*number))).collect()
}

/// The fingerprint of a key.
pub fn id(key: u64) -> KeyId {
    ring(key..=key).current().expect("the ring has a key")
}

impl Machine {
    /// Rewrites the key file with these keys, in reverse order.
    pub fn write_keys(&self, numbers: impl DoubleEndedIterator<Item = u64>) {
        let (disk, new) = (&self.system_disk, Path::new("/new.key"));
        let write = || {
            disk.create_dir_all(Path::new("/"))?;
            disk.create(new)?.write_at(file_text(numbers).as_bytes(), 0)?;
            disk.rename(new, Path::new(KEY_FILE))
        };
        write().expect("no fault hits this disk");
    }
}
