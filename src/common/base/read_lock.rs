//! Read locks that assert, in debug builds, that no thread takes one recursively.
//!
//! A recursive read deadlocks if a writer arrives in between: the writer waits for the first read, and the second read
//! waits for the writer. That window is too short for tests to hit, and the simulation has only one thread.

use std::cell::RefCell;
use std::ops::Deref;

use parking_lot::{RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::watch::{self, error::RecvError};

thread_local! {
    /// The addresses and types of the values that this thread has locked. A lock inside a value may share its address.
    static HELD: RefCell<Vec<(usize, &'static str)>> = const { RefCell::new(Vec::new()) };
}

/// A held read lock.
pub struct ReadGuard<G: Deref>(G);

impl<G: Deref> ReadGuard<G> {
    #[track_caller]
    fn new(guard: G) -> ReadGuard<G> {
        if cfg!(debug_assertions) {
            let key = key_of(&*guard);
            assert!(!HELD.with_borrow(|held| held.contains(&key)), "recursive read of {}", key.1);
            HELD.with_borrow_mut(|held| held.push(key));
        }
        ReadGuard(guard)
    }
}

fn key_of<T: ?Sized>(value: &T) -> (usize, &'static str) {
    (std::ptr::from_ref(value).addr(), std::any::type_name::<T>())
}

impl<G: Deref> Drop for ReadGuard<G> {
    fn drop(&mut self) {
        if cfg!(debug_assertions) {
            let key = key_of(&*self.0);
            HELD.with_borrow_mut(|held| held.retain(|other| *other != key));
        }
    }
}

impl<G: Deref> Deref for ReadGuard<G> {
    type Target = G::Target;

    fn deref(&self) -> &G::Target {
        &self.0
    }
}

/// A [`parking_lot::RwLock`] that asserts against recursive reads.
#[derive(Debug, Default)]
pub struct RwLock<T>(parking_lot::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> RwLock<T> {
        RwLock(parking_lot::RwLock::new(value))
    }

    /// Locks for reading.
    #[track_caller]
    pub fn read(&self) -> ReadGuard<RwLockReadGuard<'_, T>> {
        ReadGuard::new(self.0.read())
    }

    /// Locks for writing.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write()
    }
}

/// A [`watch::Receiver`] that asserts against recursive borrows, because each borrow is a read lock.
#[derive(Clone)]
pub struct Watched<T>(watch::Receiver<T>);

impl<T> From<watch::Receiver<T>> for Watched<T> {
    fn from(receiver: watch::Receiver<T>) -> Watched<T> {
        Watched(receiver)
    }
}

impl<T> Watched<T> {
    /// Returns an unwrapped receiver, for use in public APIs.
    pub fn receiver(&self) -> watch::Receiver<T> {
        self.0.clone()
    }

    /// See [`watch::Receiver::borrow`].
    #[track_caller]
    pub fn borrow(&self) -> ReadGuard<watch::Ref<'_, T>> {
        ReadGuard::new(self.0.borrow())
    }

    /// See [`watch::Receiver::borrow_and_update`].
    #[track_caller]
    pub fn borrow_and_update(&mut self) -> ReadGuard<watch::Ref<'_, T>> {
        ReadGuard::new(self.0.borrow_and_update())
    }

    /// See [`watch::Receiver::mark_unchanged`].
    pub fn mark_unchanged(&mut self) {
        self.0.mark_unchanged();
    }

    /// See [`watch::Receiver::changed`].
    ///
    /// # Errors
    /// When the sender is dropped.
    pub async fn changed(&mut self) -> Result<(), RecvError> {
        self.0.changed().await
    }

    /// See [`watch::Receiver::wait_for`]. The lock is held while the condition runs.
    ///
    /// # Errors
    /// When the sender is dropped.
    pub async fn wait_for(
        &mut self,
        mut condition: impl FnMut(&T) -> bool,
    ) -> Result<ReadGuard<watch::Ref<'_, T>>, RecvError> {
        self.0.wait_for(|value| condition(&ReadGuard::new(value))).await.map(ReadGuard::new)
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "recursive read")]
    fn borrowing_a_watch_channel_twice_at_once_panics_as_a_recursive_read_lock() {
        let pair = Watched::from(watch::channel(1..2).1);
        let _both = (pair.borrow().start, pair.borrow().end);
    }

    #[tokio::test]
    #[should_panic(expected = "recursive read")]
    async fn borrowing_a_watch_channel_in_its_wait_predicate_panics_as_a_recursive_lock() {
        let number = Watched::from(watch::channel(1).1);
        let _ = number.clone().wait_for(|_| *number.borrow() == 1).await;
    }

    #[test]
    fn read_locks_taken_sequentially_or_on_different_locks_do_not_panic() {
        let nested = RwLock::new(RwLock::new(1));
        for _ in 0..2 {
            assert_eq!(*nested.read().read(), 1);
        }
    }
}
