//! Faults that leave every process running, one or two at a time, so that a consumer's wait has a bound.
//!
//! The bound holds while the fault lasts. The consumer stays at its member until a pull fails.

use std::sync::atomic::Ordering;
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::{JoinHandle, NodeId};
use raftmq_protocol::code::response;
use raftmq_protocol::properties::PropertiesBuilder;
use raftmq_replication::peer_faults;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{CHANGE_LIMIT, Epilogue, GROUP, QUIET, STEP_LIMIT};
use crate::clients;
use crate::cluster::{client_address, member_ip};
use crate::features::Feature;
use crate::workload::message;

const FLOWS: &str = "a consumer gets messages in time during a grey fault";
const TOPIC: &str = "pulse";
/// From a message's first send to its delivery.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Longer than any member needs to notice the fault.
const FAULT_TIME: Duration = Duration::from_secs(4);
const SEND_TIMEOUT: Duration = Duration::from_secs(2);
const PULL_TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);
const LOSS_PERMILLE: u32 = 50;

const SETTLES: &str = "the lead settles and sends go on during two grey faults";
const PAIR_TIME: Duration = Duration::from_secs(20);
const GAP_MAX: Duration = Duration::from_secs(20);
const MOVES_MAX: usize = 3;
/// Longer than most runs' election timeouts.
const SLOW_CALL_US: u64 = 600_000;
/// A starved process runs for the first of these times, and then stands still for the second.
const STARVED: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(690)];

