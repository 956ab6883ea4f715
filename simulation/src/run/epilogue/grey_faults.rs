//! Faults that leave every process running, one at a time, so that a consumer's wait has a bound.
//!
//! The bound holds while the fault lasts. The consumer stays at its member until a pull fails.

use std::time::Duration;

use raftmq_protocol::code::response;
use raftmq_protocol::properties::PropertiesBuilder;
use raftmq_replication::peer_faults;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{Epilogue, GROUP, QUIET, STEP_LIMIT};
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
        let body = message::body(0, self.world.parameters.body_bytes_max);
        let command =
            message::request("witnesses", TOPIC, PropertiesBuilder::new(), body).with_ext("e", 0);
        loop {
            let (address, command) =
                (client_address(GROUP, self.cluster.leader(GROUP).unwrap_or(0)), command.clone());
            let sent = self.client.spawn(async move {
                clients::remoting().invoke(&address, command, SEND_TIMEOUT).await
            });
            match sent.await.ok()? {
                Ok(answer) if answer.code == response::SUCCESS => {
                    return answer.ext_fields.get_i64("queueOffset").ok()?;
                }
                _ => sleep(PAUSE).await,
            }
        }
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
