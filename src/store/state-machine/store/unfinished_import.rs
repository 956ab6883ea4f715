//! The file that marks a store while `raftmq import` fills it.

use std::io;
use std::path::Path;

use raft_log::Disk;

/// The name of the file, in the store's root.
pub const NAME: &str = "unfinished-import";

/// Fails if the store has an unfinished import, so that a broker does not serve incomplete data.
pub fn refuse(disk: &impl Disk, root: &Path) -> io::Result<()> {
    match disk.exists(&root.join(NAME))? {
        true => Err(io::Error::other("it holds an unfinished import; run `raftmq import` again")),
        false => Ok(()),
    }
}
