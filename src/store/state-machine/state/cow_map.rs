//! An ordered map whose clones share their entries, so that a snapshot needs no copy of the state.
//!
//! The entries lie in chunks behind reference counts. A change copies its chunk if a clone still has it (copy on
//! write). The crates with such maps either have a copyleft license, or take much more memory for small nested maps.
//!
//! Invariant: no chunk is empty, and every key is at least its chunk's bound and less than the next one's.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

/// A clone costs a step for each chunk, and the first change after it a step for each entry of one chunk.
const CHUNK_ENTRIES_MAX: usize = if cfg!(any(test, madsim)) { 4 } else { 512 };

#[derive(Clone)]
struct Chunk<K, V> {
    bound: K,
    entries: Arc<BTreeMap<K, V>>,
}

/// Has those methods of [`BTreeMap`] that the state needs.
#[derive(Clone)]
pub(super) struct CowMap<K, V> {
    chunks: Vec<Chunk<K, V>>,
    len: usize,
}

impl<K, V> Default for CowMap<K, V> {
    fn default() -> Self {
        CowMap { chunks: Vec::new(), len: 0 }
    }
}

impl<K, V> CowMap<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.entries.iter())
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord + Clone, V: Clone> CowMap<K, V> {
    /// Returns the index of the chunk to which a key belongs; zero if there is no chunk.
    fn chunk_of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.chunks.get(1..).map_or(0, |later| later.partition_point(|it| it.bound.borrow() <= key))
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.chunks.get(self.chunk_of(key))?.entries.get_key_value(key)
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get_key_value(key).is_some()
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let at = self.chunk_of(key);
        Arc::make_mut(&mut self.chunks.get_mut(at)?.entries).get_mut(key)
    }

    pub fn range<'a, Q: Ord + ?Sized + 'a, R: RangeBounds<Q> + 'a>(
        &'a self,
        range: R,
    ) -> impl DoubleEndedIterator<Item = (&'a K, &'a V)>
    where
        K: Borrow<Q>,
    {
        let chunk_at = |end: Bound<&Q>| match end {
            Bound::Included(key) | Bound::Excluded(key) => Some(self.chunk_of(key)),
            Bound::Unbounded => None,
        };
        let first = chunk_at(range.start_bound()).unwrap_or(0);
        let end = chunk_at(range.end_bound()).map_or(self.chunks.len(), |last| last + 1);
        let chunks = self.chunks.get(first..end).unwrap_or_default().iter();
        chunks.flat_map(move |chunk| chunk.entries.range((range.start_bound(), range.end_bound())))
    }

    /// Returns the entries of the chunk for a key, with room for one more.
    fn room_for(&mut self, key: &K) -> (&mut BTreeMap<K, V>, &mut usize) {
        if self.chunks.is_empty() {
            self.chunks = vec![Chunk { bound: key.clone(), entries: Arc::default() }];
        }
        let mut at = self.chunk_of(key);
        let entries = Arc::make_mut(&mut self.chunks[at].entries);
        if entries.len() >= CHUNK_ENTRIES_MAX {
            let bound = entries.keys().nth(entries.len() / 2).expect("it is not empty").clone();
            let (entries, is_in_upper) = (Arc::new(entries.split_off(&bound)), *key >= bound);
            self.chunks.insert(at + 1, Chunk { bound, entries });
            at += usize::from(is_in_upper);
        }
        (Arc::make_mut(&mut self.chunks[at].entries), &mut self.len)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (entries, len) = self.room_for(&key);
        let before = entries.insert(key, value);
        *len += usize::from(before.is_none());
        before
    }

    pub fn get_or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        let (entries, len) = self.room_for(&key);
        entries.entry(key).or_insert_with(|| {
            *len += 1;
            value()
        })
    }

    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.get_or_insert_with(key, V::default)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let at = self.chunk_of(key);
        let entries = Arc::make_mut(&mut self.chunks.get_mut(at)?.entries);
        let removed = entries.remove_entry(key)?;
        if entries.is_empty() {
            self.chunks.remove(at);
        }
        self.len -= 1;
        Some(removed)
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_entry(key).map(|(_, value)| value)
    }

    /// Removes the entries in a range, and returns their keys.
    pub fn remove_range(&mut self, range: impl RangeBounds<K>) -> Vec<K> {
        let keys = Vec::from_iter(self.range(range).map(|(key, _)| key.clone()));
        keys.iter().for_each(|key| drop(self.remove(key)));
        keys
    }

    /// Copies every chunk that a clone has, as [`CowMap::retain`] does.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.chunks.iter_mut().flat_map(|chunk| Arc::make_mut(&mut chunk.entries).iter_mut())
    }

    pub fn retain(&mut self, mut is_kept: impl FnMut(&K, &mut V) -> bool) {
        self.chunks.retain_mut(|chunk| {
            Arc::make_mut(&mut chunk.entries).retain(&mut is_kept);
            !chunk.entries.is_empty()
        });
        self.len = self.chunks.iter().map(|chunk| chunk.entries.len()).sum();
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for CowMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = CowMap::default();
        entries.into_iter().for_each(|(key, value)| drop(map.insert(key, value)));
        map
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for CowMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Eq, V: Eq> Eq for CowMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for CowMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_cow_map_and_all_its_clones_behave_as_btree_maps(
            steps in prop::collection::vec((0..10_u8, 0..60_u8, 0..60_u8), 0..200)
        ) {
            let (mut map, mut model) = (CowMap::default(), BTreeMap::new());
            let mut clones = Vec::new();
            for (step, key, other) in steps {
                let range = key.min(other)..key.max(other);
                match step {
                    0..=2 => prop_assert_eq!(map.insert(key, other), model.insert(key, other)),
                    3 => prop_assert_eq!(map.get_or_default(key), model.entry(key).or_default()),
                    4 | 5 => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                    6 => {
                        let set = |value: &mut u8| std::mem::replace(value, other);
                        prop_assert_eq!(map.get_mut(&key).map(set), model.get_mut(&key).map(set));
                    }
                    7 => {
                        let gone = model.extract_if(key..key + 5, |_, _| true).map(|(key, _)| key);
                        prop_assert_eq!(map.remove_range(key..key + 5), Vec::from_iter(gone));
                    }
                    8 => {
                        map.retain(|_, value| *value % 8 != other % 8);
                        model.retain(|_, value| *value % 8 != other % 8);
                    }
                    _ => clones.push((map.clone(), model.clone())),
                }
                prop_assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
                prop_assert!(map.range(range.clone()).rev().eq(model.range(range).rev()));
                prop_assert!(map.range(key..).eq(model.range(key..)));
                prop_assert!(map.range(..=key).eq(model.range(..=key)));
            }
            for (clone, model) in clones.into_iter().chain([(map, model)]) {
                prop_assert!(clone.iter().eq(&model));
            }
        }
    }

    #[test]
    fn a_change_after_a_clone_copies_one_chunk() {
        let mut map = CowMap::from_iter((0..1_000).map(|key| (key, 0)));
        let clone = map.clone();
        map.insert(500, 1);
        let pairs = map.chunks.iter().zip(&clone.chunks);
        assert_eq!(pairs.filter(|(a, b)| !Arc::ptr_eq(&a.entries, &b.entries)).count(), 1);
    }
}
