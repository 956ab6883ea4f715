//! The consumers of raftmq's own client against real processes: in order while members join and leave,
//! broadcasting, lite pull, and filtered by properties.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::pop::PopGroup;
use crate::support::wire::{SUCCESS, Wire};
use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, LitePullConsumer,
    LitePullOptions, Message, MessageModel, PopConsumer, PopOptions, Producer, ProducerOptions,
    PushConsumer, ReceivedMessage,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

const QUEUES: i32 = 4;
const LIMIT: Duration = Duration::from_secs(90);
const QUERY_CONSUMER_OFFSET: i32 = 14;
/// Longer than a rebalance takes if it does not wait for the listener.
const SLOW: Duration = Duration::from_millis(400);

/// Sends the messages `from..to` to each queue, with the number as body.
fn send(wire: &mut Wire, topic: &str, from: usize, to: usize) {
    for number in from..to {
        for queue in 0..QUEUES {
            wire.request_send(topic, queue, number.to_string().as_bytes()).unwrap();
        }
        for _ in 0..QUEUES {
            assert_eq!(wire.receive().unwrap().code, SUCCESS);
        }
    }
}

fn number(message: &ReceivedMessage) -> usize {
    String::from_utf8(message.body.to_vec()).unwrap().parse().unwrap()
}

async fn client(cluster: &Cluster, instance: &str) -> Client {
    let options = ClientOptions::new(&cluster.name_servers()).with_instance_name(instance);
    Client::start(options).await.unwrap()
}

/// What all listeners of one topic saw.
#[derive(Default)]
struct Watched {
    /// The next expected number of each queue.
    next: BTreeMap<i32, usize>,
    /// The queues whose listener is running, with the consumer.
    busy: BTreeMap<i32, String>,
    /// The queues from which each consumer got messages.
    by: BTreeMap<String, BTreeSet<i32>>,
    /// Consumers that a test ended like a killed process. Their listeners may still run in this process, and no
    /// longer count.
    dead: BTreeSet<String>,
    wrong: Vec<String>,
}

impl Watched {
    fn begin(&mut self, who: &str, message: &ReceivedMessage) {
        if self.dead.contains(who) {
            return;
        }
        let queue = message.queue_id;
        if self.busy.insert(queue, who.to_owned()).is_some() {
            self.wrong.push(format!("{who}: a second call for queue {queue}"));
        }
        let next = self.next.get(&queue).copied().unwrap_or(0);
        // A message that was consumed but not committed may come again when the queue changes hands.
        if number(message) > next {
            self.wrong.push(format!("{who}: {} of queue {queue} after {next}", number(message)));
        }
        self.by.entry(who.to_owned()).or_default().insert(queue);
    }

    fn dies(&mut self, who: &str) {
        self.dead.insert(who.to_owned());
        self.busy.retain(|_, by| by != who);
    }

    fn end(&mut self, who: &str, message: &ReceivedMessage, consumed: bool) {
        if !self.dead.contains(who) {
            self.busy.remove(&message.queue_id);
        }
        let next = self.next.entry(message.queue_id).or_default();
        if consumed {
            *next = (*next).max(number(message) + 1);
        }
    }
}

