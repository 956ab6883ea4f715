//! Security findings: clients without accounts, refused addresses, unproved secrets, expiring certificates and unused
//! accounts.
//!
//! Timestamps are compared with the clock of the member that reported them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use raftmq_base::member_name::MemberName;
use raftmq_protocol::front_end::REFUSED_ADDRESSES;

use super::facts::{BrokerReport, ClusterState};
use super::finding::{Finding, error, information, warning};
use super::group::Group;
use super::text::{advice, what};

const DAY_MS: i64 = 86_400_000;
/// How long before a certificate expires the warning starts. Leaves time for renewal.
const CERTIFICATE_EXPIRY_WARNING_MS: i64 = 30 * DAY_MS;
/// An account counts as unused if it has not authenticated for this long.
const UNUSED_AFTER_MS: i64 = 30 * DAY_MS;

/// Reports the addresses that name servers have refused.
pub(super) fn name_servers(facts: &ClusterState) -> impl Iterator<Item = Finding> {
    facts.refused_by_name_servers.iter().filter_map(|(address, list)| {
        Some(refused(format!("name server {address}"), [list.as_str()])?.doctor_only())
    })
}

/// Anybody can cause a refusal, so it is no warning, which would change the exit code.
fn refused<'a>(place: String, lists: impl IntoIterator<Item = &'a str>) -> Option<Finding> {
    let addresses = lists.into_iter().flat_map(|list| list.split(','));
    let addresses: BTreeSet<IpAddr> = addresses.filter_map(|it| it.parse().ok()).collect();
    let what =
        what::addresses_refused(Vec::from_iter(addresses.iter().map(IpAddr::to_string)).join(", "));
    (!addresses.is_empty()).then(|| information(place, what, advice::trust_or_use_accounts()))
}

impl Group<'_> {
    pub(super) fn access(&self, findings: &mut Vec<Finding>) {
        self.without_accounts(findings);
        findings.extend(refused(
            self.name.to_owned(),
            self.reported(REFUSED_ADDRESSES).map(String::as_str),
        ));
        for (member, leader) in self.unproved() {
            let what = what::secret_unproved(MemberName(leader));
            findings.push(warning(self.place(member), what, advice::align_secrets()));
        }
        self.certificates(findings);
        self.unused_accounts(findings);
    }

    /// Reports the networks that need no account. A group that serves only its own machines has no finding.
    fn without_accounts(&self, findings: &mut Vec<Finding>) {
        let open = self.said.values().filter(|(address, said)| is_open(address, said));
        let lists: Option<Vec<_>> =
            open.map(|(_, said)| said.config.get("trustedNetworks")).collect();
        let what = match lists {
            // Release 0.1.2 lacks the key, and serves every address.
            None => what::no_accounts_anywhere(),
            Some(lists) => {
                let networks = lists.iter().flat_map(|list| list.split([';', ',']));
                let networks = BTreeSet::from_iter(networks.filter(|it| !it.is_empty()));
                if networks.is_empty() {
                    return;
                }
                what::no_accounts(Vec::from_iter(networks).join(", "))
            }
        };
        findings.push(information(self.name, what, advice::restrict_access()));
    }

    /// Returns the members for whose proof of the servers' secret the feature level waits, each with its leader. A
    /// member of an earlier version cannot give one, and has a finding of its own.
    pub(super) fn unproved(&self) -> Vec<(u64, u64)> {
        let Some(leader) = self.leaders().next() else { return Vec::new() };
        let status = &self.said[&leader.0].1.status;
        let values = |key| self.said.values().map(move |(_, said)| said.config.get(key));
        // Members that all have certificates need no secret.
        let waits = status.feature_level < status.known_feature_level
            && values("authenticationEnabled").flatten().any(|value| value == "true")
            && values("tls.peer.certPath").any(|path| path.is_none_or(String::is_empty));
        let unproved = status.peers.iter().filter(|peer| {
            waits
                && peer.connected
                && peer.has_proved_secret == Some(false)
                && peer.known_feature_level >= status.known_feature_level
        });
        unproved.map(|peer| (peer.member, status.member)).collect()
    }

    fn certificates(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            for (key, left_ms) in certificates(said) {
                if left_ms >= CERTIFICATE_EXPIRY_WARNING_MS {
                    continue;
                }
                let advice = advice::renew_certificate();
                let place = self.place(*member);
                findings.push(match left_ms {
                    ..=0 => error(place, what::certificate_ended(key), advice),
                    _ => {
                        let days = left_ms / DAY_MS;
                        let what = what::certificate_ends(key, days);
                        warning(place, what, advice)
                    }
                });
            }
        }
    }

    /// Reports unused accounts. Members track usage only since startup, so all must have enough uptime.
    fn unused_accounts(&self, findings: &mut Vec<Finding>) {
        let is_long = |said: &BrokerReport| {
            let started_ms = number(said, "bootTimestamp");
            started_ms.is_some_and(|at_ms| said.status.timestamp_ms - at_ms >= UNUSED_AFTER_MS)
        };
        let all_answered = self.said.len() == self.members.len();
        if !all_answered || !self.said.values().all(|(_, said)| is_long(said)) {
            return;
        }
        let unused = self.said.values().map(|(_, said)| {
            let names = said.runtime.get("usersNeverSeen").map_or("", String::as_str);
            names.split(',').filter(|name| !name.is_empty()).collect::<BTreeSet<&str>>()
        });
        let Some(names) = unused.reduce(|one, other| &one & &other) else { return };
        if !names.is_empty() {
            let names: Vec<&str> = names.into_iter().collect();
            let what = what::unused_users(names.join(", "), UNUSED_AFTER_MS / DAY_MS);
            findings.push(information(self.name, what, advice::delete_users()));
        }
    }
}

