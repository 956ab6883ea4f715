//! Exactly-once pipelines: the leader stores the output for an input message once, however often that input is
//! delivered.
//!
//! The first attempt wins, so a consumer that was replaced and still runs needs no fencing.
//!
//! Invariant: a single entry stores outputs and marks their inputs as done. A skipped duplicate output is acknowledged
//! only once the same or a later entry is applied, and only if its input is then done. So no deposed leader, offset
//! reset or void entry can cause an unstored output to be reported as stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use prost::Message as _;
use raft_log::LogIndex;
use raftmq_replication::machine::Refusal;

use crate::sequencer::GroupSequencer;
use crate::sequencer::plan::Plan;
use crate::state::{Command, InputState, Kind, MarkInputs, Pipeline, PipelineInputs};
use crate::write::{Guard, Input, Stored, Write, WriteError, Written};

/// Upper bound on the bytes that marking one input adds to an entry, excluding its pipeline and including the command
/// overhead.
const MARK_BYTES: usize = 40;

/// The pipeline inputs that one entry marks as done.
#[derive(Default)]
pub(in crate::sequencer) struct InputMarks(BTreeMap<Pipeline, BTreeSet<i64>>);

impl InputMarks {
    pub(in crate::sequencer) fn into_command(self) -> Command {
        let inputs = self.0.into_iter().map(|(pipeline, offsets)| PipelineInputs {
            pipeline,
            offsets: offsets.into_iter().collect(),
        });
        Kind::MarkInputs(MarkInputs { inputs: inputs.collect() }).into()
    }
}

/// Returns an upper bound on the bytes that marking these inputs adds to an entry. The command is written even without
/// inputs, so that the entry is not empty.
pub(in crate::sequencer) fn mark_bytes(inputs: &[Option<Input>]) -> usize {
    MARK_BYTES.max(inputs.iter().flatten().map(|it| it.pipeline.encoded_len() + MARK_BYTES).sum())
}

impl GroupSequencer {
    pub(in crate::sequencer) fn mark_inputs(
        &mut self,
        plan: &mut Plan,
        inputs: Vec<Option<Input>>,
        entry: LogIndex,
    ) {
        let InputMarks(marks) = plan.marks(mark_bytes(&inputs));
        for input in inputs.into_iter().flatten() {
            let key = self.overlay.in_flight.key_of(&input);
            self.overlay.in_flight.add(key, entry);
            marks.entry(input.pipeline).or_default().insert(input.offset);
        }
    }

    /// Returns whether an input is done, including by in-flight entries. Fails if the state no longer tracks the input.
    fn is_done(&mut self, input: &Input) -> Result<bool, WriteError> {
        let (key, state) = (self.overlay.in_flight.key_of(input), self.shared.state.read());
        let topic = state.topics().get(&input.pipeline.topic);
        topic.filter(|it| it.created_position <= input.position).ok_or(WriteError::Stale)?;
        match state.done_inputs().get(&input.pipeline, input.offset) {
            InputState::Open => {
                inject_bug!(MissesOutputsInFlight => return Ok(false));
                Ok(self.overlay.in_flight.has(key))
            }
            InputState::Done => Ok(true),
            InputState::Forgotten => Err(WriteError::Stale),
        }
    }

    /// Drops the output messages whose inputs are already done. The response still covers all messages.
    pub(in crate::sequencer) fn drop_done_outputs(
        &mut self,
        write: &mut Write,
        now_ms: i64,
    ) -> Result<(), WriteError> {
        let (Guard::Outputs(inputs), [records]) = (&mut write.guard, &mut write.records[..]) else {
            return Ok(());
        };
        assert_eq!(inputs.len(), records.messages.len(), "inputs and messages come in pairs");
        let are_done = inputs.iter().map(|it| it.as_ref().map_or(Ok(false), |it| self.is_done(it)));
        let are_done: Vec<bool> = are_done.collect::<Result<_, _>>()?;
        if !are_done.contains(&true) {
            return Ok(());
        }
        let mut each = are_done.iter();
        records.messages.retain(|_| each.next() == Some(&false));
        let mut each = are_done.iter();
        let done = Vec::from_iter(inputs.extract_if(.., |_| each.next() == Some(&true)).flatten());
        let (shared, queue_id) = (Arc::clone(&self.shared), records.queue_id.max(0));
        write.records.retain(|records| !records.messages.is_empty());
        write.and_then(move |written| {
            let is_done = |it: &Input| {
                shared.state.read().done_inputs().get(&it.pipeline, it.offset) == InputState::Done
            };
            let stored = if let Written::Stored(stored) = &written { Some(stored) } else { None };
            if !done.iter().all(is_done) {
                // The batch's ordinary messages are already stored, so the producer must decide whether to retry.
                return Err(stored.map_or(WriteError::Stale, |_| Refusal::Unknown.into()));
            }
            shared.output_copies.fetch_add(done.len() as u64, Ordering::Relaxed);
            let mut new = stored.into_iter().flat_map(Stored::positions);
            let position = |is_done: &bool| if *is_done { None } else { new.next() };
            let mut all = are_done.iter().map(position).map(Option::unwrap_or_default);
            Ok(Written::Stored(Stored {
                queue_id: stored.map_or(queue_id, |it| it.queue_id),
                first_queue_offset: -1,
                first_position: all.next().unwrap_or_default(),
                more_positions: all.collect(),
                store_timestamp_ms: stored.map_or(now_ms, |it| it.store_timestamp_ms),
                is_copy: false,
            }))
        });
        Ok(())
    }
}
