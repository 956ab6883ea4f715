//! Ten times as many operations, on ten times as many objects, cost about ten times as much.

use raftmq_model::{amqp, mqtt};
use stats_alloc::Region;

use super::{ALLOCATOR, Rig, TURN};

const N: u64 = 90;
/// Linear growth is 10, and quadratic growth 100. Longer numbers and amortized checkpoints add to the former.
const GROWTH_MAX: usize = 20;

type Load = fn(&mut Rig, u64);

impl Rig {
    fn each(&mut self, count: u64, bytes: impl Fn(u64) -> Vec<u8>) -> &mut Rig {
        (1..=count).fold(self, |rig, number| rig.say(bytes(number)))
    }

    fn jobs(&mut self, count: u64) -> &mut Rig {
        self.each(count, |_| amqp::publish("", "q", "job"))
    }

    /// Starts consumers with a prefetch count of one, and gives each a job.
    fn busy_consumers(&mut self, count: u64) -> &mut Rig {
        self.say(amqp::prefetch(1)).each(count, |_| amqp::consume("q")).jobs(count)
    }

    fn offline_subscribers(&mut self, count: u64, filter: &str) -> &mut Rig {
        (0..count).fold(self, |rig, number| {
            rig.device(number).say(mqtt::subscribe(filter, 1)).say(mqtt::DISCONNECT)
        })
    }

    /// Subscribes, and then publishes and acks one message at a time.
    fn round_trips(&mut self, count: u64, filter: &str) {
        let round = |id| {
            [
                mqtt::ack(mqtt::PUBACK, (id as u16 - 1).max(1)),
                mqtt::Publish::new("t", "m", 1).encode(),
            ]
            .concat()
        };
        self.say(mqtt::subscribe(filter, 1)).each(count, round);
    }
}

const OF_AMQP: [(&str, Load); 9] = [
    ("ack redelivered jobs", |rig, n| {
        let recover = amqp::method(60, 110, &[&[1]]);
        rig.jobs(4 * n)
            .say(amqp::consume("q"))
            .say(recover)
            .each(4 * n, |tag| amqp::ack(4 * n + tag));
    }),
    ("ack every second job", |rig, n| {
        _ = rig.jobs(4 * n).say(amqp::consume("q")).each(2 * n, |tag| amqp::ack(2 * tag))
    }),
    ("requeue", |rig, n| {
        _ = rig.jobs(n).say(amqp::consume("q")).each(n, |tag| amqp::reject(tag, true))
    }),
    ("get", |rig, n| _ = rig.jobs(n).each(n, |_| amqp::get("q"))),
    ("deliver past busy consumers", |rig, n| {
        _ = rig.busy_consumers(n).jobs(n).each(n, |tag| amqp::ack(n + tag - 1))
    }),
    ("close a channel", |rig, n| _ = rig.busy_consumers(n).say(amqp::method(20, 40, &[&[0; 7]]))),
    ("declare and delete queues", |rig, n| {
        rig.each(n, |it| amqp::declare_queue(&it.to_string(), amqp::DURABLE, &[]))
            .each(n, |it| amqp::delete_queue(&it.to_string()));
    }),
    ("bind and route", |rig, n| {
        rig.each(n, |it| amqp::bind("q", "amq.topic", &format!("{it}.*")))
            .each(n, |it| amqp::publish("amq.topic", &format!("{it}.a"), "m"));
    }),
    ("dead-letter", |rig, n| {
        let rules = [
            ("x-dead-letter-exchange", ""),
            ("x-dead-letter-routing-key", "q"),
            ("x-message-ttl", "0"),
        ];
        rig.say(amqp::declare_queue("brief", amqp::DURABLE, &rules))
            .each(n, |_| amqp::publish("", "brief", "m"));
    }),
];

const OF_MQTT: [(&str, Load); 5] = [
    ("subscribe and unsubscribe", |rig, n| {
        rig.each(n, |it| mqtt::subscribe(&format!("{it}/+"), 1))
            .each(n, |it| mqtt::unsubscribe(&format!("{it}/+")));
    }),
    ("retain and read", |rig, n| {
        let retain = |it: u64| {
            mqtt::Publish { is_retained: true, ..mqtt::Publish::new(&it.to_string(), "m", 0) }
                .encode()
        };
        rig.each(n, retain).each(n, |it| mqtt::subscribe(&it.to_string(), 0));
    }),
    ("ack beside other subscriptions", |rig, n| {
        rig.each(n, |it| mqtt::subscribe(&format!("$share/g/{it}"), 1)).round_trips(n, "t")
    }),
    ("deliver past offline sessions", |rig, n| {
        rig.offline_subscribers(n, "t").device("online").round_trips(n, "t")
    }),
    ("share past offline sessions", |rig, n| {
        rig.offline_subscribers(n, "$share/g/t").device("online").round_trips(n, "$share/g/t");
    }),
];

/// Returns the bytes that a load writes in rows, is charged for its work, and allocates.
fn costs(mut rig: Rig, load: Load, count: u64) -> [usize; 3] {
    let region = Region::new(ALLOCATOR);
    load(&mut rig, count);
    let world = rig.gateway.world.lock();
    [world.written_bytes, world.charged_bytes, region.change().bytes_allocated]
}

#[test]
fn no_operation_gets_dearer_with_the_number_of_consumers_deliveries_or_subscriptions() {
    let _turn = TURN.lock();
    let mut wrong: Vec<&str> = Vec::new();
    for (rig, loads) in [(Rig::amqp as fn() -> Rig, &OF_AMQP[..]), (Rig::mqtt, &OF_MQTT)] {
        for (name, load) in loads {
            let [few, many] = [N, 10 * N].map(|count| costs(rig(), *load, count));
            let growth = [0, 1, 2].map(|at| many[at] / few[at]);
            println!("{name}: rows, work and allocations grow by {growth:?}");
            wrong.extend(growth.iter().any(|it| !(5..=GROWTH_MAX).contains(it)).then_some(name));
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}
