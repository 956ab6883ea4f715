//! An object store in memory, for tests and simulations.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::{Answer, ObjectStore};

/// Objects by name.
#[derive(Default)]
pub struct MemoryStore(pub Mutex<BTreeMap<String, Bytes>>);

impl ObjectStore for MemoryStore {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        Box::pin(async move {
            self.0.lock().insert(name.to_owned(), content.concat().into());
            Ok(())
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        Box::pin(async move { Ok(self.0.lock().get(name).cloned()) })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            let (objects, folder) = (self.0.lock(), format!("{folder}/"));
            let below =
                objects.keys().filter_map(|name| name.strip_prefix(&folder)?.split('/').next());
            let mut names = Vec::from_iter(below.map(str::to_owned));
            names.dedup();
            Ok(names)
        })
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        Box::pin(async move {
            self.0.lock().remove(name);
            Ok(())
        })
    }
}

#[cfg(madsim)]
thread_local! {
    /// The simulation's object store. Thread-local, because a simulation runs on one thread.
    static SIMULATED: std::cell::RefCell<std::sync::Arc<dyn ObjectStore>> =
        std::cell::RefCell::new(std::sync::Arc::new(MemoryStore::default()));
}

/// Redirects every archive location to `store`.
#[cfg(madsim)]
pub fn simulate(store: std::sync::Arc<dyn ObjectStore>) {
    SIMULATED.set(store);
}

#[cfg(madsim)]
pub(crate) fn simulated() -> std::sync::Arc<dyn ObjectStore> {
    SIMULATED.with_borrow(std::sync::Arc::clone)
}
