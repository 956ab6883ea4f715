//! Bounds how long an admin command waits for unresponsive servers.
//!
//! A server that timed out is not contacted again. The total time spent in timeouts is at most the budget, plus a short
//! minimum timeout for each further unresponsive server. A command on a cluster with paused members therefore takes a
//! few seconds, however many requests would go to them.

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::Mutex;

use super::error::ClientError;

/// Minimum request timeout, even when the budget is exhausted.
const TIMEOUT_MIN: Duration = Duration::from_millis(300);

/// The timeout budget of one admin command.
#[derive(Debug)]
pub(super) struct TimeoutBudget {
    total: Duration,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    left: Duration,
    silent: BTreeSet<String>,
}

impl TimeoutBudget {
    pub(super) fn new(total: Duration) -> TimeoutBudget {
        TimeoutBudget { total, state: Mutex::new(State { left: total, silent: BTreeSet::new() }) }
    }

    /// Returns the timeout for a request to `address`. Fails if that server has already timed out.
    pub(super) fn with(&self, address: &str, usual: Duration) -> Result<Duration, ClientError> {
        let state = self.state.lock();
        if state.silent.contains(address) {
            let (address, reason) =
                (address.to_owned(), "it did not answer an earlier request".to_owned());
            return Err(ClientError::Unreachable { address, reason });
        }
        Ok(usual.min(state.left.max(TIMEOUT_MIN)))
    }

    /// Marks `address` as unresponsive and charges `waited` to the budget.
    pub(super) fn record_timeout(&self, address: &str, waited: Duration) {
        let mut state = self.state.lock();
        state.left = state.left.saturating_sub(waited);
        state.silent.insert(address.to_owned());
    }

    /// Resets the budget and the set of unresponsive servers.
    pub(super) fn renew(&self) {
        *self.state.lock() = State { left: self.total, silent: BTreeSet::new() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOTAL: Duration = Duration::from_secs(3);
    const USUAL: Duration = Duration::from_secs(5);

    #[test]
    fn an_exhausted_timeout_budget_skips_timed_out_servers_but_still_tries_others() {
        let patience = TimeoutBudget::new(TOTAL);
        assert_eq!(patience.with("a", USUAL).unwrap(), TOTAL);
        assert_eq!(
            patience.with("a", TIMEOUT_MIN / 2).unwrap(),
            TIMEOUT_MIN / 2,
            "never longer than usual"
        );
        patience.record_timeout("a", TOTAL);
        assert!(patience.with("a", USUAL).unwrap_err().is_transport());
        assert_eq!(patience.with("b", USUAL).unwrap(), TIMEOUT_MIN);
        patience.record_timeout("b", TIMEOUT_MIN);
        assert_eq!(patience.with("c", USUAL).unwrap(), TIMEOUT_MIN);
    }

    #[test]
    fn resetting_the_client_timeout_budget_allows_requests_to_timed_out_servers() {
        let patience = TimeoutBudget::new(TOTAL);
        patience.record_timeout("a", TOTAL);
        patience.renew();
        assert_eq!(patience.with("a", USUAL).unwrap(), TOTAL);
    }
}
