//! Command and proposal types as of release 53e8eb0, for programs written against that API.
//!
//! Such programs match these enums without a wildcard, so the enums cannot grow. The engine's own types grow instead,
//! and the crate `raftmq` exports these copies, which convert at every call. The broker uses none of this.
//!
//! These types never change. A newer command appears in its legacy form if it has one, and otherwise as a
//! command without a kind.

mod command;
mod options;
mod outcomes;
mod proposal;
mod view;

pub use self::command::{Command, CommandBatch, Kind, Payload, begin, parse};
pub use self::options::{GroupOptions, StateSnapshot, newest_snapshot};
pub use self::outcomes::{
    CommandOutcome, CommandReply, DeliveryOutcome, DeliveryReply, SendOutcome, SendReply,
    TransactionOutcome, TransactionReply,
};
pub use self::proposal::{
    DeliveryProposal, Group, GroupSequencer, KeyedProposal, MessagesProposal, NotedProposal,
    PlacedMessage, Proposal, TransactionProposal, open,
};
pub use crate::write::Records as DueMessages;
