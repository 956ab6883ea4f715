//! The object store of the archive.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_archive::memory::MemoryStore;
use raftmq_archive::{Answer, ArchiveError, ObjectStore};
use tokio::time::sleep;

use crate::dice::Dice;

/// A call whose answer was lost may take effect so much later.
const LATE: Duration = Duration::from_secs(2);

/// How a store answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// After some milliseconds.
    Well,
    /// Some calls are slow. Others fail, and may take effect all the same, at once or later.
    Flaky,
    /// Every call fails.
    Down,
}

/// A store in memory that delays every call.
pub struct SimStore {
    /// The objects, for the checks.
    pub objects: Arc<MemoryStore>,
    /// The names of all objects that it has ever had.
    pub names: Arc<Mutex<BTreeSet<String>>>,
    /// How it answers now.
    pub health: Mutex<Health>,
    dice: Mutex<Dice>,
}

impl SimStore {
    /// Makes an empty store the one that all members use.
    pub fn attach(seed: u64) -> Arc<SimStore> {
        let (health, dice) = (Mutex::new(Health::Well), Mutex::new(Dice::of(seed, "store")));
        let (objects, names) = Default::default();
        let store = Arc::new(SimStore { objects, names, health, dice });
        raftmq_archive::memory::simulate(store.clone());
        store
    }

    fn call<T: Send + 'static>(&self, call: Answer<'static, T>) -> Answer<'_, T> {
        let (health, mut dice) = (*self.health.lock(), self.dice.lock());
        let most_ms = if health == Health::Flaky && dice.one_in(20) { 1_500 } else { 15 };
        let (delay_ms, fate) = (dice.between(1, most_ms), dice.below(40));
        Box::pin(async move {
            sleep(Duration::from_millis(delay_ms)).await;
            match (health, fate) {
                (Health::Down, _) | (Health::Flaky, 0) => {}
                (Health::Flaky, 1) => drop(call.await),
                (Health::Flaky, 2) => drop(tokio::spawn(async move {
                    sleep(LATE).await;
                    drop(call.await);
                })),
                _ => return call.await,
            }
            Err(ArchiveError::Store("no answer".to_owned()))
        })
    }
}

impl ObjectStore for SimStore {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        let names = Arc::clone(&self.names);
        self.call(Box::pin(async move {
            names.lock().insert(name.clone());
            objects.put(&name, content).await
        }))
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        self.call(Box::pin(async move { objects.get(&name).await }))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        let (objects, folder) = (Arc::clone(&self.objects), folder.to_owned());
        self.call(Box::pin(async move { objects.list(&folder).await }))
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        self.call(Box::pin(async move { objects.delete(&name).await }))
    }
}
