//! Applying committed entries: [`GroupMachine`] on a member, and [`EntryParser`] in offline tools.

mod checkpointer;
mod dedup_keys;
mod effects;
mod machine;
mod replay;
mod runs;
mod state_view;

pub(crate) use self::checkpointer::{Checkpointer, save_whole, tally_of};
pub(crate) use self::dedup_keys::KeyCollector;
pub use self::effects::{Arrival, EffectsSink};
pub use self::machine::GroupMachine;
pub use self::replay::{EntryParser, ParsedEntry};
