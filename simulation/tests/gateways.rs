//! Clients of MQTT and AMQP at drawn members of a group, while members die or are cut off, and the log expires.
//!
//! A device publishes with QoS 2. Another one and a queue get each message once and in order. An application publishes
//! with confirms to a queue whose consumer rejects some, and to one that is read only at the end.
//!
//! `GATEWAYS_SEEDS=100..400` plays other seeds.

#![allow(clippy::unwrap_used, reason = "a test may end where it stands")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, Runtime};
use raftmq_base::hooks::mistake::{self, Mistake};
use raftmq_model::amqp::{self, DURABLE, Delivery, Event};
use raftmq_model::mqtt::{self, Connect, PUBCOMP, PUBREC, PUBREL, Packet, Publish};
use simulation::cluster::{Cluster, client_address};
use simulation::dice::Dice;
use simulation::invariants::Findings;
use simulation::parameters::Parameters;
use simulation::record::Record;
use simulation::trace::{Telling, Trace};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

const SEEDS: Range<u64> = 0..12;
const MEMBERS: usize = 3;
const ROUNDS: i64 = 6;
const ROUND: Duration = Duration::from_secs(6);
/// The log keeps the messages of the last round, and loses those of the one before.
const JUMP_MS: i64 = 40 * 60_000;
/// From this round on, messages stay in the queue `idle`. Retention has removed segments by then.
const IDLE_FROM: i64 = 3;
const PAUSE: Duration = Duration::from_millis(20);
/// After so long a silence a client tries another member.
const SILENCE: Duration = Duration::from_secs(2);
/// What takes longer in a calm cluster never happens.
const PATIENCE: Duration = Duration::from_secs(90);

type Outcome<T = ()> = Result<T, String>;
type Decode<T> = fn(&[u8]) -> Option<(T, usize)>;

/// A body that helps to fill segments.
fn padded(number: usize) -> String {
    format!("{number:<400}")
}

fn number_in(body: &[u8]) -> usize {
    str::from_utf8(body).unwrap().trim_end().parse().unwrap()
}

/// A connection. Its calls return none when it has to be given up.
struct Link<T> {
    stream: TcpStream,
    input: Vec<u8>,
    decode: Decode<T>,
}

impl<T> Link<T> {
    async fn send(&mut self, bytes: &[u8]) -> Option<()> {
        self.stream.write_all(bytes).await.ok()?;
        self.stream.flush().await.ok()
    }

    async fn next(&mut self) -> Option<T> {
        loop {
            if let Some((packet, bytes)) = (self.decode)(&self.input) {
                self.input.drain(..bytes);
                return Some(packet);
            }
            let mut buffer = [0; 4096];
            let bytes = timeout(SILENCE, self.stream.read(&mut buffer)).await.ok()?.ok();
            self.input.extend(&buffer[..bytes.filter(|bytes| *bytes > 0)?]);
        }
    }
}

/// How often a message was published, how often it came without the mark `redelivered`, and what became of it.
#[derive(Default)]
struct Fate {
    sent: usize,
    unmarked: usize,
    is_processed: bool,
}

struct World {
    cluster: Arc<Cluster>,
    dice: RefCell<Dice>,
    round: Cell<i64>,
    /// Whether publishers make new messages.
    is_busy: Cell<bool>,
    /// How many of the subscription and the queues are set up: two when both are.
    ready: Cell<usize>,
    /// How many messages the device has made.
    published: Cell<usize>,
    /// How many the other device has got.
    received: Cell<usize>,
    /// By queue and number.
    fates: RefCell<BTreeMap<(&'static str, usize), Fate>>,
    problem: RefCell<Option<String>>,
}

impl World {
    fn below(&self, count: usize) -> usize {
        self.dice.borrow_mut().below(count)
    }

    fn check(&self, holds: bool, problem: impl FnOnce() -> String) {
        if !holds {
            self.problem.borrow_mut().get_or_insert_with(problem);
        }
    }

    fn fate<T>(
        &self,
        queue: &'static str,
        number: usize,
        change: impl FnOnce(&mut Fate) -> T,
    ) -> T {
        change(self.fates.borrow_mut().entry((queue, number)).or_default())
    }

