//! Clients that survive failovers: when a member fails, they go on with the next one.
//!
//! Each producer has one message in flight and never sends a body twice, so the time between two
//! acknowledgements is what a user would wait. The consumer goes on from its committed offset, and fails at
//! once if it skips a message.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde_json::json;

use super::load::Acknowledged;
use super::wire::{SUCCESS, Wire};

const BODY_BYTES: usize = 256;
/// The consumer group of [`Wire::pull`].
const GROUP: &str = "reader";
const QUERY_CONSUMER_OFFSET: i32 = 14;
const UPDATE_CONSUMER_OFFSET: i32 = 15;
const QUERY_NOT_FOUND: i32 = 22;

/// The members and the topic that the clients use.
#[derive(Clone)]
pub struct Place {
    pub members: Vec<SocketAddr>,
    pub topic: String,
    pub queues: i32,
}

/// Producers that run until they are stopped.
pub struct Producers {
    acknowledged: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    running: Vec<JoinHandle<(Acknowledged, Duration)>>,
}

impl Producers {
    pub fn start(place: &Place, count: usize) -> Producers {
        let (acknowledged, stop) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let running = (0..count)
            .map(|number| {
                let (place, count, stop) = (place.clone(), acknowledged.clone(), stop.clone());
                std::thread::spawn(move || produce(&place, number, &count, &stop))
            })
            .collect();
        Producers { acknowledged, stop, running }
    }

    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the producers. Returns the acknowledged messages and the longest time between two acknowledgements
    /// of one producer.
    pub fn finish(self) -> (Acknowledged, Duration) {
        self.stop.store(true, Ordering::Relaxed);
        let (mut all, mut longest) = (Acknowledged::default(), Duration::ZERO);
        for producer in self.running {
            let (acknowledged, gap) = producer.join().unwrap();
            all.extend(acknowledged);
            longest = longest.max(gap);
        }
        (all, longest)
    }
}

fn produce(
    place: &Place,
    producer: usize,
    count: &AtomicU64,
    stop: &AtomicBool,
) -> (Acknowledged, Duration) {
    let (mut all, mut longest, mut last) =
        (Acknowledged::default(), Duration::ZERO, Instant::now());
    let mut number = 0;
    for member in place.members.iter().cycle().skip(producer) {
        // After an error the producer goes on with the next member.
        let _: io::Result<()> = (|| {
            let mut wire = Wire::connect(*member)?;
            while !stop.load(Ordering::Relaxed) {
                let mut body = format!("{producer}-{number}").into_bytes();
                body.resize(BODY_BYTES, b'.');
                let queue = number % place.queues;
                number += 1;
                wire.request_send(&place.topic, queue, &body)?;
                let answer = wire.receive()?.succeeded()?;
                all.add(answer.number("queueId") as i32, answer.number("queueOffset"), body);
                count.fetch_add(1, Ordering::Relaxed);
                longest = longest.max(last.elapsed());
                last = Instant::now();
            }
            Ok(())
        })();
        if stop.load(Ordering::Relaxed) {
            break;
        }
    }
    (all, longest)
}

/// A consumer of all queues of a topic.
pub struct Consumer {
    stop: Arc<AtomicBool>,
    running: JoinHandle<Consumed>,
}

/// What a consumer got.
pub struct Consumed {
    /// For each queue, the offset up to which messages were consumed without gaps.
    pub reached: Vec<i64>,
    /// Number of messages redelivered after a failover.
    pub again: i64,
}

impl Consumer {
    pub fn start(place: &Place) -> Consumer {
        let (place, stop) = (place.clone(), Arc::<AtomicBool>::default());
        let told = stop.clone();
        Consumer { stop, running: std::thread::spawn(move || consume(&place, &told)) }
    }

    /// Returns when the consumer has consumed everything.
    pub fn finish(self) -> Consumed {
        self.stop.store(true, Ordering::Relaxed);
        self.running.join().unwrap()
    }
}

fn consume(place: &Place, stop: &AtomicBool) -> Consumed {
    let queues = place.queues as usize;
    let mut consumed = Consumed { reached: vec![0; queues], again: 0 };
    for member in place.members.iter().cycle() {
        let done: io::Result<()> = (|| {
            let mut wire = Wire::connect(*member)?;
            let mut next = Vec::new();
            for queue in 0..place.queues {
                let offset = committed(&mut wire, &place.topic, queue)?;
                let reached = consumed.reached[queue as usize];
                assert!(offset <= reached, "queue {queue} goes on at {offset} after {reached}");
                consumed.again += reached - offset;
                next.push(offset);
            }
            loop {
                // Read before the pulls: messages that were acknowledged before the stop are found in this last
                // round.
                let last_round = stop.load(Ordering::Relaxed);
                let mut found = false;
                for queue in 0..place.queues {
                    let at = &mut next[queue as usize];
                    let (records, _) = wire.pull(&place.topic, queue, *at)?;
                    for record in &records {
                        assert_eq!(record.queue_offset, *at, "queue {queue} skips");
                        *at += 1;
                    }
                    if !records.is_empty() {
                        found = true;
                        commit(&mut wire, &place.topic, queue, *at)?;
                        let reached = &mut consumed.reached[queue as usize];
                        *reached = (*reached).max(*at);
                    }
                }
                if last_round && !found {
                    return Ok(());
                }
            }
        })();
        if done.is_ok() {
            break;
        }
    }
    consumed
}

fn committed(wire: &mut Wire, topic: &str, queue: i32) -> io::Result<i64> {
    let ask = json!({ "consumerGroup": GROUP, "topic": topic, "queueId": queue.to_string() });
    let answer = wire.call(QUERY_CONSUMER_OFFSET, ask, b"")?;
    match answer.code {
        SUCCESS => Ok(answer.number("offset")),
        QUERY_NOT_FOUND => Ok(0),
        _ => answer.succeeded().map(|_| 0),
    }
}

fn commit(wire: &mut Wire, topic: &str, queue: i32, offset: i64) -> io::Result<()> {
    let commit = json!({
        "consumerGroup": GROUP, "topic": topic, "queueId": queue.to_string(),
        "commitOffset": offset.to_string(),
    });
    wire.call(UPDATE_CONSUMER_OFFSET, commit, b"")?.succeeded().map(drop)
}
