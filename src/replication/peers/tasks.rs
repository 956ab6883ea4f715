//! A set of tasks that are aborted together.
//!
//! Invariant: after [`Tasks::abort_all`], no task of the set keeps running and no new one starts.

use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::AbortHandle;

/// Finished tasks are removed from the list after this many new ones.
const SWEEP_EVERY: usize = 64;

#[derive(Default)]
struct Inner {
    stopped: bool,
    running: Vec<AbortHandle>,
    spawned_since_sweep: usize,
}

/// A group of tasks that are ended together.
#[derive(Clone, Default)]
pub(super) struct Tasks(Arc<Mutex<Inner>>);

impl Tasks {
    /// Starts a task in the group.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        let mut inner = self.0.lock();
        if inner.stopped {
            return;
        }
        inner.spawned_since_sweep += 1;
        if inner.spawned_since_sweep >= SWEEP_EVERY {
            inner.spawned_since_sweep = 0;
            inner.running.retain(|task| !task.is_finished());
        }
        inner.running.push(tokio::spawn(future).abort_handle());
    }

    /// Ends all tasks at their next await.
    pub fn abort_all(&self) {
        let mut inner = self.0.lock();
        inner.stopped = true;
        for task in inner.running.drain(..) {
            task.abort();
        }
    }
}