fn is_open(address: &str, said: &BrokerReport) -> bool {
    // A broker may advertise a loopback address while listening on all interfaces.
    let bound = said.config.get("bindAddress").and_then(|address| address.parse().ok());
    let ip = bound.or_else(|| Some(address.parse::<SocketAddr>().ok()?.ip()));
    said.config.get("authenticationEnabled").is_some_and(|value| value == "false")
        && !ip.is_some_and(|ip: IpAddr| ip.is_loopback())
}

fn number(said: &BrokerReport, key: &str) -> Option<i64> {
    said.runtime.get(key)?.parse().ok()
}

/// Returns the configuration key and remaining validity of each of a member's certificates.
fn certificates(said: &BrokerReport) -> impl Iterator<Item = (&str, i64)> {
    let text = said.runtime.get("certificatesEndMs").map_or("", String::as_str);
    text.split(',').filter_map(|entry| {
        let (key, ends_ms) = entry.split_once('=')?;
        Some((key, ends_ms.parse::<i64>().ok()? - said.status.timestamp_ms))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::super::examine::examine;
    use super::super::examine::tests::{healthy, one, with};
    use super::super::finding::Severity;
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_000;

    fn with_certificate(days: i64) -> Finding {
        with(|said| {
            said.status.timestamp_ms = NOW_MS;
            let far = NOW_MS + 400 * DAY_MS;
            let near = NOW_MS + days * DAY_MS;
            let text = format!("tls.server.certPath={far},tls.peer.certPath={near}");
            said.runtime.insert("certificatesEndMs".into(), text);
        })
    }

    #[test]
    fn a_group_without_accounts_is_reported_with_the_networks_that_it_serves() {
        let findings = |networks: Option<&str>| {
            let mut facts = healthy();
            for broker in facts.brokers.values_mut() {
                let config = &mut broker.said.as_mut().unwrap().config;
                config.insert("authenticationEnabled".into(), "false".into());
                config.extend(networks.map(|it| ("trustedNetworks".into(), it.into())));
            }
            examine(&facts)
        };
        assert_eq!(findings(Some("")), []);
        let [listed] = &findings(Some("10.0.0.0/8;fd00::/8"))[..] else { panic!("one finding") };
        assert!(listed.what.contains("from 10.0.0.0/8, fd00::/8 may"), "{listed:?}");
        assert!(listed.advice.contains("authenticationEnabled and authorizationEnabled"));
        assert!(findings(None)[0].what.contains("whoever reaches the ports"));
    }

    #[test]
    fn addresses_that_brokers_and_name_servers_have_refused_are_listed() {
        let mut facts = healthy();
        for (broker, list) in
            facts.brokers.values_mut().zip(["192.0.2.9,192.0.2.10", "192.0.2.9", ""])
        {
            broker.said.as_mut().unwrap().runtime.insert(REFUSED_ADDRESSES.into(), list.into());
        }
        facts.refused_by_name_servers =
            [("ns:1".into(), "2001:db8::1".into()), ("ns:2".into(), String::new())].into();
        let [of_name_server, of_group] = &examine(&facts)[..] else { panic!("two findings") };
        assert_eq!(of_name_server.place, "name server ns:1");
        assert!(of_name_server.what.ends_with(": 2001:db8::1"), "{of_name_server:?}");
        assert!(of_group.what.ends_with(": 192.0.2.9, 192.0.2.10"), "{of_group:?}");
        assert_eq!(of_group.severity, Severity::Information);
    }

    #[test]
    fn the_member_whose_proof_holds_the_feature_level_back_is_named() {
        let finding = |accounts: bool, level_of_n2: u32| {
            let mut facts = healthy();
            for broker in facts.brokers.values_mut() {
                let BrokerReport { status, config, .. } = broker.said.as_mut().unwrap();
                let level = |member| if member == 3 { level_of_n2 } else { 16 };
                (status.feature_level, status.known_feature_level) = (15, level(status.member));
                config.insert("authenticationEnabled".into(), accounts.to_string());
                config.insert("trustedNetworks".into(), String::new());
                for peer in &mut status.peers {
                    peer.known_feature_level = level(peer.member);
                    peer.has_proved_secret = Some(peer.member != 3 && status.member != 3);
                }
            }
            one(&facts)
        };
        let named = finding(true, 16);
        assert_eq!((named.severity, &*named.place), (Severity::Warning, "g n2 (h:3)"));
        assert!(named.what.starts_with("has not proved the servers' secret to n0"), "{named:?}");
        assert_eq!(finding(true, 15).what, "an earlier version runs on n2");
        assert!(finding(false, 16).what.starts_with("all members know feature level 16"));
    }

    #[test]
    fn a_server_that_refuses_this_machine_is_not_reported_as_down() {
        let mut facts = healthy();
        let refusal = raftmq_net::trusted_networks::Untrusted([192, 0, 2, 9].into());
        facts.name_servers.push(("ns:2".into(), Some(format!("ns:2 answered code 16: {refusal}"))));
        let finding = one(&facts);
        assert!(finding.what.starts_with("runs, but refuses this machine"), "{finding:?}");
    }

    #[test]
    fn an_expiring_certificate_is_a_warning_and_an_expired_one_an_error() {
        let finding = with_certificate(12);
        assert_eq!(finding.severity, Severity::Warning);
        assert_eq!(finding.what, "the certificate in tls.peer.certPath ends in 12 days");
        let finding = with_certificate(-1);
        assert_eq!(finding.severity, Severity::Error);
        assert_eq!(finding.what, "the certificate in tls.peer.certPath has ended");
    }

    #[test]
    fn an_account_is_reported_unused_only_after_30_days_unseen_on_all_members() {
        let mut facts = healthy();
        let say = |said: &mut BrokerReport, names: &str, days: i64| {
            said.status.timestamp_ms = NOW_MS;
            said.runtime.insert("bootTimestamp".into(), (NOW_MS - days * DAY_MS).to_string());
            said.runtime.insert("usersNeverSeen".into(), names.into());
        };
        for broker in facts.brokers.values_mut() {
            say(broker.said.as_mut().unwrap(), "ann,bob,eve", 40);
        }
        say(facts.brokers.get_mut("h:2").unwrap().said.as_mut().unwrap(), "bob,eve", 31);
        let finding = one(&facts);
        assert_eq!(finding.severity, Severity::Information);
        assert_eq!(finding.what, "nobody has signed as bob, eve for at least 30 days");
        say(facts.brokers.get_mut("h:2").unwrap().said.as_mut().unwrap(), "bob,eve", 29);
        assert_eq!(examine(&facts), []);
    }
}
