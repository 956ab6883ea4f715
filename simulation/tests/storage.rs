//! A group with three directories, a key, an archive and tiers. Its object store fails, is slow and loses answers,
//! while members die, lose disks and get new keys. In the end all machines are lost, and the group is restored.
//!
//! `STORAGE_SEEDS=100..400` plays other seeds.

#![allow(clippy::unwrap_used, reason = "a test may end where it stands")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use madsim::runtime::{Handle, Runtime};
use raft_log::{Disk as _, DiskFile as _};
use raftmq_archive::memory::{self, MemoryStore};
use raftmq_archive::{Answer, ArchiveError, Location, ObjectStore};
use raftmq_base::hooks::mistake::{self, Mistake};
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::record::records;
use raftmq_server::config::BrokerConfig;
use raftmq_server::store::restore::{Plan, Target, restore};
use simulation::cluster::{Cluster, client_address};
use simulation::dice::Dice;
use simulation::invariants::Findings;
use simulation::parameters::Parameters;
use simulation::record::Record;
use simulation::trace::{Telling, Trace};
use tokio::time::{Instant, sleep};

const TIERED: &str = "storePathCommitLog=/a,/b,/c\nencryptionKeyFile=/keys/master\ntieredStoreFilePath=/archive\n\
                        archiveIntervalMs=200\ntieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax=200000\n\
                        restoreQuietMs=0\n";
const RETAINED: &str = "tieredStoreFilePath=/archive\narchiveIntervalMs=200\nrestoreQuietMs=0\n";
/// The files keep all moments, until the operator sets a time for the running group.
const PRUNED_BY_LEADER: &str =
    "tieredStoreFilePath=/archive\narchiveIntervalMs=200\narchiveReservedTime=0\n";
const HOUR_MS: i64 = 3_600_000;
const SEEDS: Range<u64> = 0..12;
/// Its name is in the state, and in no index: nothing is sent to it.
const GROUP: &str = "group-with-a-secret-name";
const MARKER: &str = "marker-of-a-plain-body";
const MEMBERS: usize = 3;
const ROUNDS: usize = 8;
const ROUND: Duration = Duration::from_secs(4);
const LIMIT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);
/// What takes longer in a calm cluster never happens.
const PATIENCE: Duration = Duration::from_secs(60);

type Outcome<T = ()> = Result<T, String>;

/// A store that delays every call. While it is hostile, calls fail, some of them take effect all the same, and some of
/// those only later.
struct Store {
    objects: Arc<MemoryStore>,
    dice: Mutex<Dice>,
    is_hostile: AtomicBool,
    is_down: AtomicBool,
}

impl Store {
    fn call<'a, T: Send + 'static>(&'a self, call: Answer<'static, T>) -> Answer<'a, T> {
        let (delay_ms, fate) = {
            let mut dice = self.dice.lock().unwrap();
            let is_hostile = self.is_hostile.load(Ordering::Relaxed);
            let most_ms = if is_hostile && dice.one_in(20) { 1_500 } else { 15 };
            (dice.between(1, most_ms), if is_hostile { dice.below(40) } else { usize::MAX })
        };
        Box::pin(async move {
            sleep(Duration::from_millis(delay_ms)).await;
            match fate {
                _ if self.is_down.load(Ordering::Relaxed) => {}
                0 => {}
                1 => drop(call.await),
                2 => drop(tokio::spawn(async move {
                    sleep(Duration::from_secs(2)).await;
                    drop(call.await);
                })),
                _ => return call.await,
            }
            Err(ArchiveError::Store("no answer".to_owned()))
        })
    }
}

impl ObjectStore for Store {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        self.call(Box::pin(async move { objects.put(&name, content).await }))
    }

    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        self.call(Box::pin(async move { objects.get(&name).await }))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        let (objects, folder) = (Arc::clone(&self.objects), folder.to_owned());
        self.call(Box::pin(async move { objects.list(&folder).await }))
    }

    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        let (objects, name) = (Arc::clone(&self.objects), name.to_owned());
        self.call(Box::pin(async move { objects.delete(&name).await }))
    }
}

struct World {
    settings: &'static str,
    cluster: Arc<Cluster>,
    store: Arc<Store>,
    client: RemotingClient,
    /// The acknowledged bodies of the one queue, by offset.
    acknowledged: Mutex<BTreeMap<i64, String>>,
    /// Retention may have removed the messages below this offset.
    kept_from: AtomicI64,
    sends: AtomicU64,
    /// The number of the key that the operator has.
    key: AtomicU64,
}

