//! Proposals of messages that name their inputs.

use raft_log::Position;

use super::messages::MessagesProposal;
use crate::state::Pipeline;

/// The input of one output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// Its queue, and the way to the output.
    pub pipeline: Pipeline,
    /// Its offset.
    pub offset: i64,
    /// Its position, which tells to which life of its topic it belongs.
    pub position: Position,
}

/// Messages of which those are left out whose input has its output already.
pub struct OutputsProposal {
    /// The input of each message; none for an ordinary message. No input is there twice.
    pub inputs: Vec<Option<Input>>,
    /// The messages. If one is left out, the answer has no queue offset, and position 0 for that message.
    pub messages: MessagesProposal,
}
