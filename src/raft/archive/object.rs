//! The format of every archive object: a header, JSON metadata, and a body with its own checksums.
//!
//! Invariant: an object records its own name and length, so a truncated or misplaced object is rejected.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::ArchiveError;

const MAGIC: [u8; 4] = *b"RMQA";
const VERSION: u16 = 1;
const HEADER_BYTES: usize = 16;
// The magic number, the version, two zeros, and the metadata's length and checksum.
const _: () = assert!(HEADER_BYTES == MAGIC.len() + size_of_val(&VERSION) + 2 + 4 + 4);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObjectMetadata<T> {
    name: String,
    body_bytes: u64,
    facts: T,
}

pub(crate) fn encode(name: &str, facts: &impl Serialize, body: Bytes) -> Vec<Bytes> {
    vec![encode_front(name, facts, body.len() as u64), body]
}

/// Encodes what precedes the body.
pub(crate) fn encode_front(name: &str, facts: &impl Serialize, body_bytes: u64) -> Bytes {
    let front = ObjectMetadata { name: name.to_owned(), body_bytes, facts };
    let json = serde_json::to_vec(&front).expect("facts are numbers, texts and lists");
    let length = u32::try_from(json.len()).expect("facts are short").to_be_bytes();
    let start = [&MAGIC[..], &VERSION.to_be_bytes(), &[0; 2], &length].concat();
    let crc = checksum(&start, &json).to_be_bytes();
    [&start[..], &crc, &json].concat().into()
}

pub(crate) fn decode<T: DeserializeOwned>(
    name: &str,
    object: &Bytes,
) -> Result<(T, Bytes), ArchiveError> {
    let (facts, body_bytes, body) = decode_front(name, object)?;
    check_length(name, body_bytes, body.len() as u64)?;
    Ok((facts, body))
}

pub(crate) fn check_length(name: &str, stated: u64, found: u64) -> Result<(), ArchiveError> {
    match stated == found {
        true => Ok(()),
        false => Err(ArchiveError::damaged(name, "its length does not match its header")),
    }
}

/// Decodes the first bytes of an object. Returns its facts, the length of its body, and the start of that body.
pub(crate) fn decode_front<T: DeserializeOwned>(
    name: &str,
    object: &Bytes,
) -> Result<(T, u64, Bytes), ArchiveError> {
    let damaged = |reason| ArchiveError::damaged(name, reason);
    let header: Option<&[u8; HEADER_BYTES]> = object.first_chunk();
    let header = header.filter(|it| it.starts_with(&MAGIC));
    let header = header.ok_or_else(|| damaged("it is not an archive object"))?;
    let word = |at: usize| u32::from_be_bytes(std::array::from_fn(|byte| header[at + byte]));
    let json =
        object[HEADER_BYTES..].get(..word(8) as usize).ok_or_else(|| damaged("it is truncated"))?;
    if checksum(&header[..12], json) != word(12) {
        return Err(damaged("its checksum does not match"));
    }
    let version = u16::from_be_bytes([header[4], header[5]]);
    if version != VERSION {
        return Err(ArchiveError::Newer { name: name.to_owned(), version });
    }
    let front: ObjectMetadata<T> =
        serde_json::from_slice(json).map_err(|_| damaged("it is another kind of object"))?;
    let body = object.slice(HEADER_BYTES + json.len()..);
    if front.name != name {
        return Err(damaged("it belongs to another place or another archive"));
    }
    Ok((front.facts, front.body_bytes, body))
}

fn checksum(start: &[u8], json: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(start);
    hasher.update(json);
    hasher.finalize()
}
