//! Catches panics in libraries, so that they fail one operation instead of the process.
//!
//! A panic in our own code means that an invariant is broken, so the process aborts before it writes anything more.
//! sled, however, panics when its files are corrupt, and those files can be rebuilt.
//!
//! Invariant: any panic that is not explicitly contained aborts the process, in whichever thread or task it occurs.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};

/// The prefixes of the names of sled's threads.
const SLED_THREADS: [&str; 2] = ["sled", "log flusher"];

thread_local! {
    static CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// The closure panicked. The panic message is on standard error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("it panicked")]
pub struct Panicked;

/// Runs `work` and returns its panic as an error. After a panic, data that `work` was changing must not be used.
///
/// # Errors
/// When `work` panicked.
pub fn contained<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let before = CONTAINED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    CONTAINED.set(before);
    result.map_err(|_| Panicked)
}

/// Installs a hook that aborts the process on any panic, except in [`contained`] and in sled's threads.
pub fn end_on_panic() {
    let report = take_hook();
    set_hook(Box::new(move |panic| {
        report(panic);
        let thread = std::thread::current();
        let name = thread.name().unwrap_or_default();
        let is_sleds = SLED_THREADS.iter().any(|prefix| name.starts_with(prefix));
        if !CONTAINED.get() && !is_sleds {
            std::process::abort();
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caught_panic_becomes_an_error_and_later_calls_succeed() {
        assert_eq!(contained(|| panic!("on purpose")), Err::<(), _>(Panicked));
        assert!(!CONTAINED.get());
        assert_eq!(contained(|| 7), Ok(7));
    }
}
