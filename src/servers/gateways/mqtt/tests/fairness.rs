//! Tests that one client's load or leftover state does not block other clients.

use super::*;

#[test]
fn keep_alive_timeouts_fire_despite_a_busy_publisher() {
    let mut broker = Broker::new();
    let [busy, silent] =
        [(); 2].map(|()| broker.connect_as(Connect { keep_alive_s: 1, ..Connect::default() }).0);
    broker.0.queue(busy, &Publish::new("t", "x", 0).encode().repeat(1_000));
    broker.0.pass_slowly(3_000);
    assert!(broker.0.world.lock().records < 1_000, "the load has lasted");
    assert_eq!([busy, silent].map(|client| broker.0.is_open(client)), [true, false]);
}

#[test]
fn a_busy_publisher_does_not_starve_other_publishers() {
    let mut broker = Broker::new();
    let [busy, calm] = [(); 2].map(|()| broker.connect_as(Connect::default()).0);
    broker.0.queue(busy, &Publish::new("t", "x", 0).encode().repeat(1_000));
    broker.0.queue(calm, &Publish::new("t", "x", 1).encode());
    broker.0.pass_slowly(raftmq_gateway::TICK_MS);
    assert_eq!(broker.0.received(calm).first(), Some(&0x40), "a PUBACK after one step");
}

#[test]
fn slow_subscribers_use_bounded_memory_and_do_not_block_small_messages() {
    let mut broker = Broker::new();
    let devices =
        Vec::from_iter((0..300).map(|n| broker.subscriber(&n.to_string(), "firmware", 0)));
    broker.0.stalled.extend(devices.iter().map(|device| (*device, 0)));
    let watcher = broker.subscriber("watcher", "alarm", 0);
    broker.publish("firmware", &"x".repeat(1 << 20), 1);
    broker.publish("alarm", "fire", 1);
    let served = |broker: &Broker| broker.0.stalled.values().filter(|bytes| **bytes > 0).count();
    assert_eq!((broker.payloads(watcher), served(&broker)), (vec!["fire".to_owned()], 256));
    let other_team = broker.device_of("other");
    broker.say(other_team, &mqtt::subscribe("picture", 0));
    broker.publish("picture", &"x".repeat(1 << 20), 1);
    assert_eq!(broker.payloads(other_team).len(), 1);
    devices[..100].iter().for_each(|device| broker.0.send(*device, None));
    broker.0.pass(100);
    assert_eq!(served(&broker), 300);
}

#[test]
fn an_expired_retained_message_is_removed_from_replicated_state() {
    let mut broker = Broker::new();
    let brief = |topic| Publish { properties: vec![0x02, 0, 0, 0, 2], ..retained(topic, "x") };
    broker.publish_all([brief("earlier"), brief("replaced")]);
    broker.0.fail_over();
    broker.publish_all([brief("later"), retained("replaced", "for good")]);
    broker.0.pass(2_000);
    assert_eq!(Vec::from_iter(broker.0.world.lock().rows.keys()), ["id", "k/replaced"]);
}

#[test]
fn mqtt_wills_and_retained_message_deletion_work_when_replicated_state_is_full() {
    let mut broker = Broker::new();
    let watcher = broker.subscriber("watcher", "status/+", 0);
    let with_retained_will = |topic| {
        let mut bytes = Connect {
            client_id: "pump",
            expiry_s: 60,
            will: Some((topic, 0)),
            ..Connect::default()
        }
        .encode();
        bytes[FLAGS_AT] |= 0x20;
        bytes
    };
    let [device, again] = [(); 2].map(|()| broker.0.connect());
    broker.say(device, &with_retained_will("status/1"));
    broker.0.world.lock().state_bytes_max = Some(0);
    broker.0.send(device, None);
    assert_eq!(broker.payloads(watcher), ["pump"]);
    assert_eq!(broker.say(again, &with_retained_will("status/2")), [Packet::Refused(0x97)]);
    assert_eq!(broker.connect("lasting").1, [Packet::Refused(0x97)]);
    assert!(broker.0.world.lock().rows.contains_key("k/status/1"));
    broker.publish_all([retained("status/1", "")]);
    assert!(!broker.0.world.lock().rows.contains_key("k/status/1"));
}

