//! Tests of `invariants::sent_bytes`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use bytes::BytesMut;
use raftmq_protocol::record::{RecordParts, RecordView};
use simulation::invariants::sent_bytes::take;
use simulation::workload::message;

#[test]
fn checker_flags_a_stored_message_that_was_never_sent_or_whose_uniq_key_changed() {
    let mut sent = BTreeSet::new();
    let mut is_taken = |body: &[u8], properties: &str| {
        let host = SocketAddr::from(([10, 0, 0, 1], 1));
        let parts = RecordParts {
            queue_id: 0,
            flag: 0,
            queue_offset: 0,
            physical_offset: 0,
            sys_flag: 0,
            born_timestamp_ms: 0,
            born_host: host,
            store_timestamp_ms: 0,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body,
            topic: "a",
            properties: properties.as_bytes(),
        };
        let mut bytes = BytesMut::new();
        parts.encode(&mut bytes);
        take(&RecordView::parse(&bytes).expect("it was encoded"), 64, &mut sent).is_ok()
    };
    let body = message::body(1, 64);
    assert!(is_taken(&body, "UNIQ_KEY\x01k\x02"));
    assert!(is_taken(&body, "UNIQ_KEY\x01k\x02REAL_TOPIC\x01a\x02"));
    assert!(!is_taken(&body, "UNIQ_KEY\x01j\x02REAL_TOPIC\x01a\x02"));
    assert!(!is_taken(b"nobody sent this", "UNIQ_KEY\x01k\x02"));
}
