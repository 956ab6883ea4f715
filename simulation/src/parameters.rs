//! The parameters of a run, drawn from the seed.
//!
//! Sizes are small, so that segments, extents and entries fill up many times in a run.
//!
//! Invariant: the same seed gives the same parameters, and they are printed before the run begins.

use std::fmt;
use std::time::Duration;

use raftmq_base::hooks::threshold::Threshold;

use crate::dice::Dice;
use crate::faults::Kind;
use crate::features::{Feature, Features};
use crate::machine::{DiskSpeed, InjectedBug};

/// At this disk use groups remove old segments whatever their age, but refuse no sends yet.
pub const LEAN_USED_PERCENT: u8 = 87;
/// The first seed to use when searching for new bugs. Lower seeds omit one random choice, which would change the runs
/// of `bug_seeds.txt`.
const FIRST_FRESH: u64 = 3_000_000;

/// The registration interval and broker expiry for runs with frequent topic changes. The production values exceed a
/// run's length, so these are scaled down in proportion.
pub const RESTLESS_REGISTRATION_MS: (u64, u64) = (1_000, 4_000);
const USUAL_REGISTRATION_MS: (u64, u64) = (10_000, 120_000);

/// The parameters of a run; see the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parameters {
    /// The seed.
    pub seed: u64,
    /// The number of broker groups.
    pub groups: usize,
    /// The number of machines. Each has a member of every group.
    pub members: usize,
    /// The number of producers.
    pub producers: usize,
    /// The number of concurrent consumers, all in one group.
    pub consumers: usize,
    /// The number of queues of the topic.
    pub queues: i32,
    /// The shortest election timeout.
    pub election_timeout_ms: u64,
    /// The interval between a leader's heartbeats.
    pub heartbeat_interval_ms: u64,
    /// The size of a segment.
    pub segment_bytes: u64,
    /// The size of an extent.
    pub extent_bytes: u64,
    /// The size at which the leader stops batching proposals into an entry.
    pub entry_bytes_max: u64,
    /// The memory budget of a broker.
    pub memory_budget_bytes: usize,
    /// The bytes of log between two checkpoints.
    pub checkpoint_interval_bytes: u64,
    /// The longest time for which a committed entry may wait to be applied.
    pub apply_lag_ms: u64,
    /// Whether the broker randomly takes rare but legal code paths.
    pub buggify: bool,
    /// `ASYNC_FLUSH`: sends are acknowledged before they are on disks. They can be lost only if a majority
    /// loses power at once. That happens at the end of a run at most; see `ends_in_power_loss`.
    pub flush_async: bool,
    /// Whether the run ends with all machines losing power, and their page caches, at once.
    pub ends_in_power_loss: bool,
    /// Messages are removed when they are an hour old by the group's clock.
    pub retention: bool,
    /// The disks are always so full that logs keep little more than their last segment. So snapshots are
    /// written and sent often.
    pub lean: bool,
    /// The size of the largest message body.
    pub body_bytes_max: u64,
    /// The delay of each delay level.
    pub delay_levels_s: [u64; 3],
    /// One send in this many is delayed. With 0 none is.
    pub delayed_one_in: u64,
    /// How often consumers send a message back before it is dead-lettered. With `None`, consumers retry locally.
    pub attempts_max: Option<i32>,
    /// The number of queue-locking clients per broker group.
    pub lockers: usize,
    /// The number of orderly consumers, all in one consumer group.
    pub in_order: usize,
    /// The number of consumers that poll, all in one group.
    pub polled: usize,
    /// Whether operators reset the offsets of consumer groups.
    pub resets: bool,
    /// Whether one producer sends in transactions.
    pub transactions: bool,
    /// Whether one producer's messages have a delivery time.
    pub timers: bool,
    /// Whether one producer sends to light queues.
    pub light_queues: bool,
    /// The number of POP consumers, which ack each message individually.
    pub pop_consumers: usize,
    /// The number of consumers of lite topics.
    pub lite_consumers: usize,
    /// Whether a client sends each message several times to a deduplicating topic.
    pub copies: bool,
    /// Whether a client deletes its topics and its group, and creates them again.
    pub deletions: bool,
    /// Whether a topic changes several times a second.
    pub restless: bool,
    /// The thresholds that are lowered from their production values.
    pub thresholds: Vec<(Threshold, usize)>,
    /// How often brokers register when nothing changes.
    pub register_period_ms: u64,
    /// After this time the name server drops a silent broker.
    pub broker_expiry_ms: u64,
    /// Whether bits flip in running members' logs, concurrently with the other faults.
    pub flips: bool,
    /// The longest pause of a producer between two sends.
    pub send_pause_ms: u64,
    /// The shortest and the longest delay in the network.
    pub network_ms: (u64, u64),
    /// The speed of the disks.
    pub disk: DiskSpeed,
    /// The kinds of faults that may be injected.
    pub faults: Vec<Kind>,
    /// The longest pause between two faults.
    pub fault_pause_ms: u64,
    /// The duration of the fault injection phase.
    pub safety_seconds: u64,
    /// The operator scenario of the final phase, which runs after all checks have passed.
    pub epilogue: Option<Kind>,
    /// Extra lines for each broker's configuration file. They override lines with the same key.
    pub more_settings: &'static str,
    /// Per-machine configuration lines, appended after `more_settings`.
    pub member_settings: Vec<String>,
    /// In a scenario from a file, each producer sends single messages at this period.
    pub send_period: Option<Duration>,
    /// The enabled features, except those derived from other parameters.
    pub features: Features,
    /// The bug to inject, if any.
    pub bug: Option<InjectedBug>,
}

