//! Writes derived files on a thread of its own, so that applying entries does not wait for them.
//!
//! Invariant: at most [`QUEUE_JOBS`] jobs wait. When the queue is full, the caller runs the job
//! itself.

use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};

use parking_lot::Mutex;

/// Maximal number of waiting jobs.
const QUEUE_JOBS: usize = 8;

type Job = Box<dyn FnOnce() + Send>;

/// Runs blocking jobs on a background thread, or inline.
pub struct Worker {
    jobs: Option<SyncSender<Job>>,
    thread: Mutex<Option<std::thread::JoinHandle<()>>>,
}

impl Worker {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system permanently refuses a thread.
    pub fn start(name: &str) -> std::io::Result<Worker> {
        let (jobs, queue) = sync_channel(QUEUE_JOBS);
        let thread = raft_log::start_thread(name, move || run_jobs(&queue))?;
        Ok(Worker { jobs: Some(jobs), thread: Mutex::new(Some(thread)) })
    }

    /// Runs each job at once on the caller's thread: for simulations and tests.
    pub fn inline() -> Worker {
        Worker { jobs: None, thread: Mutex::new(None) }
    }

    /// Hands the job to the thread. Runs it on the caller's thread when too many jobs wait.
    pub fn submit(&self, job: impl FnOnce() + Send + 'static) {
        let Some(jobs) = &self.jobs else { return job() };
        match jobs.try_send(Box::new(job)) {
            Ok(()) => {}
            Err(TrySendError::Full(job) | TrySendError::Disconnected(job)) => job(),
        }
    }

    /// Waits until all earlier jobs have ended.
    pub fn finish(&self) {
        let Some(jobs) = &self.jobs else { return };
        let (last, ended) = sync_channel::<()>(0);
        if jobs.send(Box::new(move || drop(last))).is_ok() {
            // Nothing is ever sent: `recv` returns when the last job, or the thread, has ended.
            let _ = ended.recv();
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.lock().take()
            && thread.thread().id() != std::thread::current().id()
            && thread.join().is_err()
        {
            tracing::error!("a thread that writes derived files panicked");
        }
    }
}

fn run_jobs(queue: &Receiver<Job>) {
    while let Ok(job) = queue.recv() {
        job();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn finishing_a_worker_waits_for_all_submitted_jobs() {
        let worker = Worker::start("test").expect("a thread");
        let done = Arc::new(AtomicUsize::new(0));
        for _ in 0..2 * QUEUE_JOBS {
            let done = Arc::clone(&done);
            worker.submit(move || {
                done.fetch_add(1, Ordering::Relaxed);
            });
        }
        worker.finish();
        assert_eq!(done.load(Ordering::Relaxed), 2 * QUEUE_JOBS);
    }
}
