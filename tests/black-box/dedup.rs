//! A topic with the attribute `dedup=true` stores each message once, even if it is sent over several connections while
//! leaders are killed. Every response reports the same location.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::Wire;
use serde_json::json;

const TOPIC: &str = "Orders";
const QUEUES: i32 = 4;
/// Connections that send the same messages.
const SENDERS: usize = 3;
const STRIKES: usize = 3;
/// Number of messages between two leader kills.
const MESSAGES_EACH: u64 = 300;
const LIMIT: Duration = Duration::from_secs(90);
const SEND_MESSAGE_V2: i32 = 310;

/// Queue, queue offset and position in the log.
type Place = (i32, i64, i64);

/// Sends messages numbered from 0, retrying each until it is acknowledged, and returns their locations.
fn send_all(
    members: &[SocketAddr],
    sender: usize,
    sent: &AtomicU64,
    until: &AtomicU64,
) -> Vec<Place> {
    let mut places = Vec::new();
    for member in members.iter().cycle().skip(sender) {
        // After an error the next member gets the same message again.
        let _: io::Result<()> = (|| {
            let mut wire = Wire::connect(*member)?;
            while (places.len() as u64) < until.load(Ordering::Relaxed) {
                places.push(send(&mut wire, places.len(), sender)?);
                sent.store(places.len() as u64, Ordering::Relaxed);
            }
            Ok(())
        })();
        if places.len() as u64 >= until.load(Ordering::Relaxed) {
            break;
        }
    }
    places
}

fn send(wire: &mut Wire, number: usize, sender: usize) -> io::Result<Place> {
    let queue = (number + sender) as i32 % QUEUES;
    let ext = json!({
        "a": "orders", "b": TOPIC, "c": "TBW102", "d": "4", "e": queue.to_string(), "f": "0",
        "g": "1700000000000", "h": "0", "i": format!("UNIQ_KEY\u{1}{number:032}\u{2}"), "j": "0",
        "k": "false",
    });
    let answer = wire.call(SEND_MESSAGE_V2, ext, number.to_string().as_bytes())?.succeeded()?;
    // The id of a message ends with its position in sixteen hexadecimal digits.
    let id = &answer.ext["msgId"];
    let position = i64::from_str_radix(&id[id.len() - 16..], 16).unwrap();
    Ok((answer.number("queueId") as i32, answer.number("queueOffset"), position))
}

fn create_topic(cluster: &Cluster, attributes: &str) {
    let (leader, _) = cluster.await_leader(None);
    let (address, queues) = (cluster.address(leader).to_string(), QUEUES.to_string());
    let create = [
        "updateTopic",
        "-t",
        TOPIC,
        "-b",
        &address,
        "-r",
        &queues,
        "-w",
        &queues,
        "-a",
        attributes,
    ];
    // A new group raises its feature level once all its members are up.
    poll::until("the topic is created", LIMIT, || {
        let answer = cluster.ask_admin(&create);
        assert!(answer.success() || answer.problem.contains("feature level"), "{answer:?}");
        answer.success().then_some(())
    });
}

#[test]
fn each_message_is_stored_once_though_it_is_sent_three_times_and_leaders_die() {
    let mut cluster = Cluster::start();
    create_topic(&cluster, "+dedup=true");
    let members: Arc<[SocketAddr]> = (0..3).map(|member| cluster.address(member)).collect();
    let until = Arc::new(AtomicU64::new(u64::MAX));
    let sent: Vec<Arc<AtomicU64>> = (0..SENDERS).map(|_| Arc::default()).collect();
    let running: Vec<_> = (0..SENDERS)
        .map(|sender| {
            let (members, until) = (Arc::clone(&members), Arc::clone(&until));
            let sent = Arc::clone(&sent[sender]);
            thread::spawn(move || send_all(&members, sender, &sent, &until))
        })
        .collect();
    let counts = || sent.iter().map(|sent| sent.load(Ordering::Relaxed));
    for _ in 0..STRIKES {
        let wanted = counts().max().unwrap() + MESSAGES_EACH;
        poll::until("sends go on", LIMIT, || (counts().min().unwrap() >= wanted).then_some(()));
        let (leader, _) = cluster.await_leader(None);
        cluster.kill(leader);
        cluster.await_leader(Some(leader));
        cluster.restart(leader);
    }
    until.store(counts().max().unwrap() + MESSAGES_EACH, Ordering::Relaxed);
    let places: Vec<Vec<Place>> = running.into_iter().map(|task| task.join().unwrap()).collect();
    // A sender may have passed the stop count before it was set.
    let messages = places.iter().map(Vec::len).min().unwrap();
    for number in 0..messages {
        let told: Vec<Place> = places.iter().map(|places| places[number]).collect();
        assert!(told.iter().all(|place| *place == told[0]), "message {number} is at {told:?}");
    }

    let (leader, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(leader);
    let mut stored: BTreeMap<usize, Vec<Place>> = BTreeMap::new();
    for queue in 0..QUEUES {
        for record in wire.pull_all(TOPIC, queue, 0).unwrap() {
            let number = String::from_utf8(record.body).unwrap().parse().unwrap();
            let place = (record.queue_id, record.queue_offset, record.position);
            stored.entry(number).or_default().push(place);
        }
    }
    let longest = places.iter().max_by_key(|places| places.len()).unwrap();
    let expected: BTreeMap<usize, Vec<Place>> =
        longest.iter().enumerate().map(|(number, place)| (number, vec![*place])).collect();
    assert_eq!(stored, expected);
    cluster.await_equal_logs(LIMIT);
}
