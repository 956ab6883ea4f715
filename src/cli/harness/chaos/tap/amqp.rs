//! The tap for AMQP 0-9-1.
//!
//! Invariant: a method and its content are written together, so no frame of the tap's comes between them.

use std::collections::{BTreeMap, HashMap};

use amq_protocol::frame::{AMQPFrame, WriteContext, gen_frame, parse_frame};
use amq_protocol::protocol::basic::{AMQPMethod as Basic, Ack, Nack};
use amq_protocol::protocol::{AMQPClass as Class, channel, confirm, tx};
use bytes::{Bytes, BytesMut};
use raftmq_base::contained::contained;
use raftmq_scenario::Action;

use super::{FRAME_BYTES_MAX, Framed, Output};
use crate::chaos::journal::{Event, Message, Protocol};
use crate::chaos::traffic::{Commit, Delivery, PendingSend, SharedTraffic};

const PROTOCOL: Protocol = Protocol::Amqp;

/// A method with its content, if it has one.
struct Command {
    method: Class,
    frames: BytesMut,
    id: String,
    body: Vec<u8>,
    /// `None` until the content header has come.
    body_bytes: Option<u64>,
}

#[derive(Default)]
struct Channel {
    confirms: bool,
    is_transactional: bool,
    /// How many publishes the application has numbered, and how many the broker. Refused ones make the difference.
    published: u64,
    forwarded: u64,
    /// By the broker's number, with the application's.
    sends: BTreeMap<u64, (u64, PendingSend)>,
    /// The queue and `no_ack` of the last `basic.consume` or `basic.get`.
    asked: (String, bool),
    consumers: HashMap<String, (String, bool)>,
    deliveries: BTreeMap<u64, Delivery>,
}

#[derive(Default)]
pub(super) struct Amqp {
    traffic: SharedTraffic,
    channels: HashMap<u16, Channel>,
    /// By channel, the incomplete commands of the application, and those of the broker.
    partial: [HashMap<u16, Command>; 2],
}

/// Returns a command when its last frame has come. Frames of no command go to `others`.
fn assemble(
    partial: &mut HashMap<u16, Command>,
    frame: &[u8],
    others: &mut BytesMut,
) -> Option<(u16, Command)> {
    let parsed = contained(|| parse_frame(frame).ok()).ok().flatten().map(|(_, it)| it);
    let (channel, mut command) = match parsed {
        Some(AMQPFrame::Method(channel, method)) => {
            others.extend(partial.remove(&channel).map(|it| it.frames.freeze()));
            let has_content = matches!(
                method,
                Class::Basic(
                    Basic::Publish(_) | Basic::Deliver(_) | Basic::GetOk(_) | Basic::Return(_)
                )
            );
            let (frames, id, body) = Default::default();
            (channel, Command { method, frames, id, body, body_bytes: (!has_content).then_some(0) })
        }
        Some(AMQPFrame::Header(channel, header))
            if partial.contains_key(&channel) && header.body_size < FRAME_BYTES_MAX as u64 =>
        {
            let id = header
                .properties
                .message_id()
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default();
            (
                channel,
                Command { id, body_bytes: Some(header.body_size), ..partial.remove(&channel)? },
            )
        }
        Some(AMQPFrame::Body(channel, part))
            if partial.get(&channel).is_some_and(|it| it.body_bytes.is_some()) =>
        {
            partial.get_mut(&channel)?.body.extend(part);
            (channel, partial.remove(&channel)?)
        }
        _ => {
            let channel = u16::from_be_bytes([frame[1], frame[2]]);
            others.extend(partial.remove(&channel).map(|it| it.frames.freeze()));
            others.extend_from_slice(frame);
            return None;
        }
    };
    command.frames.extend_from_slice(frame);
    if command.body_bytes.is_some_and(|bytes| command.body.len() as u64 >= bytes) {
        return Some((channel, command));
    }
    partial.insert(channel, command);
    None
}