impl Epilogue<'_> {
    pub(super) async fn play_grey_faults(&mut self) -> Option<()> {
        for fault in [Feature::HungDisk, Feature::CutLink, Feature::PacketLoss, Feature::SmallMtu] {
            if self.world.parameters.has(fault) {
                self.play_grey_fault(fault).await?;
                self.cluster.work.did(fault);
            }
        }
        Some(())
    }

    async fn play_grey_fault(&mut self, fault: Feature) -> Option<()> {
        let (members, network) = (&self.cluster.members, &self.cluster.network);
        let (leader, first) = (self.whole_group().await?, self.send().await?);
        let hits_follower =
            fault == Feature::CutLink || fault == Feature::HungDisk && self.dice.one_in(2);
        let victim = (leader + usize::from(hits_follower)) % members.len();
        let (tell, mut consumed) = watch::channel(first);
        let consumer = self.client.spawn(consume(victim, members.len(), tell));
        sleep(QUIET).await;
        self.world.trace.tell(format_args!("{} at n{victim}", fault.name()));
        match fault {
            Feature::HungDisk => members[victim].machine.pace.set(|it| it.stalled = true),
            Feature::CutLink => network.cut(members[victim].node, members[leader].node),
            Feature::PacketLoss => network.set_loss_permille(LOSS_PERMILLE),
            _ => {
                peer_faults::drop_large_packets(members[victim].node, member_ip(victim).to_string())
            }
        }
        let began = Instant::now();
        while began.elapsed() < FAULT_TIME {
            let passes = async {
                let offset = self.send().await?;
                consumed.wait_for(|next| *next > offset).await.ok().map(drop)
            };
            if timeout(WAIT_MAX, passes).await != Ok(Some(())) {
                self.world.findings.report(
                    FLOWS,
                    format!("not within {WAIT_MAX:?} of {} at n{victim}", fault.name()),
                );
                return None;
            }
            sleep(PAUSE).await;
        }
        if fault == Feature::SmallMtu && self.leader(&[victim].into()).is_some() {
            return self.fail("a leader that cannot replicate large messages keeps leading");
        }
        consumer.abort();
        members[victim].machine.pace.set(|it| it.stalled = false);
        peer_faults::stop();
        self.heal();
        self.whole_group().await.map(drop)
    }

    /// The leader is slow or starved. Besides, a follower is slow, or does not reach it, or all links lose packets.
    pub(super) async fn play_two_grey_faults(&mut self) -> Option<()> {
        let (cluster, leader) = (self.cluster, self.whole_group_within(CHANGE_LIMIT).await?);
        let (members, follower) = (&cluster.members, (leader + 1) % cluster.members.len());
        let slow_down = |number: usize| {
            members[number]
                .machine
                .pace
                .set(|it| (it.least_us, it.most_us) = (SLOW_CALL_US, SLOW_CALL_US));
        };
        // A run whose log tail is one segment has one entry in flight, so slow disks may commit only 4 KiB a second.
        // The pinned producers send again after a timeout, and large bodies would build an ever longer queue.
        self.sends_small_bodies.store(true, Ordering::Relaxed);
        let (is_starved, second) = (self.dice.one_in(2), self.dice.below(4));
        self.world.trace.tell(format_args!("two grey faults at n{leader}: {is_starved} {second}"));
        let starving = is_starved.then(|| self.client.spawn(starve(members[leader].node)));
        (!is_starved).then(|| slow_down(leader));
        match second {
            0 => cluster.network.cut(members[leader].node, members[follower].node),
            1 => cluster.network.set_loss_permille(LOSS_PERMILLE),
            _ => slow_down(follower),
        }
        let (began, mut leaders) = (Instant::now(), vec![leader]);
        while began.elapsed() < PAIR_TIME {
            let is_sent = timeout(GAP_MAX, self.send_within(GAP_MAX / 2)).await.is_ok();
            leaders.extend(cluster.leader(GROUP));
            leaders.dedup();
            if !is_sent || leaders.len() > MOVES_MAX + 1 {
                self.world
                    .findings
                    .report(SETTLES, format!("sent: {is_sent}, leaders: {leaders:?}"));
                return None;
            }
            sleep(PAUSE).await;
        }
        self.sends_small_bodies.store(false, Ordering::Relaxed);
        starving.inspect(JoinHandle::abort);
        Handle::current().resume(members[leader].node);
        members
            .iter()
            .for_each(|it| it.machine.pace.set(|it| *it = cluster.parameters.disk.clone()));
        self.heal();
        cluster.work.did(Feature::TwoGreyFaults);
        self.whole_group_within(CHANGE_LIMIT).await.map(drop)
    }

    /// Waits until all members are connected and have caught up, and returns the leader.
    async fn whole_group(&self) -> Option<usize> {
        self.whole_group_within(STEP_LIMIT).await
    }

    pub(super) async fn whole_group_within(&self, limit: Duration) -> Option<usize> {
        let commit =
            self.cluster.members[self.acknowledges(&self.all()).await?].status(GROUP)?.commit;
        let is_whole = || {
            self.cluster.members.iter().all(|member| {
                member.status(GROUP).is_some_and(|it| {
                    it.applied > commit && it.peers.iter().all(|peer| peer.connected)
                })
            })
        };
        self.within(limit, "a member does not catch up", is_whole).await?;
        self.acknowledges(&self.all()).await
    }

    /// Sends to the newest leader until it acknowledges, and returns the message's offset.
    async fn send(&self) -> Option<i64> {
        self.send_within(SEND_TIMEOUT).await
    }

    async fn send_within(&self, limit: Duration) -> Option<i64> {
        let body = message::body(0, self.world.parameters.body_bytes_max);
        let command =
            message::request("witnesses", TOPIC, PropertiesBuilder::new(), body).with_ext("e", 0);
        loop {
            let (address, command) =
                (client_address(GROUP, self.cluster.leader(GROUP).unwrap_or(0)), command.clone());
            let sent = self
                .client
                .spawn(async move { clients::remoting().invoke(&address, command, limit).await });
            match sent.await.ok()? {
                Ok(answer) if answer.code == response::SUCCESS => {
                    return answer.ext_fields.get_i64("queueOffset").ok()?;
                }
                _ => sleep(PAUSE).await,
            }
        }
    }
}

async fn starve(node: NodeId) {
    loop {
        sleep(STARVED[0]).await;
        Handle::current().pause(node);
        sleep(STARVED[1]).await;
        Handle::current().resume(node);
    }
}

/// Publishes the offset of the next message that it waits for.
async fn consume(mut member: usize, members: usize, next: watch::Sender<i64>) {
    let client = clients::remoting();
    loop {
        let pull = message::long_poll("TOOLS_CONSUMER", TOPIC, 0, *next.borrow());
        let answer = client.invoke(&client_address(GROUP, member), pull, PULL_TIMEOUT).await;
        match answer.ok().and_then(|it| it.ext_fields.get_i64("nextBeginOffset").ok()?) {
            Some(offset) => _ = next.send_replace(offset),
            None => {
                member = (member + 1) % members;
                sleep(PAUSE).await;
            }
        }
    }
}
