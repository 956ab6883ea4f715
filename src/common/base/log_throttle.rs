//! Decides when a repeated problem is logged again.
//!
//! Invariant: identical lines are at least [`REPEAT_LOG`] apart, while at most [`TEXTS_MAX`] problems alternate.

use std::collections::VecDeque;

use tokio::time::{Duration, Instant};

/// The same problem is logged again after this long.
const REPEAT_LOG: Duration = Duration::from_secs(60);
/// The number of different texts that are remembered.
const TEXTS_MAX: usize = 32;

/// The problems that were logged recently, and when; oldest first.
#[derive(Default)]
pub struct LogThrottle(VecDeque<(String, Instant)>);

impl LogThrottle {
    /// Returns whether `text` should be logged now, and if so records it as logged.
    pub fn is_due(&mut self, text: String) -> bool {
        self.0.retain(|(_, at)| at.elapsed() < REPEAT_LOG);
        if self.0.iter().any(|(logged, _)| *logged == text) {
            return false;
        }
        if self.0.len() == TEXTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((text, Instant::now()));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_repeated_log_message_is_suppressed_until_the_interval_passes() {
        let mut throttle = LogThrottle::default();
        assert!(throttle.is_due("a".to_owned()));
        assert!(!throttle.is_due("a".to_owned()));
        assert!(throttle.is_due("b".to_owned()));
        assert!(!throttle.is_due("a".to_owned()), "problems that alternate are throttled too");
        tokio::time::advance(REPEAT_LOG).await;
        assert!(throttle.is_due("b".to_owned()));
    }
}
