//! Findings about unresponsive name servers and members, with the cause where it is known.

use std::collections::BTreeMap;

use raftmq_net::remoting::InvokeError;
use raftmq_protocol::code::response;
use raftmq_protocol::ended::{EndedBroker, ExitReport, NO_AUTHORIZING_BROKER};
use rustix::io::Errno;

use super::facts::ClusterState;
use super::finding::{Finding, error, warning};
use super::group::Group;
use super::text::{Text, advice, what};

/// Likely cause of a failed request, inferred from the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    NotRunning,
    NoAnswerInTime,
    SendsAway,
    Tls,
    RefusesAddress,
    RefusesUser,
    HasNoJudge,
}

impl Cause {
    fn of(why: &str) -> Cause {
        // The TCP reset may arrive before the connection is first used.
        let reset = std::io::Error::from(Errno::CONNRESET).to_string();
        match why {
            _ if why.ends_with(NO_AUTHORIZING_BROKER) => Cause::HasNoJudge,
            _ if why.contains("trustedNetworks=") => Cause::RefusesAddress,
            _ if why.contains(&format!("answered code {}:", response::NO_PERMISSION)) => {
                Cause::RefusesUser
            }
            _ if why.contains("TLS handshake") => Cause::Tls,
            _ if why.ends_with(&InvokeError::Closed.to_string()) || why.ends_with(&reset) => {
                Cause::SendsAway
            }
            _ if why.ends_with(" in time") || why.ends_with("an earlier request") => {
                Cause::NoAnswerInTime
            }
            _ => Cause::NotRunning,
        }
    }

    /// Returns the problem and the advice if the cause implies that the server is running.
    fn of_running(self, why: &str) -> Option<(Text, Text)> {
        Some(match self {
            Cause::NotRunning | Cause::NoAnswerInTime => return None,
            Cause::SendsAway => (what::closes_connections(), advice::add_tls_or_room()),
            Cause::Tls => (what::tls_fails(why), advice::check_trust()),
            Cause::RefusesAddress => (what::refuses_address(why), advice::run_from_trusted()),
            Cause::RefusesUser => (what::refuses_user(why), advice::sign()),
            Cause::HasNoJudge => (what::cannot_check_signatures(), advice::start_brokers_or_sign()),
        })
    }
}

pub(super) fn name_servers(facts: &ClusterState) -> Vec<Finding> {
    let silent =
        facts.name_servers.iter().filter_map(|(address, why)| Some((address, why.as_ref()?)));
    let all = silent.clone().count() == facts.name_servers.len();
    let finding = |(address, why): (&String, &String)| {
        let (place, cause) = (format!("name server {address}"), Cause::of(why));
        let advice = match (cause, all) {
            (Cause::NoAnswerInTime, _) => advice::look_for_freeze(),
            (_, true) => advice::start_name_server(),
            (_, false) => advice::start_or_remove_name_server(),
        };
        let (what, advice) = cause.of_running(why).unwrap_or((what::no_answer(why), advice));
        if all { error(place, what, advice) } else { warning(place, what, advice) }
    };
    silent.map(finding).collect()
}

/// Reports groups whose members have all disappeared from the name servers.
pub(super) fn vanished_groups(facts: &ClusterState) -> Vec<Finding> {
    let mut groups: BTreeMap<&str, &EndedBroker> = BTreeMap::new();
    for ended in &facts.ended {
        let known = groups.entry(&ended.broker_name).or_insert(ended);
        if known.last_words.is_none() {
            *known = ended;
        }
    }
    groups.retain(|name, _| !facts.brokers.values().any(|broker| broker.group == *name));
    let finding = |ended: &EndedBroker| {
        let advice = ended.last_words.as_ref().map_or(advice::start_it(), advice_after_exit);
        let what = what::group_gone();
        error(format!("{} ({})", ended.broker_name, ended.address), what, advice)
    };
    groups.into_values().map(finding).collect()
}

fn advice_after_exit(ExitReport { exit_code, reason, .. }: &ExitReport) -> Text {
    let cause = super::text::exit_cause(*exit_code, reason);
    advice::ended(exit_code, cause)
}

