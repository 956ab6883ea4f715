//! Tests clients at the gateway's limits.

use super::*;

#[test]
fn a_publisher_at_its_rate_limit_waits() {
    let mut broker = Broker::new();
    broker.declare("q", &[]);
    broker.0.world.lock().is_throttled = true;
    broker.publish("q", &["1", "2"]);
    assert_eq!(broker.look("q"), Event::Declared(0));
    broker.0.world.lock().is_throttled = false;
    broker.0.pass(100);
    assert_eq!(broker.consume("q"), ["1", "2"]);
}

#[test]
fn a_large_fanout_and_a_large_dead_letter_go_into_separate_entries() {
    let mut broker = Broker::new();
    for queue in (0..=gateway::QUEUES_MAX).map(|number| format!("q{number}")) {
        broker.ask(&[
            amqp::declare_queue(&queue, DURABLE, &[]),
            amqp::bind(&queue, "amq.fanout", ""),
        ]);
    }
    broker.declare("delay", &[("x-dead-letter-exchange", "amq.fanout"), ("x-message-ttl", "0")]);
    let body = vec![0; 900 << 10];
    broker.ask(&[amqp::publish("", "delay", &body), amqp::publish("amq.fanout", "", &body)]);
    assert_eq!(broker.look("q0"), Event::Declared(2));
}

#[test]
fn a_failover_after_any_ack_restores_unacked_messages_counts_and_sizes_from_the_journal() {
    const JOBS: u64 = 200;
    let has_journal =
        |broker: &Broker| broker.0.world.lock().rows.keys().any(|key| key.starts_with("j/"));
    let mut journals = 0;
    for acks in 0..20 {
        let mut broker = Broker::new();
        broker.declare("q", &[("x-queue-type", "quorum"), ("x-max-length-bytes", "600")]);
        broker.ask(&Vec::from_iter(
            (1..=JOBS).map(|job| amqp::publish("", "q", format!("{job:03}"))),
        ));
        let client = broker.connect_as("");
        broker.say(client, &[amqp::consume("q")]);
        for ack in 1..=acks {
            broker.say(client, &[amqp::ack(2 * ack), amqp::reject(JOBS + ack - 1, true)]);
        }
        journals += u32::from(has_journal(&broker));
        broker.0.fail_over();
        // One more than fits evicts the first job.
        broker.publish("q", &vec!["new"; acks as usize + 1]);
        let heard = broker.ask(&[amqp::consume("q")]);
        let left = Vec::from_iter(
            (2..=JOBS)
                .filter(|job| job % 2 == 1 || *job > 2 * acks)
                .map(|job| format!("{job:03}+")),
        );
        assert_eq!(bodies(&heard)[..left.len()], left);
        let headers = properties_of(&heard[left.len()]).headers().clone().unwrap();
        assert_eq!(
            crate::arguments::integer(&headers.inner()["x-delivery-count"]),
            Some(acks as i64 + 1)
        );
        broker.ask(&[amqp::delete_queue("q")]);
        assert!(!has_journal(&broker));
    }
    assert!((10..20).contains(&journals), "{journals} of the failovers met a journal");
}
