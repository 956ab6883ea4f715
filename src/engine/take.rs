//! The one way of a write into an entry: test its guard, size it, note its commands, and place its records.
//!
//! Invariant: a write that fails, or is left for the next entry, leaves nothing in the plan or in the overlay.

use raft_log::Position;
use raftmq_replication::machine::{Refusal, Slot};

use super::in_flight::Key;
use super::light_overlay::Ahead;
use super::light_queues::Feeds;
use super::outputs::mark_bytes;
use super::plan::{Plan, PlannedSend, encoded_bytes};
use super::postpone::postpone;
use super::sequencer::GroupSequencer;
use super::write::{Guard, Records, Reply, Write, WriteError};
use crate::state::{Command, Kind};

/// The number of deleted topics that one entry forgets at most. The others wait for the next entry.
const FORGOTTEN_TOPICS_MAX: usize = 1000;

/// What a write that has passed its guard adds to an entry.
struct Checked {
    creates: Vec<Command>,
    /// The commands of the guard.
    progress: Vec<Command>,
    records_bytes: usize,
    /// An upper bound for all of it.
    bytes: usize,
}

impl GroupSequencer {
    /// Moves a write's content into the plan, or answers it. False if it belongs to the next entry.
    pub(super) fn take(&mut self, plan: &mut Plan, write: &mut Write, slot: &Slot<'_>) -> bool {
        if !may_join(plan, write) {
            return false;
        }
        if self.answer_duplicates(write, slot) {
            return true;
        }
        match self.check(plan, write, slot) {
            Ok(checked) if plan.exceeds(checked.bytes, slot.payload_bytes_target, false) => {
                return false;
            }
            Ok(checked) => self.add(plan, write, checked, slot),
            Err(error) => {
                if let (Guard::Gateway(step), WriteError::Refused(_)) = (&write.guard, &error) {
                    self.roll_routes_back(step.gateway);
                }
                write.take_reply()(Err(error));
            }
        }
        true
    }

    /// Tests the guard, and returns its commands. It may leave messages out.
    fn test_guard(&mut self, write: &mut Write, now_ms: i64) -> Result<Vec<Command>, WriteError> {
        match &mut write.guard {
            Guard::None => self.guard_queues(&mut write.records, now_ms),
            Guard::Outputs(_) => {
                self.drop_done_outputs(write, now_ms)?;
                self.guard_queues(&mut write.records, now_ms)
            }
            Guard::Advance { due_ms, .. } if now_ms < *due_ms => Err(WriteError::Stale),
            Guard::Advance { advance, .. } => {
                let commands = self.guard_advance(advance, &mut write.create_topics)?;
                self.drop_stale_incarnations(write).map(|()| commands)
            }
            Guard::Transaction(change) => {
                self.guard_transaction(change, &mut write.records, now_ms)
            }
            Guard::Mirror { origin, span } => self.guard_mirror(origin, span, &write.records[0]),
            Guard::Carry(part) => self.guard_carry(part),
            Guard::Gateway(step) => self.guard_step(step, &mut write.records),
        }
    }

    fn guard_queues(
        &mut self,
        all: &mut [Records],
        now_ms: i64,
    ) -> Result<Vec<Command>, WriteError> {
        for records in all {
            postpone(records, now_ms);
            if self.overlay.has_moved(&records.topic, records.queue_id) {
                return Err(WriteError::Stale);
            }
        }
        Ok(Vec::new())
    }

    fn check(
        &mut self,
        plan: &Plan,
        write: &mut Write,
        slot: &Slot<'_>,
    ) -> Result<Checked, WriteError> {
        let mut progress = self.test_guard(write, self.store_timestamp_ms(slot))?;
        let absent = write.create_topics.iter().filter(|it| !self.will_exist(&it.topic_name));
        let creates = Vec::from_iter(absent.map(|config| Command::create_topic_if_absent(config)));
        let mut bytes = match &write.guard {
            Guard::Outputs(inputs) => mark_bytes(inputs),
            Guard::Carry(part) => part.records.len(),
            _ => 0,
        };
        for command in progress.iter_mut().chain(&mut write.commands) {
            self.finish(command);
            bytes += encoded_bytes(command);
        }
        let (mut records_bytes, mut ahead) = (0, Ahead::default());
        for records in &mut write.records {
            let Records { topic, messages, .. } = records;
            if !self.will_exist(topic)
                && !creates.iter().chain(&progress).any(|it| it.creates(topic))
            {
                return Err(WriteError::TopicNotFound);
            }
            bytes += match write.guard {
                Guard::Gateway(_) => self.number(topic, Feeds::Gateways, messages, &mut ahead),
                _ => self.address(topic, messages, &mut ahead),
            };
            records_bytes += records.encoded_len().ok_or(Refusal::TooLarge)?;
        }
        bytes += records_bytes + creates.iter().map(encoded_bytes).sum::<usize>();
        if plan.exceeds(bytes, slot.payload_bytes_limit, true) {
            return Err(Refusal::TooLarge.into());
        }
        Ok(Checked { creates, progress, records_bytes, bytes })
    }

