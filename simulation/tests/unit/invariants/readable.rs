//! Tests of `invariants::readable`.

use bytes::Bytes;
use simulation::invariants::readable::{Record, behind};

#[test]
fn checker_flags_reads_with_wrong_bytes_wrong_offsets_or_extra_messages() {
    let record = |offset, bytes| Record { offset, position: 0, bytes: Bytes::from_static(bytes) };
    let queue = [record(5, b"one"), record(6, b"two")];
    assert_eq!(behind(&queue, 5, b"one"), Ok(&queue[1..]));
    assert_eq!(behind(&queue, 5, b"onetwo"), Ok(&queue[2..]));
    assert!(behind(&queue, 5, b"onetwO").is_err());
    assert!(behind(&queue, 4, b"one").is_err());
    assert!(behind(&queue, 5, b"onetwothree").is_err());
}
