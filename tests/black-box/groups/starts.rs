//! A consumer group skips no message that was sent after it had subscribed.

use raftmq_protocol::code::{request, response};

use super::{Site, commit, of_billing, send};
use crate::support::wire::Wire;

/// No message counts as recent, as in a large log.
const LARGE_LOG: &str = "accessMessageInMemoryMaxRatio=0";

/// Where the broker lets `billing` begin; `None` if the client's setting decides.
fn begin(wire: &mut Wire, topic: &str, queue: i32) -> Option<i64> {
    let answer = wire.call(request::QUERY_CONSUMER_OFFSET, of_billing(topic, queue), b"").unwrap();
    (answer.code != response::QUERY_NOT_FOUND).then(|| answer.number("offset"))
}

#[test]
fn a_stopped_consumer_group_begins_at_the_first_message_of_an_added_broker_group() {
    let mut site = Site::start(&["a"], LARGE_LOG);
    site.order("updateTopic -c Site -t Orders -r 2 -w 2");
    site.order("updateSubGroup -c Site -g billing");
    commit(&mut site.connect("a"), "Orders", 0, 0);
    site.add("b", "");
    site.order("addBrokerGroup -g b");
    let mut b = site.connect("b");
    for queue in [0, 1, 0, 1] {
        assert_eq!(send(&mut b, "Orders", queue), response::SUCCESS);
    }
    assert_eq!([0, 1].map(|queue| begin(&mut b, "Orders", queue)), [Some(0); 2]);
    commit(&mut b, "Orders", 0, 2);
    site.order("addBrokerGroup -g b");
    assert_eq!(begin(&mut b, "Orders", 0), Some(2));
}
