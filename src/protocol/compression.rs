//! Decompresses the bodies of messages within a limit.

use std::io::Read;

use bytes::Bytes;

/// All that a decoder yields; none if its input is damaged, or yields more than `bytes_max`.
pub fn read_all(decoder: impl Read, bytes_max: u64) -> Option<Bytes> {
    let mut body = Vec::new();
    let bytes = decoder.take(bytes_max + 1).read_to_end(&mut body).ok()?;
    (bytes as u64 <= bytes_max).then(|| Bytes::from(body))
}
