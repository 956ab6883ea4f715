//! The archive's simulated object store, with fault injection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_archive::memory::MemoryStore;
use raftmq_archive::{Answer, ArchiveError, ObjectStore};
use tokio::time::sleep;

use crate::dice::Dice;

/// The delay after which a call whose response was lost may still take effect.
const LATE: Duration = Duration::from_secs(2);

/// The object store's failure mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Health {
    /// Every call succeeds after a few milliseconds.
    Well,
    /// Some calls are slow. Others fail, and may take effect all the same, at once or later.
    Flaky,
    /// Every call fails.
    Down,
    /// The store acknowledges some new objects but loses or corrupts them, and occasionally reports a block as missing.
    Lossy,
    /// The store is unmounted, so callers see an empty directory.
    Unmounted,
}

/// A store in memory that delays every call.
pub struct SimStore {
    /// The objects, for the checks.
    pub objects: Arc<MemoryStore>,
    /// The objects that the store has lost or corrupted. No object is hit twice, so one that was read back intact stays
    /// intact.
    pub spoiled: Mutex<BTreeSet<String>>,
    mount_point: Arc<MemoryStore>,
    /// The names of all objects that were ever stored intact.
    pub names: Arc<Mutex<BTreeSet<String>>>,
    /// The current failure mode.
    pub health: Mutex<Health>,
    dice: Mutex<Dice>,
}

impl SimStore {
    /// Creates an empty store and installs it for all members.
    pub fn attach(seed: u64) -> Arc<SimStore> {
        let (health, dice) = (Mutex::new(Health::Well), Mutex::new(Dice::of(seed, "store")));
        let (objects, names, spoiled, mount_point) = Default::default();
        let store = Arc::new(SimStore { objects, spoiled, mount_point, names, health, dice });
        raftmq_archive::memory::simulate(store.clone());
        store
    }

    fn mounted(&self) -> Arc<MemoryStore> {
        Arc::clone(if *self.health.lock() == Health::Unmounted {
            &self.mount_point
        } else {
            &self.objects
        })
    }

    fn is_lossy_now(&self, odds: u64) -> bool {
        *self.health.lock() == Health::Lossy && self.dice.lock().one_in(odds)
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

/// Returns a copy of an object with one random bit flipped.
pub fn flipped(object: &[u8], dice: &mut Dice) -> Bytes {
    let mut bytes = object.to_vec();
    bytes[dice.below(object.len())] ^= 1 << dice.below(8);
    bytes.into()
}

impl ObjectStore for SimStore {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        let (objects, name) = (self.mounted(), name.to_owned());
        let is_new =
            name.ends_with(|it: char| it.is_ascii_digit()) && !self.names.lock().contains(&name);
        if is_new && self.is_lossy_now(4) && self.spoiled.lock().insert(name.clone()) {
            let mut dice = self.dice.lock();
            if dice.one_in(2) {
                objects.0.lock().insert(name, flipped(&content.concat(), &mut dice));
            }
            return Box::pin(async { Ok(()) });
        }
        let names = if Arc::ptr_eq(&objects, &self.objects) {
            Arc::clone(&self.names)
        } else {
            Arc::default()
        };
        self.call(Box::pin(async move {
            names.lock().insert(name.clone());
            objects.put(&name, content).await
        }))
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        let (objects, name) = (self.mounted(), name.to_owned());
        let is_hidden = name.contains("/blocks/") && self.is_lossy_now(8);
        self.call(Box::pin(async move { Ok(objects.get(&name).await?.filter(|_| !is_hidden)) }))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        let (objects, folder) = (self.mounted(), folder.to_owned());
        self.call(Box::pin(async move { objects.list(&folder).await }))
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        let (objects, name) = (self.mounted(), name.to_owned());
        self.call(Box::pin(async move { objects.delete(&name).await }))
    }
}
