//! Loads for any server of MQTT 5 or AMQP on loopback. Each prints one number.
//!
//! - `gateway_load mqtt PORT SECONDS`: acknowledged messages a second with QoS 1, which wait for an absent subscriber.
//! - `gateway_load amqp PORT SECONDS`: confirmed messages a second, which wait in a quorum queue.
//! - `gateway_load idle PORT CLIENTS`: prints `ready` when all have subscribed. After a line of input, prints the
//!   seconds that one message takes to reach them all.
//!
//! It needs only the standard library: `tests/benchmarks/bench` builds it with `rustc -O`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "no part of a broker")]

#[allow(dead_code, reason = "tests use the rest")]
#[path = "../model/src/wire/amqp.rs"]
mod amqp;
#[allow(dead_code, reason = "tests use the rest")]
#[path = "../model/src/wire/mqtt.rs"]
mod mqtt;

use std::error::Error;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use amqp::Event;
use mqtt::{Connect, Packet, Publish};

const IN_FLIGHT: usize = 64;
const BODY: [u8; 1024] = [b'x'; 1024];

type Outcome<T> = Result<T, Box<dyn Error>>;
type Decode<T> = fn(&[u8]) -> Option<(T, usize)>;

struct Link<T>(TcpStream, Vec<u8>, Decode<T>);

impl<T: std::fmt::Debug> Link<T> {
    fn to(port: u16, decode: Decode<T>) -> Outcome<Link<T>> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        Ok(Link(stream, Vec::new(), decode))
    }

    /// Sends bytes, and returns the packets of one read.
    fn exchange(&mut self, bytes: &[u8]) -> Outcome<Vec<T>> {
        self.0.write_all(bytes)?;
        let (mut buffer, mut packets, mut taken) = ([0; 8192], Vec::new(), 0);
        match self.0.read(&mut buffer)? {
            0 => return Err("the server has closed the connection".into()),
            read => self.1.extend(&buffer[..read]),
        }
        while let Some((packet, length)) = self.2(&self.1[taken..]) {
            packets.push(packet);
            taken += length;
        }
        self.1.drain(..taken);
        Ok(packets)
    }

    fn ask(&mut self, mut bytes: &[u8], is_answer: impl Fn(&T) -> bool) -> Outcome<()> {
        while !self.exchange(std::mem::take(&mut bytes))?.iter().any(&is_answer) {}
        Ok(())
    }

    /// `taken` gets the number of acknowledged messages and an answer, and returns the new number.
    fn rate(
        &mut self,
        seconds: u64,
        message: impl Fn(usize) -> Vec<u8>,
        taken: impl Fn(usize, &T) -> Option<usize>,
    ) -> Outcome<f64> {
        let messages = Vec::from_iter((0..4 * IN_FLIGHT).map(message));
        let (began, mut sent, mut done, mut bytes) = (Instant::now(), 0, 0, Vec::new());
        while began.elapsed().as_secs() < seconds || done < sent {
            bytes.clear();
            while sent < done + IN_FLIGHT && began.elapsed().as_secs() < seconds {
                bytes.extend(&messages[sent % messages.len()]);
                sent += 1;
            }
            if done == sent {
                break;
            }
            for answer in self.exchange(&bytes)? {
                done = taken(done, &answer).ok_or_else(|| format!("a refusal: {answer:?}"))?;
            }
        }
        Ok(done as f64 / began.elapsed().as_secs_f64())
    }
}

fn device(
    port: u16,
    client_id: &str,
    expiry_s: u32,
    filter: Option<&str>,
) -> Outcome<Link<Packet>> {
    let (mut link, connect) = (Link::to(port, mqtt::decode)?, Connect::default());
    let connect = Connect { client_id, expiry_s, is_clean: true, ..connect };
    link.ask(&connect.encode(), |it| matches!(it, Packet::Connected(_)))?;
    if let Some(filter) = filter {
        link.ask(&mqtt::subscribe(filter, 1), |it| *it == Packet::Subscribed(1))?;
    }
    Ok(link)
}

fn with_mqtt(port: u16, seconds: u64) -> Outcome<f64> {
    device(port, "absent", 600, Some("load/+"))?;
    let message =
        |n: usize| Publish { id: n as u16 + 1, ..Publish::new("load/a", BODY, 1) }.encode();
    let taken = |done, answer: &Packet| matches!(answer, Packet::Ack(_, _, 0)).then_some(done + 1);
    let rate = device(port, "load", 0, None)?.rate(seconds, message, taken)?;
    device(port, "absent", 0, None).map(|_| rate)
}

fn with_amqp(port: u16, seconds: u64) -> Outcome<f64> {
    let mut link = Link::to(port, amqp::decode)?;
    link.ask(&amqp::opening(("guest", "guest")), |it| *it == Event::Other(20, 11))?;
    let declare = amqp::declare_queue("load", amqp::DURABLE, &[("x-queue-type", "quorum")]);
    link.ask(&[declare, amqp::select_confirms()].concat(), |it| *it == Event::Other(85, 11))?;
    let taken = |_, answer: &Event| match answer {
        Event::Confirm(number, true) => Some(*number as usize),
        _ => None,
    };
    let rate = link.rate(seconds, |_| amqp::publish("", "load", BODY), taken)?;
    link.ask(&amqp::delete_queue("load"), |it| *it == Event::Other(50, 41)).map(|()| rate)
}

fn idle(port: u16, count: u64) -> Outcome<f64> {
    let connect = |number| device(port, &format!("idle-{number}"), 600, Some("all/+"));
    let mut devices = (0..count).map(connect).collect::<Outcome<Vec<_>>>()?;
    println!("ready");
    io::stdin().read_line(&mut String::new())?;
    let (mut sender, began) = (device(port, "sender", 0, None)?, Instant::now());
    sender.ask(&Publish::new("all/a", BODY, 1).encode(), |_| true)?;
    devices.iter_mut().try_for_each(|it| it.ask(&[], |it| matches!(it, Packet::Publish(_))))?;
    Ok(began.elapsed().as_secs_f64())
}

fn main() -> Outcome<()> {
    let figure = match &Vec::from_iter(std::env::args())[1..] {
        [load, port, seconds] if load == "mqtt" => with_mqtt(port.parse()?, seconds.parse()?),
        [load, port, seconds] if load == "amqp" => with_amqp(port.parse()?, seconds.parse()?),
        [load, port, count] if load == "idle" => idle(port.parse()?, count.parse()?),
        _ => Err("usage: gateway_load mqtt|amqp PORT SECONDS, or idle PORT CLIENTS".into()),
    };
    println!("{}", figure?);
    Ok(())
}
