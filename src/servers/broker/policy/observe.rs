//! Hooks through which the simulation observes the write path.

use std::cell::RefCell;

pub use crate::policy::admission::Origin;

thread_local! {
    /// A simulation lives on one thread.
    static ADMITTED: RefCell<Vec<Origin>> = const { RefCell::new(Vec::new()) };
}

pub fn admitted(origin: Origin) {
    ADMITTED.with_borrow_mut(|origins| origins.push(origin));
}

/// Returns the origins of the writes admitted since the last call.
pub fn take_admitted() -> Vec<Origin> {
    ADMITTED.take()
}
