//! The leader turns proposals into the payload of one entry.
//!
//! Invariant: the offsets that the sequencer assigns continue the applied state and the leader's entries in
//! flight, without a gap. Store timestamps never go backwards, even if the clock does. The layout is computed
//! before a byte is written, so each record carries its final position, and each body is copied once.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::BytesMut;
use prost::Message as _;
use raft_log::{LogIndex, Position, Term};
use raftmq_base::hash::FastMap;
use raftmq_encryption::ENVELOPE_BYTES;
use raftmq_protocol::record;
use raftmq_protocol::retention::is_deletion;
use raftmq_protocol::topic::TopicConfig;
use raftmq_replication::machine::{Refusal, Sequencer, Slot, Urgency};

use super::dedup::KeysInFlight;
use super::encryption::Encryptor;
use super::gateways::Routing;
use super::in_flight::{CopiesInFlight, PoppedInFlight};
use super::light_overlay::{Ahead, NUMBER_BYTES_MAX, renumber};
use super::outputs::InputsInFlight;
use super::overlay::Overlay;
use super::postpone::postpone;
use super::proposal::carry::CarriedPart;
use super::proposal::messages::{MessagesProposal, NewMessage, SendOutcome, Stored, records_bytes};
use super::proposal::{CommandOutcome, GroupPending, NotedProposal, Proposal};
use super::shared::Shared;
use crate::state::{Command, CommandBatch, Kind, payload};

/// An upper bound for the encoded store timestamp of a batch and the mark of a first entry, and for the length prefix
/// of one command.
const BATCH_OVERHEAD_BYTES: usize = 16;

/// The number of deleted topics that one entry forgets at most. The others wait for the next entry.
const FORGOTTEN_TOPICS_MAX: usize = 1000;

/// Gives proposals their places in the log; see the module.
pub struct GroupSequencer {
    pub(super) shared: Arc<Shared>,
    pub(super) overlay: Overlay,
    pub(super) keys_in_flight: KeysInFlight,
    pub(super) popped: PoppedInFlight,
    pub(super) copies_in_flight: CopiesInFlight,
    pub(super) inputs_in_flight: InputsInFlight,
    pub(super) routing: Routing,
    /// The last entry that was applied when this term began, or the last one that carries messages.
    pub(super) carried_by: LogIndex,
    last_store_timestamp_ms: i64,
    /// The next entry is the first one with a payload in the group's log.
    founds_group: bool,
    encryptor: Encryptor,
    /// Ordinal of each queue in the entry under construction, in order of appearance.
    ordinals: FastMap<u64, u32>,
    /// The highest ordinal in that entry.
    last_ordinal: u32,
}

/// The entry under construction.
pub(super) struct Plan {
    pub(super) commands: Vec<Command>,
    command_bytes: usize,
    sends: Vec<PlannedSend>,
    records_bytes: usize,
    record_count: usize,
    /// The entry gets the command that marks inputs.
    marks_inputs: bool,
    /// Carried records, which have an entry to themselves.
    carried: Option<Vec<u8>>,
    pub(super) pending: GroupPending,
}

struct PlannedSend {
    proposal: MessagesProposal,
    queue_id: i32,
    first_offset: i64,
    /// The numbers of the messages that enter light queues.
    entering: Vec<u32>,
    /// The ordinal of the queue. Sends are laid out queue by queue, so that one pull reads one stretch of the
    /// log.
    ordinal: u32,
}

/// The result of taking the first proposal of the queue.
// Each proposal returns one, which is taken apart at once. A box would cost an allocation for each.
#[allow(clippy::large_enum_variant)]
pub(super) enum Taken {
    /// The proposal is in the plan, or was refused.
    Yes,
    /// The proposal belongs to the next entry.
    NextEntry(Proposal),
}

/// Whether content fits the entry under construction.
pub(super) enum Fit<T> {
    /// It fits.
    Yes(T),
    /// It belongs to the next entry.
    NextEntry,
    /// It fits no entry. The sender gets this answer.
    No(SendOutcome),
}

/// A topic for which messages were found to fit.
pub(super) struct FittingPlace {
    topic: u32,
    /// Commands that create the topic and others first.
    creates: Vec<Command>,
    records_bytes: usize,
}

