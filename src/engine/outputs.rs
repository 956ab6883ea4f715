//! The leader stores the output of an input once, however often the input is delivered.
//!
//! The first attempt wins, so a consumer that was replaced and still runs needs no fencing.
//!
//! Invariant: one entry holds outputs and marks their inputs. An output that is left out is answered when a later or
//! the same entry is applied, and only if its input is done then. So no former leader, reset or void entry lets an
//! output pass for stored.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use prost::Message as _;
use raft_log::{LogIndex, Position};
use raftmq_replication::machine::{Refusal, Slot};

use super::proposal::messages::{SendOutcome, SendReply, Stored};
use super::proposal::outputs::{Input, OutputsProposal};
use super::proposal::{CommandOutcome, Proposal};
use super::sequencer::{GroupSequencer, Plan, Taken};
use super::shared::Shared;
use crate::state::{Command, InputState, Kind, MarkInputs, Pipeline, PipelineInputs};

/// An upper bound for what a mark adds to an entry beside its pipeline, the command's own bytes included.
const MARK_BYTES: usize = 40;

/// The inputs that entries of this term mark, until those are applied.
#[derive(Default)]
pub(super) struct InputsInFlight(VecDeque<(LogIndex, BTreeMap<Pipeline, BTreeSet<i64>>)>);

impl InputsInFlight {
    fn has(&self, input: &Input) -> bool {
        let mut entries = self.0.iter().filter_map(|(_, marks)| marks.get(&input.pipeline));
        entries.any(|offsets| offsets.contains(&input.offset))
    }

    /// The marks of the entry under construction, which from now on has the command.
    fn of_entry(&mut self, index: LogIndex) -> &mut BTreeMap<Pipeline, BTreeSet<i64>> {
        let last = self.0.pop_back_if(|(last, _)| *last == index);
        &mut self.0.push_back_mut(last.unwrap_or((index, BTreeMap::new()))).1
    }

    /// The command of the entry under construction.
    pub(super) fn command(&mut self, index: LogIndex) -> Command {
        let inputs = self.of_entry(index).iter().map(|(pipeline, offsets)| PipelineInputs {
            pipeline: pipeline.clone(),
            offsets: offsets.iter().copied().collect(),
        });
        Kind::MarkInputs(MarkInputs { inputs: inputs.collect() }).into()
    }
}

impl GroupSequencer {
    pub(super) fn take_outputs(
        &mut self,
        plan: &mut Plan,
        outputs: OutputsProposal,
        slot: &Slot<'_>,
    ) -> Taken {
        let OutputsProposal { mut inputs, mut messages } = outputs;
        let Some(are_copies) = self.find_copies(&inputs) else {
            (messages.reply)(SendOutcome::NOT_PROPOSED);
            return Taken::Yes;
        };
        if are_copies.contains(&true) {
            let mut each = are_copies.iter();
            messages.messages.retain(|_| each.next() == Some(&false));
            let mut each = are_copies.iter();
            let done = inputs.extract_if(.., |_| each.next() == Some(&true)).flatten().collect();
            messages.reply = self.reply_with_copies(done, are_copies, messages.reply);
        }
        if messages.messages.is_empty() {
            if plan.exceeds(MARK_BYTES, slot.payload_bytes_target, false) {
                return Taken::NextEntry(Proposal::Outputs(Box::new(OutputsProposal {
                    inputs,
                    messages,
                })));
            }
            let nothing = Stored {
                queue_id: messages.queue_id.max(0),
                first_queue_offset: -1,
                first_position: Position(0),
                more_positions: Vec::new(),
                store_timestamp_ms: self.store_timestamp_ms(slot),
                is_copy: false,
            };
            plan.mark_inputs(MARK_BYTES);
            plan.pending.commands.push(Box::new(move |outcome| {
                (messages.reply)(match outcome {
                    CommandOutcome::Applied { .. } => SendOutcome::Stored(nothing),
                    CommandOutcome::Refused(refusal) => SendOutcome::Refused(refusal),
                });
            }));
            return Taken::Yes;
        }
        let bytes: usize =
            inputs.iter().flatten().map(|it| it.pipeline.encoded_len() + MARK_BYTES).sum();
        let rest = Slot {
            payload_bytes_target: slot.payload_bytes_target.saturating_sub(bytes),
            payload_bytes_limit: slot.payload_bytes_limit.saturating_sub(bytes),
            ..*slot
        };
        let before = plan.send_count();
        if let Some(messages) = self.take_messages(plan, messages, &rest) {
            return Taken::NextEntry(Proposal::Outputs(Box::new(OutputsProposal {
                inputs,
                messages,
            })));
        }
        if plan.send_count() > before {
            plan.mark_inputs(bytes);
            let marks = self.inputs_in_flight.of_entry(slot.index);
            for Input { pipeline, offset, .. } in inputs.into_iter().flatten() {
                marks.entry(pipeline).or_default().insert(offset);
            }
        }
        Taken::Yes
    }

    /// For each message, whether its input is done or will be. None if the state can no longer tell of one.
    fn find_copies(&mut self, inputs: &[Option<Input>]) -> Option<Vec<bool>> {
        // Read before the state, which then contains every entry that is forgotten here.
        let applied = self.applied();
        while self.inputs_in_flight.0.pop_front_if(|(index, _)| *index <= applied).is_some() {}
        let state = self.shared.state.read();
        let is_copy = |input: &Input| {
            state
                .topics()
                .get(&input.pipeline.topic)
                .filter(|it| it.created_position <= input.position)?;
            match state.done_inputs().get(&input.pipeline, input.offset) {
                InputState::Open => {
                    mistake!(MissesOutputsInFlight => return Some(false));
                    Some(self.inputs_in_flight.has(input))
                }
                InputState::Done => Some(true),
                InputState::Forgotten => None,
            }
        };
        inputs.iter().map(|input| input.as_ref().map_or(Some(false), is_copy)).collect()
    }

    /// Has a send answered for all of its messages, although those of the inputs in `done` are left out.
    fn reply_with_copies(
        &self,
        done: Vec<Input>,
        are_copies: Vec<bool>,
        reply: SendReply,
    ) -> SendReply {
        let shared: Arc<Shared> = Arc::clone(&self.shared);
        Box::new(move |outcome| {
            let SendOutcome::Stored(stored) = outcome else { return reply(outcome) };
            let is_done = |it: &Input| {
                shared.state.read().done_inputs().get(&it.pipeline, it.offset) == InputState::Done
            };
            if !done.iter().all(is_done) {
                // Ordinary messages of a batch are stored by now, and a repetition is the producer's choice.
                return reply(match are_copies.contains(&false) {
                    true => SendOutcome::Refused(Refusal::Unknown),
                    false => SendOutcome::NOT_PROPOSED,
                });
            }
            shared.output_copies.fetch_add(done.len() as u64, Ordering::Relaxed);
            let mut new = Vec::from_iter(stored.positions()).into_iter();
            let position = |is_copy: &bool| if *is_copy { None } else { new.next() };
            let mut all = are_copies.iter().map(position).map(Option::unwrap_or_default);
            let first_position = all.next().unwrap_or_default();
            let more_positions = all.collect();
            reply(SendOutcome::Stored(Stored {
                first_queue_offset: -1,
                first_position,
                more_positions,
                ..stored
            }));
        })
    }
}
