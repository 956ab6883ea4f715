//! One client's load, or what it has left behind, does not stop the others.

use super::*;

#[test]
fn keep_alives_run_out_beside_a_busy_publisher() {
    let mut broker = Broker::new();
    let [busy, silent] =
        [(); 2].map(|()| broker.connect_as(Connect { keep_alive_s: 1, ..Connect::default() }).0);
    broker.0.queue(busy, &Publish::new("t", "x", 0).encode().repeat(1_000));
    broker.0.pass_slowly(3_000);
    assert!(broker.0.world.lock().records < 1_000, "the load has lasted");
    assert_eq!([busy, silent].map(|client| broker.0.is_open(client)), [true, false]);
}
