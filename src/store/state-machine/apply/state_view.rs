//! The state after one entry, from which another thread writes a snapshot while later entries are applied.

use std::io::{self, Write};
use std::sync::Arc;

use raft_log::{LogIndex, SnapshotState};
use raftmq_encryption::{ENVELOPE_BYTES, Keys, Seal};

use crate::state::State;

pub(super) struct StateView {
    pub state: State,
    pub index: LogIndex,
    pub approximate_bytes: u64,
    pub keys: Arc<Keys>,
    /// `None` if the group does not encrypt.
    pub seal: Option<Seal>,
    /// See [`super::Checkpointer::defer`].
    pub _deferral: Arc<()>,
}

impl SnapshotState for StateView {
    fn approximate_bytes(&self) -> u64 {
        self.approximate_bytes
    }

    fn prefix_bytes(&self) -> usize {
        self.seal.map_or(0, |_| ENVELOPE_BYTES)
    }

    fn write_to(&self, out: &mut dyn Write) -> io::Result<Vec<u8>> {
        let write_plain = |out: &mut dyn Write| self.state.write_snapshot(out);
        match self.seal {
            Some(seal) => {
                Ok(self.keys.encrypt_stream(seal, self.index.0, &write_plain, out)?.into())
            }
            None => write_plain(out).map(|()| Vec::new()),
        }
    }
}
