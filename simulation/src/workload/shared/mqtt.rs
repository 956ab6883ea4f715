//! Two MQTT clients with persistent sessions: one publishes with QoS 2, and the other subscribes to all shared topics.

use std::collections::BTreeSet;

use raftmq_model::mqtt::{self, Connect, PUBCOMP, PUBREC, PUBREL, Packet, Publish};

use super::link::Link;
use super::{Clients, TOPICS, amqp};
use crate::clients::{SECRET, USER};
use crate::cluster::MQTT_PORT;
use crate::features::Feature;
use crate::ledger::{AllowedCopies, Reader};

/// The readers that must receive every message published to an MQTT topic.
pub(super) const READERS: [Reader; 2] = [Reader::Subscriber, Reader::Queue(amqp::BOUND)];
const SESSION: &str = "a session of MQTT is kept";
const ORDER: &str = "a subscriber gets a device's messages in order";
const PUBLISHER: &str = "publisher";
const SUBSCRIBER: &str = "subscriber";
/// The lowest MQTT reason code that indicates failure.
const REFUSED: u8 = 0x80;

/// Returns the MQTT topic to which other protocols address messages of a shared topic.
pub(super) fn line_of(topic: &str) -> String {
    format!("{topic}/command")
}

pub(super) fn connect<'a>(user: &'a str, client_id: &'a str) -> Connect<'a> {
    Connect { client_id, expiry_s: u32::MAX, user: Some((user, SECRET)), ..Connect::default() }
}

impl Clients {
    pub(super) async fn as_device(
        &self,
        connect: Connect<'_>,
        mut talk: impl AsyncFnMut(&mut Link<Packet>) -> Option<()>,
    ) {
        let mut has_session = false;
        self.converse((MQTT_PORT, mqtt::decode), async |link| {
            link.send(&connect.encode()).await?;
            let Packet::Connected(is_present) = link.next().await? else { return None };
            if std::mem::replace(&mut has_session, !connect.is_clean) && !is_present {
                self.cluster.findings.report(SESSION, format!("{} has none", connect.client_id));
            }
            talk(link).await
        })
        .await;
    }

    pub(super) async fn subscribe(&self) {
        self.as_device(connect(self.gateway_user(), SUBSCRIBER), async |link| {
            // One filter per topic, so that delivery order depends on how the broker merges the subscriptions.
            for topic in TOPICS {
                link.send(&mqtt::subscribe(&format!("{topic}/+"), 2)).await?;
                (link.next().await? == Packet::Subscribed(2)).then_some(())?;
            }
            Some(())
        })
        .await;
    }

    pub(super) async fn end_sessions(&self) {
        self.operate(format!(r#"{{"deleteSession":"{SUBSCRIBER}"}}"#)).await;
        let clean = Connect { is_clean: true, expiry_s: 0, ..connect(USER, PUBLISHER) };
        self.as_device(clean, async |link| link.send(&mqtt::DISCONNECT).await).await;
    }

    /// Publishes with QoS 2, using few packet ids so that they are soon reused.
    pub(super) async fn publish_as_device(&self) {
        // Packet id, number and the packet to send again, for each message whose PUBCOMP has not come.
        let mut open: Vec<(u16, u64, Vec<u8>)> = Vec::new();
        self.as_device(connect(self.gateway_user(), PUBLISHER), async |link| {
            loop {
                for (.., packet) in &open {
                    link.send(packet).await?;
                }
                while !open.is_empty() {
                    let Packet::Ack(kind, id, reason) = link.next().await? else { return None };
                    let at = open.iter().position(|(own, ..)| *own == id)?;
                    if kind == PUBREC && reason < REFUSED {
                        self.acknowledged(open[at].1, "a device");
                        open[at].2 = mqtt::ack(PUBREL, id);
                        link.send(&open[at].2).await?;
                    } else {
                        open.remove(at);
                    }
                }
                if !self.goes_on(200).await {
                    return Some(());
                }
                for id in 1..=1 + self.below(4) as u16 {
                    let topic = self.any_topic();
                    let number = self.enter(topic, AllowedCopies::One, &READERS);
                    let publish = Publish::new(&format!("{topic}/reading"), self.body(number), 2);
                    open.push((id, number, Publish { id, ..publish }.encode()));
                }
            }
        })
        .await;
    }

    pub(super) async fn receive_as_device(&self) {
        let (mut unreleased, mut last_reading) = (BTreeSet::new(), None);
        self.as_device(connect(self.gateway_user(), SUBSCRIBER), async |link| {
            loop {
                let answer = match link.next().await? {
                    Packet::Publish(Publish { id, payload, topic, .. }) => {
                        let number = self.number_of(&payload)?;
                        if unreleased.insert(id) {
                            self.shared.ledger.lock().given_as_new(number, Reader::Subscriber);
                            self.consumed(number, Reader::Subscriber);
                            self.cluster.work.did(Feature::Mqtt);
                            if topic.ends_with("/reading")
                                && last_reading.replace(number) > Some(number)
                            {
                                self.cluster.findings.report(ORDER, format!("{number} is late"));
                            }
                        }
                        mqtt::ack(PUBREC, id)
                    }
                    Packet::Ack(PUBREL, id, _) => {
                        unreleased.remove(&id);
                        mqtt::ack(PUBCOMP, id)
                    }
                    _ => return None,
                };
                link.send(&answer).await?;
            }
        })
        .await;
    }
}
