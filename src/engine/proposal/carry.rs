//! Proposals that store messages again under their offsets.

use raft_log::{LogIndex, Position};

use super::CommandReply;
use crate::state::Carry;

/// What replaces a part of a queue.
pub struct CarriedPart {
    /// The command, without the stretch's position.
    pub(crate) carry: Carry,
    /// The records that stay, as they were read.
    pub(crate) records: Vec<u8>,
    pub(crate) record_count: usize,
    /// The position at which the topic was created.
    pub(crate) created_position: Position,
    /// The last applied entry before the queue was read.
    pub(crate) read_at: LogIndex,
}

/// See the module.
pub struct CarryProposal {
    /// What is stored.
    pub part: CarriedPart,
    /// Called with the outcome.
    pub reply: CommandReply,
}