fn request_with(code: i32, fields: &[(&str, &str)]) -> RemotingCommand {
    let request = RemotingCommand::request(code);
    fields.iter().fold(request, |request, (key, value)| request.with_ext(key, *value))
}

impl World {
    async fn ask(&self, member: usize, request: RemotingCommand) -> Option<RemotingCommand> {
        self.client.invoke(&client_address(0, member), request, LIMIT).await.ok()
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

    async fn send(&self, member: usize) -> Option<i64> {
        let body = format!("{MARKER}-{:0>1500}", self.sends.fetch_add(1, Ordering::Relaxed));
        let fields = [
            ("a", "p"),
            ("b", "T"),
            ("c", "TBW102"),
            ("d", "1"),
            ("e", "0"),
            ("f", "0"),
            ("g", "1"),
            ("h", "0"),
        ];
        let answer = self
            .ask(member, request_with(request::SEND_MESSAGE_V2, &fields).with_body(body.clone()))
            .await;
        let answer = answer.filter(|answer| answer.code == response::SUCCESS)?;
        let offset = answer.ext_fields.get("queueOffset")?.parse().ok()?;
        self.acknowledged.lock().unwrap().insert(offset, body);
        Some(offset)
    }

    async fn pull(&self, member: usize, group: &str, offset: i64) -> Option<RemotingCommand> {
        let fields = [
            ("consumerGroup", group),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", &offset.to_string()),
            ("maxMsgNums", "32"),
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
            ("expressionType", "TAG"),
        ];
        self.ask(member, request_with(request::PULL_MESSAGE, &fields)).await
    }

    /// Pulls at an offset that the queue has, and returns the next one. Any refusal but a move is allowed.
    async fn read(&self, member: usize, offset: i64) -> Outcome<i64> {
        let Some(answer) = self.pull(member, "reader", offset).await else { return Ok(offset) };
        if answer.code == response::PULL_OFFSET_MOVED {
            return Err(format!("n{member} hides offset {offset}"));
        }
        let mut next = offset;
        for record in records(&answer.body).map(Result::unwrap) {
            let expected = self.acknowledged.lock().unwrap().get(&next).cloned();
            if record.queue_offset != next
                || expected.is_some_and(|body| body.as_bytes() != record.body)
            {
                return Err(format!("n{member} has another message at offset {next}"));
            }
            next += 1;
        }
        Ok(next)
    }

    fn end(&self) -> i64 {
        self.acknowledged.lock().unwrap().last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    async fn read_all(&self, member: usize, end: i64) -> Outcome {
        self.read_from(member, 0..end).await
    }

    async fn read_from(
        &self,
        member: usize,
        Range { start: mut next, end }: Range<i64>,
    ) -> Outcome {
        let reading = async || {
            next = self.read(member, next).await?;
            Ok(next >= end)
        };
        self.until(&format!("n{member} serves all messages"), reading).await
    }

    /// A producer and a reader of old messages, for one round.
    async fn work(&self, dice: &mut Dice) -> Outcome {
        let (began, mut other) = (Instant::now(), Dice::of(dice.roll(), "reader"));
        let sending = async {
            while began.elapsed() < ROUND {
                self.send(dice.below(MEMBERS)).await;
                sleep(PAUSE).await;
            }
        };
        let reading = async {
            while began.elapsed() < ROUND {
                let offset = other.below(self.end() as usize) as i64;
                self.read(other.below(MEMBERS), offset.max(self.kept_from.load(Ordering::Relaxed)))
                    .await?;
                sleep(5 * PAUSE).await;
            }
            Ok(())
        };
        tokio::join!(sending, reading).1
    }

    fn write_key(&self, member: usize) {
        let (disk, dir) = (&self.cluster.members[member].machine.disk, Path::new("/keys"));
        disk.create_dir_all(dir).unwrap();
        let file = disk.create(&dir.join("new")).unwrap();
        file.write_at(format!("{:064x}\n", self.key.load(Ordering::Relaxed)).as_bytes(), 0)
            .unwrap();
        file.sync_now().unwrap();
        disk.rename(&dir.join("new"), &dir.join("master")).unwrap();
        [dir, Path::new("/")].iter().for_each(|dir| disk.sync_dir(dir).unwrap());
    }

    fn settings(&self, member: usize) -> BrokerConfig {
        self.cluster.members[member].config(0)
    }

    fn wipe(&self, member: usize) {
        self.cluster.kill(member);
        self.cluster.members[member].machine.lose_disk();
        self.write_key(member);
    }

    fn replace_directory(&self, member: usize, named: &str) {
        self.cluster.kill(member);
        let (settings, machine) = (self.settings(member), &self.cluster.members[member].machine);
        let dir = settings.log_directory_in(Path::new(named));
        machine
            .disk
            .list(&dir)
            .unwrap()
            .iter()
            .for_each(|name| machine.disk.remove(&dir.join(name)).unwrap());
        machine.disk.sync_dir(&dir).unwrap();
        settings
            .directories()
            .replace(&machine.disk, &settings.log_options(&machine.boot()), &[dir])
            .unwrap();
    }

    /// The leader gets the new key first. Each file has only that key.
    async fn replace_key(&self, leader: usize, dice: &mut Dice) -> Outcome {
        let seal = |member: usize| {
            Some(self.cluster.members[member].live(0)?.view.with_state(|it| it.seal()))
        };
        let former = seal(leader);
        self.key.fetch_add(1, Ordering::Relaxed);
        self.write_key(leader);
        self.work(dice).await?;
        (0..MEMBERS).for_each(|member| self.write_key(member));
        self.until(
            "the key changes",
            async || Ok((0..MEMBERS).all(|member| seal(member) != former)),
        )
        .await
    }

    async fn settle(&self) -> Outcome<usize> {
        let is_settled = async || {
            let Some(leader) = self.cluster.leader(0) else { return Ok(false) };
            let applied =
                |member: usize| Some(self.cluster.members[member].live(0)?.view.applied());
            Ok((0..MEMBERS).all(|member| applied(member) == applied(leader)))
        };
        self.until("all members have the log", is_settled).await?;
        Ok(self.cluster.leader(0).unwrap())
    }

    async fn round(&self, dice: &mut Dice) -> Outcome {
        let leader = self.settle().await?;
        let victim = if dice.one_in(2) { leader } else { dice.below(MEMBERS) };
        self.store.is_down.store(dice.one_in(4), Ordering::Relaxed);
        match dice.below(7) {
            0 => self.cluster.kill(victim),
            1 => self.cluster.lose_power(victim),
            2 => self.wipe(victim),
            3 => self.replace_directory(victim, dice.pick(&["/a", "/b", "/c"])),
            4 => self.replace_key(leader, dice).await?,
            5 => {
                let archive = self.settings(0).archive_at(&Location::Directory(PathBuf::new()));
                // It may end at any call.
                let _ = archive.prune(i64::MAX).await;
            }
            _ => (0..MEMBERS).for_each(|member| self.cluster.lose_power(member)),
        }
        if dice.one_in(2) {
            self.work(dice).await?;
        }
        (0..MEMBERS).for_each(|member| self.cluster.start_again(member));
        self.work(dice).await
    }

    fn search_for_secrets(&self) -> Outcome {
        let disks = self.cluster.members.iter().map(|member| &member.machine.disk);
        let files = disks.flat_map(|disk| {
            disk.contents()
                .into_keys()
                .filter_map(|name| Some((format!("{name:?}"), disk.content(Path::new(&name))?)))
        });
        let objects =
            self.store.objects.0.lock().clone().into_iter().map(|(name, it)| (name, it.to_vec()));
        let has = |bytes: &[u8], text: &str| {
            bytes.windows(text.len()).any(|part| part == text.as_bytes())
        };
        match files.chain(objects).find(|(_, bytes)| has(bytes, MARKER) || has(bytes, GROUP)) {
            Some((name, _)) => Err(format!("{name} is plain")),
            None => Ok(()),
        }
    }

    async fn commit(&self, leader: usize, offset: i64) -> Outcome {
        let offset = offset.to_string();
        let fields =
            [("consumerGroup", GROUP), ("topic", "T"), ("queueId", "0"), ("commitOffset", &offset)];
        let commit = async || {
            self.pull(leader, GROUP, 0).await;
            let answer =
                self.ask(leader, request_with(request::UPDATE_CONSUMER_OFFSET, &fields)).await;
            Ok(answer.is_some_and(|answer| answer.code == response::SUCCESS))
        };
        self.until("an offset is committed", commit).await
    }

    /// Restores an earlier moment. The group's consumer has gone on since, and its queue grows past it again.
    async fn lose_all(&self, dice: &mut Dice) -> Outcome {
        let leader = self.settle().await?;
        let end = self.end();
        self.commit(leader, end).await?;
        sleep(LIMIT).await;
        let moment = self.cluster.members[leader].live(0).unwrap().view.applied();
        self.work(dice).await?;
        sleep(LIMIT).await;
        (0..MEMBERS).for_each(|member| self.wipe(member));
        self.acknowledged.lock().unwrap().split_off(&end);
        let (settings, machine) = (self.settings(0), &self.cluster.members[0].machine);
        let archive = settings.archive_at(&Location::Directory(PathBuf::new()));
        let plan = Plan::new(&archive, Target::Index(moment.0), None)
            .await
            .map_err(|error| error.to_string())?;
        // Power goes at some call of the first attempt.
        machine.disk.power_off_at_call(dice.between(1, 300));
        let first = restore(&machine.boot(), &settings, &plan, &AtomicU64::new(0)).await;
        machine.disk.keep_power();
        machine.lose_power();
        if first.is_err() {
            let again = restore(&machine.boot(), &settings, &plan, &AtomicU64::new(0)).await;
            // The first attempt may have failed only at its very end.
            again.map(drop).or_else(|error| {
                error.to_string().contains("not empty").then_some(()).ok_or(error.to_string())
            })?;
            machine.process_ended();
        }
        self.cluster.start_again(0);
        self.read_all(0, end).await?;
        self.until("the restored queue grows", async || Ok(self.send(0).await > Some(end + 5)))
            .await?;
        let answer = self.pull(0, GROUP, end + 3).await.ok_or("no answer")?;
        match answer.ext_fields.get("nextBeginOffset") == Some(&end.to_string()) {
            true => self.read_all(0, self.end()).await,
            false => Err("a running consumer skips messages".to_owned()),
        }
    }

    /// Messages expire while the store is down. Pruning then gives up the moments at which the group had them.
    async fn retain(&self, mut dice: Dice) -> Outcome {
        let first =
            |member: usize| self.cluster.members[member].live(0).unwrap().view.min_position().0;
        self.store.is_hostile.store(false, Ordering::Relaxed);
        self.until("the first send", async || Ok(self.send(0).await.is_some())).await?;
        self.store.is_down.store(true, Ordering::Relaxed);
        let early = self.cluster.members[self.settle().await?].live(0).unwrap().view.applied();
        for _ in 0..ROUNDS {
            self.work(&mut dice).await?;
        }
        for member in &self.cluster.members {
            raftmq_base::clock::set_offset_ms(member.node, 2 * HOUR_MS);
        }
        sleep(PATIENCE).await;
        assert_eq!(first(0), 0, "retention waits for the archive");
        self.store.is_down.store(false, Ordering::Relaxed);
        self.until("retention goes on", async || Ok(first(0) > 0)).await?;
        sleep(LIMIT).await;
        let archive = self.settings(0).archive_at(&Location::Directory(PathBuf::new()));
        let has_early = async || Plan::new(&archive, Target::Index(early.0), None).await.is_ok();
        assert!(has_early().await);

        let (kept_from, began) =
            (self.end(), self.cluster.members[0].live(0).unwrap().view.max_position().0);
        self.kept_from.store(kept_from, Ordering::Relaxed);
        for _ in 0..ROUNDS {
            self.work(&mut dice).await?;
        }
        sleep(LIMIT).await;
        assert!(first(0) <= began);
        if self.settings == PRUNED_BY_LEADER {
            self.reserve_one_hour().await?;
            return self.until("the leader prunes", async || Ok(!has_early().await)).await;
        }
        assert!(archive.prune(i64::MAX).await.unwrap()[0].segments > 0);
        assert!(!has_early().await);
        (0..MEMBERS).for_each(|member| self.wipe(member));
        let (plan, machine) = (
            Plan::new(&archive, Target::Last, None).await.unwrap(),
            &self.cluster.members[0].machine,
        );
        restore(&machine.boot(), &self.settings(0), &plan, &AtomicU64::new(0)).await.unwrap();
        machine.process_ended();
        self.cluster.start_again(0);
        self.read_from(0, kept_from..self.end()).await
    }

    /// Sets `archiveReservedTime`, makes all moments older than that, and lets the leader's hourly round pass.
    async fn reserve_one_hour(&self) -> Outcome {
        let change =
            request_with(request::UPDATE_BROKER_CONFIG, &[]).with_body("archiveReservedTime=1");
        let answer = self.ask(self.settle().await?, change).await.ok_or("no answer")?;
        assert_eq!(answer.code, response::SUCCESS);
        for member in &self.cluster.members {
            raftmq_base::clock::set_offset_ms(member.node, 4 * HOUR_MS);
        }
        sleep(Duration::from_millis(HOUR_MS as u64)).await;
        Ok(())
    }

    async fn play(&self, mut dice: Dice) -> Outcome {
        self.until("the first send", async || Ok(self.send(0).await.is_some())).await?;
        self.commit(self.settle().await?, 0).await?;
        for _ in 0..ROUNDS {
            self.round(&mut dice).await?;
        }
        self.store.is_down.store(false, Ordering::Relaxed);
        self.store.is_hostile.store(false, Ordering::Relaxed);
        let has_tiers = async || {
            let live = self.cluster.members[0].live(0);
            Ok(live.is_some_and(|live| live.view.with_state(|state| !state.tiers().is_empty())))
        };
        self.until("segments leave the disks", has_tiers).await?;
        // A round prunes only by chance, and the hostile store may end that early.
        let archive = self.settings(0).archive_at(&Location::Directory(PathBuf::new()));
        archive.prune(i64::MAX).await.map_err(|error| error.to_string())?;
        for member in 0..MEMBERS {
            self.read_all(member, self.end()).await?;
        }
        self.search_for_secrets()?;
        self.lose_all(&mut dice).await?;
        self.cluster.findings.all().first().map_or(Ok(()), |finding| Err(finding.to_string()))
    }
}

fn play(seed: u64, made: Option<Mistake>) -> Outcome {
    simulate(seed, TIERED, made)
}

fn simulate(seed: u64, settings: &'static str, made: Option<Mistake>) -> Outcome {
    let run = async move || {
        let retention = settings != TIERED;
        let parameters =
            Arc::new(Parameters { more_settings: settings, retention, ..Parameters::calm(seed) });
        raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
        mistake::make(made);
        let store = Arc::new(Store {
            objects: Arc::default(),
            dice: Mutex::new(Dice::of(seed, "store")),
            is_hostile: AtomicBool::new(true),
            is_down: AtomicBool::new(false),
        });
        memory::simulate(store.clone());
        let clients =
            Handle::current().create_node().name("clients").ip([10, 0, 2, 1].into()).build();
        let trace = Trace::begin(Telling::Silent, Record::default());
        let cluster = Cluster::start(parameters, &[clients.id()], trace, Findings::default());
        let client = RemotingClient::new(ClientOptions::default(), None);
        let (acknowledged, sends, key) = (Mutex::default(), AtomicU64::new(0), AtomicU64::new(1));
        let world = World {
            settings,
            cluster,
            store,
            client,
            acknowledged,
            kept_from: AtomicI64::new(0),
            sends,
            key,
        };
        (0..MEMBERS).for_each(|member| world.write_key(member));
        let playing = move || async move {
            let dice = Dice::of(seed, "faults");
            if retention { world.retain(dice).await } else { world.play(dice).await }
        };
        // The futures of async closures are not known to be `Send`.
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
fn nothing_is_lost_hidden_or_left_plain() {
    #[allow(clippy::disallowed_methods, reason = "it only chooses the seeds")]
    let chosen = std::env::var("STORAGE_SEEDS").ok();
    let seeds = chosen.as_deref().and_then(|text| text.split_once(".."));
    let seeds = seeds.map_or(SEEDS, |(first, end)| first.parse().unwrap()..end.parse().unwrap());
    let failed = Vec::from_iter(seeds.filter_map(|seed| Some((seed, play(seed, None).err()?))));
    assert_eq!(failed, []);
}

#[test]
fn retention_waits_for_the_archive_and_pruning_keeps_the_later_moments() {
    assert_eq!(simulate(0, RETAINED, None), Ok(()));
}

#[test]
fn the_leader_prunes_by_the_time_that_was_set_last() {
    assert_eq!(simulate(0, PRUNED_BY_LEADER, None), Ok(()));
}

#[test]
fn every_mistake_is_found() {
    for made in Mistake::OF_STORAGE {
        let found = SEEDS.into_iter().find_map(|seed| Some((seed, play(seed, Some(made)).err()?)));
        let (seed, finding) = found.unwrap_or_else(|| panic!("no seed finds {}", made.name()));
        println!("{:<24} seed {seed}  {finding}", made.name());
    }
}
