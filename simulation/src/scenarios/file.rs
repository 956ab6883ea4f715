//! Runs a scenario defined in a file.
//!
//! Invariant: the file only chooses settings, load and faults. The checks are the same in every run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raftmq_config::FlushDiskType;
use raftmq_replication::peer_faults;
use raftmq_scenario::{Action, Change, Equipment, Playback, Scenario};
use tokio::time::{Instant, sleep};

use super::GROUP;
use crate::cluster;
use crate::dice::Dice;
use crate::faults::Kind;
use crate::features::Feature;
use crate::parameters::Parameters;
use crate::run::Stage;

const TICK: Duration = Duration::from_millis(5);
/// The maximum scenario duration, bounded because disks and client history are kept in memory.
const DURATION_MAX: Duration = Duration::from_secs(1_800);
const LOG_BYTES_MAX: u64 = 512 << 20;
/// The approximate log overhead per message, excluding its body.
const RECORD_BYTES: u64 = 300;
/// The approximate sends per second of one producer, which waits for each response.
const SENDS_PER_PRODUCER: u64 = 50;
/// Prefixes of the configuration keys that a scenario cannot override, because the checks rely on their values.
const FIXED_KEYS: [&str; 18] = [
    "brokerClusterName",
    "brokerName",
    "enableDLeger",
    "mappedFileSize",
    "extentBytes",
    "raftEntryBytesMax",
    "maxMessageSize",
    "memoryBudget",
    "sendQueueBytesMax",
    "messageDelayLevel",
    "autoCreate",
    "defaultTopicQueueNums",
    "drainTimeoutMs",
    "logScrub",
    "groupAddress",
    "tieredStore",
    "initAuthentication",
    "innerClient",
];

fn is_fixed(key: &str) -> bool {
    FIXED_KEYS.iter().any(|start| key.starts_with(start))
}

/// Returns the keys in the user's broker configuration that the simulation overrides.
pub fn ignored_keys(scenario: &Scenario) -> BTreeSet<&'static str> {
    scenario
        .machines
        .iter()
        .flat_map(|it| it.values.keys().copied())
        .filter(|key| is_fixed(key))
        .collect()
}

/// The parameters of a scenario. The seed chooses the delays of disks and network.
///
/// # Errors
/// When the scenario is too large, or its settings do not fit together.
pub fn parameters(scenario: &Scenario, seed: u64) -> Result<Parameters, String> {
    let Scenario { machines, duration, sends_per_second, body_bytes, .. } = scenario;
    if let Some(fault) =
        scenario.faults.iter().find(|it| Action::OF_APPLICATION.contains(&it.action))
    {
        return Err(format!(
            "line {}: the simulation has no application; use raftmq chaos",
            fault.line
        ));
    }
    if *duration > DURATION_MAX
        || duration.as_secs() * sends_per_second * (body_bytes + RECORD_BYTES) > LOG_BYTES_MAX
    {
        let mib = LOG_BYTES_MAX >> 20;
        return Err(format!(
            "the simulation plays up to {DURATION_MAX:?} and {mib} MiB: lower the duration or the load"
        ));
    }
    let files = machines.iter().cloned().map(|mut settings| {
        settings.values.retain(|key, _| !is_fixed(key));
        settings.text()
    });
    let has = |equipment| machines.iter().any(|it| it.equipment.contains(&equipment));
    let sets = |key, off: &str| {
        machines.iter().any(|it| it.values.get(key).is_some_and(|it| !it.eq_ignore_ascii_case(off)))
    };
    let has_tiers = sets("tieredStorageLevel", "DISABLE");
    let features = [
        (Feature::Encryption, has(Equipment::Key)),
        (Feature::Archive, has(Equipment::Archive)),
        (Feature::Tiers, has_tiers),
        (Feature::Disks, has(Equipment::Disks)),
        (Feature::Mqtt, has(Equipment::Mqtt)),
        (Feature::Amqp, has(Equipment::Amqp)),
        (Feature::Accounts, sets("authenticationEnabled", "false")),
        (Feature::Drain, true),
    ];
    let producers = sends_per_second.div_ceil(SENDS_PER_PRODUCER);
    let parameters = Parameters {
        members: machines.len(),
        producers: producers as usize,
        send_period: Some(Duration::from_secs(producers) / *sends_per_second as u32),
        body_bytes_max: *body_bytes,
        segment_bytes: 128 << 10,
        extent_bytes: 64 << 10,
        election_timeout_ms: 1_000,
        heartbeat_interval_ms: 100,
        retention: has_tiers,
        faults: Vec::from_iter(BTreeSet::from_iter(
            scenario.faults.iter().map(|it| kind_of(it.action)),
        )),
        member_settings: files.collect(),
        ..Parameters::calm(seed)
    };
    let mut parameters = parameters
        .with(&features.into_iter().filter_map(|(it, is_on)| is_on.then_some(it)).collect());
    let configs = cluster::first_configs(&parameters).map_err(|error| error.problem.to_string())?;
    for (config, file) in configs.iter().zip(&mut parameters.member_settings) {
        // The checks assume the settings of the slowest and the least durable member. The other members keep their own
        // values.
        let is_async = config.flush_disk_type == FlushDiskType::AsyncFlush;
        let flush = if is_async { "ASYNC_FLUSH" } else { "SYNC_FLUSH" };
        *file += &format!(
            "raftElectionTimeoutMs={}\nflushDiskType={flush}\n",
            config.raft_election_timeout_ms
        );
        parameters.election_timeout_ms =
            parameters.election_timeout_ms.max(config.raft_election_timeout_ms);
        parameters.flush_async |= is_async;
    }
    Ok(parameters)
}

