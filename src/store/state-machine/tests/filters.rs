//! SQL92 filter results do not depend on what other consumers read earlier.

use proptest::prelude::*;
use raftmq_protocol::filter::PropertyFilter;

use super::*;

const EXPRESSIONS: [&str; 4] =
    ["KEYS = '1'", "KEYS <> '1'", "TAGS = 'a' OR KEYS = '2'", "KEYS = 9"];

/// Builds a queue with one message per key. Each message's body is its offset.
fn queue_of(keys: &[u8]) -> Node {
    let mut node = Node::new();
    node.create_topic("t");
    for (offset, key) in keys.iter().enumerate() {
        let tag = if offset % 5 == 0 { "a" } else { "b" };
        node.offer("t", 0, &[message(&offset.to_string(), tag, &key.to_string())]);
        if offset % 7 == 0 {
            node.offer("t", 1, &[message("other", "a", "1")]);
        }
        if offset % 11 == 0 {
            node.settle();
        }
    }
    node.settle();
    node
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Compares each fetch result with evaluating the filter on every message.
    #[test]
    fn a_filtered_fetch_matches_evaluating_the_filter_on_each_message(
        keys in prop::collection::vec(0..4_u8, 1..150),
        reads in prop::collection::vec(
            (0..EXPRESSIONS.len(), any::<prop::sample::Index>(), 1..40_usize, 1..3_000_usize, 1..60_usize),
            1..40,
        ),
    ) {
        let node = queue_of(&keys);
        let filters = EXPRESSIONS.map(|text| PropertyFilter::parse(text).unwrap());
        let all = node.fetch("t", 0, 0).records;
        let all: Vec<_> = record::records(&all).map(Result::unwrap).collect();
        prop_assert_eq!(all.len(), keys.len());
        for (filter, offset, messages, bytes, scanned) in reads {
            let (filter, offset) = (&filters[filter], offset.index(keys.len()));
            let limits = FetchLimits { messages, bytes, scanned };
            let wanted = Wanted::Selected(filter);
            let view = &node.group.view;
            let got = view.fetch_in_turn("t", 0, offset as i64, limits, wanted, &|_| true).unwrap();
            let next = got.next_begin_offset as usize;
            prop_assert!(next > offset && next <= keys.len());
            let selected = all[offset..next].iter().filter(|one| filter.selects(one.properties));
            let selected: Vec<_> = selected.map(|one| one.queue_offset.to_string()).collect();
            prop_assert_eq!(bodies(&got.records), selected);
            prop_assert!(got.message_count <= messages);
            prop_assert!(got.message_count <= 1 || got.records.len() <= bytes);
        }
    }
}
