//! Stores the copies that a mirror brings from a queue of another cluster.
//!
//! Invariant: one entry holds the copies and moves the mirror's progress behind them. It is written only if the
//! progress stands exactly where the proposal says, and no entry in flight moves it. So a mirror may repeat a request
//! whose outcome is unknown, at any leader.

use std::sync::Arc;

use raftmq_protocol::mirror::progress_name;
use raftmq_replication::machine::Slot;

use super::light_overlay::Ahead;
use super::proposal::delivery::{Copies, DeliveryOutcome, DueMessages};
use super::proposal::messages::SendOutcome;
use super::proposal::{CommandOutcome, Proposal};
use super::sequencer::{Fit, GroupSequencer, Plan, Taken, encoded_bytes};
use crate::state::Command;

impl From<Copies> for Proposal {
    fn from(copies: Copies) -> Proposal {
        Proposal::Copies(Box::new(copies))
    }
}

impl GroupSequencer {
    pub(super) fn take_copies(
        &mut self,
        plan: &mut Plan,
        mut copies: Copies,
        slot: &Slot<'_>,
    ) -> Taken {
        if !self.progress_stands(&copies) {
            (copies.reply)(DeliveryOutcome::Void);
            return Taken::Yes;
        }
        let commands = self.commands_for(&copies);
        let DueMessages { topic, messages, .. } = &mut copies.due;
        let more_bytes = self.address(topic, messages, &mut Ahead::default())
            + commands.iter().map(encoded_bytes).sum::<usize>();
        let place = match self.fit(plan, (topic, &[], messages), more_bytes, slot) {
            Fit::Yes(place) => place,
            Fit::NextEntry => return Taken::NextEntry(copies.into()),
            Fit::No(outcome) => {
                (copies.reply)(match outcome {
                    SendOutcome::Refused(refusal) => DeliveryOutcome::Refused(refusal),
                    _ => DeliveryOutcome::Void,
                });
                return Taken::Yes;
            }
        };
        for command in commands {
            self.overlay.command(&command, &self.shared.state.read());
            plan.command(command);
        }
        let Copies { due, reply, .. } = copies;
        self.copies_in_flight.push((slot.index, Arc::clone(&due.topic), due.queue_id));
        if !due.messages.is_empty() {
            self.place_fitting(plan, place, due.into());
        }
        plan.pending.commands.push(Box::new(move |outcome| {
            reply(match outcome {
                CommandOutcome::Applied { .. } => DeliveryOutcome::Delivered { discarded: 0 },
                CommandOutcome::Refused(refusal) => DeliveryOutcome::Refused(refusal),
            });
        }));
        Taken::Yes
    }

    fn progress_stands(&mut self, Copies { origin, span, due, .. }: &Copies) -> bool {
        // Read before the state, which then contains every entry that is forgotten here.
        let applied = self.applied();
        self.copies_in_flight.retain(|(index, ..)| *index > applied);
        let mut in_flight = self.copies_in_flight.iter();
        let moves = in_flight.any(|(_, topic, id)| *id == due.queue_id && *topic == due.topic);
        let progress = progress_name(origin);
        let stands = self.shared.state.read().offsets().get(&progress, &due.topic, due.queue_id);
        !moves && stands.unwrap_or(0) == span.start
    }

    /// Moves the progress on. A queue without messages also begins so that the copies keep their offsets.
    fn commands_for(&mut self, Copies { origin, span, due, .. }: &Copies) -> Vec<Command> {
        let queue_id = due.queue_id;
        let mut commands = vec![Command::advance_mirror(origin, &due.topic, queue_id, span.end)];
        let begin =
            Command::begin_queue(&due.topic, queue_id, span.end - due.messages.len() as i64);
        let id = self.known_topic(&due.topic);
        let state = self.shared.state.read();
        if begin.queue_begin().is_some_and(|begin| self.overlay.can_begin(id, begin, &state)) {
            commands.push(begin);
        }
        let level = self.overlay.level(&state);
        commands.into_iter().map(|command| command.for_level(level)).collect()
    }
}
