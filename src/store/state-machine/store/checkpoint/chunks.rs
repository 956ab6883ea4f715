//! Splits large state items into chunks, so that sled never stores a page as a blob file.
//!
//! sled 0.34 writes each page of more than 128 KiB to a file of its own. It defers the deletion of replaced files, and
//! forgets them when the process ends, so the checkpoint would grow with every restart. A page has about 20 rows at
//! most, and stays below that size if no row is larger than a chunk.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};

use super::{decode_item, encode_item};
use crate::state::Change;

/// The size of a chunk, and of the largest item that is stored as one row.
const CHUNK_BYTES: usize = 4 << 10;
/// A chunk's key is this prefix, the SHA-256 of the item's key, and the chunk's number. No state item has such a key.
const PREFIX: &[u8] = b"\xffchunk";
const HASH_BYTES: usize = 32;

type Item = (Vec<u8>, Vec<u8>);

/// The number of stored chunks of each large item, by the item's key.
#[derive(Default)]
pub(super) struct Chunks(BTreeMap<Vec<u8>, u32>);

impl Chunks {
    /// Returns the changes of rows that store a change of an item.
    pub(super) fn split(&mut self, (key, value): &Change) -> Vec<Change> {
        let former_count = self.0.remove(key).unwrap_or(0);
        let Some(value) = value.as_ref().filter(|value| is_large(key, value)) else {
            let removals = chunk_keys(key, former_count).map(|it| (it, None));
            return removals.chain([(key.clone(), value.clone())]).collect();
        };
        let bytes = encode_item(key, value);
        let mut chunks = bytes.chunks(CHUNK_BYTES).map(<[u8]>::to_vec);
        let count = chunks.len() as u32;
        self.0.insert(key.clone(), count);
        let rows = chunk_keys(key, count.max(former_count)).map(|it| (it, chunks.next()));
        rows.chain([(key.clone(), None)]).collect()
    }
}

/// Joins the rows of a database, which must come in key order, into items.
#[derive(Default)]
pub(super) struct Joiner {
    items: Vec<Item>,
    chunks: Chunks,
    /// The bytes and the number of the chunks that were read of the current item.
    partial: (Vec<u8>, u32),
    /// Whether a large item is stored as one row, as releases up to abb687f6 did.
    pub(super) has_large_rows: bool,
}

impl Joiner {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        let Some(number) = chunk_number(key) else {
            self.has_large_rows |= is_large(key, value);
            return self.items.push((key.to_vec(), value.to_vec()));
        };
        if number == 0 {
            self.end_item();
        }
        self.partial.0.extend_from_slice(value);
        self.partial.1 += 1;
    }

    /// Returns the items in key order. Missing chunks yield wrong items, which the checkpoint's seal reveals.
    pub(super) fn finish(mut self) -> (Vec<Item>, Chunks) {
        self.end_item();
        self.items.sort_unstable();
        (self.items, self.chunks)
    }

    fn end_item(&mut self) {
        let (bytes, count) = std::mem::take(&mut self.partial);
        if let Some((key, value)) = decode_item(&bytes) {
            self.chunks.0.insert(key.to_vec(), count);
            self.items.push((key.to_vec(), value.to_vec()));
        }
    }
}

fn is_large(key: &[u8], value: &[u8]) -> bool {
    key.len() + value.len() > CHUNK_BYTES
}

fn chunk_keys(key: &[u8], count: u32) -> impl Iterator<Item = Vec<u8>> {
    // Most items have no chunks, and need no hash.
    let hash = if count == 0 { [0; HASH_BYTES] } else { Sha256::digest(key).into() };
    (0..count).map(move |number| [PREFIX, &hash, &number.to_be_bytes()].concat())
}

fn chunk_number(key: &[u8]) -> Option<u32> {
    let number = key.strip_prefix(PREFIX)?.get(HASH_BYTES..)?;
    number.try_into().ok().map(u32::from_be_bytes)
}
