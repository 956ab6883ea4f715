//! What the name servers and brokers of a cluster have reported.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::body::RaftStatus;
use raftmq_protocol::ended::EndedBroker;
use raftmq_protocol::gateway::report::Report;

use super::text::Text;
use crate::catalog::Catalog;
use crate::common::known_groups::Listing;

/// Consumer group, topic, queue, offset, and the seconds for which the group has been stuck there.
pub(super) type Stuck = (String, String, i32, i64, u64);
/// Topic, queue and reason.
pub(super) type Unreadable = (String, i32, String);

/// Cluster state collected from name servers and brokers.
#[derive(Debug, Default)]
pub(super) struct ClusterState {
    /// Each name server's address, with the error if it did not respond.
    pub name_servers: Vec<(String, Option<String>)>,
    /// The addresses that each name server lists, if it has answered.
    pub listed: Vec<BTreeSet<String>>,
    /// The groups that each name server knows, by its address.
    pub listings: BTreeMap<String, Listing>,
    /// Brokers by address.
    pub brokers: BTreeMap<String, Broker>,
    /// The names and addresses of the brokers that name servers keep out of the routes.
    pub fenced: BTreeSet<(String, String)>,
    /// Brokers that disappeared from a name server without a clean shutdown.
    pub ended: Vec<EndedBroker>,
    /// The groups whose address was dialed, each with what was wrong there.
    pub dialed: BTreeMap<String, Option<Text>>,
    /// The client addresses that each name server has refused lately, separated by commas.
    pub refused_by_name_servers: BTreeMap<String, String>,
}

/// A broker, possibly known only through its peers.
#[derive(Debug)]
pub(super) struct Broker {
    /// Name of the broker group.
    pub group: String,
    /// The broker's report, or the error from querying it.
    pub said: Result<BrokerReport, String>,
}

/// The state that a broker reports about itself.
#[derive(Debug, Default, Clone)]
pub(super) struct BrokerReport {
    pub status: RaftStatus,
    pub runtime: BTreeMap<String, String>,
    pub config: BTreeMap<String, String>,
    /// Offset of the broker's clock ahead of the local clock, and the measurement uncertainty.
    pub clock_ahead_ms: i64,
    pub clock_error_ms: i64,
    /// Stuck consumer queues. Only leaders report them.
    pub stuck: Vec<Stuck>,
    /// Only leaders run gateways.
    pub gateways: Vec<Report>,
    /// Results of the checks that scan every topic, or the reason their requests were rejected.
    pub unreadable: Vec<Unreadable>,
    pub catalog: Option<Box<Catalog>>,
    pub unchecked: Option<String>,
}

impl BrokerReport {
    /// Returns whether the broker is shutting down while still serving clients.
    pub fn is_stopping(&self) -> bool {
        self.runtime.get("brokerActive").is_some_and(|is_active| is_active == "false")
    }

    pub fn is_recovering(&self) -> bool {
        self.status.role.eq_ignore_ascii_case("recovering")
    }
}
