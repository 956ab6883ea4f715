//! Scenarios: named runs with a scripted sequence of events.
//!
//! Invariant: a scenario only causes faults and describes them. The checks are the same in every run.

pub mod file;

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use raftmq_base::hooks::threshold::Threshold;
use raftmq_replication::{ReplicaStatus, Role};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::faults::{self, Kind, Rot};
use crate::machine::Backup;
use crate::parameters::{Parameters, RESTLESS_REGISTRATION_MS};
use crate::run::Stage;

/// A scenario has one group.
const GROUP: usize = 0;

type Playing = Pin<Box<dyn Future<Output = ()>>>;

/// A scenario.
pub struct Scenario {
    /// The name on the command line.
    pub name: &'static str,
    /// The user's question that the scenario answers.
    pub question: &'static str,
    /// The parameters for a seed.
    pub parameters: fn(u64) -> Parameters,
    /// Runs the scenario.
    pub play: fn(Stage) -> Playing,
}

macro_rules! files {
    ($($name:literal),*) => {
        &[$(($name, include_str!(concat!("../../scenarios/", $name, ".toml")))),*]
    };
}

/// The built-in scenario files, as (name, contents).
pub const FILES: &[(&str, &str)] = files![
    "calm-minute",
    "leader-killed",
    "minority-partition",
    "all-power-loss",
    "rolling-restart",
    "name-server-lost",
    "slow-disk",
    "lost-disk"
];

/// The scenarios written in Rust, because they wait for conditions that a scenario file cannot express.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "replaced-machines",
        question: "All three machines are replaced by new ones, and the leader is killed in the middle of \
                   each change: does the change end, and is anything lost?",
        parameters: |seed| Parameters {
            members: 6,
            faults: vec![Kind::Members],
            ..Parameters::calm(seed)
        },
        play: |stage| Box::pin(replaced_machines(stage)),
    },
    Scenario {
        name: "older-copy",
        question: "A member's disk is put back from a copy that is some time old, later the leader's while \
                   another member is away: who notices, and is anything lost?",
        parameters: Parameters::calm,
        play: |stage| Box::pin(older_copy(stage)),
    },
    Scenario {
        name: "full-followers",
        question: "The disks of one follower and then of both are full while the leader's has room: what do \
                   clients get, and who makes room?",
        parameters: |seed| Parameters {
            faults: vec![Kind::FullFollowers],
            ..Parameters::calm(seed)
        },
        play: |stage| Box::pin(full_followers(stage)),
    },
    Scenario {
        name: "bit-rot",
        question: "Bits flip in the members' logs, on disks at rest and in use: is damage ever taken \
                   for data, and who mends it?",
        parameters: Parameters::calm,
        play: |stage| Box::pin(bit_rot(stage)),
    },
    Scenario {
        name: "created-again",
        question: "A topic and a group are deleted and created again, and another topic changes all the time: \
                   what is served, and does the route stay?",
        parameters: |seed| Parameters {
            deletions: true,
            restless: true,
            thresholds: vec![(Threshold::ListedTopics, 1)],
            register_period_ms: RESTLESS_REGISTRATION_MS.0,
            broker_expiry_ms: RESTLESS_REGISTRATION_MS.1,
            ..Parameters::unhurried(seed)
        },
        play: |stage| Box::pin(async move { stage.pass(30).await }),
    },
    Scenario {
        name: "wrong-files",
        question: "Empty machines start with files that name wrong peers, and are added: does a second group \
                   take sends, and is anything lost?",
        parameters: |seed| Parameters {
            epilogue: Some(Kind::WrongFiles),
            ..Parameters::unhurried(seed)
        },
        play: |stage| Box::pin(async move { stage.pass(1).await }),
    },
    Scenario {
        name: "lost-majority",
        question: "Two of three machines are lost, the third is recovered by force, and the two come back: what \
                   is left, and who takes sends?",
        parameters: |seed| Parameters {
            epilogue: Some(Kind::Recovery),
            ..Parameters::unhurried(seed)
        },
        play: |stage| Box::pin(async move { stage.pass(1).await }),
    },
];

/// The scenario with this name.
pub fn named(name: &str) -> Option<&'static Scenario> {
    ALL.iter().find(|scenario| scenario.name == name)
}

