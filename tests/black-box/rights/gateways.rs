//! The user of a round as a client of MQTT and AMQP. It subscribes and binds to everything, and publishes everywhere.

use raftmq_model::amqp::{self, DURABLE, EXCLUSIVE, Event};
use raftmq_model::mqtt::{self, Connect, Packet, Publish};

use super::link::{Signer, blocking};
use super::site::{Addresses, OPERATOR};
use super::tenants::Tenants;
use crate::support::gateways::{Amqp, Link, Mqtt, amqp_at, mqtt_at};

/// The connections of a round's user.
pub struct Visitor {
    device: Mqtt,
    application: Amqp,
    /// A queue of the operator that is named like the first group, and those of the user.
    queues: Vec<String>,
}

/// As the operator, publishes a retained message to each topic and one message to the operator's queue.
pub fn set_up(site: &Addresses, tenants: &Tenants) {
    let (queue, mut application) = (&tenants.groups[0], amqp_at(site.amqp(0), OPERATOR));
    let mut device = mqtt_at(site.mqtt(0), Connect { user: Some(OPERATOR), ..Connect::default() });
    application.ask(&amqp::declare_queue(queue, DURABLE, &[]));
    application.ask(&amqp::declare_queue(&format!("{}kept", tenants.prefix), DURABLE, &[]));
    for (topic, marker) in tenants.markers() {
        assert_eq!(
            application.ask(&amqp::bind(queue, "amq.topic", topic)),
            Some(Event::Other(50, 21))
        );
        let message = Publish { is_retained: true, ..Publish::new(topic, marker, 1) };
        assert_eq!(device.ask(&message.encode()), Some(Packet::Ack(mqtt::PUBACK, 1, 0)));
    }
}

/// Removes the operator's messages. Otherwise later rounds would receive them from a deleted topic.
pub fn remove(site: &Addresses, tenants: &Tenants) {
    let (mut application, kept) =
        (amqp_at(site.amqp(0), OPERATOR), format!("{}kept", tenants.prefix));
    let found = application.ask(&amqp::declare_queue(&kept, amqp::PASSIVE, &[]));
    assert_eq!(found, Some(Event::Declared(0)), "no user of a round may run deleteQueue");
    [&kept, &tenants.groups[0]]
        .iter()
        .for_each(|queue| drop(application.ask(&amqp::delete_queue(queue))));
    let mut device = mqtt_at(site.mqtt(0), Connect { user: Some(OPERATOR), ..Connect::default() });
    for (topic, _) in tenants.markers() {
        device.ask(&Publish { is_retained: true, ..Publish::new(topic, "", 1) }.encode());
    }
}

impl Visitor {
    /// Connects to a machine and subscribes to all messages, including those of other rounds.
    pub fn arrive(
        site: &Addresses,
        machine: usize,
        signer: Signer<'_>,
        tenants: &Tenants,
    ) -> Visitor {
        let mut visitor = Visitor {
            device: Link::over(blocking(site.mqtt(machine)).into_inner(), mqtt::decode),
            application: Link::over(blocking(site.amqp(machine)).into_inner(), amqp::decode),
            queues: vec![tenants.groups[0].clone(), tenants.groups[2].clone()],
        };
        visitor.device.send(&Connect { user: signer.0, ..Connect::default() }.encode());
        for filter in ["#", "+", &format!("$share/{}/#", tenants.groups[0]), &tenants.topics[0]] {
            visitor.device.send(&mqtt::subscribe(filter, 0));
        }
        visitor.application.send(&amqp::opening(signer.0.unwrap_or_default()));
        (0..amqp::OPENING_ANSWERS).for_each(|_| drop(visitor.application.next()));
        let own = visitor.queues[1].clone();
        visitor.tell(&amqp::declare_queue(&own, EXCLUSIVE, &[]));
        visitor.declare_server_named_queue();
        for queue in visitor.queues.clone().iter().skip(1) {
            for key in ["#", &tenants.topics[0], &tenants.topics[1]] {
                visitor.tell(&amqp::bind(queue, "amq.topic", key));
            }
        }
        visitor.await_device();
        visitor
    }

    /// Such a queue needs no permission, so only the check of each delivery protects its messages.
    fn declare_server_named_queue(&mut self) {
        if self.application.ask(&amqp::declare_queue("", EXCLUSIVE, &[]))
            == Some(Event::Declared(0))
        {
            let heard = &self.application.heard;
            let at = heard.windows(4).rposition(|bytes| bytes == b"amq.").unwrap();
            let name = &heard[at..][..usize::from(heard[at - 1])];
            self.queues.push(String::from_utf8(name.to_vec()).unwrap());
        }
    }

    /// Sends a synchronous AMQP method, and reopens the channel if the method closes it.
    fn tell(&mut self, frames: &[u8]) {
        if let Some(Event::Closed(403..=406)) = self.application.ask(frames) {
            self.application.ask(&amqp::reopen());
        }
    }

    /// Pings twice. The second response follows all deliveries that were pending at the first.
    fn await_device(&mut self) {
        for _ in 0..2 {
            self.device.send(&mqtt::PING);
            while self.device.next().is_some_and(|packet| packet != Packet::Pong) {}
        }
    }

    /// Reads the queues and publishes to the topics. Returns the bytes received over each protocol.
    pub fn leave(mut self, tenants: &Tenants) -> [(&'static str, Vec<u8>); 2] {
        for queue in self.queues.clone() {
            (0..4).for_each(|_| self.tell(&amqp::get(&queue)));
        }
        for topic in tenants.topics.iter().chain(&tenants.derived) {
            self.device.send(&Publish::new(topic, "forged", 1).encode());
            for exchange in ["", "amq.topic"] {
                self.tell(&amqp::select_confirms());
                // The message is routed to the operator's queue, or returned as unroutable.
                if self.application.ask(&amqp::publish(exchange, topic, "forged"))
                    == Some(Event::Closed(403))
                {
                    self.application.ask(&amqp::reopen());
                }
                self.application.send(&amqp::prefetch(0));
                while self.application.next().is_some_and(|event| event != Event::Other(60, 11)) {}
            }
        }
        self.await_device();
        [("MQTT", self.device.heard), ("AMQP", self.application.heard)]
    }
}
