//! Measures whether full packets pass between this member and the router towards its clients.

use std::collections::VecDeque;
use std::sync::Arc;

use raftmq_floating_ip::{FloatingIp, Gateway};
use tokio::time::{Duration, sleep};

use super::lease::blocking;
use super::{GroupAddress, Reach};

const PING_PERIOD: Duration = Duration::from_millis(200);
/// The number of pings that are judged together. The route is looked up again after as many.
const WINDOW: usize = 12;
/// So many lost pings in a window make a link lossy, and so many in a row make it silent.
const LOST_MIN: usize = 4;

/// `answered` has the newest ping first.
fn reach(answered: &VecDeque<bool>) -> Reach {
    match answered.iter().filter(|it| !**it).count() {
        0 if answered.len() == WINDOW => Reach::Good,
        ..LOST_MIN => Reach::Fair,
        _ if answered.iter().take(LOST_MIN).any(|it| *it) => Reach::Lossy,
        _ => Reach::Silent,
    }
}

/// Pings while the broker runs. A gateway that no member reaches, or has, moves no leadership.
pub(super) async fn watch(group_address: Arc<GroupAddress>, address: FloatingIp) {
    let mut answered = VecDeque::new();
    loop {
        let mut gateway = blocking(&address, Gateway::of).await.ok().flatten();
        for _ in 0..WINDOW {
            gateway.iter_mut().for_each(Gateway::ping);
            sleep(PING_PERIOD).await;
            answered.push_front(gateway.as_mut().is_some_and(Gateway::has_answered));
            answered.truncate(WINDOW);
            let now = (gateway.as_ref().map(|it| it.ip), reach(&answered));
            let (_, before) = std::mem::replace(&mut *group_address.gateway.lock(), now);
            if now.1 > before.max(Reach::Fair) {
                group_address.reach_fell.notify_one();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_window_without_loss_is_good() {
        for (pings, expected) in [
            ("............", Reach::Good),
            ("..", Reach::Fair),
            ("xxx.........", Reach::Fair),
            (".x.x..x....x", Reach::Lossy),
            ("xxxx........", Reach::Silent),
        ] {
            assert_eq!(reach(&pings.chars().map(|it| it == '.').collect()), expected, "{pings}");
        }
    }
}
