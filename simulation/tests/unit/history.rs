//! Tests of `history`.

use std::time::Duration;

use simulation::history::{Delivery, History, Outcome, Queue, Send};

fn send(message: u64, outcome: Outcome) -> Send {
    Send { message, called: Duration::ZERO, returned: Duration::ZERO, outcome }
}

#[test]
fn the_simulator_tracks_an_acknowledged_send_as_pending_until_it_is_delivered() {
    let history = History::default();
    let queue = Queue { group: 0, id: 0 };
    let delivery = |message| Delivery { message, queue, offset: 0, position: 0 };
    let owed = || history.owed().iter().map(|send| send.message).collect::<Vec<_>>();
    (0..4).for_each(|number| assert_eq!(history.next_message(), number));
    let waits = Outcome::Waits { group: 0, position: 0 };
    history.returned(send(0, waits.clone()));
    history.returned(send(1, Outcome::Unknown));
    history.returned(send(2, waits.clone()));
    history.delivered(delivery(3));
    history.returned(send(3, waits));
    assert_eq!(owed(), [0, 2], "the last one came before its acknowledgement");
    history.delivered(delivery(2));
    history.delivered(delivery(2));
    assert_eq!(owed(), [0]);
}
