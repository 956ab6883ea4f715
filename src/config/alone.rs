//! Standalone mode: a broker with no Raft group configured, as with RocketMQ's own `broker.conf` or without a file,
//! becomes a single-member group.
//!
//! Invariant: a broker that has any Raft group key set, or is configured as a slave, never becomes a single-member
//! group. Otherwise two brokers could both act as leader.

use super::broker_rules::{contradiction, given};
use super::setting::PeerAddress;
use super::{BrokerConfig, Problem, Properties};

const GROUP_KEYS: [&str; 3] = ["dLegerGroup", "dLegerPeers", "dLegerSelfId"];
/// The group name if `brokerName` is also unset. The host name is unsuitable: it changes with every container, while
/// the store persists.
const UNNAMED_GROUP: &str = "DEFAULT_BROKER";
const MEMBER_NUMBER: u32 = 0;
const LOCAL: &str = "127.0.0.1";
/// The Raft port if `listenPort` is 0 (chosen by the OS).
const RAFT_PORT: u16 = 40_911;

/// Configures a single-member group if no Raft group is configured. Returns whether it did.
pub(super) fn complete(
    config: &mut BrokerConfig,
    properties: &Properties,
    host_name: &str,
) -> Result<bool, Problem> {
    let wants_group = given(properties, "enableDLegerCommitLog") && config.enable_dleger_commit_log;
    if wants_group || GROUP_KEYS.iter().any(|key| given(properties, key)) {
        return Ok(false);
    }
    refuse_follower(properties)?;
    if config.broker_name.is_empty() {
        config.broker_name = host_name.to_owned();
        config.dleger_group = UNNAMED_GROUP.to_owned();
    } else {
        config.dleger_group = config.broker_name.clone();
    }
    let name = format!("n{MEMBER_NUMBER}");
    let own = PeerAddress {
        name: name.clone(),
        number: MEMBER_NUMBER,
        // The address is local, because no other host may reach the Raft port.
        host: LOCAL.to_owned(),
        port: raft_port(config.listen_port),
    };
    config.enable_dleger_commit_log = true;
    config.dleger_peers = vec![own];
    config.dleger_self_id = name;
    Ok(true)
}

impl BrokerConfig {
    /// Whether this is a group of one whose Raft address no other machine can reach.
    pub fn is_standalone(&self) -> bool {
        let is_implied =
            |own: &PeerAddress| own.host == LOCAL && own.port == raft_port(self.listen_port);
        matches!(&self.dleger_peers[..], [own] if is_implied(own))
    }
}

/// Returns the default Raft port: the port on which a RocketMQ master would listen for its slaves.
fn raft_port(listen_port: u16) -> u16 {
    match listen_port {
        0 => RAFT_PORT,
        u16::MAX => listen_port - 1,
        _ => listen_port + 1,
    }
}

fn refuse_follower(properties: &Properties) -> Result<(), Problem> {
    let is_slave = |role: &&str| role.eq_ignore_ascii_case("SLAVE");
    let follows = [
        ("brokerRole", properties.get("brokerRole").filter(is_slave)),
        ("brokerId", properties.get("brokerId").filter(|id| !["", "0"].contains(id))),
    ];
    match follows.into_iter().find_map(|(key, value)| Some((key, value?))) {
        None => Ok(()),
        Some((key, value)) => Err(contradiction(
            key,
            value,
            "the members of a group elect their leader, and this file names no group",
            "follow docs/start/master-slave.md: import the master's store into three members, or join a running \
             master with an empty directory and addMember",
        )),
    }
}
