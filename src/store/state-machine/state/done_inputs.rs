//! Tracks which input messages of exactly-once pipelines have their outputs stored: one bit per queue offset.
//!
//! The consumer offset cannot track this: it moves past messages that are unacked or were sent back for retry, and it
//! is held back by the slowest message.
//!
//! Invariant: a bit is dropped only after retention deletes its input, or by an operator's reset or deletion. A retried
//! input may outlive its bit, so each pipeline records the offset below which the status is unknown.

use std::sync::Arc;

use prost::Message as _;
use raft_log::Position;

use super::cow_map::CowMap;
use super::snapshot::{Key, SnapshotError, decode_error};
use super::{CommittedOffset, State};

/// Number of consecutive inputs per bitmap chunk. Each chunk is one state item.
const CHUNK_INPUTS: i64 = 8_192;
const CHUNK_BYTES: usize = CHUNK_INPUTS as usize / 8;
/// Approximate memory overhead per chunk and per pipeline.
const CHUNK_OVERHEAD_BYTES: u64 = 128;
const PIPELINE_BYTES: u64 = 1_024;

const _: () = assert!(CHUNK_BYTES * 8 == CHUNK_INPUTS as usize, "a chunk has a bit for each input");

/// A consume-transform-produce path: from one input queue, through one consumer group, to one output topic.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct Pipeline {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic of the inputs.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The input queue.
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    #[prost(string, tag = "4")]
    pub output_topic: String,
    /// Distinguishes multiple outputs of one input to the same topic.
    #[prost(uint32, tag = "5")]
    pub output_number: u32,
}

/// Inputs of one pipeline.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PipelineInputs {
    #[prost(message, required, tag = "1")]
    pub pipeline: Pipeline,
    /// The offsets of the input messages.
    #[prost(int64, repeated, tag = "2")]
    pub offsets: Vec<i64>,
}

/// See [`super::Kind::MarkInputs`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct MarkInputs {
    /// The inputs to mark as done. Empty in an entry that only confirms earlier marks.
    #[prost(message, repeated, tag = "1")]
    pub inputs: Vec<PipelineInputs>,
}

/// The processing status of a pipeline's input message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputState {
    /// The input has no stored output yet.
    Open,
    /// The input's output is stored.
    Done,
    /// Unknown, because retention has dropped the input's status.
    Forgotten,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Chunk {
    /// The bitmap. Empty when all bits are set, which is the common case.
    #[prost(bytes = "vec", tag = "1")]
    bits: Vec<u8>,
    /// Position of the last entry that set a bit. All inputs up to the highest done one precede this position.
    #[prost(uint64, tag = "2")]
    marked_at: u64,
}

impl Chunk {
    fn has(&self, bit: usize) -> bool {
        self.bits.get(bit / 8).is_none_or(|byte| byte & 1 << (bit % 8) != 0)
    }

    fn bytes(&self) -> u64 {
        CHUNK_OVERHEAD_BYTES + self.bits.len() as u64
    }
}

#[derive(Debug, Clone, Default)]
struct InputBitmap {
    forgotten_below: i64,
    /// Bitmap chunks, keyed by first offset divided by [`CHUNK_INPUTS`].
    chunks: CowMap<i64, Chunk>,
}

/// The bitmaps of processed inputs, by pipeline.
#[derive(Debug, Clone, Default)]
pub struct DoneInputs {
    by_pipeline: CowMap<Arc<Pipeline>, InputBitmap>,
    bytes: u64,
}

/// Returns the chunk of an offset, and its bit there.
fn place(offset: i64) -> (i64, usize) {
    (offset.div_euclid(CHUNK_INPUTS), offset.rem_euclid(CHUNK_INPUTS) as usize)
}

impl DoneInputs {
    /// Returns the status of the input at an offset.
    pub fn get(&self, pipeline: &Pipeline, offset: i64) -> InputState {
        let Some(marks) = self.by_pipeline.get(pipeline) else { return InputState::Open };
        let (number, bit) = place(offset);
        match marks.chunks.get(&number) {
            Some(chunk) if chunk.has(bit) => InputState::Done,
            _ if offset < marks.forgotten_below => InputState::Forgotten,
            _ => InputState::Open,
        }
    }

