//! A set of tasks that are aborted together.
//!
//! Invariant: after [`Tasks::abort_all`], no task of the set keeps running and no new one starts.

use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::JoinHandle;

/// Finished tasks are removed from the list after this many new ones.
const SWEEP_EVERY: usize = 64;

#[derive(Default)]
struct Inner {
    stopped: bool,
    running: Vec<JoinHandle<()>>,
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
        inner.running.push(tokio::spawn(future));
    }

    /// Ends all tasks at their next await.
    pub fn abort_all(&self) {
        let mut inner = self.0.lock();
        inner.stopped = true;
        inner.running.iter().for_each(JoinHandle::abort);
    }

    /// Aborts all tasks, and waits until the runtime has dropped them with everything that they hold.
    pub async fn shut_down(&self) {
        self.abort_all();
        let running = std::mem::take(&mut self.0.lock().running);
        for task in running {
            // The error only says that the task was aborted.
            let _ = task.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn shutdown_waits_until_aborted_tasks_drop_their_resources() {
        let (tasks, log) = (Tasks::default(), Arc::new(()));
        let held = Arc::clone(&log);
        tasks.spawn(async move {
            std::future::pending::<()>().await;
            drop(held);
        });
        tasks.abort_all();
        assert_eq!(Arc::strong_count(&log), 2, "an abort alone is not enough");
        tasks.shut_down().await;
        assert_eq!(Arc::strong_count(&log), 1);
    }
}
