//! Logs refused requests, so that an operator can find the client.
//!
//! Invariant: the number and the length of lines are bounded. Refusals of one user, or of invented names, do not use up
//! the lines of another user.

use std::net::IpAddr;

use parking_lot::Mutex;
use raftmq_access::changes::NAME_BYTES_MAX;
use raftmq_protocol::code::request;
use tokio::time::{Duration, Instant};

/// The period for which the limits below hold. A user is logged once for each address in it.
const PERIOD: Duration = Duration::from_secs(10);
const ADDRESSES_PER_USER_MAX: usize = 4;
/// The limits for users that exist, or have signed earlier.
const OF_USERS: Limits = Limits { per_address: 64, total: 256 };
/// The limits for other names, and for unsigned requests.
const OF_STRANGERS: Limits = Limits { per_address: 4, total: 16 };
const REQUEST_BYTES_MAX: usize = 64;
const REASON_BYTES_MAX: usize = 1_024;

struct Limits {
    per_address: usize,
    total: usize,
}

/// Who asked for what. The texts may come from a stranger.
#[derive(Debug, Clone, Copy)]
pub struct Attempt<'a> {
    /// The name that the client has given; empty if it has not signed.
    pub user: &'a str,
    pub from: IpAddr,
    /// The name of the request, the gRPC method or the gateway.
    pub request: &'a str,
}

impl<'a> Attempt<'a> {
    /// Returns the attempt to make the remoting request with this code.
    pub fn of(user: Option<&'a str>, from: IpAddr, code: i32) -> Attempt<'a> {
        let request = request::name(code).unwrap_or("unknown");
        Attempt { user: user.unwrap_or_default(), from, request }
    }
}

/// Remembers which refusals the log has shown lately.
#[derive(Debug, Default)]
pub struct RefusalLog(Mutex<Period>);

#[derive(Debug, Default)]
struct Period {
    began: Option<Instant>,
    users: Vec<(String, IpAddr)>,
    strangers: Vec<(String, IpAddr)>,
}

impl RefusalLog {
    /// Logs a refusal unless a limit is reached. `is_user` says whether the name is a real user's.
    pub fn note(&self, attempt: Attempt<'_>, is_user: bool, reason: &str) {
        let (user, from) = (cut(attempt.user, NAME_BYTES_MAX), attempt.from);
        if self.is_due(user, from, is_user) {
            let request = cut(attempt.request, REQUEST_BYTES_MAX);
            let reason = cut(reason, REASON_BYTES_MAX);
            tracing::warn!(?user, %from, ?request, ?reason, "a request was refused");
        }
    }

    fn is_due(&self, user: &str, from: IpAddr, is_user: bool) -> bool {
        let mut period = self.0.lock();
        if period.began.is_none_or(|at| at.elapsed() >= PERIOD) {
            *period = Period { began: Some(Instant::now()), ..Period::default() };
        }
        let (logged, limits) = match is_user {
            true => (&mut period.users, OF_USERS),
            false => (&mut period.strangers, OF_STRANGERS),
        };
        let of_user = || logged.iter().filter(|it| it.0 == user);
        let is_due = logged.len() < limits.total
            && of_user().all(|it| it.1 != from)
            && of_user().count() < ADDRESSES_PER_USER_MAX
            && logged.iter().filter(|it| it.1 == from).count() < limits.per_address;
        if is_due {
            logged.push((user.to_owned(), from));
        }
        is_due
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_refusals_is_bounded_and_hides_no_other_user() {
        let (log, at) = (RefusalLog::default(), |host: u8| IpAddr::from([10, 0, 0, host]));
        let lines = |is_due: &dyn Fn(u8) -> bool| (0..=255).filter(|it| is_due(*it)).count();
        assert_eq!(lines(&|_| log.is_due("ann", at(1), true)), 1);
        assert_eq!(lines(&|host| log.is_due("bob", at(host), true)), ADDRESSES_PER_USER_MAX);
        let invented = lines(&|name| log.is_due(&name.to_string(), at(1), false));
        assert_eq!(invented, OF_STRANGERS.per_address);
        let spread = lines(&|host| log.is_due(&format!("x{host}"), at(host), false));
        assert_eq!(invented + spread, OF_STRANGERS.total);
        assert!(log.is_due("eve", at(1), true));
        tokio::time::advance(PERIOD).await;
        assert!(log.is_due("ann", at(1), true));
    }
}
