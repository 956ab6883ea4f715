//! A machine outside `trustedNetworks` that has neither an account nor the servers' secret. It sends requests to the
//! servers, and runs a broker that claims the name of a member of the first group.

use madsim::runtime::{Handle, NodeHandle};
use raftmq_config::{BrokerConfig, Configuration as _};
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};

use super::{Clients, REQUEST_TIMEOUT, TOPICS, message};
use crate::cluster::{CLUSTER, NAME_SERVER, group_name, peer};
use crate::features::Feature;
use crate::machine::Machine;

const REFUSED: &str = "no server serves a client outside trustedNetworks that has no account";
const KEPT_OUT: &str = "a broker that is no member gets nothing of the group";
const IP: &str = "10.1.0.1";

impl Clients {
    pub(super) async fn intrude(&self) {
        let ip = IP.parse().expect("an address");
        let node = Handle::current().create_node().name("stranger").ip(ip).build();
        self.pose_as_member(&node);
        while self.goes_on(2_000).await {
            let (address, request) = self.strangers_request();
            let asked = format!("{address} serves request {}", request.code);
            let answer = node.spawn(async move {
                let client = RemotingClient::new(ClientOptions::default(), None);
                client.invoke(&address, request, REQUEST_TIMEOUT).await
            });
            match answer.await.expect("a panic has ended the run").map(|answer| answer.code) {
                Ok(response::NO_PERMISSION) => self.cluster.work.did(Feature::Stranger),
                Ok(response::SUCCESS) => self.cluster.findings.report(REFUSED, asked),
                _ => {}
            }
        }
        Handle::current().kill(node.id());
    }

    fn strangers_request(&self) -> (String, RemotingCommand) {
        let member = self.any_member(self.below(self.cluster.groups()));
        let about = |code| RemotingCommand::request(code).with_ext("topic", TOPICS[0]);
        match self.below(5) {
            0 => (NAME_SERVER.to_owned(), about(request::GET_ROUTEINFO_BY_TOPIC)),
            1 => (NAME_SERVER.to_owned(), about(request::DELETE_TOPIC_IN_NAMESRV)),
            2 => (member, about(request::GET_ALL_TOPIC_CONFIG)),
            3 => (member, about(request::DELETE_TOPIC_IN_BROKER)),
            _ => (member, message::pull("stranger", TOPICS[0], 0, 0)),
        }
    }

    /// Starts a broker whose file is a copy of a member's, with its own address and without secrets.
    fn pose_as_member(&self, node: &NodeHandle) {
        let parameters = &self.cluster.parameters;
        let (group, posed) = (group_name(0), self.below(parameters.initial_members()));
        let peers = (0..parameters.initial_members()).map(|number| match number == posed {
            true => format!("n{posed}-{IP}:40911"),
            false => peer(0, number),
        });
        let peers = Vec::from_iter(peers);
        if peers.len() == 1 {
            return;
        }
        let text = format!(
            "brokerClusterName={CLUSTER}\ndLegerGroup={group}\ndLegerSelfId=n{posed}\ndLegerPeers={}\n\
             brokerIP1={IP}\nnamesrvAddr={NAME_SERVER}\ntrustedNetworks=0.0.0.0/0\nstorePathRootDir=/stranger\n\
             mappedFileSizeCommitLog={}",
            peers.join(";"),
            parameters.segment_bytes,
        );
        let config = BrokerConfig::from_text(&text).expect("the settings are right");
        let (pace, interval) = (parameters.disk.clone(), parameters.checkpoint_interval_bytes);
        let machine = Machine::new("stranger", 1, parameters.seed, pace, interval, false, None);
        machine.process_starts();
        let (boot, findings) = (machine.boot(), self.cluster.findings.clone());
        node.spawn(async move {
            let started = raftmq_broker::start(&boot, config, Default::default()).await;
            let broker = started.expect("a broker with an empty disk starts");
            if broker.status().wait_for(|status| status.last_index.0 > 0).await.is_ok() {
                findings.report(KEPT_OUT, format!("the broker that poses as n{posed} has entries"));
            }
        });
    }
}
