//! The users who have signed a request, and the refusals that were logged.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_access::{Accounts, Caller, Denied};
use raftmq_base::read_lock::RwLock;
use raftmq_protocol::code::request;
use tokio::time::{Duration, Instant};

/// Shortest time between two log lines about refused requests.
const REPEAT_LOG: Duration = Duration::from_secs(10);

/// Remembers when the log last had a line about refused requests.
#[derive(Debug, Default)]
pub struct DeniedLog(Mutex<Option<Instant>>);

/// The users who have signed a request since this broker started.
#[derive(Debug, Default)]
pub struct SeenUsers(RwLock<BTreeSet<Arc<str>>>);

impl SeenUsers {
    pub fn note(&self, caller: &Caller) {
        if let Some(name) = &caller.name
            && !self.0.read().contains(name)
        {
            self.0.write().insert(Arc::clone(name));
        }
    }

    /// Returns the users that have an account but have not signed any request.
    pub fn missing<'a>(&self, accounts: &'a Accounts) -> Vec<&'a str> {
        let seen = self.0.read();
        let names = accounts.iter().map(|(name, _)| name);
        names.filter(|name| !seen.contains(*name)).map(|name| &**name).collect()
    }
}

impl DeniedLog {
    pub fn note(&self, from: IpAddr, code: i32, denied: &Denied) {
        let now = Instant::now();
        let mut last = self.0.lock();
        if last.is_none_or(|at| now - at >= REPEAT_LOG) {
            *last = Some(now);
            let request = request::name(code).unwrap_or("unknown");
            tracing::warn!(%from, request, reason = denied.remark, "a request was refused");
        }
    }
}
