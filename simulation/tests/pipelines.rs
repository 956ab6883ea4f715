//! Two groups whose logs are kept for an hour, while members die and the clock jumps. Rival consumers store outputs,
//! and topics expire early, outlive the log, are compacted, and move between the groups.
//!
//! `PIPELINES_SEEDS=100..400` plays other seeds.

#![allow(clippy::unwrap_used, reason = "a test may end where it stands")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, Runtime};
use raftmq_base::hooks::mistake::{self, Mistake};
use raftmq_net::remoting::{ClientOptions, Language, RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::exactly_once::{DEDUP_KEY, InputName, OUTPUT_OF};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::record::{RecordView, records};
use raftmq_protocol::static_topic::{IS_LOGICAL, Item, Mapping};
use simulation::cluster::{Cluster, client_address};
use simulation::dice::Dice;
use simulation::invariants::Findings;
use simulation::parameters::Parameters;
use simulation::record::Record;
use simulation::trace::{Telling, Trace};
use tokio::time::{Instant, sleep};

const SEEDS: Range<u64> = 0..8;
/// A new leader took the logical queue of a send that had waited for a physical one.
const FOUND: u64 = 30;
const GROUPS: [&str; 2] = ["group-a", "group-b"];
const TOPICS: [(&str, &str); 4] = [
    ("In", "+dedup=true"),
    ("Out", "+reserve.time=1000h"),
    ("Short", "+reserve.time=10m"),
    ("State", "+cleanup.policy=COMPACTION"),
];
const CONSUMERS: &str = "stage";
const MEMBERS: usize = 3;
const ROUNDS: i64 = 6;
const ROUND: Duration = Duration::from_secs(5);
/// The log keeps the messages of the last round, and loses those of the one before.
const JUMP_MS: i64 = 40 * 60_000;
const KEYS: usize = 60;
const LIMIT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);
/// What takes longer in a calm cluster never happens.
const PATIENCE: Duration = Duration::from_secs(90);
/// RocketMQ 5.5.0, which knows logical queues.
const VERSION: i32 = 515;

type Outcome<T = ()> = Result<T, String>;

fn request_with(code: i32, fields: &[(&str, &str)]) -> RemotingCommand {
    let request = RemotingCommand {
        language: Language::JAVA,
        version: VERSION,
        ..RemotingCommand::request(code)
    };
    fields.iter().fold(request, |request, (key, value)| request.with_ext(key, *value))
}