    /// Gives a command the form that every member can read. A lease counts from its entry, not from its request.
    fn finish(&self, command: &mut Command) {
        *command = std::mem::take(command).for_level(self.overlay.level(&self.shared.state.read()));
        if let Some(Kind::LockQueues(lock)) = &mut command.kind {
            lock.lease_time_ms = self.shared.lease_clock.now_ms().unwrap_or(0);
        }
    }

    fn add(&mut self, plan: &mut Plan, write: &mut Write, checked: Checked, slot: &Slot<'_>) {
        let Checked { creates, mut progress, records_bytes, .. } = checked;
        creates.into_iter().for_each(|command| self.add_command(plan, command, slot));
        plan.records_bytes += records_bytes;
        match &mut write.guard {
            Guard::None | Guard::Advance { .. } | Guard::Gateway(_) => {}
            Guard::Transaction(_) => self.name_half_offset(&mut progress, &mut write.records),
            Guard::Outputs(inputs) => self.mark_inputs(plan, std::mem::take(inputs), slot.index),
            Guard::Mirror { .. } => {
                let key = self.mirror_key(&write.records[0]);
                self.overlay.in_flight.add(key, slot.index);
            }
            Guard::Carry(part) => {
                self.carried_by = slot.index;
                plan.carry(std::mem::take(&mut part.records), part.record_count);
            }
        }
        for command in progress.into_iter().chain(write.commands.drain(..)) {
            self.add_command(plan, command, slot);
        }
        for key in write.dedup.iter().flat_map(|it| &it.keys) {
            self.overlay.in_flight.add(Key::Message(*key), slot.index);
        }
        let mut reply = Some(write.take_reply());
        let has_one_queue = !matches!(write.guard, Guard::Advance { .. } | Guard::Gateway(_));
        assert!(!has_one_queue || write.records.len() <= 1, "an answer names one queue");
        for records in write.records.drain(..).filter(|it| !it.messages.is_empty()) {
            self.place(plan, records, &write.guard, reply.take_if(|_| has_one_queue));
        }
        plan.replies.extend(reply);
    }

    fn add_command(&mut self, plan: &mut Plan, command: Command, slot: &Slot<'_>) {
        let forget = self.forget_with(&command);
        self.overlay.command(&command, slot.index, &self.shared.state.read());
        plan.command(command);
        for forget in forget {
            if !plan.exceeds(encoded_bytes(&forget), slot.payload_bytes_limit, false) {
                self.add_command(plan, forget, slot);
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

    /// Takes `count` offsets at the end of the records' queue. Returns the topic's number and the first offset.
    pub(super) fn assign(&mut self, records: &mut Records, count: usize) -> (u32, i64) {
        let topic = self.known_topic(&records.topic);
        assert!(self.overlay.exists(topic), "records enter only a topic that exists");
        records.queue_id = self.overlay.queue_id(topic, records.queue_id);
        let applied = |topic: &str, id| self.shared.state.read().topics().next_offset(topic, id);
        (topic, self.overlay.assign(topic, records.queue_id, count, &applied))
    }

    fn place(
        &mut self,
        plan: &mut Plan,
        mut records: Records,
        guard: &Guard,
        reply: Option<Reply>,
    ) {
        if let Guard::Advance { .. } = guard {
            records.messages.iter_mut().for_each(|message| message.forget_wait());
        }
        self.note_timers(&records);
        let (entering, count) =
            (self.enter_light_queues(&records.topic, &records.messages), records.messages.len());
        let (topic, first_offset) = self.assign(&mut records, count);
        let queue = u64::from(topic) << 32 | u64::from(records.queue_id.cast_unsigned());
        let ordinal = self.ordinals.entry(queue).or_default();
        // A gateway's messages keep their order across queues, because light queues take them in the order of the log.
        if *ordinal == 0 || (matches!(guard, Guard::Gateway(_)) && *ordinal != self.last_ordinal) {
            self.last_ordinal += 1;
            *ordinal = self.last_ordinal;
        }
        plan.send(PlannedSend { records, reply, first_offset, entering, ordinal: *ordinal });
    }
}

/// Whether a write may share an entry with what is planned.
fn may_join(plan: &Plan, write: &Write) -> bool {
    // Commands are applied before the records of their entry, and these must not overtake earlier sends.
    let follows_sends = |command: &Command| {
        matches!(command.kind, Some(Kind::DeleteTopic(_))) || command.queue_begin().is_some()
    };
    match write.guard {
        // A step changes the routes, so it has to fit here or nowhere.
        Guard::Carry(_) | Guard::Gateway(_) => plan.is_empty(),
        _ => plan.sends.is_empty() || !write.commands.iter().any(follows_sends),
    }
}