fn kind_of(action: Action) -> Kind {
    match action {
        Action::Kill => Kind::KillMember,
        Action::Restart => Kind::Stop,
        Action::Freeze => Kind::Pause,
        Action::Partition => Kind::Split,
        Action::Silence => Kind::IsolateLeader,
        Action::Delay => Kind::SlowLink,
        Action::LoseDisk => Kind::LostDisk,
        Action::FlipBit => Kind::BitRot,
        Action::PowerLoss => Kind::PowerOne,
        Action::SlowDisk => Kind::SlowDisk,
        _ => unreachable!("faults of the application were refused"),
    }
}

/// Runs the scenario's fault timeline.
pub async fn play(stage: Stage, scenario: &Scenario) {
    let (cluster, began) = (&stage.cluster, Instant::now());
    let (mut playback, mut leader) = (Playback::new(scenario), 0);
    let mut dice = Dice::of(stage.parameters.seed, "bits of the story");
    while (began.elapsed() < scenario.duration || !playback.is_over())
        && cluster.findings.is_empty()
    {
        leader = cluster.leader(GROUP).unwrap_or(leader);
        let changes = playback.advance(began.elapsed(), leader);
        for &change in &changes {
            let line = match !change.begins || stage.strike(change, &mut dice) {
                true => {
                    playback.record(change, cluster.trace.elapsed(), &mut cluster.run_record.lock())
                }
                false => Some(change.left_out(&mut cluster.run_record.lock())),
            };
            line.inspect(|line| stage.tell(line));
            if change.begins && change.machine == leader {
                let stage = stage.clone();
                tokio::spawn(async move { stage.acknowledgement().await });
            }
        }
        if !changes.is_empty() {
            stage.set_network_and_disks(&playback);
        }
        stage.supervise(&playback);
        sleep(TICK).await;
    }
    // Wait for graceful shutdowns, because one that finished later would leave its member down.
    while cluster.members.iter().any(|member| member.is_stopping()) {
        sleep(TICK).await;
    }
}

impl Stage {
    /// Starts a fault. Returns false if the fault has to be skipped.
    fn strike(&self, Change { action, machine, .. }: Change, dice: &mut Dice) -> bool {
        let cluster = Arc::clone(&self.cluster);
        match action {
            Action::Kill if machine == cluster.members.len() => cluster.kill_name_server(),
            Action::Kill => cluster.kill(machine),
            Action::PowerLoss => cluster.lose_power(machine),
            Action::Restart
                if !cluster.members[machine].has_started() || !cluster.up().contains(&machine) =>
            {
                return false;
            }
            Action::Restart => drop(tokio::spawn(async move { cluster.stop(machine).await })),
            Action::FlipBit => return self.rot(machine, dice, false).is_some(),
            Action::LoseDisk if !cluster.lose_disk(machine) => return false,
            _ => {}
        }
        self.counts.struck(kind_of(action));
        true
    }

    fn set_network_and_disks(&self, playback: &Playback) {
        let (cluster, network) = (&self.cluster, &self.cluster.network);
        network.heal();
        let nodes = cluster.members.iter().map(|member| member.node).chain([cluster.name_server]);
        nodes
            .enumerate()
            .filter(|(number, _)| playback.has(*number, Action::Silence))
            .for_each(|(_, it)| network.isolate(it));
        for (number, member) in cluster.members.iter().enumerate() {
            let slower_us = playback.slower_by(number, Action::SlowDisk).as_micros() as u64;
            member.machine.pace.set(|pace| pace.most_us = self.parameters.disk.most_us + slower_us);
            for (other, peer) in
                cluster.members.iter().enumerate().filter(|(other, _)| *other != number)
            {
                let delay = playback.slower_by(number, Action::Delay)
                    + playback.slower_by(other, Action::Delay);
                peer_faults::slow(member.node, other as u64 + 1, delay.as_millis() as u64);
                if playback.is_cut(number, other) {
                    network.cut(member.node, peer.node);
                }
            }
        }
    }

    /// Starts, pauses and resumes processes to match the active faults.
    fn supervise(&self, playback: &Playback) {
        let (cluster, members) = (&self.cluster, self.cluster.members.len());
        for number in 0..members {
            if !playback.is_down(number) {
                cluster.start_again(number);
            }
            match playback.has(number, Action::Freeze) {
                true => cluster.pause(number),
                false => cluster.resume(number),
            }
        }
        if !playback.is_down(members) {
            cluster.start_name_server_again();
        }
    }
}