impl Parameters {
    /// The parameters that belong to a seed.
    pub fn of(seed: u64) -> Parameters {
        Parameters::without_features(seed).with(&Features::of(seed))
    }

    /// The cluster, the faults and the basic workloads of a seed.
    pub fn without_features(seed: u64) -> Parameters {
        let dice = &mut Dice::of(seed, "parameters");
        let heartbeat_interval_ms = dice.pick(&[20, 50, 100]);
        let segment_bytes = dice.pick(&[64 << 10, 64 << 10, 128 << 10, 256 << 10]);
        let least_us = dice.pick(&[100, 500, 1_000]);
        // Each of these faults has its own random stream, so it does not change the seed's other parameters.
        let apart = [
            Kind::OlderCopy,
            Kind::Unreadable,
            Kind::UnreadableTail,
            Kind::UnreadableDerived,
            Kind::UnreadableSnapshot,
            Kind::DamagedDerived,
            Kind::FalseState,
            Kind::ShortOfFiles,
            Kind::WrongHour,
            Kind::FullFollowers,
            Kind::Members,
            Kind::BitFlip,
            Kind::WrongFiles,
            Kind::Recovery,
            Kind::LateBootstrap,
            Kind::Restore,
            Kind::Cleanup,
        ];
        let others = Kind::ALL.iter().copied().filter(|kind| !apart.contains(kind));
        let mut faults = dice.some(&others.collect::<Vec<_>>());
        // Not together with flipped bits: the two could hit every copy of an entry.
        let bits_flip = faults.contains(&Kind::BitRot);
        if !bits_flip && Dice::of(seed, "pages").one_in(2) {
            faults.push(Kind::Unreadable);
        }
        if !bits_flip && Dice::of(seed, "tail").one_in(2) {
            faults.push(Kind::UnreadableTail);
        }
        if Dice::of(seed, "derived files").one_in(2) {
            faults.push(Kind::UnreadableDerived);
        }
        if Dice::of(seed, "damaged derived files").one_in(2) {
            faults.push(Kind::DamagedDerived);
        }
        if Dice::of(seed, "false states").one_in(3) {
            faults.push(Kind::FalseState);
        }
        if Dice::of(seed, "borrowed maps").one_in(3) {
            faults.push(Kind::ShortOfFiles);
        }
        if Dice::of(seed, "copies").one_in(3) {
            faults.push(Kind::OlderCopy);
        }
        if Dice::of(seed, "wrong hours").one_in(3) {
            // A majority of the clocks must stay correct.
            faults.retain(|kind| *kind != Kind::ClockJump);
            faults.push(Kind::WrongHour);
        }
        if Dice::of(seed, "full followers").one_in(4) {
            faults.push(Kind::FullFollowers);
        }
        // Fewer members and a shorter time, so that a run with several groups takes about as long as one with a
        // single group.
        let groups = Dice::of(seed, "groups").pick(&[1, 1, 1, 2, 3]);
        let fewer_members = |members: usize| if groups > 1 { 3 } else { members };
        let shorter = |seconds: u64| seconds * 2 / (groups as u64 + 1);
        // Bits flip only in runs in which every member keeps its whole log. Force that sometimes, because few seeds
        // would choose it by chance.
        let keeps_all = (faults.contains(&Kind::BitRot) && Dice::of(seed, "rot").one_in(4))
            || (faults.contains(&Kind::Unreadable) && Dice::of(seed, "pages kept").one_in(2));
        let of_all = |kind: &Kind| matches!(kind, Kind::PowerAll | Kind::PowerAtCall);
        // A run that ends in a total power loss skips the final operator phase. Without the second random choice,
        // ASYNC_FLUSH would hardly ever be tested in that phase.
        let may_meet_epilogue = seed >= FIRST_FRESH && groups == 1 && !faults.iter().any(of_all);
        let flush_async = Dice::of(seed, "flush").one_in(8)
            || may_meet_epilogue && Dice::of(seed, "flush before an epilogue").one_in(3);
        let may_end_in_power_loss = flush_async && faults.iter().any(of_all);
        let ends_in_power_loss = may_end_in_power_loss && !Dice::of(seed, "dark").one_in(4);
        let survived = |kind: &Kind| {
            let takes_copy = matches!(kind, Kind::FullDisk | Kind::LostDisk | Kind::OlderCopy);
            let of_all = of_all(kind);
            (!flush_async || !of_all) && (!keeps_all || !takes_copy)
        };
        let lean = Dice::of(seed, "full disks").one_in(5) && !keeps_all;
        let restless = Dice::of(seed, "restless").one_in(3);
        let (register_period_ms, broker_expiry_ms) =
            if restless { RESTLESS_REGISTRATION_MS } else { USUAL_REGISTRATION_MS };
        let mut parameters = Parameters {
            seed,
            groups,
            members: fewer_members(dice.pick(&[3, 3, 3, 5])),
            producers: dice.between(1, 3) as usize,
            consumers: dice.between(1, 3) as usize,
            queues: dice.pick(&[1, 2, 4, 8]),
            election_timeout_ms: heartbeat_interval_ms * dice.between(4, 12),
            heartbeat_interval_ms,
            segment_bytes,
            extent_bytes: segment_bytes / dice.pick(&[1, 2, 4]),
            entry_bytes_max: dice.pick(&[4 << 10, 8 << 10, 16 << 10]),
            memory_budget_bytes: Dice::of(seed, "memory").pick(&[6 << 20, 6 << 20, 32 << 20]),
            checkpoint_interval_bytes: dice.pick(&[8 << 10, 64 << 10, 16 << 20]),
            apply_lag_ms: dice.pick(&[0, 0, 20, 300]),
            buggify: !Dice::of(seed, "choices").one_in(3),
            flush_async,
            ends_in_power_loss,
            retention: dice.one_in(2) && !keeps_all,
            lean,
            body_bytes_max: dice.pick(&[64, 256, 1 << 10, 4 << 10]),
            delay_levels_s: Dice::of(seed, "levels").pick(&[[1, 2, 3], [1, 4, 8]]),
            delayed_one_in: Dice::of(seed, "delayed").pick(&[0, 4, 20]),
            attempts_max: Dice::of(seed, "attempts").pick(&[None, Some(1), Some(3)]),
            lockers: Dice::of(seed, "lockers").pick(&[0, 2, 3]),
            in_order: Dice::of(seed, "in order").pick(&[0, 0, 1, 2]),
            polled: Dice::of(seed, "lite pull").pick(&[0, 0, 1, 2]),
            resets: Dice::of(seed, "resets").one_in(2),
            transactions: Dice::of(seed, "transactions").one_in(2),
            copies: Dice::of(seed, "sent again").one_in(3),
            timers: Dice::of(seed, "timers").one_in(2),
            light_queues: Dice::of(seed, "light queues").one_in(3),
            pop_consumers: Dice::of(seed, "couriers").pick(&[0, 1, 2]),
            lite_consumers: Dice::of(seed, "listeners").pick(&[0, 0, 1, 2]),
            deletions: Dice::of(seed, "tenants").one_in(2),
            restless,
            thresholds: lowered_thresholds(seed, segment_bytes as usize),
            register_period_ms,
            broker_expiry_ms,
            flips: false,
            send_pause_ms: dice.pick(&[5, 20, 50]),
            network_ms: dice.pick(&[(1, 2), (1, 5), (1, 20)]),
            disk: DiskSpeed {
                least_us,
                most_us: least_us * dice.between(1, 8),
                stalled: false,
                short: false,
            },
            faults: faults.into_iter().filter(survived).collect(),
            fault_pause_ms: dice.pick(&[500, 2_000, 5_000]),
            safety_seconds: shorter(dice.between(20, 60)),
            epilogue: None,
            more_settings: "",
            member_settings: Vec::new(),
            send_period: None,
            features: Features::default(),
            bug: None,
        };
        let begins_later =
            lean || parameters.retention || parameters.faults.contains(&Kind::FullDisk);
        if begins_later && (lean || Dice::of(seed, "snapshots").one_in(2)) {
            parameters.faults.push(Kind::UnreadableSnapshot);
        }
        let may_change = groups == 1 && !flush_async;
        if may_change && Dice::of(seed, "members").one_in(3) {
            parameters.members = 5;
            parameters.faults.retain(|kind| !kind.needs_fixed_members());
            parameters.faults.push(Kind::Members);
        }
        if Dice::of(seed, "group address").one_in(4) {
            // The members behave as if behind a load balancer, but the run's clients still get the members' own
            // addresses.
            parameters.more_settings = "groupAddress=10.0.9.1:10911\n";
        }
        parameters.flips = parameters.damages_logs();
        // Not with diverged states, which could not be detected on a sole survivor.
        if groups == 1 && !ends_in_power_loss && !parameters.faults.contains(&Kind::FalseState) {
            use Kind::{LateBootstrap, Recovery, WrongFiles};
            let kinds = [WrongFiles, WrongFiles, WrongFiles, Recovery, Recovery, LateBootstrap];
            parameters.epilogue = Some(Dice::of(seed, "kind of epilogue").pick(&kinds));
        }
        parameters
    }

