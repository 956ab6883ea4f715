//! The released shapes of proposals, and a sequencer that takes them.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;
use prost::Message as _;
use raft_log::Term;
use raftmq_replication::machine::{Refusal, Sequencer, Slot, Urgency};

use super::Command;
use crate::proposal::messages::OVERHEAD_BYTES;
use crate::state::audit::AuditRecord;
use crate::store::StoreError;
use crate::{
    CommandReply, DeliveryProposal, GroupMachine, GroupOptions, GroupPending, GroupView,
    MessageKey, MessagesProposal, NewMessage, TransactionProposal,
};

/// The released shape of [`crate::Proposal`].
pub enum Proposal {
    Messages(MessagesProposal),
    Delivery(DeliveryProposal),
    Transaction(TransactionProposal),
    Keyed(KeyedProposal),
    Noted(Box<NotedProposal>),
    Command { command: Command, reply: CommandReply },
}

/// The released shape of [`crate::KeyedProposal`].
pub struct KeyedProposal {
    pub topic: Arc<str>,
    pub keys: Vec<MessageKey>,
    pub proposal: Box<Proposal>,
}

/// The released shape of [`crate::NotedProposal`].
pub struct NotedProposal {
    pub command: Command,
    pub note: AuditRecord,
    pub reply: CommandReply,
}

/// A [`crate::GroupSequencer`] that takes the released proposals.
pub struct GroupSequencer(crate::GroupSequencer);

/// The released shape of [`crate::Group`].
pub struct Group {
    pub sequencer: GroupSequencer,
    pub machine: GroupMachine,
    pub view: GroupView,
}

/// See [`crate::open()`].
pub fn open(options: GroupOptions) -> Result<Group, StoreError> {
    let crate::Group { sequencer, machine, view } = crate::open(options)?;
    Ok(Group { sequencer: GroupSequencer(sequencer), machine, view })
}

impl KeyedProposal {
    /// See [`crate::KeyedProposal::wrap`].
    pub fn wrap(topic: &Arc<str>, keys: Vec<MessageKey>, proposal: Proposal) -> Proposal {
        Proposal::of(crate::KeyedProposal::wrap(topic, keys, proposal.current()))
    }
}

impl Proposal {
    /// Answers the caller with a refusal.
    pub fn refused(self, refusal: Refusal) {
        self.current().refused(refusal);
    }

    fn current(self) -> crate::Proposal {
        match self {
            Proposal::Messages(messages) => crate::Proposal::Messages(messages),
            Proposal::Delivery(delivery) => crate::Proposal::Delivery(delivery),
            Proposal::Transaction(transaction) => crate::Proposal::Transaction(transaction),
            Proposal::Keyed(KeyedProposal { topic, keys, proposal }) => {
                let proposal = Box::new(proposal.current());
                crate::Proposal::Keyed(crate::KeyedProposal { topic, keys, proposal })
            }
            Proposal::Noted(noted) => {
                let NotedProposal { command, note, reply } = *noted;
                crate::Proposal::Noted(Box::new(crate::NotedProposal {
                    command: command.into(),
                    note,
                    reply,
                }))
            }
            Proposal::Command { command, reply } => {
                crate::Proposal::Command { command: command.into(), reply }
            }
        }
    }

    /// Takes back what [`Proposal::current`] made.
    fn of(proposal: crate::Proposal) -> Proposal {
        match proposal {
            crate::Proposal::Messages(messages) => Proposal::Messages(messages),
            crate::Proposal::Delivery(delivery) => Proposal::Delivery(delivery),
            crate::Proposal::Transaction(transaction) => Proposal::Transaction(transaction),
            crate::Proposal::Keyed(crate::KeyedProposal { topic, keys, proposal }) => {
                let proposal = Box::new(Proposal::of(*proposal));
                Proposal::Keyed(KeyedProposal { topic, keys, proposal })
            }
            crate::Proposal::Copies(_)
            | crate::Proposal::Outputs(_)
            | crate::Proposal::Gateway(_)
            | crate::Proposal::Carry(_) => {
                unreachable!("no released proposal turns into a later one")
            }
            crate::Proposal::Noted(noted) => {
                let crate::NotedProposal { command, note, reply } = *noted;
                Proposal::Noted(Box::new(NotedProposal {
                    command: Command::of(command),
                    note,
                    reply,
                }))
            }
            crate::Proposal::Command { command, reply } => {
                Proposal::Command { command: Command::of(command), reply }
            }
        }
    }
}

impl Sequencer for GroupSequencer {
    type Proposal = Proposal;
    type Pending = GroupPending;

    fn weight(proposal: &Proposal) -> usize {
        match proposal {
            Proposal::Messages(messages) => messages.messages.iter().map(NewMessage::weight).sum(),
            Proposal::Delivery(delivery) => delivery.weight() + OVERHEAD_BYTES,
            Proposal::Transaction(transaction) => transaction.weight() + OVERHEAD_BYTES,
            Proposal::Keyed(keyed) => Self::weight(&keyed.proposal),
            Proposal::Noted(noted) => {
                noted.command.encoded_len() + noted.note.encoded_len() + OVERHEAD_BYTES
            }
            Proposal::Command { command, .. } => command.encoded_len() + OVERHEAD_BYTES,
        }
    }

    fn begin_term(&mut self, term: Term) {
        self.0.begin_term(term);
    }

    fn last_entry_ms(&self) -> i64 {
        self.0.last_entry_ms()
    }

    fn end_term(&mut self) {
        self.0.end_term();
    }

    fn sequence(
        &mut self,
        queue: &mut VecDeque<Proposal>,
        slot: &Slot<'_>,
        payload: &mut BytesMut,
    ) -> Option<GroupPending> {
        let mut current = queue.drain(..).map(Proposal::current).collect();
        let pending = self.0.sequence(&mut current, slot, payload);
        queue.extend(current.into_iter().map(Proposal::of));
        pending
    }

    fn urgency(proposal: &Proposal) -> Urgency {
        match proposal {
            Proposal::Messages(_) => Urgency::Ordinary,
            Proposal::Delivery(delivery) => delivery.urgency(),
            Proposal::Transaction(transaction) => transaction.urgency(),
            Proposal::Keyed(keyed) => Self::urgency(&keyed.proposal),
            Proposal::Command {
                command: Command { kind: Some(super::Kind::Retain(_)) }, ..
            } => Urgency::MakesRoom,
            Proposal::Noted(_) | Proposal::Command { .. } => Urgency::Small,
        }
    }

    fn refuse(proposal: Proposal, refusal: Refusal) {
        proposal.refused(refusal);
    }

    fn abandon(pending: GroupPending, refusal: Refusal) {
        crate::GroupSequencer::abandon(pending, refusal);
    }
}
