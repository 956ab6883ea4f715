//! Decompresses message bodies up to a size limit.

use std::io::Read;

use bytes::Bytes;

/// Reads a decoder to the end. Returns `None` if the input is corrupt or the output exceeds `bytes_max`.
pub fn read_all(decoder: impl Read, bytes_max: u64) -> Option<Bytes> {
    let mut body = Vec::new();
    let bytes = decoder.take(bytes_max + 1).read_to_end(&mut body).ok()?;
    (bytes as u64 <= bytes_max).then(|| Bytes::from(body))
}