fn put(channel: u16, method: Basic, output: &mut BytesMut) {
    let written = gen_frame(&AMQPFrame::Method(channel, Class::Basic(method)))(WriteContext::from(
        Vec::new(),
    ));
    output.extend_from_slice(&written.expect("an ack and a nack have no invalid values").write);
}

fn confirmation(delivery_tag: u64, is_stored: bool) -> Basic {
    match is_stored {
        true => Basic::Ack(Ack { delivery_tag, multiple: false }),
        false => Basic::Nack(Nack { delivery_tag, multiple: false, requeue: false }),
    }
}

/// Takes what an ack or a nack covers.
fn settled<T>(open: &mut BTreeMap<u64, T>, tag: u64, multiple: bool) -> Vec<T> {
    let tags = match (multiple, tag) {
        (true, 0) => 0..=u64::MAX,
        (true, _) => 0..=tag,
        (false, _) => tag..=tag,
    };
    open.extract_if(tags, |_, _| true).map(|(_, it)| it).collect()
}

impl Command {
    /// Routing keys often differ for each message, so the exchange stands for the topic.
    fn message(&self, exchange: &str, routing_key: &str) -> Message {
        let topic = if exchange.is_empty() { routing_key } else { exchange };
        Message::new(topic, &self.id, vec![routing_key.to_owned()], &self.body)
    }
}

impl Channel {
    /// Returns whether the broker gets the publish.
    fn publish(&mut self, traffic: &SharedTraffic, message: Message) -> bool {
        let is_answered = self.confirms || self.is_transactional;
        // Without a confirm, the application could not learn that the run is ending.
        if !is_answered && traffic.lock().closure.is_some() {
            traffic.unconfirmed(PROTOCOL, &[message]);
            return true;
        }
        self.published += u64::from(is_answered);
        let Some(mut send) = PendingSend::begin(traffic, PROTOCOL, vec![message]) else {
            return false;
        };
        if is_answered {
            self.forwarded += 1;
            self.sends.insert(self.forwarded, (self.published, send));
        } else {
            send.outcome = Event::Unconfirmed;
        }
        true
    }

    fn deliver(
        &mut self,
        traffic: &SharedTraffic,
        consumer: Option<&str>,
        tag: u64,
        message: Message,
        is_repeated: bool,
    ) {
        let (queue, no_ack) = consumer.and_then(|it| self.consumers.get(it)).unwrap_or(&self.asked);
        let delivery = traffic.lock().deliver(PROTOCOL, queue, message, is_repeated);
        match no_ack {
            true => drop(traffic.lock().commit(PROTOCOL, &[delivery], Commit::Implicit)),
            false => drop(self.deliveries.insert(tag, delivery)),
        }
    }
}

impl Amqp {
    pub(super) fn new(traffic: SharedTraffic) -> Amqp {
        traffic.lock().connected();
        Amqp { traffic, ..Amqp::default() }
    }
}

impl Framed for Amqp {
    fn frame_bytes(&mut self, input: &[u8]) -> Option<usize> {
        match *input.first_chunk()? {
            [1 | 2 | 3 | 8, _, _, a, b, c, d] => {
                Some(8 + u32::from_be_bytes([a, b, c, d]) as usize)
            }
            // The protocol header.
            _ => Some(8),
        }
    }

