//! Programs written against release 53e8eb0 can still propose through that release's types.

use super::*;
use crate::released;

#[test]
fn topic_commands_proposed_through_the_legacy_store_api_are_applied_in_order() {
    let disk = Disk::new();
    let options = released::GroupOptions::of(options(&disk, Arc::default())).unwrap();
    let mut group = released::open(options).unwrap();
    group.sequencer.begin_term(Term(1));
    let commands = [
        released::Command::upsert_topic(&TopicConfig::new("gone", 1, 6)),
        released::Command::upsert_topic(&TopicConfig::new("kept", 1, 6)),
        released::Command::delete_topic("gone"),
    ];
    let proposal = |command| released::Proposal::Command { command, reply: Box::new(drop) };
    let mut queue = VecDeque::from(commands.map(proposal));
    for left in [2, 1, 0] {
        let mut payload = BytesMut::new();
        let slot = Slot {
            index: LogIndex(disk.log.last_index().0 + 1),
            term: Term(1),
            payload_bytes_target: 1,
            payload_bytes_limit: 32 << 10,
            now_ms: 1,
            place: &|bytes| disk.log.place(bytes),
        };
        assert!(group.sequencer.sequence(&mut queue, &slot, &mut payload).is_some());
        assert_eq!(queue.len(), left);
        disk.log.append(Term(1), payload.freeze());
    }
    let view = &Node::start(disk.log_only()).group.view;
    assert!(view.topic("kept").is_some() && view.topic("gone").is_none());
}
