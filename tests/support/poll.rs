//! Polling for changes that another process does not announce.

use std::time::{Duration, Instant};

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Polls until `ask` returns a value. On timeout, panics with `what` in the message.
pub fn until<T>(what: &str, limit: Duration, ask: impl FnMut() -> Option<T>) -> T {
    until_or_none(limit, ask).unwrap_or_else(|| panic!("after {limit:?} still not: {what}"))
}

/// Like `until`, but returns `None` on timeout.
pub fn until_or_none<T>(limit: Duration, mut ask: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let asked_at = Instant::now();
        let answer = ask();
        if answer.is_some() || start.elapsed() >= limit {
            return answer;
        }
        // Many polls start a process. Back to back, they would take a core from the servers that they wait for.
        std::thread::sleep((3 * asked_at.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Sleeps until `time`, to pace work at a constant rate.
pub fn until_time(time: Instant) {
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}