impl<T> Fit<T> {
    pub(super) fn map<U>(self, map: impl FnOnce(T) -> U) -> Fit<U> {
        match self {
            Fit::Yes(value) => Fit::Yes(map(value)),
            Fit::NextEntry => Fit::NextEntry,
            Fit::No(outcome) => Fit::No(outcome),
        }
    }
}

impl GroupSequencer {
    pub(super) fn new(shared: Arc<Shared>) -> GroupSequencer {
        GroupSequencer {
            shared,
            overlay: Overlay::default(),
            keys_in_flight: KeysInFlight::default(),
            popped: PoppedInFlight::default(),
            copies_in_flight: CopiesInFlight::new(),
            inputs_in_flight: InputsInFlight::default(),
            routing: Routing::default(),
            carried_by: LogIndex(0),
            last_store_timestamp_ms: 0,
            founds_group: false,
            encryptor: Encryptor::default(),
            ordinals: FastMap::default(),
            last_ordinal: 0,
        }
    }

    pub(super) fn take(&mut self, plan: &mut Plan, proposal: Proposal, slot: &Slot<'_>) -> Taken {
        match proposal {
            Proposal::Messages(messages) => match self.take_messages(plan, messages, slot) {
                Some(messages) => Taken::NextEntry(Proposal::Messages(messages)),
                None => Taken::Yes,
            },
            Proposal::Outputs(outputs) => self.take_outputs(plan, *outputs, slot),
            Proposal::Carry(carry) => self.take_carry(plan, carry, slot),
            Proposal::Gateway(step) => self.take_step(plan, step, slot),
            Proposal::Delivery(delivery) => self.take_delivery(plan, delivery, slot),
            Proposal::Transaction(transaction) => self.take_transaction(plan, transaction, slot),
            Proposal::Copies(copies) => self.take_copies(plan, *copies, slot),
            Proposal::Keyed(keyed) => self.take_keyed(plan, keyed, slot),
            Proposal::Noted(noted) => self.take_noted(plan, *noted, slot),
            Proposal::Command { command, reply } => {
                let mut command = self.in_known_form(command);
                self.stamp(&mut command);
                let bytes = encoded_bytes(&command);
                // Commands come before the records of their entry. If this entry holds messages that were sent
                // before the topic's deletion, the deletion has to wait for the next entry. So has a queue's begin.
                let follows_sends = matches!(command.kind, Some(Kind::DeleteTopic(_)))
                    || command.queue_begin().is_some();
                if plan.exceeds(bytes, slot.payload_bytes_limit, true) {
                    Proposal::Command { command, reply }.refused(Refusal::TooLarge);
                    return Taken::Yes;
                }
                if plan.exceeds(bytes, slot.payload_bytes_target, false)
                    || (follows_sends && !plan.sends.is_empty())
                {
                    return Taken::NextEntry(Proposal::Command { command, reply });
                }
                if let Some(Kind::DeleteTopic(delete)) = &command.kind {
                    self.note_deleted(&delete.topic, slot.index);
                    let topic = self.known_topic(&delete.topic);
                    self.overlay.note_deleted(topic, slot.index);
                }
                let forget = self.forget_with(&command);
                self.overlay.command(&command, &self.shared.state.read());
                self.popped.note(&command, slot.index, self.applied());
                plan.command(command);
                plan.pending.commands.push(reply);
                for forget in forget {
                    if plan.exceeds(encoded_bytes(&forget), slot.payload_bytes_limit, false) {
                        continue;
                    }
                    self.overlay.command(&forget, &self.shared.state.read());
                    plan.command(forget);
                }
                Taken::Yes
            }
        }
    }

    /// Plans a change together with its record.
    fn take_noted(&mut self, plan: &mut Plan, noted: NotedProposal, slot: &Slot<'_>) -> Taken {
        let NotedProposal { command, note, reply } = noted;
        let record = Command::from(Kind::NoteChange(note.clone()));
        let bytes = encoded_bytes(&command) + encoded_bytes(&record);
        if plan.exceeds(bytes, slot.payload_bytes_limit, true) {
            reply(CommandOutcome::Refused(Refusal::TooLarge));
            return Taken::Yes;
        }
        let back = |command, reply| {
            Taken::NextEntry(Proposal::Noted(Box::new(NotedProposal { command, note, reply })))
        };
        if plan.exceeds(bytes, slot.payload_bytes_target, false) {
            return back(command, reply);
        }
        match self.take(plan, Proposal::Command { command, reply }, slot) {
            Taken::NextEntry(Proposal::Command { command, reply }) => back(command, reply),
            taken => {
                plan.command(record);
                taken
            }
        }
    }