/// Starts an orderly consumer. Its listener fails message 5 of each queue twice, and message 9 every time.
async fn in_order(
    cluster: &Cluster,
    topic: &str,
    who: &str,
    watched: &Arc<Mutex<Watched>>,
    progress: mpsc::Sender<usize>,
) -> PushConsumer {
    let mut options = ConsumerOptions::new("InOrderGroup").subscribe(topic, "*");
    options.in_order = true;
    options.consume_from = ConsumeFrom::First;
    options.later_pause = Duration::from_millis(5);
    options.max_reconsume_times = Some(3);
    let (who, watched) = (who.to_owned(), watched.clone());
    let client = client(cluster, &who).await;
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let (who, watched, progress) = (who.clone(), watched.clone(), progress.clone());
        async move {
            let message = &messages[0];
            watched.lock().unwrap().begin(&who, message);
            // Slow listeners, so that a queue usually changes hands while one is running.
            let busy = if number(message) % 5 == 2 { SLOW } else { Duration::from_millis(2) };
            tokio::time::sleep(busy).await;
            let later = match number(message) {
                5 => message.reconsume_times < 2,
                9 => true,
                _ => false,
            };
            let gone = later && message.reconsume_times >= 3;
            watched.lock().unwrap().end(&who, message, !later || gone);
            let _ = progress.send(number(message)).await;
            if later { ConsumeResult::Later } else { ConsumeResult::Success }
        }
    };
    PushConsumer::start(&client, options, listener).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orderly_consumers_keep_order_across_rebalances_and_send_failing_messages_to_the_dlq() {
    const TOPIC: &str = "RustInOrder";
    const AHEAD: usize = 20;
    let cluster = Cluster::start();
    let leader = cluster.await_leader(None).0;
    let mut wire = cluster.connect(leader);
    wire.create_topic(TOPIC, QUEUES).unwrap();
    let watched = Arc::new(Mutex::new(Watched::default()));
    let (progress, mut made) = mpsc::channel(1024);
    let one = in_order(&cluster, TOPIC, "one", &watched, progress.clone()).await;
    let two = in_order(&cluster, TOPIC, "two", &watched, progress.clone()).await;
    let mut sent = 0;
    let mut until = async |what: &str, reached: &dyn Fn(&Watched) -> bool| {
        let deadline = Instant::now() + LIMIT;
        while !reached(&watched.lock().unwrap()) {
            // Keep sending while waiting, so that a queue's new owner can be observed.
            let next = watched.lock().unwrap().next.values().min().copied().unwrap_or(0);
            if sent < next + AHEAD {
                send(&mut wire, TOPIC, sent, sent + 1);
                sent += 1;
            }
            let one_more = timeout_at(deadline, made.recv()).await;
            assert!(one_more.is_ok(), "{what}: {:?} of {sent}", watched.lock().unwrap().next);
        }
        sent
    };
    let has = |who: &str, queues: usize, watched: &Watched| {
        watched.by.get(who).is_some_and(|of| of.len() >= queues)
    };
    until("both have queues", &|watched| {
        let far = watched.next.len() == QUEUES as usize && watched.next.values().all(|n| *n > 9);
        has("one", 1, watched) && has("two", 1, watched) && far
    })
    .await;
    watched.lock().unwrap().by.clear();
    one.shutdown().await;
    until("the other has them all", &|watched| has("two", QUEUES as usize, watched)).await;
    let three = in_order(&cluster, TOPIC, "three", &watched, progress.clone()).await;
    until("a new one has some", &|watched| has("three", 1, watched)).await;
    watched.lock().unwrap().by.clear();
    // As if the consumer's process had died.
    watched.lock().unwrap().dies("two");
    drop(two);
    let sent = until("it has them all", &|watched| has("three", QUEUES as usize, watched)).await;
    until("all is consumed", &|watched| watched.next.values().all(|next| *next >= sent)).await;
    three.shutdown().await;
    let watched = watched.lock().unwrap();
    assert!(watched.wrong.is_empty(), "{:?}", watched.wrong);
    let dead = cluster.connect(leader).pull_all("%DLQ%InOrderGroup", 0, 0).unwrap();
    let bodies: Vec<&[u8]> = dead.iter().map(|record| &record.body[..]).collect();
    assert_eq!(bodies, [b"9"; QUEUES as usize]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_broadcast_consumer_gets_every_message_and_resumes_after_a_restart() {
    const TOPIC: &str = "RustBroadcast";
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    wire.create_topic(TOPIC, QUEUES).unwrap();
    send(&mut wire, TOPIC, 0, 10);
    let start = async |instance: &str| {
        let mut options = ConsumerOptions::new("BroadcastGroup").subscribe(TOPIC, "*");
        options.model = MessageModel::Broadcasting;
        options.consume_from = ConsumeFrom::First;
        options.offsets_directory = cluster.directory().join("offsets");
        let (got, gets) = mpsc::channel(1024);
        let listener = move |messages: Arc<[ReceivedMessage]>| {
            let _ = got.try_send((messages[0].queue_id, number(&messages[0])));
            // A broadcasting consumer skips a refused message and never gets it again.
            let refused = number(&messages[0]) == 3;
            async move { if refused { ConsumeResult::Later } else { ConsumeResult::Success } }
        };
        let client = client(&cluster, instance).await;
        (PushConsumer::start(&client, options, listener).await.unwrap(), gets)
    };
    let take = async |gets: &mut mpsc::Receiver<(i32, usize)>, count: usize| {
        let mut all = BTreeSet::new();
        for _ in 0..count {
            let got = timeout(LIMIT, gets.recv()).await.unwrap().unwrap();
            assert!(all.insert(got), "{got:?} came twice");
        }
        all
    };
    let numbers = |from: usize, to: usize| -> BTreeSet<(i32, usize)> {
        (0..QUEUES).flat_map(|queue| (from..to).map(move |number| (queue, number))).collect()
    };
    let (one, mut of_one) = start("one").await;
    let (two, mut of_two) = start("two").await;
    assert_eq!(take(&mut of_one, 10 * QUEUES as usize).await, numbers(0, 10));
    assert_eq!(take(&mut of_two, 10 * QUEUES as usize).await, numbers(0, 10));
    one.shutdown().await;
    send(&mut wire, TOPIC, 10, 15);
    assert_eq!(take(&mut of_two, 5 * QUEUES as usize).await, numbers(10, 15));
    let (one, mut of_one) = start("one").await;
    assert_eq!(take(&mut of_one, 5 * QUEUES as usize).await, numbers(10, 15));
    one.shutdown().await;
    two.shutdown().await;
    assert!(of_two.try_recv().is_err(), "nothing came twice");
}

/// Polls until `count` messages have come, by queue and number.
async fn poll_all(consumer: &LitePullConsumer, count: usize) -> BTreeSet<(i32, usize)> {
    let mut all = BTreeSet::new();
    while all.len() < count {
        let polled = consumer.poll(LIMIT).await;
        assert!(!polled.is_empty(), "{} of {count} after {LIMIT:?}", all.len());
        for message in &polled {
            assert!(all.insert((message.queue_id, number(message))), "{message:?} came twice");
        }
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_pull_consumer_supports_seek_commit_assign_and_pause() {
    const TOPIC: &str = "RustPolled";
    let every = QUEUES as usize;
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    wire.create_topic(TOPIC, QUEUES).unwrap();
    send(&mut wire, TOPIC, 0, 10);
    let numbers = |queues: std::ops::Range<i32>, from: usize, to: usize| -> BTreeSet<_> {
        queues.flat_map(|queue| (from..to).map(move |number| (queue, number))).collect()
    };
    let options = |group: &str| {
        let mut options = LitePullOptions::new(group).subscribe(TOPIC, "*");
        options.consumer.consume_from = ConsumeFrom::First;
        options.auto_commit = false;
        options
    };
    let first = client(&cluster, "first").await;
    let consumer = LitePullConsumer::start(&first, options("Polling")).await.unwrap();
    assert_eq!(poll_all(&consumer, 10 * every).await, numbers(0..QUEUES, 0, 10));
    assert_eq!(consumer.assignment().await.unwrap().len(), every);
    // An operator can ask the consumer what it is doing.
    let status = ["consumerStatus", "-g", "Polling", "-i", first.client_id(), "-o", "json"];
    let status: serde_json::Value = serde_json::from_str(&cluster.admin(&status)).unwrap();
    assert_eq!(status["queues"].as_array().unwrap().len(), every, "{status}");
    assert_eq!(status["properties"]["PROP_CONSUME_TYPE"], "CONSUME_ACTIVELY", "{status}");
    let rates = &status["statusTable"][TOPIC];
    let positive = |name: &str| rates[name].as_f64().is_some_and(|rate| rate > 0.0);
    assert!(positive("pullTPS") && positive("pullRT") && positive("consumeOKTPS"), "{status}");
    let queue = consumer.assignment().await.unwrap().first().unwrap().clone();
    assert_eq!(consumer.committed(&queue).await.unwrap(), None);
    // Seeks back to messages that are no longer in the consumer's buffer.
    consumer.seek(&queue, 4).await.unwrap();
    assert_eq!(poll_all(&consumer, 6).await, numbers(queue.queue_id..queue.queue_id + 1, 4, 10));
    assert!(consumer.seek(&queue, 11).await.is_err(), "there is no such offset");
    consumer.commit().await.unwrap();
    assert_eq!(consumer.committed(&queue).await.unwrap(), Some(10));
    send(&mut wire, TOPIC, 10, 12);
    assert_eq!(poll_all(&consumer, 2 * every).await, numbers(0..QUEUES, 10, 12));
    consumer.shutdown().await;

    // The messages since the last commit come again. Then two consumers share the queues.
    let mut committing = options("Polling");
    committing.auto_commit = true;
    let one = LitePullConsumer::start(&first, committing.clone()).await.unwrap();
    assert_eq!(poll_all(&one, 2 * every).await, numbers(0..QUEUES, 10, 12));
    one.shutdown().await;
    let second = client(&cluster, "second").await;
    let (one, two) = (
        LitePullConsumer::start(&first, committing.clone()).await.unwrap(),
        LitePullConsumer::start(&second, committing).await.unwrap(),
    );
    let halves = async {
        loop {
            let (of_one, of_two) =
                (one.assignment().await.unwrap(), two.assignment().await.unwrap());
            if of_one.len() == every / 2 && of_one.is_disjoint(&of_two) && of_two.len() == every / 2
            {
                return;
            }
            assert!(one.poll(Duration::from_millis(20)).await.is_empty(), "it was committed");
        }
    };
    timeout(LIMIT, halves).await.unwrap();
    one.shutdown().await;
    two.shutdown().await;

    // A consumer with assigned queues takes no part in the rebalance.
    let queues: BTreeSet<_> = [queue.clone()].into();
    let told = LitePullConsumer::start_assigned(&second, options("Told"), queues.clone());
    let told = told.await.unwrap();
    let of_queue = |from: usize, to: usize| numbers(queue.queue_id..queue.queue_id + 1, from, to);
    assert_eq!(poll_all(&told, 12).await, of_queue(0, 12));
    let others: BTreeSet<_> =
        told.queues(TOPIC).await.unwrap().into_iter().filter(|other| *other != queue).collect();
    // Messages of paused queues are polled only after `resume`.
    told.pause(queues.clone()).await.unwrap();
    send(&mut wire, TOPIC, 12, 14);
    assert!(told.poll(SLOW).await.is_empty(), "it is paused");
    told.resume(queues).await.unwrap();
    assert_eq!(poll_all(&told, 2).await, of_queue(12, 14));
    told.assign(others.clone()).await.unwrap();
    assert_eq!(told.assignment().await.unwrap(), others);
    assert_eq!(poll_all(&told, 14 * (every - 1)).await.len(), 14 * (every - 1));
    assert!(told.seek(&queue, 0).await.is_err(), "it is not assigned any more");
    told.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_sql_filter_selects_messages_before_and_after_failover() {
    const TOPIC: &str = "RustFiltered";
    const WANTED: &str = "number BETWEEN 10 AND 19 OR color = 'red' AND number >= 50";
    let mut cluster = Cluster::start();
    let leader = cluster.await_leader(None).0;
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    let client = client(&cluster, "filtering").await;
    let producer = Producer::start(&client, ProducerOptions::new("Painting")).unwrap();
    let send = async |numbers: std::ops::Range<usize>| {
        let wanted =
            |number: usize| (10..20).contains(&number) || number.is_multiple_of(2) && number >= 50;
        for number in numbers.clone() {
            let color = if number.is_multiple_of(2) { "red" } else { "blue" };
            let message = Message::new(TOPIC, number.to_string())
                .with_property("number", &number.to_string())
                .with_property("color", color);
            producer.send(&message).await.unwrap();
        }
        numbers.filter(|number| wanted(*number)).collect::<BTreeSet<_>>()
    };
    let mut options = ConsumerOptions::new("Choosing").subscribe_sql(TOPIC, WANTED);
    options.consume_from = ConsumeFrom::First;
    options.suspend = Duration::from_millis(500);
    options.commit_interval = Duration::from_millis(100);
    let (got, mut gets) = mpsc::channel(1024);
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let got = got.clone();
        async move {
            let _ = got.send(number(&messages[0])).await;
            ConsumeResult::Success
        }
    };
    let consumer = PushConsumer::start(&client, options, listener).await.unwrap();
    // Every message that arrives matches the filter: others would have come in between. Messages that come
    // again after a failover match too.
    let mut take = async |wanted: &BTreeSet<usize>| {
        let mut all = BTreeSet::new();
        while !wanted.is_subset(&all) {
            all.insert(timeout(LIMIT, gets.recv()).await.unwrap().unwrap());
        }
        all
    };
    let first = send(0..100).await;
    assert_eq!(take(&first).await, first);
    cluster.kill(leader);
    let (leader, _) = cluster.await_leader(Some(leader));
    let second = send(100..200).await;
    let taken = take(&second).await;
    assert!(taken.is_subset(&first.union(&second).copied().collect()), "{taken:?}");
    // The committed offset reaches the end of each queue, although its last messages do not match.
    send(0..10).await;
    let mut wire = cluster.connect(leader);
    crate::support::poll::until("all is passed over", LIMIT, || {
        (0..QUEUES)
            .all(|queue| {
                let who = serde_json::json!({
                    "consumerGroup": "Choosing", "topic": TOPIC, "queueId": queue.to_string()
                });
                let committed = wire.call(QUERY_CONSUMER_OFFSET, who, b"").unwrap();
                let end = wire.max_offset(TOPIC, queue).unwrap();
                committed.code == SUCCESS && committed.number("offset") == end
            })
            .then_some(())
    });
    consumer.shutdown().await;

    let mut polling = LitePullOptions::new("Polling").subscribe_sql(TOPIC, "number = 42");
    polling.consumer.consume_from = ConsumeFrom::First;
    let polled = LitePullConsumer::start(&client, polling).await.unwrap();
    assert_eq!(number(&polled.poll(LIMIT).await[0]), 42);
    assert!(polled.poll(SLOW).await.is_empty(), "nothing else is wanted");
    polled.shutdown().await;

    let wrong = LitePullOptions::new("Wrong").subscribe_sql(TOPIC, "number ! 42");
    let error = LitePullConsumer::start(&client, wrong).await.err().unwrap().to_string();
    assert!(error.contains("at character 8"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_reply_works_before_and_after_failover() {
    const TOPIC: &str = "RustQuestions";
    let mut cluster = Cluster::start();
    let leader = cluster.await_leader(None).0;
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    let replying = client(&cluster, "replying").await;
    let replier = Producer::start(&replying, ProducerOptions::new("Replying")).unwrap();
    let mut options = ConsumerOptions::new("Answering").subscribe(TOPIC, "*");
    options.consume_from = ConsumeFrom::First;
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let replier = replier.clone();
        async move {
            let body = format!("{} and one", number(&messages[0]));
            if let Ok(reply) = messages[0].reply(body) {
                // A send fails only for a message that comes again, whose requester already has its reply or
                // has given up.
                let _ = replier.send(&reply).await;
            }
            ConsumeResult::Success
        }
    };
    let consumer = PushConsumer::start(&replying, options, listener).await.unwrap();
    let asking = client(&cluster, "asking").await;
    let producer = Producer::start(&asking, ProducerOptions::new("Asking")).unwrap();
    let ask = async |number: usize| {
        let question = Message::new(TOPIC, number.to_string());
        let reply = producer.request(&question, LIMIT).await.unwrap();
        assert_eq!(reply.body, format!("{number} and one"));
    };
    for number in 0..10 {
        ask(number).await;
    }
    cluster.kill(leader);
    for number in 10..20 {
        ask(number).await;
    }
    consumer.shutdown().await;
    let unanswered = Message::new(TOPIC, "20");
    let error = producer.request(&unanswered, SLOW).await.unwrap_err().to_string();
    assert!(error.contains("no consumer has replied"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledge_all_acks_exactly_the_given_messages_of_all_queues() {
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    wire.create_topic("Popped", QUEUES).unwrap();
    send(&mut wire, "Popped", 0, 10);
    let mut options = PopOptions::new("poppers").subscribe("Popped", "*");
    options.consumer.consume_from = ConsumeFrom::First;
    let consumer = PopConsumer::start(&client(&cluster, "pop").await, options).await.unwrap();
    let mut popped = Vec::new();
    while popped.len() < 10 * QUEUES as usize {
        popped.extend(consumer.pop(LIMIT).await.unwrap());
    }
    // A renewed message is a batch of its own.
    popped[0] = consumer.change_invisible_time(&popped[0], LIMIT).await.unwrap();
    let mut mistaken = popped[1].clone();
    mistaken.message.queue_offset = -1;
    let error = consumer.acknowledge_all(&[mistaken]).await.unwrap_err().to_string();
    assert!(error.contains("another's receipt handle"), "{error}");
    let left = Vec::from_iter(popped.extract_if(.., |it| number(&it.message) == 4));
    let (group, topic) = ("poppers", "Popped");
    let group = PopGroup { group, topic, invisible_ms: 0, poll_ms: 0, attempt_id: None };
    for (acked, in_flight) in [(&[][..], 10 * QUEUES), (&popped, QUEUES), (&left, 0)] {
        consumer.acknowledge_all(acked).await.unwrap();
        assert_eq!(group.in_flight(&mut wire), i64::from(in_flight));
    }
}