fn sending(topic: &str, properties: &[(&str, &str)], body: &str) -> RemotingCommand {
    let text = String::from_iter(
        properties.iter().flat_map(|(name, value)| [name, "\u{1}", value, "\u{2}"]),
    );
    let fields = [
        ("a", "p"),
        ("b", topic),
        ("c", "TBW102"),
        ("d", "1"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1"),
        ("h", "0"),
    ];
    request_with(request::SEND_MESSAGE_V2, &fields).with_ext("i", text).with_body(body.to_owned())
}

fn creating(code: i32, topic: &str, queues: i32) -> RemotingCommand {
    let fields = [
        ("topic", topic),
        ("defaultTopic", "TBW102"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
    ];
    request_with(code, &fields).with_ext("readQueueNums", queues).with_ext("writeQueueNums", queues)
}

fn number(answer: &RemotingCommand, field: &'static str) -> i64 {
    answer.ext_fields.get_i64(field).unwrap().unwrap()
}

fn body(record: &RecordView<'_>) -> String {
    String::from_utf8_lossy(record.body).trim_end().to_owned()
}

/// A body that helps to fill segments.
fn padded(text: impl std::fmt::Display) -> String {
    format!("{text:<600}")
}

struct World {
    cluster: Arc<Cluster>,
    client: RemotingClient,
    dice: RefCell<Dice>,
    /// The end of the present round.
    ends_at: Cell<Instant>,
    numbers: Cell<usize>,
    /// The numbers in `In` are below this one.
    inputs: Cell<usize>,
    /// The position of the last message in `Short`.
    young: Cell<i64>,
    /// The name and the number of each input that was consumed.
    consumed: RefCell<Vec<(String, String)>>,
    /// For each key, the offset and the value of its last acknowledged message.
    values: RefCell<BTreeMap<String, (i64, String)>>,
    /// The physical queues of the one logical queue of `Static`.
    items: RefCell<Vec<Item>>,
    /// The bodies that were acknowledged in `Static` and are not read yet, each with its offset or -1.
    unread: RefCell<BTreeMap<String, i64>>,
}

impl World {
    fn below(&self, count: usize) -> usize {
        self.dice.borrow_mut().below(count)
    }

    fn new_number(&self) -> String {
        self.numbers.replace(self.numbers.get() + 1).to_string()
    }

    async fn goes_on(&self, pause: Duration) -> bool {
        sleep(pause).await;
        Instant::now() < self.ends_at.get()
    }

    async fn until(&self, what: &str, mut holds: impl AsyncFnMut() -> Outcome<bool>) -> Outcome {
        let began = Instant::now();
        while !holds().await? {
            if let Some(finding) = self.cluster.findings.all().first() {
                return Err(finding.to_string());
            }
            if began.elapsed() > PATIENCE {
                return Err(format!("never: {what}"));
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Asks any member of a group, until the answer is success or has one of these codes.
    async fn insist(
        &self,
        group: usize,
        request: RemotingCommand,
        codes: &[i32],
    ) -> Outcome<RemotingCommand> {
        let began = Instant::now();
        loop {
            let address = client_address(group, self.below(MEMBERS));
            match self.client.invoke(&address, request.clone(), LIMIT).await {
                Ok(answer) if answer.code == response::SUCCESS || codes.contains(&answer.code) => {
                    return Ok(answer);
                }
                last if began.elapsed() > PATIENCE => {
                    return Err(format!("{request:?} never succeeds: {last:?}"));
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    async fn end(&self, group: usize, topic: &str, queue_id: i32) -> Outcome<i64> {
        let request =
            request_with(request::GET_MAX_OFFSET, &[("topic", topic), (IS_LOGICAL, "false")]);
        Ok(number(&self.insist(group, request.with_ext("queueId", queue_id), &[]).await?, "offset"))
    }

    async fn pull(
        &self,
        group: usize,
        topic: &str,
        offset: i64,
        count: i32,
    ) -> Outcome<RemotingCommand> {
        let fields = [
            ("consumerGroup", CONSUMERS),
            ("topic", topic),
            ("queueId", "0"),
            ("subscription", "*"),
        ];
        let more = [
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subVersion", "0"),
        ];
        let request = request_with(request::PULL_MESSAGE, &[fields, more].concat());
        let codes = [
            response::PULL_NOT_FOUND,
            response::PULL_RETRY_IMMEDIATELY,
            response::PULL_OFFSET_MOVED,
        ];
        self.insist(
            group,
            request.with_ext("queueOffset", offset).with_ext("maxMsgNums", count),
            &codes,
        )
        .await
    }

    /// What a new consumer reads in a topic of the first group: offset, key and body.
    async fn read_all(&self, topic: &str) -> Outcome<Vec<(i64, String, String)>> {
        let (end, mut next, mut all) = (self.end(0, topic, 0).await?, 0, Vec::new());
        let reading = async || {
            let answer = self.pull(0, topic, next, 256).await?;
            for record in records(&answer.body).map(Result::unwrap) {
                all.push((
                    record.queue_offset,
                    record.property("KEYS").unwrap_or_default().to_owned(),
                    body(&record),
                ));
            }
            next = number(&answer, "nextBeginOffset");
            Ok(next >= end)
        };
        self.until(&format!("{topic} is read"), reading).await.map(|()| all)
    }

    /// An outbox that makes a new message for each attempt.
    async fn produce(&self) -> Outcome {
        while self.goes_on(PAUSE).await {
            let key = self.inputs.replace(self.inputs.get() + 1).to_string();
            for _ in 0..=self.below(2) {
                let properties = [("UNIQ_KEY", &*self.new_number()), (DEDUP_KEY, &key)];
                self.insist(0, sending("In", &properties, &padded(&key)), &[]).await?;
            }
            self.insist(0, sending("Short", &[], &padded("short")), &[]).await?;
        }
        Ok(())
    }

    /// Two consumers take each input at once.
    async fn transform(&self, next: &mut i64) -> Outcome {
        let answer = self.pull(0, "In", *next, 32).await?;
        for record in records(&answer.body).map(Result::unwrap) {
            let (position, message_id) =
                (record.physical_offset.cast_unsigned(), record.property("UNIQ_KEY").unwrap());
            let name = InputName { group: CONSUMERS, broker_name: GROUPS[0], position, message_id }
                .to_string();
            let output =
                || self.insist(0, sending("Out", &[(OUTPUT_OF, &name)], &body(&record)), &[]);
            tokio::try_join!(output(), output())?;
            self.consumed.borrow_mut().push((name, body(&record)));
            *next = record.queue_offset + 1;
        }
        Ok(())
    }

    /// A consumer that was replaced long ago and still runs. Its input may be gone.
    async fn repeat(&self) -> Outcome {
        while self.goes_on(5 * PAUSE).await {
            let count = self.consumed.borrow().len();
            let Some((name, body)) = self.consumed.borrow().get(self.below(count + 1)).cloned()
            else {
                continue;
            };
            self.insist(
                0,
                sending("Out", &[(OUTPUT_OF, &name)], &body),
                &[response::MESSAGE_ILLEGAL],
            )
            .await?;
        }
        Ok(())
    }

    /// Each round updates fewer keys, so that the others have to be carried.
    async fn update(&self, round: i64) -> Outcome {
        while self.goes_on(2 * PAUSE).await {
            let key = self.below(KEYS / (1 + round as usize)).to_string();
            let value = if self.below(5) == 0 { String::new() } else { self.new_number() };
            let answer = self.insist(0, sending("State", &[("KEYS", &key)], &value), &[]).await?;
            self.values.borrow_mut().insert(key, (number(&answer, "queueOffset"), value));
        }
        Ok(())
    }

    /// The group that has led the logical queue so many moves ago.
    fn holder(&self, moves_ago: usize) -> usize {
        self.items.borrow().len().saturating_sub(1 + moves_ago) % GROUPS.len()
    }

    async fn publish(&self, group: usize, items: &[Item]) -> Outcome {
        let mapping = Mapping {
            broker_name: GROUPS[group].to_owned(),
            epoch: items.len() as i64,
            hosted_queues: [(0, items.to_vec())].into(),
            scope: "__global__".to_owned(),
            topic: "Static".to_owned(),
            total_queues: 1,
        };
        let request = creating(request::UPDATE_AND_CREATE_STATIC_TOPIC, "Static", ROUNDS as i32);
        self.insist(group, request.with_body(mapping.encode()), &[]).await.map(drop)
    }

    /// Moves the logical queue to the other group, in the steps of `mqadmin remappingStaticTopic`.
    async fn move_queue(&self) -> Outcome {
        sleep(ROUND / 2).await;
        let (from, mut items) = (self.holder(0), self.items.borrow().clone());
        let (to, generation, last) = (1 - from, items.len() as i32, items[items.len() - 1].clone());
        let broker_name = GROUPS[to].to_owned();
        items.push(Item {
            broker_name,
            generation,
            queue_id: generation / 2,
            logic_offset: -1,
            ..Item::default()
        });
        self.publish(to, &items).await?;
        self.publish(from, &items).await?;
        items[generation as usize].logic_offset =
            last.logic_offset + self.end(from, "Static", last.queue_id).await? + 100;
        self.publish(to, &items).await?;
        self.publish(from, &items).await?;
        self.items.replace(items);
        Ok(())
    }

    /// A producer whose route may be old.
    async fn send_logical(&self) -> Outcome {
        loop {
            let value = self.new_number();
            self.unread.borrow_mut().insert(value.clone(), -1);
            let answer = self
                .insist(self.holder(self.below(2)), sending("Static", &[], &padded(&value)), &[])
                .await?;
            self.unread
                .borrow_mut()
                .entry(value)
                .and_modify(|offset| *offset = number(&answer, "queueOffset"));
            if !self.goes_on(2 * PAUSE).await {
                return Ok(());
            }
        }
    }

    async fn read_logical(&self, next: &mut i64) -> Outcome {
        let answer = self.pull(self.holder(self.below(2)), "Static", *next, 4).await?;
        for record in records(&answer.body).map(Result::unwrap) {
            let offset = record.queue_offset
                + answer.ext_fields.get_i64("offsetDelta").unwrap().unwrap_or(0);
            // A send that was repeated may be stored at an earlier offset too.
            if self
                .unread
                .borrow_mut()
                .remove(&body(&record))
                .is_some_and(|told| (0..offset).contains(&told))
            {
                return Err(format!(
                    "the logical offset {offset} is not the one that the producer was told"
                ));
            }
        }
        *next = number(&answer, "nextBeginOffset").max(*next);
        Ok(())
    }

    async fn settle(&self) -> Outcome<usize> {
        let is_settled = |group| {
            let applied =
                |member: usize| Some(self.cluster.members[member].live(group)?.view.applied());
            self.cluster
                .leader(group)
                .is_some_and(|leader| (0..MEMBERS).all(|member| applied(member) == applied(leader)))
        };
        self.until("all members have the logs", async || Ok((0..GROUPS.len()).all(is_settled)))
            .await?;
        Ok(self.cluster.leader(0).unwrap())
    }

    /// It strikes while messages are carried, or later.
    async fn strike(&self, leader: usize) -> Outcome {
        sleep(Duration::from_millis(self.below(3_000) as u64)).await;
        let victim = if self.below(3) > 0 { leader } else { self.below(MEMBERS) };
        match self.below(4) {
            0 => self.cluster.kill(victim),
            1 => self.cluster.lose_power(victim),
            2 => {
                self.cluster.kill(victim);
                self.cluster.members[victim].machine.lose_disk();
            }
            _ => (0..MEMBERS).for_each(|member| self.cluster.lose_power(member)),
        }
        sleep(Duration::from_millis(self.below(2_000) as u64)).await;
        (0..MEMBERS).for_each(|member| self.cluster.start_again(member));
        Ok(())
    }

    /// `next` has the offsets at which the consumers of `In` and of `Static` go on.
    async fn round(&self, round: i64, (next_input, next_logical): &mut (i64, i64)) -> Outcome {
        let (leader, expired) = (self.settle().await?, self.end(0, "Short", 0).await?);
        for member in &self.cluster.members {
            raftmq_base::clock::set_offset_ms(member.node, round * JUMP_MS);
        }
        self.ends_at.set(Instant::now() + ROUND);
        let transforming = async {
            while self.goes_on(PAUSE).await {
                self.transform(next_input).await?;
            }
            Ok(())
        };
        // It is slower than the producer, so that the queue moves before it has read all.
        let reading = async {
            while self.goes_on(25 * PAUSE).await {
                self.read_logical(next_logical).await?;
            }
            Ok(())
        };
        let (moving, logical) = (self.move_queue(), self.send_logical());
        let (producing, striking) = (self.produce(), self.strike(leader));
        tokio::try_join!(
            producing,
            transforming,
            self.repeat(),
            self.update(round),
            moving,
            logical,
            reading,
            striking
        )?;

        let end = self.end(0, "In", 0).await?;
        let has_all = async || self.transform(next_input).await.map(|()| *next_input >= end);
        self.until("all inputs are consumed", has_all).await?;
        let has_all = async || {
            self.read_logical(next_logical).await.map(|()| self.unread.borrow().is_empty())
        };
        self.until("the logical queue is read", has_all).await?;
        let begins = async || {
            Ok(self.read_all("Short").await?.first().is_none_or(|first| first.0 >= expired))
        };
        self.until("old messages expire", begins).await?;
        let id = self.insist(0, sending("Short", &[], "young"), &[]).await?;
        let id = id.ext_fields.get("msgId").unwrap();
        let former = self.young.replace(i64::from_str_radix(&id[id.len() - 16..], 16).unwrap());
        sleep(LIMIT).await;
        let is_found = async |position: i64| {
            let request = request_with(request::VIEW_MESSAGE_BY_ID, &[("topic", "Short")])
                .with_ext("offset", position);
            Ok::<_, String>(
                self.insist(0, request, &[response::SYSTEM_ERROR]).await?.code == response::SUCCESS,
            )
        };
        self.until("a young message is found", async || is_found(self.young.get()).await).await?;
        self.until("an expired message is not found", async || Ok(!is_found(former).await?)).await
    }

    async fn check_outputs(&self) -> Outcome {
        let mut outputs = Vec::from_iter(
            self.read_all("Out").await?.into_iter().map(|it| it.2.parse::<usize>().unwrap()),
        );
        outputs.sort_unstable();
        match outputs.iter().copied().eq(0..self.inputs.get()) {
            true => Ok(()),
            false => Err(format!(
                "{} inputs have {} outputs, or not one each",
                self.inputs.get(),
                outputs.len()
            )),
        }
    }

    async fn check_values(&self) -> Outcome {
        let all = self.read_all("State").await?;
        let newest = BTreeMap::from_iter(
            all.iter().map(|(offset, key, value)| (key, (*offset, value.clone()))),
        );
        for (key, told) in &*self.values.borrow() {
            // An attempt without an answer may have been stored later.
            if !newest.get(key).map_or(told.1.is_empty(), |found| found == told || found.0 > told.0)
            {
                return Err(format!("key {key} is {:?}, not {told:?}", newest.get(key)));
            }
        }
        match (all.len() as i64) < self.end(0, "State", 0).await? {
            true => Ok(()),
            false => Err("nothing was compacted".to_owned()),
        }
    }

    async fn play(&self) -> Outcome {
        for (topic, attributes) in TOPICS {
            let request = creating(request::UPDATE_AND_CREATE_TOPIC, topic, 1)
                .with_ext("attributes", attributes);
            self.insist(0, request, &[]).await?;
        }
        let first = vec![Item { broker_name: GROUPS[0].to_owned(), ..Item::default() }];
        self.publish(0, &first).await?;
        self.items.replace(first);
        let mut next = (0, 0);
        for round in 0..ROUNDS {
            self.round(round, &mut next).await?;
        }
        self.settle().await?;
        self.check_outputs().await?;
        self.check_values().await?;
        self.cluster.findings.all().first().map_or(Ok(()), |finding| Err(finding.to_string()))
    }
}

fn play(seed: u64, made: Option<Mistake>) -> Outcome {
    let run = async move || {
        let more_settings = "compactionDeletionReservedMs=3600000\n";
        let parameters = Arc::new(Parameters {
            groups: 2,
            retention: true,
            more_settings,
            ..Parameters::calm(seed)
        });
        raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
        mistake::make(made);
        let clients =
            Handle::current().create_node().name("clients").ip([10, 0, 2, 1].into()).build();
        let trace = Trace::begin(Telling::Silent, Record::default());
        let cluster = Cluster::start(parameters, &[clients.id()], trace, Findings::default());
        let playing = move || async move {
            let world = World {
                cluster,
                client: RemotingClient::new(ClientOptions::default(), None),
                dice: RefCell::new(Dice::of(seed, "pipelines")),
                ends_at: Cell::new(Instant::now()),
                numbers: Cell::default(),
                inputs: Cell::default(),
                young: Cell::default(),
                consumed: RefCell::default(),
                values: RefCell::default(),
                items: RefCell::default(),
                unread: RefCell::default(),
            };
            world.play().await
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
fn each_output_is_there_once_and_each_topic_keeps_what_it_should() {
    #[allow(clippy::disallowed_methods, reason = "it only chooses the seeds")]
    let chosen = std::env::var("PIPELINES_SEEDS").ok();
    let seeds = chosen.as_deref().and_then(|text| text.split_once(".."));
    let seeds = seeds.map_or(SEEDS, |(first, end)| first.parse().unwrap()..end.parse().unwrap());
    let failed = Vec::from_iter(
        seeds.chain([FOUND]).filter_map(|seed| Some((seed, play(seed, None).err()?))),
    );
    assert_eq!(failed, []);
}

#[test]
fn every_mistake_is_found() {
    for made in Mistake::OF_PIPELINES {
        let found = SEEDS.into_iter().find_map(|seed| Some((seed, play(seed, Some(made)).err()?)));
        let (seed, finding) = found.unwrap_or_else(|| panic!("no seed finds {}", made.name()));
        println!("{:<24} seed {seed}  {finding}", made.name());
    }
}
