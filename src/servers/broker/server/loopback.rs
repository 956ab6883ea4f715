//! Warns about loopback addresses in the configuration of a group that spans several machines.
//!
//! These are warnings. A tunnel or a sidecar can make such an address right.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_config::BrokerConfig;

use crate::member::Member;

/// Logs each misconfiguration once. Runs concurrently with startup, because name resolution may be slow.
pub async fn warn(member: Arc<Member>) {
    for warning in warnings(&member.config).await {
        tracing::warn!(broker = member.config.broker_name, "{warning}");
    }
}

/// Returns whether an address resolves to loopback, or `None` if it does not resolve.
async fn is_loopback(address: String) -> Option<bool> {
    Some(tokio::net::lookup_host(address).await.ok()?.next()?.ip().is_loopback())
}

async fn warnings(config: &BrokerConfig) -> Vec<String> {
    let peers = join_all(config.dleger_peers.iter().map(|peer| is_loopback(peer.address()))).await;
    let mut warnings = Vec::new();
    if !peers.contains(&Some(false)) {
        return warnings;
    }
    for (peer, _) in config.dleger_peers.iter().zip(peers).filter(|(_, it)| *it == Some(true)) {
        warnings.push(format!(
            "dLegerPeers has {peer}, which is a loopback address on this machine, so the members cannot connect: \
             write the IP address, or remove the name from the line with 127.0.1.1 in /etc/hosts"
        ));
    }
    if is_loopback(raftmq_maintenance::own_member::address(config)).await == Some(true) {
        warnings.push(format!(
            "brokerIP1 is {}, a loopback address on this machine: set the address at which clients and the other \
             members reach it",
            config.broker_ip1
        ));
    }
    let name_servers = join_all(config.namesrv_addr.iter().cloned().map(is_loopback)).await;
    if !name_servers.is_empty() && name_servers.iter().all(|it| *it == Some(true)) {
        let warning = "namesrvAddr has only loopback addresses, so the name servers of other machines do not know this \
                    member: list all name servers";
        warnings.push(warning.to_owned());
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftmq_config::Configuration as _;

    /// Returns the config keys warned about for a member at `own` whose peers are at `other`.
    async fn named(own: &str, other: &str) -> Vec<String> {
        let text = format!(
            "brokerName=a\ndLegerGroup=a\ndLegerSelfId=n0\ndLegerPeers=n0-{own}:1;n1-{other}:2;n2-{other}:3\n\
             brokerIP1={own}\nnamesrvAddr=127.0.0.1:9876;{own}:9877"
        );
        let warnings = warnings(&BrokerConfig::from_text(&text).unwrap()).await;
        warnings.iter().map(|warning| warning.split(' ').next().unwrap().to_owned()).collect()
    }

    #[tokio::test]
    async fn loopback_addresses_are_flagged_only_when_peers_are_remote() {
        for own in ["localhost", "127.0.1.1"] {
            assert_eq!(named(own, "192.0.2.2").await, ["dLegerPeers", "brokerIP1", "namesrvAddr"]);
            assert!(named(own, "127.0.0.1").await.is_empty());
        }
        assert!(named("192.0.2.1", "192.0.2.2").await.is_empty());
    }
}
