//! Decides when a repeated problem is logged again.
//!
//! Invariant: consecutive identical lines are at least [`REPEAT_LOG`] apart.

use tokio::time::{Duration, Instant};

/// The same problem is logged again after this long.
const REPEAT_LOG: Duration = Duration::from_secs(60);

/// The problem that was logged last, and when.
#[derive(Default)]
pub struct LogThrottle(Option<(String, Instant)>);

impl LogThrottle {
    /// Returns whether `text` should be logged now, and if so records it as logged.
    pub fn is_due(&mut self, text: String) -> bool {
        if self.0.as_ref().is_some_and(|(said, at)| *said == text && at.elapsed() < REPEAT_LOG) {
            return false;
        }
        self.0 = Some((text, Instant::now()));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_same_is_said_again_only_after_a_while() {
        let mut throttle = LogThrottle::default();
        assert!(throttle.is_due("a".to_owned()));
        assert!(!throttle.is_due("a".to_owned()));
        assert!(throttle.is_due("b".to_owned()));
        tokio::time::advance(REPEAT_LOG).await;
        assert!(throttle.is_due("b".to_owned()));
    }
}
