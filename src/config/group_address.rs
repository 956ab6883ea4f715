//! The rules for `groupAddress`.

use std::net::{Ipv4Addr, SocketAddrV4};

use super::broker_rules::contradiction;
use super::{BrokerConfig, Problem};

impl BrokerConfig {
    /// The address that this member is to hold while it leads.
    pub fn held_address(&self) -> Option<SocketAddrV4> {
        self.group_address.0.as_ref().filter(|_| self.group_address_held_by_leader)?.parse().ok()
    }
}

pub(super) fn check(config: &BrokerConfig) -> Result<(), Problem> {
    let Some(address) = &config.group_address.0 else {
        let fix = match (config.group_address_held_by_leader, config.group_address_only) {
            (true, _) => {
                "name an unused IP:port of the members' subnet, or remove groupAddressHeldByLeader"
            }
            (_, true) => "name the balancer's host:port, or remove groupAddressOnly",
            _ => return Ok(()),
        };
        return Err(Problem::Missing { key: "groupAddress", fix: fix.to_owned() });
    };
    let mut hosts = config.dleger_peers.iter().map(|peer| &peer.host).chain([&config.broker_ip1]);
    let (reason, fix) = match config.held_address() {
        _ if !config.group_address_held_by_leader => return Ok(()),
        None => ("a leader can hold only an IPv4 address", "write one, or use a load balancer"),
        Some(held) if held.port() != config.listen_port => {
            ("the leader serves it at listenPort", "use that port")
        }
        Some(held) if hosts.any(|host| host.parse() == Ok(*held.ip())) => {
            ("it is a member's own address", "choose an unused one")
        }
        Some(_) if config.bind_address != Ipv4Addr::UNSPECIFIED => {
            ("the leader would not listen there", "remove bindAddress")
        }
        Some(_) => return Ok(()),
    };
    Err(contradiction("groupAddress", address, reason, fix))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use crate::{BrokerConfig, Configuration as _};

    #[test]
    fn an_address_that_the_leader_could_not_serve_is_refused() {
        let read = |rest| {
            BrokerConfig::from_text(&format!("groupAddressHeldByLeader=true\ngroupAddress={rest}"))
        };
        for (rest, named) in [
            ("", "is missing"),
            ("mq:10911", "IPv4"),
            ("10.0.0.9:1", "listenPort"),
            ("10.0.0.9:10911\nbrokerIP1=10.0.0.9", "own address"),
            ("10.0.0.9:10911\nbindAddress=10.0.0.1", "bindAddress"),
        ] {
            assert!(read(rest).unwrap_err().to_string().contains(named), "{rest}");
        }
        assert!(read("10.0.0.9:10911").unwrap().held_address().is_some());
    }

    #[test]
    fn two_groups_of_one_process_cannot_hold_the_same_ip_address() {
        let group = |port| {
            let text = format!(
                "groupAddressHeldByLeader=true\ngroupAddress=10.0.0.9:{port}\nlistenPort={port}\nstorePathRootDir={port}"
            );
            (String::new(), BrokerConfig::from_text(&text).unwrap())
        };
        assert!(
            crate::check_together(&[group(10), group(20)])
                .unwrap_err()
                .to_string()
                .contains("groupAddress")
        );
    }
}
