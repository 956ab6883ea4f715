//! One group, and a producer that follows routes like RocketMQ's Java client. No send may fail when members shut down
//! or crash, and a retired group keeps rejecting sends across leader changes.

use std::sync::Arc;
use std::time::Duration;

use raftmq_base::hooks::buggify;
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::TopicRouteData;
use raftmq_protocol::topic::permission;
use simulation::cluster::{Cluster, NAME_SERVER, client_address};
use simulation::dice::Dice;
use simulation::features::Feature;
use simulation::parameters::Parameters;
use simulation::run::with_cluster;
use simulation::workload::{message, transfer_leader};
use tokio::time::{Instant, sleep};

const VIRTUAL_LIMIT: Duration = Duration::from_secs(900);
const DRAIN: &str = "drainTimeoutMs=4000\n";
const ALIASES: &str = "drainTimeoutMs=4000\nrouteAliasEnable=true\n";
const TOPIC: &str = "Orders";
const MEMBERS: usize = 3;
const ROUTE_LIFE: Duration = Duration::from_secs(3);
const ROUND: Duration = Duration::from_secs(8);
const ATTEMPTS: usize = 3;
const LIMIT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Stop,
    Kill,
}

struct Producer {
    client: RemotingClient,
    /// The broker names that take sends, with their masters.
    route: Vec<(String, String)>,
    renewed_at: Instant,
    turn: usize,
}

impl Producer {
    async fn renew(&mut self) {
        self.renewed_at = Instant::now();
        let ask =
            RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", TOPIC);
        let answer = self.client.invoke(NAME_SERVER, ask, LIMIT).await.unwrap();
        let Ok(route) = TopicRouteData::decode(&answer.body) else { return };
        let both = route.broker_datas.iter().zip(&route.queue_datas);
        let writable = both.filter(|(_, queues)| permission::is_writable(queues.perm));
        let led =
            writable.filter_map(|(it, _)| Some((it.broker_name.clone(), it.master()?.to_owned())));
        self.route = led.collect();
    }

    async fn code(&self, address: &str, command: RemotingCommand) -> Option<i32> {
        self.client.invoke(address, command, LIMIT).await.ok().map(|answer| answer.code)
    }

    async fn until_done(&self, command: RemotingCommand) {
        while self.code(&client_address(0, 0), command.clone()).await != Some(response::SUCCESS) {
            sleep(PAUSE).await;
        }
    }

    async fn send_to(&self, address: &str) -> Option<i32> {
        let fields = [
            ("a", "p"),
            ("b", TOPIC),
            ("c", "TBW102"),
            ("d", "1"),
            ("e", "0"),
            ("f", "0"),
            ("g", "1"),
            ("h", "0"),
        ];
        let send = RemotingCommand::request(request::SEND_MESSAGE_V2).with_body("body");
        self.code(
            address,
            fields.into_iter().fold(send, |send, (key, value)| send.with_ext(key, value)),
        )
        .await
    }

    /// Sends for a while, and returns how many sends failed. Each attempt goes to the next broker name.
    async fn send_for(&mut self, time: Duration) -> usize {
        let (began, mut failed) = (Instant::now(), 0);
        while began.elapsed() < time {
            if self.route.is_empty() || self.renewed_at.elapsed() >= ROUTE_LIFE {
                self.renew().await;
            }
            let mut is_sent = false;
            for _ in 0..ATTEMPTS {
                self.turn += 1;
                let Some((_, address)) = self.route.get(self.turn % self.route.len().max(1)) else {
                    break;
                };
                is_sent = self.send_to(address).await == Some(response::SUCCESS);
                if is_sent {
                    break;
                }
            }
            failed += usize::from(!is_sent);
            sleep(PAUSE).await;
        }
        failed
    }
}

/// Runs `play` with a group that has the topic.
fn with_group<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    seed: u64,
    more_settings: &'static str,
    play: impl FnOnce(Arc<Cluster>, Producer) -> F + Send + 'static,
) -> T {
    let features = more_settings.contains(DRAIN).then_some(Feature::Drain).into_iter().collect();
    with_cluster(
        Parameters { more_settings, features, ..Parameters::calm(seed) },
        VIRTUAL_LIMIT,
        move |cluster| async move {
            let client = RemotingClient::new(ClientOptions::default(), None);
            let mut producer =
                Producer { client, route: Vec::new(), renewed_at: Instant::now(), turn: 0 };
            // The first send creates the topic.
            while producer.send_to(&client_address(0, 0)).await != Some(response::SUCCESS) {
                sleep(PAUSE).await;
            }
            producer.send_for(ROUND).await;
            play(cluster, producer).await
        },
    )
}

