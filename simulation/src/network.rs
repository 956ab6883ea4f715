//! The simulated network between the nodes.
//!
//! Invariant: `heal` restores every link, regardless of which links were cut and in what order.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use madsim::net::NetSim;
use madsim::task::NodeId;
use tokio::time::Instant;

/// The links between the nodes of a run.
pub struct Network {
    nodes: Vec<NodeId>,
    /// When the last fault of a node's links ended. `None` while it lasts.
    troubles: Mutex<BTreeMap<NodeId, Option<Instant>>>,
}

impl Network {
    /// A network of these nodes.
    pub fn between(nodes: Vec<NodeId>) -> Network {
        Network { nodes, troubles: Mutex::default() }
    }

    fn troubles(&self) -> MutexGuard<'_, BTreeMap<NodeId, Option<Instant>>> {
        self.troubles.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// For how long all links of a node have worked.
    pub fn reachable_for(&self, node: NodeId) -> Duration {
        match self.troubles().get(&node) {
            Some(ended) => ended.map_or(Duration::ZERO, |ended| ended.elapsed()),
            None => Duration::MAX,
        }
    }

    /// Notes that a node could not be reached until now, because it was down.
    pub fn was_unreachable(&self, node: NodeId) {
        let mut troubles = self.troubles();
        if troubles.get(&node) != Some(&None) {
            troubles.insert(node, Some(Instant::now()));
        }
    }

    /// Sets the shortest and the longest delay of messages, in milliseconds.
    pub fn set_latency_ms(&self, (least, most): (u64, u64)) {
        let range = Duration::from_millis(least)..Duration::from_millis(most + 1);
        NetSim::current().update_config(|config| config.send_latency = range);
    }

    /// Sets how many of a thousand packets are lost and have to be sent again.
    pub fn set_loss_permille(&self, permille: u32) {
        if permille > 0 {
            self.troubles().extend(self.nodes.iter().map(|node| (*node, None)));
        }
        let rate = f64::from(permille) / 1000.0;
        NetSim::current().update_config(|config| config.packet_loss_rate = rate);
    }

    /// Cuts the link from one node to another, but not back.
    pub fn cut_one_way(&self, from: NodeId, to: NodeId) {
        self.troubles().extend([(from, None), (to, None)]);
        NetSim::current().clog_link(from, to);
    }

    /// Cuts the link between two nodes in both directions.
    pub fn cut(&self, one: NodeId, other: NodeId) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Cuts all links between the two sides.
    pub fn split(&self, side: &[NodeId], other_side: &[NodeId]) {
        for &one in side {
            for &other in other_side {
                self.cut(one, other);
            }
        }
    }

    /// Cuts a node off from all others.
    pub fn isolate(&self, node: NodeId) {
        let others: Vec<NodeId> =
            self.nodes.iter().copied().filter(|&other| other != node).collect();
        self.split(&[node], &others);
    }

    /// Restores all links and disables packet loss.
    pub fn heal(&self) {
        self.set_loss_permille(0);
        for ended in self.troubles().values_mut() {
            ended.get_or_insert_with(Instant::now);
        }
        let network = NetSim::current();
        for &one in &self.nodes {
            for &other in &self.nodes {
                network.unclog_link(one, other);
            }
        }
    }
}