    /// Whether faults damage entries or snapshots on disks.
    pub fn damages_logs(&self) -> bool {
        self.faults.iter().any(|kind| kind.damages_log())
    }

    /// Returns all fault kinds of the run: sequential faults, concurrent bit flips, and the final phase's scenario.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.faults.iter().copied().chain(self.flips.then_some(Kind::BitFlip)).chain(self.epilogue)
    }

    /// Whether a scenario file gives load and faults.
    pub fn is_from_file(&self) -> bool {
        self.send_period.is_some()
    }

    /// Whether members are added and removed.
    pub fn changes_members(&self) -> bool {
        self.faults.contains(&Kind::Members)
    }

    /// Returns the number of machines that bootstrap the groups. The others wait to be added.
    pub fn initial_members(&self) -> usize {
        if self.changes_members() { 3 } else { self.members }
    }

    /// Whether retention may remove messages before consumers have them.
    pub fn may_expire_unconsumed(&self) -> bool {
        self.retention || self.fills_disks()
    }

    /// Whether a disk may be so full that messages are removed whatever their age.
    pub fn fills_disks(&self) -> bool {
        // A leader that learns of a full disk has all members remove the oldest messages.
        let fills =
            |kind: &Kind| matches!(kind, Kind::FullDisk | Kind::FullFollowers | Kind::NoSpace);
        self.lean || self.faults.iter().any(fills)
    }

    /// The disk use that machines report when no fault fills them.
    pub fn used_percent(&self) -> u8 {
        if self.lean { LEAN_USED_PERCENT } else { 0 }
    }

    /// Whether the time of a broker group may jump.
    pub fn has_wrong_clocks(&self) -> bool {
        self.faults.iter().any(|kind| matches!(kind, Kind::ClockJump | Kind::WrongHour))
    }

    /// Whether the files have `raftBootstrapNeedsAll`, so that no name server needs to remember the group. The key
    /// does not protect a group that has grown beyond the members that its files list.
    pub fn bootstrap_needs_all(&self) -> bool {
        self.has(Feature::EmptyMajority) && !self.changes_members() && self.seed.is_multiple_of(2)
    }

    /// Returns the number of concurrent fault injectors.
    pub fn fault_injectors(&self) -> u64 {
        1 + self.seed % 2
    }

    /// Three members and no faults: the parameters with which a scenario begins.
    pub fn calm(seed: u64) -> Parameters {
        Parameters {
            groups: 1,
            members: 3,
            producers: 2,
            consumers: 2,
            queues: 4,
            election_timeout_ms: 500,
            heartbeat_interval_ms: 50,
            network_ms: (1, 2),
            send_pause_ms: 10,
            disk: DiskSpeed { least_us: 500, most_us: 1_000, stalled: false, short: false },
            faults: Vec::new(),
            buggify: false,
            flush_async: false,
            ends_in_power_loss: false,
            retention: false,
            lean: false,
            delayed_one_in: 0,
            attempts_max: None,
            lockers: 0,
            in_order: 0,
            polled: 0,
            resets: false,
            transactions: false,
            copies: false,
            timers: false,
            light_queues: false,
            pop_consumers: 0,
            lite_consumers: 0,
            deletions: false,
            restless: false,
            thresholds: Vec::new(),
            register_period_ms: USUAL_REGISTRATION_MS.0,
            broker_expiry_ms: USUAL_REGISTRATION_MS.1,
            flips: false,
            epilogue: None,
            apply_lag_ms: 0,
            more_settings: "",
            ..Parameters::without_features(seed)
        }
    }

    /// Like `calm`, with about a hundred sends a second and as many deliveries.
    pub fn unhurried(seed: u64) -> Parameters {
        Parameters { send_pause_ms: 32, ..Parameters::calm(seed) }
    }
}

