//! Senders that remember what was acknowledged, and the check that all of it is stored.
//!
//! A body is sent only once. So a queue must hold each body at most once, and an acknowledged body must be at
//! the queue offset that its answer named.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;

use raftmq_cli_common::ledger::{Ledger, Totals};

use super::wire::{Answer, Record, SUCCESS, Wire};

const CONNECTIONS: usize = 4;
const IN_FLIGHT: usize = 16;
const BODY_BYTES: usize = 1024;

/// The acknowledged bodies by queue and offset.
#[derive(Default, PartialEq)]
pub struct Acknowledged(BTreeMap<(i32, i64), Vec<u8>>);

pub struct Load {
    acknowledged: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    senders: Vec<JoinHandle<Acknowledged>>,
}

impl Load {
    /// Sends to each queue in turn until it is stopped or loses its connection. `round` makes the bodies differ
    /// from those of other loads on the same topic.
    pub fn start(leader: SocketAddr, topic: &str, queues: i32, round: usize) -> Load {
        let acknowledged = Arc::new(AtomicU64::new(0));
        let stop = Arc::new(AtomicBool::new(false));
        let senders = (0..CONNECTIONS)
            .map(|connection| {
                let (topic, count, stop) = (topic.to_owned(), acknowledged.clone(), stop.clone());
                let name = format!("{round}-{connection}");
                std::thread::spawn(move || send(leader, &topic, queues, &name, &count, &stop))
            })
            .collect();
        Load { acknowledged, stop, senders }
    }

    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the senders and adds their acknowledged messages to `all`.
    pub fn finish(self, all: &mut Acknowledged) {
        self.stop.store(true, Ordering::Relaxed);
        for sender in self.senders {
            all.extend(sender.join().unwrap());
        }
    }
}

impl Acknowledged {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a body that was acknowledged with this queue offset.
    pub fn add(&mut self, queue: i32, offset: i64, body: Vec<u8>) {
        let before = self.0.insert((queue, offset), body);
        assert!(before.is_none(), "offset {offset} of queue {queue} was promised twice");
    }

    /// Adds the acknowledged messages of another sender.
    pub fn extend(&mut self, other: Acknowledged) {
        for ((queue, offset), body) in other.0 {
            self.add(queue, offset, body);
        }
    }

    /// Reads every queue from its first offset and compares it with the acknowledged messages.
    pub fn assert_stored(&self, wire: &mut Wire, topic: &str, queues: i32) {
        let (mut ledger, mut numbers) = (Ledger::default(), BTreeMap::new());
        for (&(queue, offset), body) in &self.0 {
            let number = ledger.enter();
            ledger.acknowledged(number, Some((queue as usize, offset)));
            numbers.insert(body.clone(), number);
        }
        for queue in 0..queues {
            assert_eq!(wire.min_offset(topic, queue).unwrap(), 0, "minimum of queue {queue}");
            let records = wire.pull_all(topic, queue, 0).unwrap();
            assert_eq!(wire.max_offset(topic, queue).unwrap(), records.len() as i64);
            assert_dense(&records, queue);
            for record in records {
                let number = *numbers.entry(record.body).or_insert_with(|| ledger.enter());
                ledger.read_back(Some(number), Some((queue as usize, record.queue_offset)));
            }
        }
        let totals @ Totals { missing, stored_twice, .. } = ledger.totals();
        assert_eq!((missing, stored_twice), (0, 0), "{totals:?}");
    }
}

fn assert_dense(records: &[Record], queue: i32) {
    for (expected, record) in records.iter().enumerate() {
        assert_eq!(record.queue_offset, expected as i64, "queue {queue} has a hole");
        assert_eq!(record.queue_id, queue);
    }
    assert!(records.is_sorted_by(|one, next| one.position < next.position));
}

fn send(
    leader: SocketAddr,
    topic: &str,
    queues: i32,
    name: &str,
    count: &AtomicU64,
    stop: &AtomicBool,
) -> Acknowledged {
    let mut acknowledged = Acknowledged::default();
    // The sender ends with an error when the leader is killed.
    let _: io::Result<()> = (|| {
        let mut wire = Wire::connect(leader)?;
        let mut waiting = BTreeMap::new();
        for number in 0.. {
            if !stop.load(Ordering::Relaxed) {
                let mut body = format!("{name}-{number}").into_bytes();
                body.resize(BODY_BYTES, b'.');
                let opaque = wire.request_send(topic, number % queues, &body)?;
                waiting.insert(opaque, body);
            }
            while waiting.len() >= IN_FLIGHT
                || (stop.load(Ordering::Relaxed) && !waiting.is_empty())
            {
                let answer: Answer = wire.receive()?;
                let body = waiting.remove(&answer.opaque).expect("an answer to what was asked");
                if answer.code == SUCCESS {
                    let place = (answer.number("queueId") as i32, answer.number("queueOffset"));
                    assert!(acknowledged.0.insert(place, body).is_none(), "{place:?} twice");
                    count.fetch_add(1, Ordering::Relaxed);
                }
            }
            if stop.load(Ordering::Relaxed) {
                return Ok(());
            }
        }
        Ok(())
    })();
    acknowledged
}