/// Counts the failed sends over four rounds of faults. Every second round targets the leader.
fn failed_sends(seed: u64, settings: &'static str, fault: Fault) -> usize {
    with_group(seed, settings, move |cluster, mut producer| async move {
        let (mut dice, mut failed) = (Dice::of(seed, "victims"), 0);
        for round in 0..4 {
            let victim = if round % 2 == 0 {
                cluster.leader(0).unwrap()
            } else {
                dice.roll() as usize % MEMBERS
            };
            let after = Duration::from_millis(dice.roll() % 1_000);
            let strike = async {
                sleep(after).await;
                match fault {
                    Fault::Stop => cluster.stop(victim).await,
                    Fault::Kill => cluster.kill(victim),
                }
            };
            failed += tokio::join!(strike, producer.send_for(ROUND)).1;
            cluster.start_again(victim);
            failed += producer.send_for(ROUND).await;
        }
        failed
    })
}

#[test]
fn connection_draining_and_broker_aliases_prevent_failed_sends_on_failover() {
    for seed in 0..4 {
        assert_eq!(failed_sends(seed, DRAIN, Fault::Stop), 0, "seed {seed}");
        assert_eq!(failed_sends(seed, ALIASES, Fault::Kill), 0, "seed {seed}");
    }
    assert!(failed_sends(0, "", Fault::Stop) > 0);
    assert!(failed_sends(0, DRAIN, Fault::Kill) > 0);
}

#[test]
fn the_topic_route_always_has_a_master_during_a_graceful_leader_shutdown() {
    for seed in 0..4 {
        with_group(seed, DRAIN, move |cluster, mut producer| async move {
            let leader = cluster.leader(0).unwrap();
            let began = Instant::now();
            let watch = async {
                while began.elapsed() < ROUND {
                    producer.renew().await;
                    assert_eq!(producer.route.len(), 1, "after {:?}", began.elapsed());
                }
            };
            tokio::join!(cluster.stop(leader), watch);
            assert_ne!(producer.route[0].1, client_address(0, leader));
        });
    }
}

#[test]
fn a_decommissioned_broker_group_still_rejects_sends_after_failover_and_power_loss() {
    let set = |is_retired: bool| {
        RemotingCommand::request(request::SET_RETIRED).with_ext("retired", is_retired)
    };
    for seed in 0..3 {
        with_group(seed, ALIASES, move |cluster, mut producer| async move {
            producer.until_done(set(true)).await;
            let address = client_address(0, 0);
            assert_eq!(
                producer.send_to(&address).await,
                Some(response::SUCCESS),
                "an old route is served"
            );
            for victims in [vec![cluster.leader(0).unwrap()], Vec::from_iter(0..MEMBERS)] {
                victims.iter().for_each(|victim| cluster.lose_power(*victim));
                sleep(ROUND).await;
                victims.iter().for_each(|victim| cluster.start_again(*victim));
                sleep(ROUND).await;
                producer.renew().await;
                assert_eq!(producer.route, []);
                assert_eq!(producer.send_to(&address).await, Some(response::NO_PERMISSION));
            }
            producer.until_done(set(false)).await;
            assert_eq!(producer.send_for(ROUND).await, 0);
        });
    }
}

#[test]
fn a_split_vote_is_resolved_without_waiting_for_an_election_timeout() {
    const SLOW_ELECTIONS: &str = "raftElectionTimeoutMs=5000\n";
    for seed in 0..4 {
        with_group(seed, SLOW_ELECTIONS, move |cluster, _| async move {
            // With this latency both followers become candidates before either receives the other's vote request.
            cluster.network.set_latency_ms((40, 41));
            let (dead, began) = (cluster.leader(0).unwrap(), Instant::now());
            let term = cluster.members[dead].status(0).unwrap().term;
            cluster.kill(dead);
            let leader = loop {
                match cluster.leader(0) {
                    Some(leader) if leader != dead => break leader,
                    _ => sleep(PAUSE).await,
                }
            };
            let terms = cluster.members[leader].status(0).unwrap().term.0 - term.0;
            assert!(terms > 1, "the vote was not split");
            assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
        });
    }
}

