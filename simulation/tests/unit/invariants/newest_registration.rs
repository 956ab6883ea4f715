//! Tests of `invariants::newest_registration`.

use std::time::Duration;

use raftmq_namesrv::observe::Mastery;
use simulation::invariants::Findings;
use simulation::invariants::newest_registration::NewestRegistration;

fn mastery(life: u64, term: i64, address: &str) -> Mastery {
    let (broker_name, address) = ("group-a".to_owned(), address.to_owned());
    Mastery { life, broker_name, term: Some(term), address }
}

#[test]
fn checker_flags_a_name_server_registration_with_a_stale_term_or_a_second_leader() {
    let (findings, expiry) = (Findings::default(), Duration::from_secs(4));
    let mut check = NewestRegistration::new(expiry);
    check.seen(mastery(1, 2, "a"), Duration::ZERO, &findings);
    check.seen(mastery(1, 2, "a"), Duration::ZERO, &findings);
    check.seen(mastery(1, 3, "b"), Duration::ZERO, &findings);
    check.seen(mastery(2, 1, "a"), Duration::ZERO, &findings);
    assert!(findings.is_empty());
    check.seen(mastery(1, 2, "a"), Duration::ZERO, &findings);
    check.seen(mastery(2, 1, "b"), Duration::ZERO, &findings);
    check.seen(mastery(1, 1, "b"), expiry, &findings);
    assert_eq!(findings.all().len(), 2);
}
