//! Budgets for limited OS resources: open files and memory maps.
//!
//! A borrower holds one slot for the lifetime of each resource, so the slot count equals the resource count. Over
//! budget, borrowers not used since the last sweep release their resource (clock eviction).
//!
//! Invariant: no lock is held while a borrower releases its resource, because that may block on disk I/O.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};

/// Maximum eviction attempts per new resource. Bounds how long the caller waits.
const EVICTION_ATTEMPTS_MAX: usize = 64;

/// The holder of a resource that can be evicted.
pub(super) trait Borrower {
    /// Releases the resource, unless it is in use or was used since the last call. `pressed` means that usage is far
    /// over budget.
    fn evict_if_idle(&self, pressed: bool);
}

/// The slots of all borrowers of one kind.
pub(super) struct Budget<T: 'static> {
    slots: Mutex<Slots<T>>,
}

struct Slots<T> {
    taken: BTreeMap<u64, Weak<T>>,
    next: u64,
    /// The clock hand: the next eviction candidate is the first slot at or after this number.
    hand: u64,
}

/// Counts one resource against the budget until dropped.
pub(super) struct Slot<T: 'static> {
    budget: &'static Budget<T>,
    number: u64,
}

impl<T: Borrower> Budget<T> {
    pub(super) const fn new() -> Budget<T> {
        Budget { slots: Mutex::new(Slots { taken: BTreeMap::new(), next: 0, hand: 0 }) }
    }

    /// Takes a slot for a resource that the borrower has just acquired.
    pub(super) fn take_slot(&'static self, borrower: Weak<T>) -> Slot<T> {
        let mut slots = self.slots();
        let number = slots.next;
        slots.next += 1;
        slots.taken.insert(number, borrower);
        Slot { budget: self, number }
    }

    /// Returns the number of slots in use.
    pub(super) fn taken(&self) -> usize {
        self.slots().taken.len()
    }

    /// Evicts until fewer than `max` slots are in use. Returns false if not enough could be evicted.
    pub(super) fn evict_below(&self, max: usize) -> bool {
        for _ in 0..EVICTION_ATTEMPTS_MAX {
            let (borrower, pressed) = {
                let mut slots = self.slots();
                let taken = slots.taken.len();
                if taken < max {
                    return true;
                }
                (slots.next_candidate(), taken >= max.saturating_mul(2))
            };
            if let Some(borrower) = borrower.and_then(|borrower| borrower.upgrade()) {
                borrower.evict_if_idle(pressed);
            }
        }
        self.taken() < max
    }
}

impl<T> Budget<T> {
    fn slots(&self) -> MutexGuard<'_, Slots<T>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Slots<T> {
    fn next_candidate(&mut self) -> Option<Weak<T>> {
        let behind = self.taken.range(self.hand..).next();
        let (number, borrower) = behind.or_else(|| self.taken.first_key_value())?;
        self.hand = number + 1;
        Some(borrower.clone())
    }
}

impl<T> Drop for Slot<T> {
    fn drop(&mut self) {
        self.budget.slots().taken.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[derive(Default)]
    struct Reader {
        lent: Mutex<Option<Slot<Reader>>>,
        is_used: AtomicBool,
    }

    impl Borrower for Reader {
        fn evict_if_idle(&self, _: bool) {
            if !self.is_used.swap(false, Ordering::Relaxed) {
                self.lent.lock().unwrap().take();
            }
        }
    }

    static BUDGET: Budget<Reader> = Budget::new();

    #[test]
    fn the_open_file_and_mmap_limiter_evicts_readers_not_recently_used() {
        let readers: Vec<Arc<Reader>> = (0..10).map(|_| Arc::default()).collect();
        for reader in &readers {
            *reader.lent.lock().unwrap() = Some(BUDGET.take_slot(Arc::downgrade(reader)));
        }
        let kept = || -> Vec<usize> {
            (0..10).filter(|&nth| readers[nth].lent.lock().unwrap().is_some()).collect()
        };
        assert!(BUDGET.evict_below(11));
        assert_eq!(kept().len(), 10);
        readers[0].is_used.store(true, Ordering::Relaxed);
        readers[2].is_used.store(true, Ordering::Relaxed);
        assert!(BUDGET.evict_below(8));
        assert_eq!(kept(), [0, 2, 5, 6, 7, 8, 9]);
        // The sweep resumes where it stopped, and wraps around.
        assert!(BUDGET.evict_below(2));
        assert_eq!(kept(), [2]);
        drop(readers);
        assert_eq!(BUDGET.taken(), 0);
    }

    #[test]
    fn open_file_eviction_gives_up_when_every_handle_is_busy() {
        static BUSY: Budget<Busy> = Budget::new();
        struct Busy;
        impl Borrower for Busy {
            fn evict_if_idle(&self, _: bool) {}
        }
        let busy = Arc::new(Busy);
        let _seats = [BUSY.take_slot(Arc::downgrade(&busy)), BUSY.take_slot(Weak::new())];
        assert!(!BUSY.evict_below(1));
        assert!(BUSY.evict_below(3));
    }
}
