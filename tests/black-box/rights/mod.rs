//! Permissions are enforced on every path, and no request uses resources out of proportion to its size. See
//! docs/internals/rights.md.

mod costs;
mod draw;
mod gateways;
mod link;
mod names;
mod passwords;
mod paths;
mod round;
mod site;
mod tenants;
mod waiting;

use std::sync::atomic::{AtomicU64, Ordering};

use self::round::Report;
use self::site::Site;

/// The seeds of the rounds, unless `RAFTMQ_RIGHTS_SEEDS` names others as `A..B`.
const SEEDS: &str = "0..32";
const ROUNDS_AT_ONCE: usize = 6;
/// Requests that must return messages or rules to an authorized user, which proves that the test would detect a leak.
const SHOWING: [&str; 13] = [
    "PULL_MESSAGE",
    "POP_MESSAGE",
    "PEEK_MESSAGE",
    "QUERY_MESSAGE",
    "VIEW_MESSAGE_BY_ID",
    "a broker's request",
    "ReceiveMessage",
    "the console's messages",
    "AUTH_GET_ACL",
    "AUTH_LIST_ACL",
    "GET_AUDIT_LOG",
    "MQTT",
    "AMQP",
];
/// State that authorized users must have changed, which proves that the test would detect an unauthorized change.
const CHANGING: [&str; 4] = ["settings", "end", "offset", "open transaction"];

#[test]
fn random_requests_never_read_or_change_data_beyond_the_users_acl() {
    let seeds = std::env::var("RAFTMQ_RIGHTS_SEEDS").unwrap_or(SEEDS.to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let (next, end) = (AtomicU64::new(first.parse().unwrap()), end.parse::<u64>().unwrap());
    let site = Site::with_all_roles();
    let (addresses, mut all) = (&*site, Report::default());
    let play = || {
        let mut report = Report::default();
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        seeds
            .take_while(|seed| *seed < end)
            .for_each(|seed| round::play(addresses, seed, &mut report));
        report
    };
    std::thread::scope(|scope| {
        for player in Vec::from_iter((0..ROUNDS_AT_ONCE).map(|_| scope.spawn(play))) {
            let Report { requests, holes, shown, changed } = player.join().unwrap();
            all.requests += requests;
            all.holes.extend(holes);
            all.shown.extend(shown);
            all.changed.extend(changed);
        }
    });
    let Report { requests, holes, shown, changed } = all;
    println!("{requests} requests; with the right, shown by {shown:?}, and changed {changed:?}");
    holes.iter().for_each(|(kind, example)| println!("{kind}\n    {example}"));
    assert!(holes.is_empty(), "{:#?}", holes.keys());
    assert!(SHOWING.iter().all(|name| shown.contains(*name)), "{shown:?}");
    assert!(CHANGING.iter().all(|aspect| changed.contains(aspect)), "{changed:?}");
}