    /// Runs a client on one connection after another, for ever.
    async fn converse<T>(
        &self,
        (port, decode): (u16, Decode<T>),
        mut talk: impl AsyncFnMut(&mut Link<T>) -> Option<()>,
    ) {
        loop {
            let address = client_address(0, self.below(MEMBERS));
            let address = format!("{}:{port}", address.split_once(':').unwrap().0);
            if let Ok(Ok(stream)) = timeout(SILENCE, TcpStream::connect(&address)).await {
                talk(&mut Link { stream, input: Vec::new(), decode }).await;
            }
            sleep(PAUSE).await;
        }
    }

    async fn as_device(
        &self,
        client_id: &str,
        mut talk: impl AsyncFnMut(&mut Link<Packet>) -> Option<()>,
    ) {
        let mut has_session = false;
        self.converse((1883, mqtt::decode), async |link| {
            link.send(&Connect { client_id, expiry_s: u32::MAX, ..Connect::default() }.encode())
                .await?;
            let answer = link.next().await?;
            self.check(answer == Packet::Connected(true) || !has_session, || {
                format!("{client_id}: {answer:?}")
            });
            has_session = true;
            talk(link).await
        })
        .await;
    }

    async fn as_application(&self, mut talk: impl AsyncFnMut(&mut Link<Event>) -> Option<()>) {
        self.converse((5672, amqp::decode), async |link| {
            link.send(&amqp::opening(("", ""))).await?;
            while link.next().await? != Event::Other(20, 11) {}
            talk(link).await
        })
        .await;
    }

    /// It has few packet ids, so that they are used again soon.
    async fn publish_as_device(&self) {
        // The packet to send again for each message, until its PUBCOMP has come.
        let mut open: VecDeque<(u16, Vec<u8>)> = VecDeque::new();
        self.as_device("publisher", async |link| {
            link.send(&Vec::from_iter(open.iter().flat_map(|(_, packet)| packet.clone()))).await?;
            loop {
                while !open.is_empty() {
                    let Packet::Ack(kind, id, _) = link.next().await? else { return None };
                    let at = open.iter().position(|(own, _)| *own == id)?;
                    if kind == PUBREC {
                        open[at].1 = mqtt::ack(PUBREL, id);
                        link.send(&open[at].1).await?;
                    } else {
                        open.remove(at);
                    }
                }
                sleep(PAUSE).await;
                for id in (1..=1 + self.below(4) as u16).filter(|_| self.is_busy.get()) {
                    let number = self.published.replace(self.published.get() + 1);
                    self.fate("bridged", number, |fate| fate.sent = 1);
                    let packet =
                        Publish { id, ..Publish::new("plant/line", padded(number), 2) }.encode();
                    open.push_back((id, packet.clone()));
                    link.send(&packet).await?;
                }
            }
        })
        .await;
    }

