//! Tests of `entropy`.

use std::time::Duration;

use madsim::runtime::Runtime;

/// Numbers from `rand` 0.8, as raft draws them for its election timeouts.
fn draws(seed: u64) -> Vec<u64> {
    let draw = move || {
        let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.block_on(async {
            tokio::time::sleep(Duration::from_millis(1)).await;
            (0..3).map(|_| rand::random()).collect()
        })
    };
    #[allow(clippy::disallowed_methods, reason = "each runtime wants a thread of its own")]
    std::thread::spawn(draw).join().unwrap()
}

#[test]
fn raft_randomness_is_determined_by_the_seed() {
    assert_eq!(draws(1), draws(1));
    assert_ne!(draws(1), draws(2));
}
