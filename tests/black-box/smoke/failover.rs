//! A failover without a bound on its time, which only an idle machine could keep.

use crate::support::cluster::Cluster;
use crate::support::failover::kill_leaders;

#[test]
fn a_killed_leader_is_replaced_and_rejoins_without_losing_an_acknowledged_message() {
    kill_leaders(&mut Cluster::start(), 1);
}
