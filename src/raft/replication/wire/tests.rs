//! Tests of the frames between members.

#![allow(clippy::unwrap_used)]

use super::*;

fn frame_of(message: eraftpb::Message) -> (Bytes, usize) {
    let mut buffer = FrameBuffer::default();
    buffer.put_message(message);
    let announced = buffer.bytes();
    let chunks = buffer.take_chunks();
    let count = chunks.len();
    let whole: Vec<u8> = chunks.concat();
    assert_eq!(whole.len(), announced);
    let length = u32::from_be_bytes(whole[..LENGTH_BYTES].try_into().unwrap()) as usize;
    assert_eq!(length, whole.len() - LENGTH_BYTES);
    (Bytes::from(whole).slice(LENGTH_BYTES..), count)
}

fn entry(index: u64, data: Vec<u8>) -> eraftpb::Entry {
    let mut entry = eraftpb::Entry::default();
    entry.set_entry_type(eraftpb::EntryType::EntryConfChangeV2);
    entry.term = 7;
    entry.index = index;
    entry.data = data.into();
    entry.context = Bytes::from_static(b"context");
    entry
}

#[test]
fn every_raft_message_field_round_trips() {
    let mut message = eraftpb::Message::default();
    message.set_msg_type(eraftpb::MessageType::MsgAppend);
    (message.to, message.from, message.term, message.log_term) = (2, 1, 9, 8);
    (message.index, message.commit, message.commit_term) = (300, 299, 6);
    (message.reject, message.reject_hint, message.request_snapshot) = (true, 77, 5);
    message.priority = -3;
    message.set_context(Bytes::from_static(b"read"));
    message.set_entries(
        vec![entry(301, vec![1; 10]), entry(302, vec![2; 100_000]), entry(303, vec![])].into(),
    );
    let mut snapshot = eraftpb::Snapshot::default();
    snapshot.mut_metadata().index = 12;
    snapshot.mut_metadata().term = 3;
    snapshot.mut_metadata().mut_conf_state().voters = vec![1, 2, 3];
    snapshot.set_data(Bytes::from_static(b"state"));
    message.set_snapshot(snapshot);
    let (frame, chunks) = frame_of(message.clone());
    assert_eq!(chunks, 3, "the large payload is a chunk of its own");
    assert_eq!(decode(frame).unwrap(), Envelope::Raft(message));
}

#[test]
fn a_recovery_status_report_round_trips() {
    let report = StatusReport {
        is_behind_target: true,
        held_term: 3,
        held_index: 4,
        sync_ms: Some(0),
        members_version: 4,
        first_voters: vec![1, 2],
        members: "text".to_owned(),
        state: RecoveryStateKind::Lost as i32,
        term: 1,
        last_term: 2,
        last_index: 3,
        yields: true,
        asks: true,
        answers: true,
        claim_term: 4,
        claim_index: 5,
        space: DiskSpace::Reserve as i32,
        disk_used_percent: 85,
    };
    let parcel = Envelope::Report { from: 1, to: 2, report };
    let mut buffer = FrameBuffer::default();
    buffer.put_parcel(parcel.clone());
    let frame = Bytes::from(buffer.take_chunks().concat()).slice(LENGTH_BYTES..);
    assert_eq!(decode(frame).unwrap(), parcel);
    let empty = PeerMessage { kind: STATUS_REPORT_KIND, ..Default::default() };
    let refused = decode(empty.encode_to_vec().into());
    std::assert_matches!(refused, Err(WireError::UnknownKind { value: STATUS_REPORT_KIND, .. }));
}

#[test]
fn decoding_a_raft_message_does_not_copy_entry_payloads() {
    let mut message = eraftpb::Message::default();
    message.set_entries(vec![entry(1, vec![5; 5000])].into());
    let (frame, _) = frame_of(message);
    let range = frame.as_ptr_range();
    let Envelope::Raft(decoded) = decode(frame).unwrap() else { panic!("a raft message") };
    assert!(range.contains(&decoded.entries[0].data.as_ptr()));
}

#[test]
fn malformed_peer_messages_and_unknown_kinds_are_rejected() {
    assert!(decode(Bytes::from_static(b"\xff\xff\xff")).is_err());
    let unknown = PeerMessage { kind: 99, ..Default::default() };
    let refused = decode(unknown.encode_to_vec().into());
    std::assert_matches!(refused, Err(WireError::UnknownKind { value: 99, .. }));
}

#[test]
fn padding_enlarges_one_frame_and_is_skipped_by_the_decoder() {
    let (mut buffer, message) =
        (FrameBuffer::default(), eraftpb::Message { term: 3, ..Default::default() });
    buffer.pad_next(1_460);
    for is_padded in [true, false] {
        buffer.put_message(message.clone());
        let frame = Bytes::from(buffer.take_chunks().concat());
        assert_eq!(frame.len() > 1_460, is_padded);
        assert_eq!(frame[..LENGTH_BYTES], frame_length(frame.len() - LENGTH_BYTES).to_be_bytes());
        assert_eq!(decode(frame.slice(LENGTH_BYTES..)).unwrap(), Envelope::Raft(message.clone()));
    }
}
