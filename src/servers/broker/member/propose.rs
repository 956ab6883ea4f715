//! The broker's only way into the log. Each function proposes at once, so writes keep the order of the calls.

use raftmq_replication::machine::Refusal;
use raftmq_state_machine::state::{Command, Kind};
use raftmq_state_machine::{Guard, Write, WriteError, WriteOutcome};
use tokio::sync::oneshot;

use super::{Member, audit_record};
use crate::request::answer::Failure;

impl Member {
    /// Proposes records. The outcome goes to the write's reply callback.
    pub fn submit(&self, _: WritePermit, write: Write) {
        self.enqueue(write);
    }

    /// Proposes records.
    pub fn write(
        &self,
        _: WritePermit,
        write: Write,
    ) -> impl Future<Output = WriteOutcome> + use<> {
        self.outcome_of(write)
    }

    /// Proposes a write without records.
    pub fn change(&self, write: Write) -> impl Future<Output = WriteOutcome> + use<> {
        assert!(!write.has_records(), "records need a permit");
        self.outcome_of(write)
    }

    /// Proposes a command, together with its record for the audit log.
    pub fn propose(&self, command: Command) -> impl Future<Output = Result<(), Refusal>> + use<> {
        self.propose_together(vec![command])
    }

    /// Like [`Member::propose`], for commands that are applied atomically, in their order.
    pub fn propose_together(
        &self,
        commands: Vec<Command>,
    ) -> impl Future<Output = Result<(), Refusal>> + use<> {
        let mut write = Write::new(Guard::None, []);
        for command in commands {
            let note = audit_record::record(&self.view, &command);
            write.commands.push(command);
            write.commands.extend(note.map(|note| Kind::NoteChange(note).into()));
        }
        let outcome = self.change(write);
        async move {
            outcome.await.map(drop).map_err(|error| match error {
                WriteError::Refused(refusal) => refusal,
                _ => unreachable!("a command has neither a guard nor records"),
            })
        }
    }

    /// Maps a failed write to the client's error. The replica reports full disks as overload, so that case is
    /// translated.
    pub fn why_failed(&self, error: WriteError) -> Failure {
        match (error, self.check_disk_space()) {
            (WriteError::Refused(Refusal::Overloaded), Err(full)) => full,
            (WriteError::Refused(refusal), _) => refusal.into(),
            (error, _) => Failure::unavailable(format!("{error}; send it again")),
        }
    }

    fn outcome_of(&self, write: Write) -> impl Future<Output = WriteOutcome> + use<> {
        let (sender, outcome) = oneshot::channel();
        // The caller may have stopped waiting.
        self.enqueue(Write { reply: Box::new(move |it| _ = sender.send(it)), ..write });
        // The sender is dropped without an outcome only when the replica ends.
        async move { outcome.await.unwrap_or(Err(Refusal::Unknown.into())) }
    }

    fn enqueue(&self, write: Write) {
        self.client_writes.count(&write);
        if let Err((write, refusal)) = self.replica.propose(write) {
            (write.reply)(Err(refusal.into()));
        }
    }
}

/// Proof that a write has passed admission control.
#[derive(Debug, Clone, Copy)]
pub struct WritePermit(());

impl WritePermit {
    /// The permit that admission control returns. Other code names it only for messages that were admitted earlier: a
    /// gateway's batch, or messages that are rewritten to survive retention.
    pub const ACCEPTED: WritePermit = WritePermit(());
}