    /// The commands that forget deleted topics and light queues whose last messages `command` gives up, or the lite
    /// topics below a topic that it deletes.
    fn forget_with(&self, command: &Command) -> impl Iterator<Item = Command> + use<> {
        let (mut retained, mut lite_topics) = (None, None);
        match &command.kind {
            Some(Kind::Retain(retain)) => retained = Some(Position(retain.position)),
            Some(Kind::DeleteTopic(delete)) => lite_topics = self.forget_lite_topics(&delete.topic),
            _ => {}
        }
        let topics = retained.and_then(|position| {
            let topics =
                self.shared.state.read().topics().ended_below(position, FORGOTTEN_TOPICS_MAX);
            (!topics.is_empty()).then(|| Command::forget_topics(topics))
        });
        let light_queues = retained.and_then(|position| self.forget_light_queues(position));
        topics.into_iter().chain(light_queues).chain(lite_topics)
    }

    /// The form of a command that every member can read, behind the entries in flight.
    pub(super) fn in_known_form(&self, command: Command) -> Command {
        command.for_level(self.overlay.level(&self.shared.state.read()))
    }

    /// Stamps a lock request with the lease time of its entry: the lease counts from the entry, not from the
    /// request.
    fn stamp(&self, command: &mut Command) {
        if let Some(Kind::LockQueues(lock)) = &mut command.kind {
            lock.lease_time_ms = self.shared.lease_clock.now_ms().unwrap_or(0);
        }
    }

    /// Plans messages or refuses them. Gives them back if they belong to the next entry.
    pub(super) fn take_messages(
        &mut self,
        plan: &mut Plan,
        mut messages: MessagesProposal,
        slot: &Slot<'_>,
    ) -> Option<MessagesProposal> {
        let MessagesProposal { topic, queue_id, messages: new, .. } = &mut messages;
        postpone(topic, queue_id, new, self.store_timestamp_ms(slot));
        let light_bytes = self.address(topic, new, &mut Ahead::default());
        let MessagesProposal { topic, create_topics, messages: new, .. } = &messages;
        match self.fit(plan, (topic, create_topics, new), light_bytes, slot) {
            Fit::Yes(place) if self.overlay.has_moved(place.topic, messages.queue_id) => {
                (messages.reply)(SendOutcome::NOT_PROPOSED);
            }
            Fit::Yes(place) => _ = self.place_fitting(plan, place, messages),
            Fit::NextEntry => return Some(messages),
            Fit::No(outcome) => (messages.reply)(outcome),
        }
        None
    }

    /// Whether messages fit the entry, together with `more_bytes` bytes. Their topic may have to be created.
    pub(super) fn fit(
        &mut self,
        plan: &Plan,
        (name, create_topics, messages): (&str, &[Arc<TopicConfig>], &[NewMessage]),
        more_bytes: usize,
        slot: &Slot<'_>,
    ) -> Fit<FittingPlace> {
        let Some(records_bytes) = records_bytes(name, messages) else {
            return Fit::No(SendOutcome::Refused(Refusal::TooLarge));
        };
        let topic = self.known_topic(name);
        let own = |config: &Arc<TopicConfig>| *config.topic_name == *name;
        if !self.overlay.exists(topic) && !create_topics.iter().any(own) {
            return Fit::No(SendOutcome::TopicNotFound);
        }
        let mut creates = Vec::new();
        for config in create_topics {
            let created = self.known_topic(&config.topic_name);
            if !self.overlay.exists(created) {
                creates.push(Command::create_topic_if_absent(config));
            }
        }
        let create_bytes: usize = creates.iter().map(encoded_bytes).sum();
        let bytes = records_bytes + create_bytes + more_bytes;
        if plan.exceeds(bytes, slot.payload_bytes_limit, true) {
            return Fit::No(SendOutcome::Refused(Refusal::TooLarge));
        }
        if plan.exceeds(bytes, slot.payload_bytes_target, false) {
            return Fit::NextEntry;
        }
        Fit::Yes(FittingPlace { topic, creates, records_bytes })
    }

