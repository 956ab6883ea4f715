//! MQTT and AMQP clients at different members of a group.

use raftmq_model::amqp::{self, DURABLE, Event};
use raftmq_model::mqtt::{self, Connect, PUBACK, Packet, Publish};

use crate::support::cluster::{Cluster, GATEWAYS};
use crate::support::gateways::{amqp_at, mqtt_at};

#[test]
fn mqtt_and_amqp_clients_receive_each_others_messages() {
    let cluster = Cluster::start_with(GATEWAYS);
    let mut device = mqtt_at(cluster.mqtt_addresses()[0], Connect::default());
    let mut application = amqp_at(cluster.amqp_addresses()[1], ("guest", "guest"));
    assert_eq!(device.ask(&mqtt::subscribe("commands", 1)), Some(Packet::Subscribed(1)));
    application.ask(&amqp::declare_queue("q", DURABLE, &[]));
    application.ask(&amqp::bind("q", "amq.topic", "#"));

    let published = device.ask(&Publish::new("readings", "21", 1).encode());
    assert_eq!(published, Some(Packet::Ack(PUBACK, 1, 0)));
    let Some(Event::Delivery(reading)) = application.ask(&amqp::get("q")) else {
        panic!("the queue is empty")
    };
    assert_eq!(reading.body, b"21");

    application.send(&amqp::publish("amq.topic", "commands", "off"));
    let Some(Packet::Publish(command)) = device.next() else { panic!("no message") };
    assert_eq!(command.payload, b"off");
}
