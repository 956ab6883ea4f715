//! Tests of `ledger`.

use simulation::invariants::Findings;
use simulation::ledger::{
    AllowedCopies, Configured, Ledger, QueueId, Reader, Record, RetentionPolicy, STORED_ONCE,
};

const ID: QueueId = (0, "plant", 0);

/// Builds a ledger with two acknowledged messages that share a key and lie below the retention position.
fn retained(keeps: RetentionPolicy, reader: Reader) -> Ledger {
    let mut ledger = Ledger::new([(ID.1, keeps)].into(), 0, false, Findings::default());
    for offset in 0..2 {
        let number = ledger.enter(ID.1, AllowedCopies::One, [reader].into());
        ledger.acknowledged(number);
        assert!(ledger.owed().is_some(), "it is not in the log");
        let key = Some("key".to_owned());
        ledger.place(
            ID,
            offset,
            Record { number, position: 0, stored_ms: 0, key, is_tombstone: false },
        );
    }
    let log = ledger.logs.entry(0).or_default();
    log.configured.insert(ID.1, Configured { position: 0, retained: 0 });
    log.retained = 1;
    ledger
}

#[test]
fn checker_requires_delivery_of_a_message_as_long_as_its_topic_or_queue_retains_it() {
    for (keeps, reader, first_owed) in [
        (RetentionPolicy::AsTheLog, Reader::Puller, None),
        (RetentionPolicy::AsTheLog, Reader::Queue("work"), Some("0")),
        (RetentionPolicy::ForEver, Reader::Puller, Some("0")),
        (RetentionPolicy::NewestOfEachKey, Reader::Puller, Some("1")),
    ] {
        let owed = retained(keeps, reader).owed();
        assert_eq!(owed.as_ref().map(|text| &text[..1]), first_owed, "{keeps:?}, {reader:?}");
    }
}

#[test]
fn checker_assumes_default_retention_for_an_auto_created_topic() {
    let mut ledger = retained(RetentionPolicy::ForEver, Reader::Puller);
    ledger.logs.entry(0).or_default().configured.clear();
    assert_eq!(ledger.owed(), None);
}

#[test]
fn checker_flags_a_message_stored_in_two_broker_groups_as_a_duplicate() {
    let mut ledger = retained(RetentionPolicy::AsTheLog, Reader::Puller);
    let copy = Record { number: 0, position: 0, stored_ms: 0, key: None, is_tombstone: false };
    ledger.place((1, ID.1, 0), 0, copy);
    assert_eq!(Vec::from_iter(ledger.findings.all().iter().map(|it| it.invariant)), [STORED_ONCE]);
}

#[test]
fn checker_flags_compaction_that_keeps_a_keys_old_value_but_drops_the_newest() {
    for (offset, is_right) in [(1, true), (0, false)] {
        let ledger = retained(RetentionPolicy::NewestOfEachKey, Reader::Puller);
        ledger.judge_read("n0", ID, &[(offset, Some(offset as u64))].into(), 2);
        assert_eq!(ledger.findings.is_empty(), is_right);
    }
}