#[test]
fn a_split_vote_after_leader_isolation_is_resolved_without_a_second_election_timeout() {
    let election = |seed| {
        with_group(seed, "raftElectionTimeoutMs=1000\n", move |cluster, _| async move {
            cluster.network.set_latency_ms((40, 41));
            let silent = cluster.leader(0).unwrap();
            let others =
                || [1, 2].map(|step| cluster.members[(silent + step) % MEMBERS].status(0).unwrap());
            let term = others()[0].term.0;
            cluster.network.isolate(cluster.members[silent].node);
            while others().iter().all(|it| it.term.0 == term) {
                sleep(PAUSE).await;
            }
            let began = Instant::now();
            while others().iter().all(|it| it.leader != Some(it.member)) {
                sleep(PAUSE).await;
            }
            assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
            others()[0].term.0 - term
        })
    };
    assert!((0..40).map(election).max() > Some(1), "no vote was split");
}

#[test]
fn a_leader_transfers_leadership_if_it_alone_cannot_reach_the_name_server() {
    for seed in 0..3 {
        with_group(seed, "preferredLeaderId=n0\n", move |cluster, mut producer| async move {
            let term = || cluster.members[0].status(0).unwrap().term.0;
            sleep(2 * ROUND).await;
            assert_eq!(cluster.leader(0), Some(0));
            let before = term();
            cluster.kill_name_server();
            sleep(4 * ROUND).await;
            cluster.start_name_server_again();
            sleep(ROUND).await;
            assert_eq!(term(), before);

            cluster.network.cut(cluster.members[0].node, cluster.name_server);
            sleep(2 * ROUND).await;
            assert_ne!(cluster.leader(0), Some(0));
            assert_eq!(producer.send_for(4 * ROUND).await, 0);
            assert_eq!(term(), before + 1, "the preferred member is not tried again and again");
            cluster.network.heal();
            sleep(5 * ROUND).await;
            assert_eq!(cluster.leader(0), Some(0));
        });
    }
}

#[test]
fn a_new_leader_that_cannot_apply_its_log_hands_over() {
    const HANG_MS: u64 = 1 << 40;
    let trial = |seed: &u64| {
        with_group(*seed, "", |cluster, producer| async move {
            let status = |member: usize| cluster.members[member].status(0).unwrap();
            let leader = cluster.leader(0).unwrap();
            // The first applier that draws a lag hangs for the rest of the run.
            buggify::begin(HANG_MS, false);
            while buggify::chosen().is_empty() {
                producer.send_to(&client_address(0, leader)).await;
                sleep(PAUSE).await;
            }
            buggify::begin(0, false);
            sleep(2 * PAUSE).await;
            let is_hung = |member: &usize| status(*member).applied < status(*member).commit;
            let hung = match Vec::from_iter((0..MEMBERS).filter(is_hung))[..] {
                [follower] if follower != leader => follower,
                _ => return false,
            };
            transfer_leader(0, leader, Some(hung)).await;
            assert_eq!(status(leader).leader, Some(status(hung).member));
            assert_eq!(cluster.leader(0), None);

            sleep(LIMIT).await;
            let successor = cluster.leader(0).expect("a healthy member serves");
            let code = producer.send_to(&client_address(0, successor)).await;
            assert_eq!(code, Some(response::SUCCESS));
            true
        })
    };
    assert!((0..8).filter(trial).count() > 0, "no seed made a single follower hang");
}

#[test]
fn a_pull_that_waits_beyond_the_end_is_redirected_when_its_member_begins_to_lead() {
    with_group(0, "", |cluster, producer| async move {
        let leader = cluster.leader(0).unwrap();
        let (next, pull) =
            ((leader + 1) % MEMBERS, message::long_poll("TOOLS_CONSUMER", TOPIC, 0, 1 << 20));
        let address = client_address(0, next);
        let transfer = async {
            sleep(LIMIT / 3).await;
            transfer_leader(0, leader, Some(next)).await;
        };
        assert_eq!(
            tokio::join!(producer.code(&address, pull), transfer).0,
            Some(response::PULL_OFFSET_MOVED)
        );
    });
}

#[test]
fn routes_do_not_give_a_group_the_address_at_which_another_group_answers() {
    let first = client_address(0, 0);
    let more_settings = format!("groupAddress={first}\n").leak();
    with_cluster(
        Parameters { more_settings, groups: 2, ..Parameters::calm(0) },
        VIRTUAL_LIMIT,
        |_| async move {
            let client = RemotingClient::new(ClientOptions::default(), None);
            let mut producer =
                Producer { client, route: Vec::new(), renewed_at: Instant::now(), turn: 0 };
            for group in 0..2 {
                while producer.send_to(&client_address(group, 0)).await != Some(response::SUCCESS) {
                    sleep(PAUSE).await;
                }
            }
            sleep(LIMIT).await;
            producer.renew().await;
            assert_eq!(
                Vec::from_iter(producer.route.iter().map(|(_, master)| *master == first)),
                [true, false]
            );
        },
    );
}
