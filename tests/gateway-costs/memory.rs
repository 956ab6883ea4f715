//! What a gateway counts is what it holds.

use raftmq_model::{amqp, mqtt};
use stats_alloc::Region;

use super::{ALLOCATOR, Rig, TURN};

const COUNT: usize = 500;

/// Adds one object with a number.
type Add = fn(&mut Rig, usize) -> &mut Rig;

const OF_MQTT: [(&str, Add); 6] = [
    ("filter", |rig, n| rig.say(mqtt::subscribe(&format!("v1/{n}/devices/rpc/request/+"), 1))),
    ("deep filter", |rig, n| rig.say(mqtt::subscribe(&format!("+/{n}{}", "/a".repeat(126)), 1))),
    ("shared subscription", |rig, n| rig.say(mqtt::subscribe(&format!("$share/{n}/jobs"), 1))),
    ("session", |rig, n| rig.device(n).say(mqtt::DISCONNECT)),
    ("subscribed session", |rig, n| {
        rig.device(n).say(mqtt::subscribe("all", 1)).say(mqtt::DISCONNECT)
    }),
    ("retained message", |rig, n| {
        rig.say(
            mqtt::Publish { is_retained: true, ..mqtt::Publish::new(&n.to_string(), [0; 500], 0) }
                .encode(),
        )
    }),
];

const OF_AMQP: [(&str, Add); 6] = [
    ("exchange", |rig, n| rig.say(amqp::declare_exchange(&n.to_string(), "topic"))),
    ("queue", |rig, n| rig.say(amqp::declare_queue(&n.to_string(), amqp::DURABLE, &[]))),
    ("direct binding", |rig, n| rig.say(amqp::bind("q", "amq.direct", &n.to_string()))),
    ("topic binding", |rig, n| {
        rig.say(amqp::bind("q", "amq.topic", &format!("{n}{}", ".a".repeat(100))))
    }),
    ("headers binding", |rig, n| {
        rig.say(amqp::bind_with("q", "amq.match", "", &[("a", &n.to_string()), ("b", "1")]))
    }),
    ("consumer", |rig, _| rig.say(amqp::consume("q"))),
];

fn counted(rig: &Rig) -> usize {
    rig.gateway
        .report()
        .pools
        .iter()
        .filter(|it| ["state", "memory"].contains(&&*it.name))
        .map(|it| it.used)
        .sum()
}

#[test]
fn each_object_counts_at_least_its_memory_and_at_most_twice_that() {
    let _turn = TURN.lock();
    let mut wrong: Vec<&str> = Vec::new();
    for (mut rig, (name, add)) in
        OF_MQTT.map(|it| (Rig::mqtt(), it)).into_iter().chain(OF_AMQP.map(|it| (Rig::amqp(), it)))
    {
        let (before, region) = (counted(&rig), Region::new(ALLOCATOR));
        (0..COUNT).for_each(|number| _ = add(&mut rig, number));
        let held = (region.change().bytes_allocated - region.change().bytes_deallocated) / COUNT;
        let counted = (counted(&rig) - before) / COUNT;
        println!("{name}: holds {held} bytes, and counts {counted}");
        wrong.extend((held < 100 || !(held..2 * held).contains(&counted)).then_some(name));
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn a_state_that_fits_its_limit_also_fits_the_limit_of_decoded_forms() {
    let _turn = TURN.lock();
    for (mut rig, (name, add)) in
        OF_MQTT.map(|it| (Rig::mqtt(), it)).into_iter().chain(OF_AMQP.map(|it| (Rig::amqp(), it)))
    {
        (0..COUNT).for_each(|number| _ = add(&mut rig, number));
        rig.gateway.fail_over();
        let pools = rig.gateway.report().pools;
        let [state, memory] =
            ["state", "memory"].map(|name| pools.iter().find(|it| it.name == name).unwrap());
        assert!(
            memory.used * state.limit <= state.used * memory.limit,
            "{name}: {state:?} {memory:?}"
        );
    }
}
