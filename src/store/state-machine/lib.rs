//! The replicated state of a broker group, as its broker uses it: writes in, committed messages out.
//!
//! Request processors submit [`Write`]s to the replica and read through a [`GroupView`]. In between, the
//! [`GroupSequencer`] assigns offsets and log positions, and the [`GroupMachine`] applies committed entries.
//!
//! Invariant: readers see only messages that are committed and applied, and every member shows the same messages
//! under the same offsets.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod archived;
mod carried;
mod carry;
mod checkpointer;
mod compaction;
mod dedup;
mod delivery;
mod effects;
mod encryption;
mod fetch;
mod filter_cache;
mod former_lives;
mod founding;
mod gateways;
pub mod host;
mod in_flight;
mod lease_clock;
mod light_overlay;
mod light_queues;
mod lookup;
mod lookup_cache;
mod losses;
mod machine;
mod marks;
mod mirrored;
mod new_timers;
#[cfg(madsim)]
pub mod observe;
mod old_timers;
mod open;
mod outputs;
mod overlay;
mod plan;
mod postpone;
pub mod released;
mod replay;
mod retention;
mod select;
mod sequencer;
mod shared;
pub mod state;
pub mod store;
mod take;
mod timeline;
mod timers;
pub mod traffic;
mod transactions;
mod view;
mod write;

#[cfg(test)]
mod tests;

pub use self::archived::Reindexing;
pub use self::carry::{Carried, Keeps};
pub use self::compaction::KeyTable;
pub use self::dedup::{
    DEDUP_ATTRIBUTE, DedupFigures, DedupLimits, MessageKey, deduplicates, may_deduplicate,
};
pub use self::effects::{Arrival, EffectsSink};
pub use self::encryption::store_timestamp_ms;
pub use self::fetch::{FetchLimits, FetchResult, FetchStatus, Wanted};
pub use self::lookup::{Boundary, KeyQuery, KeyQueryResult};
pub use self::losses::{Losses, Lost};
pub use self::machine::GroupMachine;
pub use self::marks::{Mark, Verdict};
pub use self::old_timers::OldTimers;
pub use self::open::{Group, GroupOptions, StateSnapshot, StorageOptions, newest_snapshot, open};
pub use self::replay::{EntryParser, ParsedEntry};
pub use self::retention::{DiskUse, RetentionSettings, SegmentAge, retain_position};
pub use self::sequencer::GroupSequencer;
pub use self::shared::TopicRef;
pub use self::timeline::{Timeline, WaitingTimer};
pub use self::view::{GroupView, QueueBounds};
pub use self::write::*;