    async fn subscribe_as_device(&self) {
        let (mut is_subscribed, mut unreleased) = (false, BTreeSet::new());
        self.as_device("subscriber", async |link| {
            if !is_subscribed {
                link.send(&mqtt::subscribe("plant/+", 2)).await?;
                link.next().await?;
                is_subscribed = true;
                self.ready.set(self.ready.get() + 1);
            }
            loop {
                let answer = match link.next().await? {
                    Packet::Publish(Publish { id, payload, .. }) => {
                        if unreleased.insert(id) {
                            let (number, due) = (
                                number_in(&payload),
                                self.received.replace(self.received.get() + 1),
                            );
                            self.check(number == due, || {
                                format!("the subscriber gets {number} for {due}")
                            });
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

    async fn publish_as_application(&self) {
        let (mut numbers, mut open, mut is_set_up) = (0.., VecDeque::new(), false);
        self.as_application(async |link| {
            let dying = [("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", "dead")];
            let mut frames = Vec::from(
                ["bridged", "dead", "idle"].map(|it| amqp::declare_queue(it, DURABLE, &[])),
            );
            frames.extend([
                amqp::declare_queue("work", DURABLE, &dying),
                amqp::bind("bridged", "amq.topic", "*.line"),
            ]);
            frames.retain(|_| !is_set_up);
            link.send(&[frames.concat(), amqp::select_confirms()].concat()).await?;
            while link.next().await? != Event::Other(85, 11) {}
            self.ready
                .set(self.ready.get() + usize::from(!std::mem::replace(&mut is_set_up, true)));
            loop {
                for &(queue, number) in &open {
                    self.fate(queue, number, |fate| fate.sent += 1);
                    link.send(&amqp::publish("", queue, padded(number))).await?;
                }
                while !open.is_empty() {
                    let answer = link.next().await?;
                    self.check(answer != Event::Returned, || "a queue is gone".to_owned());
                    matches!(answer, Event::Confirm(_, true)).then(|| open.pop_front())?;
                }
                sleep(PAUSE).await;
                let is_idle = self.round.get() >= IDLE_FROM && self.below(10) == 0;
                let new =
                    numbers.by_ref().take(if self.is_busy.get() { 1 + self.below(4) } else { 0 });
                open.extend(new.map(|number| (if is_idle { "idle" } else { "work" }, number)));
            }
        })
        .await;
    }

    /// Takes some time for each message, so that a failover finds many unacknowledged.
    async fn consume(&self, queue: &'static str) {
        self.as_application(async |link| {
            link.send(&[amqp::prefetch(16), amqp::consume(queue)].concat()).await?;
            (link.next().await? == Event::Other(60, 11)
                && link.next().await? == Event::Other(60, 21))
            .then_some(())?;
            loop {
                let Event::Delivery(Delivery { tag, is_again, body, .. }) = link.next().await?
                else {
                    return None;
                };
                let number = number_in(&body);
                let (unmarked, sent) =
                    self.fate(if queue == "dead" { "work" } else { queue }, number, |fate| {
                        fate.unmarked += usize::from(!is_again && queue != "dead");
                        (fate.unmarked, fate.sent)
                    });
                self.check(unmarked <= sent, || {
                    format!("{queue} has {number} again without the mark")
                });
                sleep(PAUSE / 4).await;
                let answer = match (queue, self.below(10)) {
                    (_, 0) => amqp::reject(tag, true),
                    ("work", 1) => amqp::reject(tag, false),
                    _ => {
                        self.fate(if queue == "dead" { "work" } else { queue }, number, |it| {
                            it.is_processed = true
                        });
                        amqp::ack(tag)
                    }
                };
                link.send(&answer).await?;
            }
        })
        .await;
    }

    async fn until(&self, what: &str, holds: impl Fn() -> bool) -> Outcome {
        let began = Instant::now();
        loop {
            let finding = self.cluster.findings.all().first().map(ToString::to_string);
            match self.problem.take().or(finding) {
                Some(problem) => return Err(problem),
                None if holds() => return Ok(()),
                None if began.elapsed() > PATIENCE => return Err(format!("never: {what}")),
                None => sleep(5 * PAUSE).await,
            }
        }
    }

    fn is_processed(&self, queues: &[&str]) -> bool {
        self.fates
            .borrow()
            .iter()
            .all(|((queue, _), fate)| fate.is_processed || !queues.contains(queue))
    }

    /// Returns the leader, when all members have what it had.
    async fn settle(&self) -> Outcome<usize> {
        let applied = |member: usize| Some(self.cluster.members[member].live(0)?.view.applied());
        let is_settled = |leader| (0..MEMBERS).all(|member| applied(member) == applied(leader));
        self.until("all members have the log", || self.cluster.leader(0).is_some_and(is_settled))
            .await?;
        Ok(self.cluster.leader(0).unwrap())
    }

    async fn strike(&self, leader: usize) {
        let cluster = &self.cluster;
        sleep(Duration::from_millis(self.below(2_000) as u64)).await;
        let victim = if self.below(4) > 0 { leader } else { self.below(MEMBERS) };
        match self.below(6) {
            0 => cluster.kill(victim),
            1 => cluster.lose_power(victim),
            2 => {
                cluster.kill(victim);
                cluster.members[victim].machine.lose_disk();
            }
            3 => (0..MEMBERS).for_each(|member| cluster.lose_power(member)),
            // Clients still reach it.
            _ => {
                let nodes = Vec::from_iter(cluster.members.iter().map(|member| member.node));
                let others =
                    Vec::from_iter(nodes.iter().copied().filter(|node| *node != nodes[victim]));
                cluster.network.split(&[nodes[victim]], &others);
            }
        }
        sleep(Duration::from_millis(self.below(4_000) as u64)).await;
        cluster.network.heal();
        (0..MEMBERS).for_each(|member| cluster.start_again(member));
    }

    async fn rounds(&self) -> Outcome {
        self.until("the subscription and the queues are there", || self.ready.get() == 2).await?;
        for round in 0..=ROUNDS {
            let leader = self.settle().await?;
            for member in &self.cluster.members {
                raftmq_base::clock::set_offset_ms(member.node, round * JUMP_MS);
            }
            self.round.set(round);
            self.is_busy.set(true);
            tokio::join!(self.strike(leader), sleep(ROUND));
            self.is_busy.set(false);
            self.until("the subscriber has all", || self.received.get() == self.published.get())
                .await?;
            self.until("the consumers have all", || self.is_processed(&["work", "bridged"]))
                .await?;
        }
        let has_waited = || !self.is_processed(&["idle"]) && self.cluster.given_up(0) > 0;
        self.until("retention has worked, and messages have waited", has_waited).await?;
        tokio::select! {
            biased;
            outcome = self.until("the idle queue has kept all", || self.is_processed(&["idle"])) => outcome,
            () = self.consume("idle") => unreachable!("clients go on for ever"),
        }
    }

    async fn play(&self) -> Outcome {
        let publishers =
            async { tokio::join!(self.publish_as_device(), self.publish_as_application()) };
        let consumers = async {
            tokio::join!(self.consume("work"), self.consume("dead"), self.consume("bridged"))
        };
        tokio::select! {
            biased;
            outcome = self.rounds() => outcome,
            _ = async { tokio::join!(publishers, consumers, self.subscribe_as_device()) } => unreachable!("clients go on for ever"),
        }
    }
}

fn play(seed: u64, made: Option<Mistake>) -> Outcome {
    let run = async move || {
        let more_settings = "mqttPort=1883\namqpPort=5672\n";
        let parameters =
            Arc::new(Parameters { retention: true, more_settings, ..Parameters::calm(seed) });
        raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
        mistake::make(made);
        let clients =
            Handle::current().create_node().name("clients").ip([10, 0, 2, 1].into()).build();
        let trace = Trace::begin(Telling::Silent, Record::default());
        let cluster = Cluster::start(parameters, &[clients.id()], trace, Findings::default());
        let playing = move || async move {
            let (round, is_busy, ready, published, received, fates, problem) = Default::default();
            let dice = RefCell::new(Dice::of(seed, "gateways"));
            World { cluster, dice, round, is_busy, ready, published, received, fates, problem }
                .play()
                .await
        };
        clients
            .spawn(async move { madsim::task::spawn_local(playing()).await.unwrap() })
            .await
            .unwrap()
    };
    let in_runtime =
        move || Runtime::with_seed_and_config(seed, madsim::Config::default()).block_on(run());
    #[allow(clippy::disallowed_methods, reason = "the runtime wants a thread of its own")]
    let ended = std::thread::spawn(in_runtime).join();
    ended.unwrap_or_else(|_| Err("a panic".to_owned()))
}

#[test]
fn no_message_is_lost_and_none_comes_twice_without_a_reason() {
    #[allow(clippy::disallowed_methods, reason = "it only chooses the seeds")]
    let chosen = std::env::var("GATEWAYS_SEEDS").ok();
    let seeds = chosen.as_deref().and_then(|text| text.split_once(".."));
    let seeds = seeds.map_or(SEEDS, |(first, end)| first.parse().unwrap()..end.parse().unwrap());
    assert_eq!(Vec::from_iter(seeds.filter_map(|seed| Some((seed, play(seed, None).err()?)))), []);
}

#[test]
fn every_mistake_is_found() {
    for made in Mistake::OF_GATEWAYS {
        let found = SEEDS.into_iter().find_map(|seed| Some((seed, play(seed, Some(made)).err()?)));
        let (seed, finding) = found.unwrap_or_else(|| panic!("no seed finds {}", made.name()));
        println!("{:<24} seed {seed}  {finding}", made.name());
    }
}