    /// Returns whether marking this input would allocate a new chunk.
    pub fn would_grow(&self, pipeline: &Pipeline, offset: i64) -> bool {
        let marks = self.by_pipeline.get(pipeline);
        marks.is_none_or(|marks| !marks.chunks.contains_key(&place(offset).0))
    }

    /// Returns about how much memory all bits take.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns all pipelines.
    pub fn pipelines(&self) -> impl Iterator<Item = &Pipeline> {
        self.by_pipeline.keys().map(|pipeline| &**pipeline)
    }

    fn marks_mut(&mut self, pipeline: &Arc<Pipeline>) -> &mut InputBitmap {
        self.by_pipeline.get_or_insert_with(Arc::clone(pipeline), || {
            self.bytes += PIPELINE_BYTES;
            InputBitmap::default()
        })
    }

    fn take_chunk(&mut self, pipeline: &Arc<Pipeline>, number: i64) -> Option<Chunk> {
        let chunk = self.marks_mut(pipeline).chunks.remove(&number)?;
        self.bytes -= chunk.bytes();
        Some(chunk)
    }

    fn put_chunk(&mut self, pipeline: &Arc<Pipeline>, number: i64, chunk: Chunk) {
        self.bytes += chunk.bytes();
        self.marks_mut(pipeline).chunks.insert(number, chunk);
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.by_pipeline.iter().flat_map(|(pipeline, marks)| {
            let pieces = std::iter::once(None).chain(marks.chunks.keys().copied().map(Some));
            pieces.map(|number| Key::DoneInputs(Arc::clone(pipeline), number))
        })
    }

    /// Encodes one state item: the chunk with this number, or for `None` the pipeline's `forgotten_below`.
    pub(super) fn encode(&self, pipeline: &Pipeline, number: Option<i64>) -> Option<Vec<u8>> {
        let marks = self.by_pipeline.get(pipeline)?;
        match number {
            Some(number) => Some(marks.chunks.get(&number)?.encode_to_vec()),
            None => Some(marks.forgotten_below.encode_to_vec()),
        }
    }

    pub(super) fn read(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let mut parts = name.split('\0');
        let mut next = || parts.next().unwrap_or_default();
        let pipeline = Arc::new(Pipeline {
            group: next().to_owned(),
            topic: next().to_owned(),
            queue_id: next().parse().map_err(decode_error)?,
            output_topic: next().to_owned(),
            output_number: next().parse().map_err(decode_error)?,
        });
        match next() {
            "" => {
                self.marks_mut(&pipeline).forgotten_below =
                    i64::decode(value).map_err(decode_error)?
            }
            number => {
                let chunk = Chunk::decode(value).map_err(decode_error)?;
                if ![0, CHUNK_BYTES].contains(&chunk.bits.len()) {
                    return Err(decode_error("an input bitmap has the wrong length"));
                }
                self.put_chunk(&pipeline, number.parse().map_err(decode_error)?, chunk);
            }
        }
        Ok(())
    }
}

impl Pipeline {
    pub(super) fn item_name(&self) -> String {
        let Pipeline { group, topic, queue_id, output_topic, output_number } = self;
        format!("{group}\0{topic}\0{queue_id}\0{output_topic}\0{output_number}")
    }
}

impl State {
    /// See [`DoneInputs`].
    pub fn done_inputs(&self) -> &DoneInputs {
        &self.done_inputs
    }

    pub(super) fn mark_inputs(&mut self, at: Position, mark: &MarkInputs) {
        for PipelineInputs { pipeline, offsets } in &mark.inputs {
            let topics = [&pipeline.topic, &pipeline.output_topic];
            if topics.iter().any(|topic| self.topics.get(topic).is_none()) {
                continue;
            }
            let known = self.done_inputs.by_pipeline.get_key_value(pipeline);
            let pipeline =
                known.map_or_else(|| Arc::new(pipeline.clone()), |(it, _)| Arc::clone(it));
            self.changed.insert(Key::DoneInputs(Arc::clone(&pipeline), None));
            for neighbours in offsets.chunk_by(|a, b| place(*a).0 == place(*b).0) {
                let number = place(neighbours[0]).0;
                let chunk = self.done_inputs.take_chunk(&pipeline, number);
                let mut bits = chunk.map_or_else(|| vec![0; CHUNK_BYTES], |chunk| chunk.bits);
                for (_, bit) in neighbours.iter().copied().map(place) {
                    if let Some(byte) = bits.get_mut(bit / 8) {
                        *byte |= 1 << (bit % 8);
                    }
                }
                if bits.iter().rev().all(|byte| *byte == u8::MAX) {
                    bits = Vec::new();
                }
                self.done_inputs.put_chunk(&pipeline, number, Chunk { bits, marked_at: at.0 });
                self.changed.insert(Key::DoneInputs(Arc::clone(&pipeline), Some(number)));
            }
        }
    }