    fn on_application(&mut self, frame: Bytes, output: &mut Output) {
        let Some((number, command)) = assemble(&mut self.partial[0], &frame, &mut output.to_broker)
        else {
            return;
        };
        let (channel, traffic) = (self.channels.entry(number).or_default(), &self.traffic);
        match &command.method {
            Class::Channel(channel::AMQPMethod::Open(_)) => *channel = Channel::default(),
            Class::Confirm(confirm::AMQPMethod::Select(_)) => channel.confirms = true,
            Class::Tx(tx::AMQPMethod::Select(_)) => channel.is_transactional = true,
            Class::Tx(tx::AMQPMethod::Rollback(_)) => channel.sends.clear(),
            Class::Basic(Basic::Get(get)) => channel.asked = (get.queue.to_string(), get.no_ack),
            Class::Basic(Basic::Consume(consume)) => {
                channel.asked = (consume.queue.to_string(), consume.no_ack);
                channel.consumers.insert(consume.consumer_tag.to_string(), channel.asked.clone());
            }
            Class::Basic(Basic::Publish(it)) => {
                let message = command.message(it.exchange.as_str(), it.routing_key.as_str());
                match (channel.publish(traffic, message), channel.confirms) {
                    (true, _) => output.to_broker.extend_from_slice(&command.frames),
                    (false, true) => put(
                        number,
                        confirmation(channel.published, false),
                        &mut output.to_application,
                    ),
                    (false, false) => output.closes = true,
                }
                return;
            }
            &Class::Basic(Basic::Ack(Ack { delivery_tag, multiple })) => {
                let deliveries = settled(&mut channel.deliveries, delivery_tag, multiple);
                match traffic.lock().commit(PROTOCOL, &deliveries, Commit::Ack) {
                    Some(Action::Redeliver) => {
                        return put(
                            number,
                            Basic::Nack(Nack { delivery_tag, multiple, requeue: true }),
                            &mut output.to_broker,
                        );
                    }
                    Some(_) => return,
                    None => {}
                }
            }
            Class::Basic(Basic::Nack(it)) => traffic.lock().returned(
                PROTOCOL,
                &settled(&mut channel.deliveries, it.delivery_tag, it.multiple),
            ),
            Class::Basic(Basic::Reject(it)) => traffic
                .lock()
                .returned(PROTOCOL, &settled(&mut channel.deliveries, it.delivery_tag, false)),
            _ => {}
        }
        output.to_broker.extend_from_slice(&command.frames);
    }

    fn on_broker(&mut self, frame: Bytes, output: &mut Output) {
        let Some((number, command)) =
            assemble(&mut self.partial[1], &frame, &mut output.to_application)
        else {
            return;
        };
        let (channel, traffic) = (self.channels.entry(number).or_default(), &self.traffic);
        match &command.method {
            Class::Basic(Basic::ConsumeOk(it)) => {
                channel
                    .consumers
                    .entry(it.consumer_tag.to_string())
                    .or_insert(channel.asked.clone());
            }
            Class::Basic(Basic::Deliver(it)) => {
                let message = command.message(it.exchange.as_str(), it.routing_key.as_str());
                channel.deliver(
                    traffic,
                    Some(it.consumer_tag.as_str()),
                    it.delivery_tag,
                    message,
                    it.redelivered,
                );
            }
            Class::Basic(Basic::GetOk(it)) => {
                let message = command.message(it.exchange.as_str(), it.routing_key.as_str());
                channel.deliver(traffic, None, it.delivery_tag, message, it.redelivered);
            }
            Class::Basic(
                method @ (Basic::Ack(Ack { delivery_tag, multiple })
                | Basic::Nack(Nack { delivery_tag, multiple, .. })),
            ) => {
                let is_stored = matches!(method, Basic::Ack(_));
                for (tag, send) in settled(&mut channel.sends, *delivery_tag, *multiple) {
                    // A client may wait for a confirm forever, so the connection is lost with it.
                    output.closes = output.closes || !send.answer(is_stored);
                    if !output.closes {
                        put(number, confirmation(tag, is_stored), &mut output.to_application);
                    }
                }
                return;
            }
            Class::Tx(tx::AMQPMethod::CommitOk(_)) => {
                output.closes = !settled(&mut channel.sends, 0, true)
                    .into_iter()
                    .all(|(_, send)| send.answer(true));
            }
            _ => {}
        }
        if !output.closes {
            output.to_application.extend_from_slice(&command.frames);
        }
    }
}