    /// Plans messages that were found to fit. Returns the offset of the first.
    pub(super) fn place_fitting(
        &mut self,
        plan: &mut Plan,
        place: FittingPlace,
        messages: MessagesProposal,
    ) -> i64 {
        for create in place.creates {
            self.overlay.command(&create, &self.shared.state.read());
            plan.command(create);
        }
        self.place(plan, place.topic, messages, place.records_bytes)
    }

    /// The topic's number in the overlay, whether the topic exists or not.
    pub(super) fn known_topic(&mut self, topic: &str) -> u32 {
        let shared = &self.shared;
        self.overlay.topic(topic, || {
            shared.topics.read().get(topic).map(|topic| topic.config.write_queue_nums)
        })
    }

    /// The store timestamp of the entry under construction.
    pub(super) fn store_timestamp_ms(&self, slot: &Slot<'_>) -> i64 {
        self.last_store_timestamp_ms.max(slot.now_ms)
    }

    /// Has the next messages of a queue laid out behind all that are planned, and not with the earlier ones of
    /// their queue.
    pub(super) fn lay_out_last(&mut self, topic: u32, queue_id: i32) {
        let key = queue_key(topic, queue_id);
        if self.ordinals.get(&key) != Some(&self.last_ordinal) {
            self.ordinals.remove(&key);
        }
    }

    /// Plans messages at the end of their queue. The topic exists.
    pub(super) fn place(
        &mut self,
        plan: &mut Plan,
        topic: u32,
        messages: MessagesProposal,
        records_bytes: usize,
    ) -> i64 {
        self.note_timers(&messages);
        let queue_id = self.overlay.queue_id(topic, messages.queue_id);
        let count = messages.messages.len();
        let entering = self.enter_light_queues(&messages.topic, &messages.messages);
        plan.command_bytes += entering.len() * NUMBER_BYTES_MAX;
        let first_offset = self.overlay.assign(topic, queue_id, count, &|topic, queue_id| {
            self.shared.state.read().topics().next_offset(topic, queue_id)
        });
        let ordinal = *self.ordinals.entry(queue_key(topic, queue_id)).or_insert_with(|| {
            self.last_ordinal += 1;
            self.last_ordinal
        });
        plan.records_bytes += records_bytes;
        plan.record_count += count;
        let proposal = messages;
        plan.sends.push(PlannedSend { proposal, queue_id, first_offset, entering, ordinal });
        first_offset
    }
}

impl Sequencer for GroupSequencer {
    type Proposal = Proposal;
    type Pending = GroupPending;

    fn weight(proposal: &Proposal) -> usize {
        proposal.weight()
    }

    fn begin_term(&mut self, term: Term) {
        self.routing = Routing::of(&self.shared.state.read(), term);
        mistake!(KeepsOldOffsets => return);
        self.overlay.clear();
        *self.shared.new_timers.lock() = None;
        self.keys_in_flight = KeysInFlight::default();
        self.popped = PoppedInFlight::default();
        self.copies_in_flight.clear();
        self.inputs_in_flight = InputsInFlight::default();
        self.carried_by = self.applied();
        let state = self.shared.state.read();
        self.last_store_timestamp_ms = state.last_store_timestamp_ms();
        self.founds_group = state.is_untouched();
        let first_seal = self.shared.configured_seal.filter(|_| self.founds_group);
        self.encryptor = Encryptor::new(state.seal().or(first_seal));
        *self.shared.next_seal.lock() = None;
        self.shared.lease_clock.begin(state.locks().lease_time_ms());
    }

    fn last_entry_ms(&self) -> i64 {
        self.last_store_timestamp_ms
    }

    fn end_term(&mut self) {
        self.shared.lease_clock.end();
        self.shared.dedup.give_back();
        mistake!(KeepsOldOffsets => return);
        self.overlay.clear();
    }