impl Stage {
    fn tell(&self, text: &str) {
        let acknowledged = self.history.acknowledged();
        self.cluster.trace.tell(format_args!("{text} ({acknowledged} acknowledged so far)"));
    }

    async fn pass(&self, seconds: u64) {
        sleep(Duration::from_secs(seconds)).await;
    }

    /// Waits for a leader. If none is elected, the checks report that after their own deadline.
    async fn leader(&self) -> usize {
        loop {
            if let Some(leader) = self.cluster.leader(GROUP) {
                return leader;
            }
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Copies a member's disk while the group is healthy. Returns once the peers have durably recorded that the member
    /// has progressed beyond the copy.
    async fn outdated_copy(&self, number: usize) -> Option<Backup> {
        let began = Instant::now();
        let copy = || self.cluster.back_up(number);
        let (backup, reach) = self.until(began, copy).await?;
        let heard = || self.cluster.is_known_to_have_more(number, &reach).then_some(());
        self.until(began, heard).await?;
        let waited_ms = began.elapsed().as_millis();
        self.tell(&format!(
            "the copy of n{number}'s disk is {waited_ms} ms old, and the others have noted that n{number} \
             holds more by now"
        ));
        Some(backup)
    }

    /// Polls `find` until it returns a value, or a minute has passed since `began`.
    async fn until<T>(&self, began: Instant, mut find: impl FnMut() -> Option<T>) -> Option<T> {
        while began.elapsed() < Duration::from_secs(60) {
            if let Some(found) = find() {
                return Some(found);
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }

    fn put_back(&self, number: usize, backup: &Backup) {
        self.counts.struck(Kind::OlderCopy);
        self.cluster.restore(number, backup);
    }

    /// Waits until a member has recovered from a disk loss, and logs the steps to the timeline.
    async fn whole_again(&self, number: usize) {
        let (member, began) = (&self.cluster.members[number], Instant::now());
        let mut told = false;
        while !member.machine.has_all_data() && began.elapsed() < Duration::from_secs(60) {
            let recovering = |status: &ReplicaStatus| status.role == Role::Recovering;
            if !told && member.status(GROUP).as_ref().is_some_and(recovering) {
                told = true;
                self.tell(&format!("n{number} knows that it has forgotten, and asks"));
            }
            sleep(Duration::from_millis(1)).await;
        }
        let waited_ms = began.elapsed().as_millis();
        self.tell(&format!("n{number} has everything and may vote again, {waited_ms} ms later"));
    }

    /// Waits until a send started after this call is acknowledged, and logs the delay to the timeline.
    async fn acknowledgement(&self) {
        let (called, began) = (self.cluster.trace.elapsed(), Instant::now());
        while self.history.last_acknowledged_call() < Some(called)
            && began.elapsed() < Duration::from_secs(60)
        {
            sleep(Duration::from_millis(1)).await;
        }
        let waited_ms = began.elapsed().as_millis();
        self.cluster.trace.tell(format_args!("a new send is acknowledged {waited_ms} ms later"));
    }
}

impl Stage {
    /// Restarts a member that lost its data, and five seconds later the member that may have the newest entries.
    async fn back_without_the_newest(&self, forgot: usize, newest: usize) {
        self.cluster.start_again(forgot);
        self.pass(5).await;
        self.tell(&match self.cluster.leader(GROUP) {
            None => format!("nobody leads: n{newest} may be the only one that has the newest"),
            Some(other) => format!("n{other} leads"),
        });
        self.cluster.start_again(newest);
        self.acknowledgement().await;
        self.whole_again(forgot).await;
        self.pass(3).await;
        self.tell("and sends go on");
    }

    /// Flips bits on a member's disk, if it has a sealed segment that may be corrupted.
    fn rot(&self, number: usize, dice: &mut Dice, index_too: bool) -> Option<Rot> {
        let rot = faults::rot(&self.cluster, number, GROUP, dice, index_too)?;
        self.counts.struck(Kind::BitRot);
        Some(rot)
    }

    /// Waits until the member has rejoined the group.
    async fn joined(&self, number: usize) {
        let began = Instant::now();
        while self.cluster.members[number].live(GROUP).is_none()
            && began.elapsed() < Duration::from_secs(60)
        {
            sleep(Duration::from_millis(1)).await;
        }
        let waited_ms = began.elapsed().as_millis();
        self.tell(&format!("n{number} takes part again after {waited_ms} ms, its log mended"));
    }
}

async fn older_copy(stage: Stage) {
    stage.pass(3).await;
    let leader = stage.leader().await;
    let members = stage.cluster.members.len();
    let first = (leader + 1) % members;
    stage.tell("all is well");
    let Some(backup) = stage.outdated_copy(first).await else { return };
    stage.put_back(first, &backup);
    stage.cluster.start_again(first);
    stage.whole_again(first).await;
    stage.acknowledgement().await;
    stage.pass(3).await;

    let leader = stage.leader().await;
    let away = (leader + 1) % members;
    let Some(backup) = stage.outdated_copy(leader).await else { return };
    stage.tell(&format!(
        "now n{leader}, which leads, goes back to its copy just after n{away} is killed"
    ));
    stage.cluster.kill(away);
    stage.put_back(leader, &backup);
    stage.back_without_the_newest(leader, away).await;
}

async fn replaced_machines(stage: Stage) {
    let cluster = &stage.cluster;
    for old in 0..3 {
        stage.pass(3).await;
        stage.counts.struck(Kind::Members);
        let wanted = (old + 1..old + 4).collect();
        // Each membership change loses its leader one step later than the previous change.
        let version = cluster.memberships.newest().version + old as u64;
        cluster.ask_for_members(stage.leader().await, &wanted);
        let has_stepped = || (cluster.memberships.newest().version > version).then_some(());
        stage.until(Instant::now(), has_stepped).await;
        let leader = stage.leader().await;
        cluster.kill(leader);
        stage.acknowledgement().await;
        cluster.start_again(leader);
        cluster.change_members(&wanted).await;
        cluster.kill(old);
    }
    stage.acknowledgement().await;
    stage.tell("none of the first machines runs");
}

async fn full_followers(stage: Stage) {
    stage.pass(3).await;
    let (cluster, leader) = (&stage.cluster, stage.leader().await);
    stage.tell(&format!("all is well, and n{leader} leads"));
    stage.counts.struck(Kind::FullFollowers);
    let full = cluster.followers(leader, cluster.too_many_full());
    cluster.limit_free_space(full[0], Some(0));
    stage.pass(3).await;
    stage.acknowledgement().await;
    stage.tell("the other two are a majority");

    cluster.limit_free_space(full[1], Some(0));
    stage.tell(match cluster.fill_up(GROUP).await {
        true => "sends are refused: no majority has room",
        false => "no send is refused",
    });
    stage.acknowledgement().await;
    let given_up = cluster.given_up(GROUP);
    stage.tell(&format!("the group made room itself: its log begins at position {given_up} now"));

    cluster.limit_free_space(full[1], None);
    cluster.stores_again(GROUP).await;
    stage.acknowledgement().await;
    cluster.limit_free_space(full[0], None);
    stage.pass(3).await;
    stage.tell("and sends go on");
}

async fn bit_rot(stage: Stage) {
    let cluster = &stage.cluster;
    let mut dice = Dice::of(stage.parameters.seed, "bits of the story");
    stage.pass(20).await;
    let leader = stage.leader().await;
    let follower = (leader + 1) % cluster.members.len();
    cluster.kill(follower);
    stage.rot(follower, &mut dice, true);
    cluster.start_again(follower);
    stage.joined(follower).await;
    stage.acknowledgement().await;
    stage.pass(5).await;

    stage.tell("all machines lose power, and on each of them something else is damaged");
    let members = cluster.members.len();
    (0..members).for_each(|number| cluster.lose_power(number));
    (0..members).for_each(|number| drop(stage.rot(number, &mut dice, true)));
    (0..members).for_each(|number| cluster.start_again(number));
    for number in 0..members {
        stage.joined(number).await;
    }
    stage.acknowledgement().await;
    stage.pass(5).await;

    let leader = stage.leader().await;
    stage.tell(&format!("n{leader} leads, and a bit flips under it where nobody reads"));
    let disk = &cluster.members[leader].machine.disk;
    let (rot, began) = (stage.rot(leader, &mut dice, false), Instant::now());
    if let Some(rot) = rot {
        while !rot.is_mended(disk) && began.elapsed() < Duration::from_secs(60) {
            sleep(Duration::from_millis(5)).await;
        }
        let waited_ms = began.elapsed().as_millis();
        stage.tell(&format!("found and mended {waited_ms} ms later"));
    }
    stage.pass(5).await;
}