    /// Drops the chunks last updated in the part of the log that retention deletes.
    pub(super) fn retain_done_inputs(&mut self, position: Position) {
        inject_bug!(ForgetsInputsEarly => let position = Position(u64::MAX));
        let DoneInputs { by_pipeline, bytes } = &mut self.done_inputs;
        for (pipeline, marks) in by_pipeline.iter_mut() {
            let old = marks.chunks.iter().take_while(|(_, chunk)| chunk.marked_at < position.0);
            for number in Vec::from_iter(old.map(|(number, _)| *number)) {
                let chunk = marks.chunks.remove(&number).expect("it was just listed");
                let highest = (0..CHUNK_INPUTS).rfind(|bit| chunk.has(*bit as usize));
                let behind = highest.map_or(0, |bit| number * CHUNK_INPUTS + bit + 1);
                inject_bug!(ForgetsInputsEarly => let behind = 0);
                marks.forgotten_below = marks.forgotten_below.max(behind);
                *bytes -= chunk.bytes();
                let key = |number| Key::DoneInputs(Arc::clone(pipeline), number);
                self.changed.extend([None, Some(number)].map(key));
            }
        }
    }

    /// Clears the done marks from a reset offset on. Otherwise the outputs of reprocessed inputs would be silently
    /// dropped as duplicates.
    pub(super) fn reopen_inputs(&mut self, reset: &CommittedOffset) {
        let CommittedOffset { group, topic, queue_id, offset } = reset.clone();
        let first = Pipeline { group, topic, queue_id, ..Pipeline::default() };
        let is_reset = |it: &&Arc<Pipeline>| {
            (&it.group, &it.topic, it.queue_id) == (&first.group, &first.topic, first.queue_id)
        };
        let following =
            self.done_inputs.by_pipeline.range::<Pipeline, _>(&first..).map(|(it, _)| it);
        for pipeline in Vec::from_iter(following.take_while(is_reset).cloned()) {
            self.reopen_pipeline(&pipeline, offset.max(0));
        }
    }

    fn reopen_pipeline(&mut self, pipeline: &Arc<Pipeline>, from: i64) {
        let (first, kept_bits) = place(from);
        let marks = self.done_inputs.marks_mut(pipeline);
        marks.forgotten_below = marks.forgotten_below.min(from);
        self.changed.insert(Key::DoneInputs(Arc::clone(pipeline), None));
        for number in Vec::from_iter(marks.chunks.range(first..).map(|(number, _)| *number)) {
            self.changed.insert(Key::DoneInputs(Arc::clone(pipeline), Some(number)));
            let chunk = self.done_inputs.take_chunk(pipeline, number);
            let Some(chunk) = chunk.filter(|_| number == first && kept_bits > 0) else { continue };
            let mut bits = vec![0; CHUNK_BYTES];
            for bit in (0..kept_bits).filter(|bit| chunk.has(*bit)) {
                bits[bit / 8] |= 1 << (bit % 8);
            }
            self.done_inputs.put_chunk(pipeline, number, Chunk { bits, ..chunk });
        }
    }

    /// Removes the pipelines of a group or topic that is deleted.
    pub(super) fn forget_pipelines(&mut self, is_gone: impl Fn(&Pipeline) -> bool) {
        let gone = self.done_inputs.by_pipeline.keys().filter(|it| is_gone(it));
        for pipeline in Vec::from_iter(gone.cloned()) {
            self.reopen_pipeline(&pipeline, 0);
            self.done_inputs.by_pipeline.remove(&pipeline);
            self.done_inputs.bytes -= PIPELINE_BYTES;
        }
    }
}
