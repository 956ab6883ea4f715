//! The events of a run, as a running hash and, if asked for, as text.
//!
//! Invariant: two runs of one seed with the same program have the same hash. Each event includes its virtual
//! time, so the hash also shows a difference in time. Events contain nothing that differs between processes,
//! such as addresses, task ids or the order of a hash table.

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::print;
use crate::record::Record;

/// The verbosity of a run's live output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verbosity {
    /// No output.
    Silent,
    /// Only the main events.
    Story,
    /// Every event that goes into the hash.
    Everything,
}

struct Inner {
    /// SipHash with keys fixed in the standard library.
    hash: DefaultHasher,
    events: u64,
    began: Instant,
    telling: Verbosity,
    record: Record,
}

/// The events of one run. Clones share them.
#[derive(Clone)]
pub struct Trace {
    inner: Arc<Mutex<Inner>>,
}

impl Trace {
    /// Starts a trace at the current virtual time. `record` outlives the run.
    pub fn begin(telling: Verbosity, record: Record) -> Trace {
        let (hash, began) = (DefaultHasher::new(), Instant::now());
        let inner = Inner { hash, events: 0, began, telling, record };
        Trace { inner: Arc::new(Mutex::new(inner)) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The virtual time since the beginning.
    pub fn elapsed(&self) -> Duration {
        let began = self.inner().began;
        began.elapsed()
    }

    /// Records a detail event, which is hashed but omitted from the timeline of main events.
    pub fn note(&self, event: fmt::Arguments<'_>) {
        self.put(event, Verbosity::Everything);
    }

    /// Records a main event, which appears in the timeline.
    pub fn tell(&self, event: fmt::Arguments<'_>) {
        self.put(event, Verbosity::Story);
    }

    fn put(&self, event: fmt::Arguments<'_>, from: Verbosity) {
        let at = self.elapsed();
        let text = event.to_string();
        let mut inner = self.inner();
        inner.events += 1;
        inner.hash.write_u128(at.as_nanos());
        inner.hash.write(text.as_bytes());
        if inner.telling >= from {
            print::line(format_args!("{:>10.3} s  {text}", at.as_secs_f64()));
        }
        inner.record.add(at, text, from == Verbosity::Story);
    }

    /// The hash of all events so far.
    pub fn hash(&self) -> u64 {
        self.inner().hash.clone().finish()
    }

    /// The number of events.
    pub fn events(&self) -> u64 {
        self.inner().events
    }
}