impl Group<'_> {
    /// Returns the request error for an unresponsive member whose address its peers know.
    fn why_silent(&self, member: u64) -> Option<&str> {
        let mut peers = self.said.values().flat_map(|(_, said)| &said.status.peers);
        let peer = peers.find(|peer| peer.member == member && peer.client_addr.is_some())?;
        let silent =
            self.silent.iter().find(|(address, _)| Some(*address) == peer.client_addr.as_deref());
        silent.map(|(_, why)| *why)
    }

    fn advice_for(&self, facts: &ClusterState, member: u64, cause: Option<Cause>) -> Text {
        let own = facts.ended.iter().filter(|ended| ended.broker_name == self.name);
        let exit_report =
            own.filter_map(|ended| ended.last_words.as_ref()).find(|it| it.member == member);
        match (cause, exit_report) {
            (Some(Cause::NoAnswerInTime), _) => {
                self.replacement(member).unwrap_or(advice::look_for_freeze())
            }
            (_, Some(exit_report)) => advice_after_exit(exit_report),
            (_, None) => self.replacement(member).unwrap_or(advice::start_it()),
        }
    }

    pub(super) fn silent_members(&self, facts: &ClusterState, findings: &mut Vec<Finding>) {
        if self.said.is_empty() {
            for (address, why) in &self.silent {
                let cause = Cause::of(why);
                let advice = if cause == Cause::NoAnswerInTime {
                    advice::look_for_freeze()
                } else {
                    advice::start_it()
                };
                let (what, advice) =
                    cause.of_running(why).unwrap_or((what::no_answer(why), advice));
                findings.push(error(format!("{} ({address})", self.name), what, advice));
            }
            return;
        }
        let running = self
            .members
            .iter()
            .filter(|it| self.said.contains_key(it) || self.is_out_of_reach(**it));
        let (left, quorum) = (self.voters_among(running), self.quorum());
        for member in self.members.iter().copied().filter(|member| !self.said.contains_key(member))
        {
            let (place, why) = (self.place(member), self.why_silent(member));
            if let Some((what, advice)) = why.and_then(|why| Cause::of(why).of_running(why)) {
                findings.push(warning(place, what, advice));
                continue;
            }
            if self.is_out_of_reach(member) {
                findings.push(warning(place, what::out_of_reach(), advice::check_client_network()));
                continue;
            }
            let advice = self.advice_for(facts, member, why.map(Cause::of));
            findings.push(if self.is_standby(member) {
                warning(place, what::standby_down(), advice)
            } else if left >= quorum {
                let all = self.voters_among(self.members.iter());
                let what = what::member_down(left, all, quorum);
                warning(place, what, advice)
            } else {
                let what = what::majority_down();
                error(place, what, advice::or_recover(advice))
            });
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raft_log::Fatal;

    use super::super::examine::examine;
    use super::super::examine::tests::{healthy, one};
    use super::*;

    #[test]
    fn doctor_advice_matches_the_cause_of_a_name_server_error() {
        for (why, advice) in [
            (format!("ns:1 answered code 1: {NO_AUTHORIZING_BROKER}"), "start the brokers"),
            ("ns:1 answered code 16: no signature".to_owned(), &advice::sign().english),
            (
                "ns:1: cannot connect to ns:1: the TLS handshake failed: expired".to_owned(),
                &advice::check_trust().english,
            ),
            (format!("ns:1: {}", InvokeError::Closed), &advice::add_tls_or_room().english),
            (format!("ns:1: {}", InvokeError::Timeout), &advice::look_for_freeze().english),
        ] {
            let facts = ClusterState {
                name_servers: vec![("ns:1".to_owned(), Some(why))],
                ..ClusterState::default()
            };
            assert!(one(&facts).advice.starts_with(advice), "{:?}", one(&facts));
        }
    }

    #[test]
    fn doctor_gives_matching_advice_for_each_fatal_broker_exit_code() {
        use Fatal::*;
        let all = [
            FsyncFailed,
            LogCorrupt,
            DiskFull,
            DiskFailed,
            WrongIdentity,
            AlreadyRunning,
            NewerFormat,
            PageUnreadable,
        ];
        for fatal in all {
            let mut facts = healthy();
            facts.brokers.remove("h:3");
            let exit_report = ExitReport {
                member: 3,
                exit_code: fatal.exit_code(),
                reason: fatal.advice().to_owned(),
            };
            facts.ended = vec![EndedBroker {
                broker_name: "g".into(),
                address: "h:3".into(),
                last_words: Some(exit_report),
            }];
            let advice = one(&facts).advice;
            assert!(
                advice.ends_with(fatal.advice()) && !advice.contains("cannot start"),
                "{advice}"
            );
            assert!(!one(&facts).chinese[1].contains(fatal.advice()));
            facts.brokers.clear();
            assert_eq!(examine(&facts)[0].advice, advice, "also when the whole group is gone");
        }
    }

    #[test]
    fn a_leader_that_only_doctor_cannot_reach_is_not_reported_as_down() {
        let mut facts = healthy();
        facts.brokers.remove("h:1");
        let follower = facts.brokers.get_mut("h:2").unwrap().said.as_mut().unwrap();
        follower.status.leader = Some(1);
        follower.runtime.insert("raftHeard".into(), "n0, n2".into());
        assert!(one(&facts).what.contains("this machine does not reach it"));
    }
}
