//! The set-up of conf/cluster: the leader holds the group's address, and the members host name servers.
//!
//! Invariant: the step begins and ends with all machines running as members of the group.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use madsim::net::NetSim;
use madsim::net::ipvs::{Scheduler, ServiceAddr};
use raftmq_broker::kernel::{self, RouterFault};
use raftmq_config::{Configuration as _, NamesrvConfig};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::route::TopicRouteData;
use raftmq_state_machine::state::LEVEL;
use tokio::time::{Instant, sleep};

use super::operator_errors::NOTICED;
use super::{CHANGE_LIMIT, Epilogue, GROUP, Machines, RETRY_INTERVAL, STEP_LIMIT};
use crate::clients;
use crate::cluster::{Cluster, client_address, member_ip};
use crate::features::Feature;

const HELD_IP: Ipv4Addr = Ipv4Addr::new(10, 0, 9, 1);
const NAME_SERVER_PORT: u16 = 9876;
const ROUTER_PERIOD: Duration = Duration::from_millis(100);
/// Covers the network's latency, and the rounding of a heartbeat interval to whole ticks.
const HEARTBEAT_MARGIN_MS: u64 = 100;

impl Epilogue<'_> {
    pub(super) async fn run_held_site(&mut self) -> Option<()> {
        let has_level = || self.view().is_some_and(|it| it.level() == LEVEL);
        self.until("the feature level does not rise", has_level).await?;
        let (all, held) = (self.all(), self.restart_as_held_site());
        let router = self.client.spawn(route(Arc::clone(self.cluster), held.clone()));
        let first = self.leader_holds().await?;
        self.name_servers_give(&all, &held).await?;

        let node = |number: usize| self.cluster.members[number].node;
        kernel::set_router_fault(node(first), Some(RouterFault::DropsPings));
        sleep(NOTICED).await;
        if kernel::holders(HELD_IP) != [node(first)] {
            return self.fail("a router that only drops pings has moved the address");
        }
        kernel::set_router_fault(node(first), Some(RouterFault::DropsAll));
        let has_moved = || self.leader(&all).is_some_and(|it| it != first);
        self.until("a leader without a router keeps leading", has_moved).await?;
        kernel::set_router_fault(node(first), None);
        if self.has(Feature::TwoGreyFaults) {
            self.play_two_grey_faults().await?;
        }

        // The leader's machine is lost, removed, and comes back to be added.
        let lost = Machines::from([self.leader_holds().await?]);
        self.kill(&lost);
        self.leader_holds().await?;
        for wanted in [&(&all - &lost), &all] {
            if !self.change_members(&all, wanted, CHANGE_LIMIT).await {
                return self.fail("the members of a held site do not change");
            }
            self.start(&lost);
            self.name_servers_give(wanted, &held).await?;
        }
        self.leader_holds().await?;
        router.abort();
        self.judge()
    }

    /// Returns the group's address. Each file lists the usual name server beside the hosted ones.
    fn restart_as_held_site(&self) -> String {
        let (all, port) = (self.all(), self.cluster.members[0].config(GROUP).listen_port);
        let held = format!("{HELD_IP}:{port}");
        self.world.trace.tell(format_args!("the leader holds {held}, and all host name servers"));
        let access = crate::cluster::name_server_access(&self.cluster.parameters);
        let hosted =
            format!("kvConfigPath=/namesrv/kvConfig.json\nrouteSettleMillis=1200\n{access}");
        let hosted = NamesrvConfig::from_text(&hosted).expect("the settings are right");
        self.kill(&all);
        kernel::reset();
        self.cluster.edit_files(&all, |file| {
            (file.group_address.0, file.group_address_held_by_leader) = (Some(held.clone()), true);
            (file.namesrv_listen_port, file.name_server) =
                (NAME_SERVER_PORT, Some(hosted.clone().into()));
            file.name_servers_follow_members = true;
            // Injected late ticks stretch a heartbeat interval up to fourfold. An election that they cause would look
            // like a handover.
            let silence_max_ms = 4 * file.raft_heartbeat_interval_ms + HEARTBEAT_MARGIN_MS;
            file.raft_election_timeout_ms = file.raft_election_timeout_ms.max(silence_max_ms);
            file.namesrv_addr.extend(all.iter().map(|number| name_server_of(*number)));
        });
        self.start(&all);
        held
    }

    /// Waits until the leader alone holds the address and acknowledges sends.
    async fn leader_holds(&self) -> Option<usize> {
        let all = self.all();
        let holds = || {
            self.leader(&all)
                .is_some_and(|it| kernel::holders(HELD_IP) == [self.cluster.members[it].node])
        };
        self.acknowledges(&all).await?;
        self.until("the leader does not hold the group's address alone", holds).await?;
        self.leader(&all)
    }

    /// Waits until the name server of each of these machines has the group's address in its routes.
    async fn name_servers_give(&self, machines: &Machines, held: &str) -> Option<()> {
        let began = Instant::now();
        for number in machines.iter().copied() {
            loop {
                let asked = self.client.spawn(async move {
                    let question = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC)
                        .with_ext("topic", SCHEDULE_TOPIC);
                    let answer = clients::remoting()
                        .invoke(&name_server_of(number), question, NOTICED)
                        .await;
                    TopicRouteData::decode(&answer.ok()?.body).ok()
                });
                let groups = asked.await.ok()?.unwrap_or_default().broker_datas;
                if groups.first().and_then(|it| it.master()).is_some_and(|it| it == held) {
                    break;
                } else if began.elapsed() > STEP_LIMIT {
                    return self.fail(&format!("the name server of n{number} has no route"));
                }
                sleep(RETRY_INTERVAL).await;
            }
        }
        Some(())
    }
}

fn name_server_of(number: usize) -> String {
    format!("{}:{NAME_SERVER_PORT}", member_ip(number))
}

/// Leads new connections at the group's address to the machine that announced it last.
async fn route(cluster: Arc<Cluster>, held: String) {
    let (network, service) = (NetSim::current(), || ServiceAddr::Tcp(held.clone()));
    loop {
        let holder = kernel::holders(HELD_IP).first().copied();
        network.global_ipvs().del_service(service());
        if let Some(number) = cluster.members.iter().position(|it| Some(it.node) == holder) {
            network.global_ipvs().add_service(service(), Scheduler::RoundRobin);
            network.global_ipvs().add_server(service(), &client_address(GROUP, number));
        }
        sleep(ROUTER_PERIOD).await;
    }
}