#[test]
fn a_publisher_at_its_rate_limit_waits() {
    let mut broker = Broker::new();
    let (client, _) = broker.connect("fast");
    broker.0.world.lock().is_throttled = true;
    assert_eq!(broker.say(client, &Publish::new("t", "x", 1).encode()), []);
    broker.0.world.lock().is_throttled = false;
    broker.0.pass(100);
    assert_eq!(broker.heard(client), [Packet::Ack(PUBACK, 1, 0)]);
}

impl Broker {
    fn device_of(&mut self, user: &str) -> ConnectionId {
        self.deny("nobody", "");
        self.connect_as(Connect { user: Some((user, "")), ..Connect::default() }).0
    }

    /// Retains pictures until one is refused, and returns their number.
    fn fill_state(&mut self, user: &str, bytes: usize) -> usize {
        let (client, picture) = (self.device_of(user), "x".repeat(bytes));
        let is_taken = |number: &u32| {
            self.say(client, &retained(&format!("{user}/{client}/{number}"), &picture).encode())
                == [Packet::Ack(PUBACK, 1, 0)]
        };
        (0..).take_while(is_taken).count()
    }
}

#[test]
fn one_user_gets_the_whole_state_and_each_further_user_half_of_the_remaining_reserve() {
    let mut broker = Broker::new();
    broker.0.world.lock().state_bytes_max = Some(640_000);
    let taken = ["a", "b", "a", "c"].map(|user| {
        broker.0.fail_over();
        broker.fill_state(user, 9_710)
    });
    assert_eq!(taken, [64, 8, 0, 4]);
    let state = broker.0.report().pools.into_iter().find(|it| it.name == "state").unwrap();
    assert_eq!(
        Vec::from_iter(state.users.iter().map(|it| (&*it.user, it.share / 10_000))),
        [("a", 64), ("b", 8), ("c", 4)]
    );
}

#[test]
fn one_large_retained_message_cannot_use_up_the_reserve() {
    let mut broker = Broker::new();
    broker.0.world.lock().state_bytes_max = Some(640_000);
    assert_eq!(broker.fill_state("a", 500_000), 1);
    assert!(broker.fill_state("b", 1_000) > 0);
}

#[test]
fn overlapping_filters_of_one_user_leave_room_for_the_filters_of_another() {
    let mut broker = Broker::new();
    let mut filters = (0..)
        .map(|number| Vec::from_iter((0..9).map(|bit| ["+", "a"][number >> bit & 1])).join("/"));
    let taken = ["a", "b"].map(|user| {
        let client = broker.device_of(user);
        let taken = filters
            .by_ref()
            .take_while(|it| broker.say(client, &mqtt::subscribe(it, 0)) == [Packet::Subscribed(0)])
            .count();
        assert_eq!(broker.say(client, &mqtt::subscribe("unrelated/+", 0)), [Packet::Subscribed(0)]);
        taken
    });
    assert_eq!(taken, [192, 8]);
}

#[test]
fn unfinished_uploads_pause_their_own_user_and_all_finish() {
    let mut broker = Broker::new();
    let packet = Publish::new("t", vec![0; 1 << 20], 1).encode();
    let (most, last) = packet.split_at(packet.len() - 1);
    let mut clients = Vec::from_iter((0..262).map(|_| broker.device_of("a")));
    clients.extend([(); 2].map(|()| broker.device_of("b")));
    broker.0.hungry.clear();
    clients.iter().for_each(|client| broker.0.send(*client, Some(most)));
    assert_eq!(
        Vec::from_iter(clients.iter().copied().filter(|it| !broker.0.hungry.contains(it))),
        clients[258..262]
    );
    for client in clients {
        assert!(broker.0.hungry.contains(&client));
        assert_eq!(broker.say(client, last), [Packet::Ack(PUBACK, 1, 0)]);
    }
}