/// Lowers each threshold in half of the seeds, to a value that a run crosses or always exceeds.
fn lowered_thresholds(seed: u64, segment_bytes: usize) -> Vec<(Threshold, usize)> {
    let choices: [(Threshold, &[usize]); 5] = [
        (Threshold::ListedTopics, &[1, 1, 12, 16]),
        (Threshold::PlainTopics, &[1, 14, 18]),
        (Threshold::RecentTopics, &[0, 1, 3]),
        (Threshold::ListedClients, &[0, 1, 2]),
        // The tail has to hold the largest entry, which fills a segment.
        (Threshold::TailBytes, &[segment_bytes, segment_bytes, 2 * segment_bytes]),
    ];
    let dice = &mut Dice::of(seed, "thresholds");
    let drawn = choices.into_iter().map(|(one, values)| (dice.one_in(2), one, dice.pick(values)));
    drawn.filter_map(|(is_lowered, one, value)| is_lowered.then_some((one, value))).collect()
}

impl fmt::Display for Parameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults: Vec<&str> = self.kinds().map(Kind::name).collect();
        write!(
            f,
            "seed {}: {} groups, {} members, choices {}, flush {}, {} producers, {} consumers, {} queues; \
             election {} ms, heartbeat {} ms; segment {} KiB, extent {} KiB, entry {} KiB, checkpoint {} KiB, \
             memory {} MiB, body up to {} B, apply lag up to {} ms, retention {}; \
             delays {:?} s, delayed one in {}, sent back {}, {} lockers, {} in order, {} polled, resets {}, \
             transactions {}, copies {}, timers {}, light queues {}, {} couriers, {} listeners, \
             tenants {}, topics {}; thresholds {:?}; \
             send pause up to {} ms, network {}-{} ms, disk {}-{} us; \
             {} s of faults up to {} ms apart: {}; features: {}",
            self.seed,
            self.groups,
            self.members,
            if self.buggify { "odd" } else { "usual" },
            match (self.flush_async, self.ends_in_power_loss) {
                (true, true) => "later and dark in the end",
                (true, false) => "later",
                _ => "first",
            },
            self.producers,
            self.consumers,
            self.queues,
            self.election_timeout_ms,
            self.heartbeat_interval_ms,
            self.segment_bytes >> 10,
            self.extent_bytes >> 10,
            self.entry_bytes_max >> 10,
            self.checkpoint_interval_bytes >> 10,
            self.memory_budget_bytes >> 20,
            self.body_bytes_max,
            self.apply_lag_ms,
            match (self.lean, self.retention) {
                (true, _) => "next to nothing",
                (_, true) => "one hour",
                _ => "off",
            },
            self.delay_levels_s,
            self.delayed_one_in,
            self.attempts_max.map_or("never".to_owned(), |times| format!("{times} times")),
            self.lockers,
            self.in_order,
            self.polled,
            if self.resets { "some" } else { "none" },
            if self.transactions { "some" } else { "none" },
            if self.copies { "some" } else { "none" },
            if self.timers { "some" } else { "none" },
            if self.light_queues { "some" } else { "none" },
            self.pop_consumers,
            self.lite_consumers,
            if self.deletions { "some" } else { "none" },
            if self.restless { "restless" } else { "calm" },
            self.thresholds,
            self.send_pause_ms,
            self.network_ms.0,
            self.network_ms.1,
            self.disk.least_us,
            self.disk.most_us,
            self.safety_seconds,
            self.fault_pause_ms,
            if faults.is_empty() { "none".to_owned() } else { faults.join(", ") },
            self.features,
        )
    }
}
