//! Polling for changes that another process does not announce.

use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(5);

/// Polls until `ask` returns a value. On timeout, panics with `what` in the message.
pub fn until<T>(what: &str, limit: Duration, ask: impl FnMut() -> Option<T>) -> T {
    until_or_none(limit, ask).unwrap_or_else(|| panic!("after {limit:?} still not: {what}"))
}

/// Like `until`, but returns `None` on timeout.
pub fn until_or_none<T>(limit: Duration, mut ask: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let answer = ask();
        if answer.is_some() || start.elapsed() >= limit {
            return answer;
        }
        std::thread::sleep(PAUSE);
    }
}

/// Sleeps until `time`, to pace work at a constant rate.
pub fn until_time(time: Instant) {
    std::thread::sleep(time.saturating_duration_since(Instant::now()));
}