    fn sequence(
        &mut self,
        queue: &mut VecDeque<Proposal>,
        slot: &Slot<'_>,
        payload: &mut BytesMut,
    ) -> Option<GroupPending> {
        self.encryptor.seal = self.shared.next_seal.lock().take().or(self.encryptor.seal);
        let envelope_bytes = if self.encryptor.seal.is_some() { ENVELOPE_BYTES } else { 0 };
        let slot = &Slot {
            payload_bytes_target: slot.payload_bytes_target.saturating_sub(envelope_bytes),
            payload_bytes_limit: slot.payload_bytes_limit.saturating_sub(envelope_bytes),
            ..*slot
        };
        let mut plan = Plan::new(queue.len());
        self.ordinals.clear();
        self.last_ordinal = 0;
        while plan.carried.is_none()
            && let Some(proposal) = queue.pop_front()
        {
            if let Taken::NextEntry(proposal) = self.take(&mut plan, proposal, slot) {
                queue.push_front(proposal);
                break;
            }
        }
        if plan.is_empty() {
            return None;
        }
        if plan.marks_inputs {
            plan.commands.push(self.inputs_in_flight.command(slot.index));
        }
        self.last_store_timestamp_ms = self.store_timestamp_ms(slot);
        mistake!(TimeGoesBack => self.last_store_timestamp_ms = raftmq_base::clock::now_ms());
        let founds_group = std::mem::take(&mut self.founds_group);
        assert!(payload.is_empty(), "an entry's payload begins empty");
        payload.resize(envelope_bytes, 0);
        let pending = plan.write(slot, self.last_store_timestamp_ms, founds_group, payload);
        self.encryptor.encrypt(&self.shared.keys, slot.index, payload);
        Some(pending)
    }

    fn urgency(proposal: &Proposal) -> Urgency {
        match proposal {
            Proposal::Messages(send)
                if send.messages.iter().all(|it| is_deletion(&it.body, &it.properties)) =>
            {
                Urgency::Small
            }
            Proposal::Messages(_) | Proposal::Copies(_) | Proposal::Outputs(_) => Urgency::Ordinary,
            Proposal::Carry(_) => Urgency::MakesRoom,
            Proposal::Delivery(delivery) => delivery.urgency(),
            Proposal::Transaction(transaction) => transaction.urgency(),
            Proposal::Keyed(keyed) => Self::urgency(&keyed.proposal),
            Proposal::Gateway(step) if !step.messages.is_empty() => Urgency::Ordinary,
            Proposal::Noted(_) | Proposal::Gateway(_) => Urgency::Small,
            Proposal::Command { command, .. } => match command.kind {
                Some(Kind::Retain(_) | Kind::Offload(_) | Kind::Expire(_)) => Urgency::MakesRoom,
                _ => Urgency::Small,
            },
        }
    }

    fn refuse(proposal: Proposal, refusal: Refusal) {
        proposal.refused(refusal);
    }

    fn abandon(pending: GroupPending, refusal: Refusal) {
        pending.refused(&refusal);
    }
}

impl Plan {
    fn new(proposals: usize) -> Plan {
        Plan {
            commands: Vec::new(),
            command_bytes: BATCH_OVERHEAD_BYTES,
            sends: Vec::with_capacity(proposals),
            records_bytes: 0,
            record_count: 0,
            marks_inputs: false,
            carried: None,
            pending: GroupPending::default(),
        }
    }

    /// Whether `bytes` more would exceed a bound, on their own (`alone`) or together with the planned content.
    pub(super) fn exceeds(&self, bytes: usize, bound: usize, alone: bool) -> bool {
        let planned = match (alone, self.is_empty()) {
            (true, _) => BATCH_OVERHEAD_BYTES,
            // The first proposal of an entry may exceed the target.
            (false, true) => return false,
            (false, false) => self.command_bytes + self.records_bytes,
        };
        payload::PREFIX_BYTES + planned + bytes > bound
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sends.is_empty() && self.commands.is_empty() && !self.marks_inputs
    }

    /// Leaves room for the command that marks inputs. It comes last, behind the creation of the outputs' topics.
    pub(super) fn mark_inputs(&mut self, bytes: usize) {
        self.marks_inputs = true;
        self.command_bytes += bytes;
    }

    /// Fills the empty entry with carried records.
    pub(super) fn carry(&mut self, part: CarriedPart) {
        assert!(self.is_empty(), "carried records have an entry to themselves");
        (self.records_bytes, self.record_count) = (part.records.len(), part.record_count);
        self.command(part.carry.into_command());
        self.carried = Some(part.records);
    }

    /// The number of sends in the entry.
    pub(super) fn send_count(&self) -> usize {
        self.sends.len()
    }

    pub(super) fn command(&mut self, command: Command) {
        self.command_bytes += encoded_bytes(&command);
        self.commands.push(command);
    }

