//! Replays a stopped member's log into in-memory state, to find the void entries (those that members ignore).
//!
//! Invariant: an entry is called void only if the state before it is known. After damage the state is unknown until
//! the next snapshot.

use std::ops::Range;

use raft_log::{EntryKind, Found, LogIndex, Position, RealDisk, SpreadDisk, StoredEntry, Walk};
use raftmq_base::output;
use raftmq_encryption::{KeyError, Keys};
use raftmq_maintenance::tier_ranges;
use raftmq_state_machine::EntryParser;
use raftmq_state_machine::state::payload::{self, Payload};
use raftmq_state_machine::state::{LEVEL, QueueRun, State};
use raftmq_state_machine::store::decrypting::{decrypt_payload, decrypt_snapshot};

use super::{InspectError, Log};

/// An entry and its effect on the state machine.
pub struct Replayed {
    pub entry: StoredEntry,
    /// None for an entry without commands and records, or one that does not parse.
    pub payload: Option<Payload>,
    /// Its messages by queue.
    pub runs: Vec<QueueRun>,
    /// Whether this member knew the entry to be committed.
    pub is_committed: bool,
    /// Whether the entry may have been committed without this member's files saying so.
    pub is_unconfirmed: bool,
    pub effect: Effect,
}

/// Whether an entry is valid for the preceding state.
pub enum Effect {
    Fits,
    /// All members ignore it, for this reason.
    Void(String),
    /// The preceding state is unknown because of corruption.
    Unknown,
}

impl Replayed {
    /// Returns the status labels for the entry and its messages, each preceded by a space.
    pub fn marks(&self) -> String {
        let committed = match (self.is_committed, self.is_unconfirmed) {
            (true, _) => "",
            (false, true) => " UNCONFIRMED",
            (false, false) => " UNCOMMITTED",
        };
        let effect = match self.effect {
            Effect::Fits => "",
            Effect::Void(_) => " VOID",
            Effect::Unknown => " AFTER-DAMAGE",
        };
        format!("{committed}{effect}")
    }

    /// Whether it is void, if that is known.
    pub fn is_void(&self) -> Option<bool> {
        match self.effect {
            Effect::Fits => Some(false),
            Effect::Void(_) => Some(true),
            Effect::Unknown => None,
        }
    }
}

/// Iterates over a log's entries from a given index. Corruption is counted and reported on standard error.
pub struct Replay<'a> {
    log: &'a Log,
    keys: &'a Keys,
    walk: Walk<'a, SpreadDisk<RealDisk>>,
    from: LogIndex,
    state: Option<State>,
    parser: EntryParser,
    flaws: &'a mut u64,
}

impl<'a> Replay<'a> {
    pub fn new(
        log: &'a Log,
        keys: &'a Keys,
        from: LogIndex,
        flaws: &'a mut u64,
    ) -> Result<Replay<'a>, InspectError> {
        Ok(Replay {
            log,
            keys,
            walk: log.walk(from)?,
            from,
            state: None,
            parser: EntryParser::default(),
            flaws,
        })
    }

    /// Whether the state after the last entry is known and has no such topic.
    pub fn lacks_topic(&self, topic: &str) -> bool {
        self.state.as_ref().is_some_and(|state| state.topics().get(topic).is_none())
    }

    /// Returns the archive runs that hold retained messages as of the last entry, with their position ranges.
    pub fn tiers(&self) -> Vec<(String, Range<u64>)> {
        self.state
            .as_ref()
            .map(|state| tier_ranges(state.min_position().0, state.tiers()))
            .unwrap_or_default()
    }

    pub fn next_entry(&mut self) -> Result<Option<Replayed>, InspectError> {
        while let Some(found) = self.walk.next() {
            match found? {
                Found::Entry(mut entry) => {
                    let StoredEntry { index, payload_position, payload, .. } = &mut entry;
                    match decrypt_payload(self.keys, *index, payload_position, payload) {
                        Ok(()) => {}
                        Err(error @ KeyError::Unknown(_)) => {
                            return Err(InspectError::Key(*index, error));
                        }
                        Err(error) => {
                            self.note_flaw(&format!("entry {index}: {error}"));
                            continue;
                        }
                    }
                    let replayed = self.apply(entry)?;
                    if replayed.entry.index >= self.from {
                        return Ok(Some(replayed));
                    }
                }
                Found::Flaw(flaw) => self.note_flaw(&flaw.to_string()),
                _ => {}
            }
        }
        Ok(None)
    }

    fn note_flaw(&mut self, flaw: &str) {
        output::diagnostic(format_args!("raftmq: {}", output::escaped(flaw)));
        *self.flaws += 1;
        self.state = None;
    }

    fn apply(&mut self, entry: StoredEntry) -> Result<Replayed, InspectError> {
        if self.state.is_none() {
            self.state = self.state_before(entry.position)?;
        }
        let is_committed = self.log.hard_state().is_some_and(|hard| entry.index <= hard.commit);
        let (payload, runs, effect) = (None, Vec::new(), Effect::Fits);
        let mut replayed =
            Replayed { entry, payload, runs, is_committed, is_unconfirmed: false, effect };
        let entry = &replayed.entry;
        if entry.kind != EntryKind::Normal || entry.payload.is_empty() {
            return Ok(replayed);
        }
        let level = payload::level(&entry.payload);
        if level > LEVEL {
            return Err(InspectError::Newer(entry.index, level));
        }
        let parsed = match self.parser.parse(&entry.clone().into()) {
            Ok(parsed) => parsed,
            Err(reason) => return Ok(Replayed { effect: Effect::Void(reason), ..replayed }),
        };
        replayed.effect = match &mut self.state {
            None => Effect::Unknown,
            Some(state) => parsed.apply_to(state).map_or_else(Effect::Void, |()| Effect::Fits),
        };
        Ok(Replayed { payload: Some(parsed.payload), runs: parsed.runs, ..replayed })
    }

    fn state_before(&self, position: Position) -> Result<Option<State>, InspectError> {
        if position == Position(0) {
            return Ok(Some(State::default()));
        }
        let Some(snapshot) = self.log.snapshot(position)? else { return Ok(None) };
        let plain = decrypt_snapshot(self.keys, snapshot.boundary.index, snapshot.state);
        Ok(plain.ok().and_then(|plain| State::restore(&plain).ok()))
    }
}
