//! Reading a group: the queries of [`GroupView`], on applied entries only.
//!
//! [`view`] has the type and its queries of the state. Each other file adds the methods for one way to read.

mod archived;
mod bootstrap;
mod due_timers;
mod fetch;
mod gateway_queues;
mod light_queues;
mod lookup;
mod rewritten;
mod select;
mod timers;
mod view;

pub use self::archived::Reindexing;
pub use self::due_timers::{DueTimers, WaitingTimer};
#[cfg(test)]
pub(crate) use self::fetch::IndexScan;
pub use self::fetch::{FetchLimits, FetchResult, FetchStatus, Wanted};
pub use self::lookup::{Boundary, KeyQuery, KeyQueryResult};
pub(crate) use self::rewritten::{MessageLocation, from_offset, unit_of};
pub use self::view::{GroupView, QueueBounds};