    /// Writes the entry behind what `payload` has: nothing, or room for an envelope.
    fn write(
        mut self,
        slot: &Slot<'_>,
        store_timestamp_ms: i64,
        founds_group: bool,
        payload: &mut BytesMut,
    ) -> GroupPending {
        if !self.sends.is_sorted_by_key(|send| send.ordinal) {
            // The sort is stable, so the messages of a queue stay in their order of arrival.
            self.sends.sort_by_key(|send| send.ordinal);
            let entering = self.sends.iter_mut().flat_map(PlannedSend::entering);
            renumber(&mut entering.collect::<Vec<_>>());
        }
        debug_assert!(
            self.sends.iter().zip(self.sends.iter().skip(1)).all(|(before, send)| {
                let next = before.first_offset + before.proposal.messages.len() as i64;
                before.ordinal != send.ordinal || next == send.first_offset
            }),
            "the sends of a queue continue each other"
        );
        let entering = entering_light_queues(&self.sends);
        self.commands.extend(entering);
        let mut batch = CommandBatch { commands: self.commands, store_timestamp_ms };
        let mark = if founds_group { &payload::FOUNDING_MARK[..] } else { &[] };
        let records_start =
            payload.len() + payload::PREFIX_BYTES + mark.len() + batch.encoded_len();
        let total = records_start + self.records_bytes;
        let base = (slot.place)(total);
        payload.reserve(total - payload.len());
        let records_position = base.0 + records_start as u64;
        if let [Command { kind: Some(Kind::Carry(carry) | Kind::CarryQueued(carry)) }] =
            &mut batch.commands[..]
            && let Some(stretch) = &mut carry.stretch
        {
            stretch.position = records_position;
        }
        payload::begin_with(mark, &batch, self.record_count, payload);
        if let Some(mut records) = self.carried {
            record::set_positions(&mut records, records_position);
            payload.extend_from_slice(&records);
        }
        self.pending.sends.reserve(self.sends.len());
        for send in self.sends {
            let stored = send.encode(base, store_timestamp_ms, payload);
            self.pending.sends.push((send.proposal.reply, stored));
        }
        assert_eq!(payload.len(), total, "a payload has the length for which it was placed");
        self.pending
    }
}

fn queue_key(topic: u32, queue_id: i32) -> u64 {
    u64::from(topic) << 32 | u64::from(queue_id.cast_unsigned())
}

/// The command that names the records of an entry that enter light queues.
fn entering_light_queues(sends: &[PlannedSend]) -> Option<Command> {
    let (mut records, mut before) = (Vec::new(), 0);
    for send in sends {
        records.extend(send.entering.iter().map(|number| before + number));
        before += u32::try_from(send.proposal.messages.len()).expect("an entry holds few records");
    }
    (!records.is_empty()).then(|| Command::enter_light_queues(records))
}

/// Upper bound for the bytes that a command adds to an entry.
pub(super) fn encoded_bytes(command: &Command) -> usize {
    command.encoded_len() + BATCH_OVERHEAD_BYTES
}

impl PlannedSend {
    /// The messages that enter light queues.
    fn entering(&mut self) -> impl Iterator<Item = &mut NewMessage> {
        let PlannedSend { proposal, entering, .. } = self;
        let numbered = (0..).zip(&mut proposal.messages);
        numbered.filter(|(number, _)| entering.binary_search(number).is_ok()).map(|(_, new)| new)
    }

    fn encode(&self, base: Position, store_timestamp_ms: i64, payload: &mut BytesMut) -> Stored {
        let mut stored = Stored {
            queue_id: self.queue_id,
            first_queue_offset: self.first_offset,
            first_position: Position(base.0 + payload.len() as u64),
            more_positions: Vec::new(),
            store_timestamp_ms,
            is_copy: false,
        };
        for (i, message) in self.proposal.messages.iter().enumerate() {
            let position = Position(base.0 + payload.len() as u64);
            if i > 0 {
                stored.more_positions.push(position);
            }
            let mut parts = message.parts(&self.proposal.topic);
            parts.queue_id = self.queue_id;
            parts.queue_offset = self.first_offset + i as i64;
            parts.physical_offset = position.0.cast_signed();
            parts.store_timestamp_ms = store_timestamp_ms;
            parts.encode(payload);
        }
        stored
    }
}
