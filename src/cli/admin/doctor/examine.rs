//! Turns the collected cluster state into findings, each with a diagnosis and advice.
//!
//! This module sends no requests. Findings depend only on the collected state.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_base::member_name::MemberName;
use raftmq_config::{KeyTrait, ROLE_FACTS};

use super::facts::ClusterState;
use super::finding::{Finding, Severity, error, information, warning};
use super::group::{Group, groups};
use super::silence;
use super::text::{advice, what};

/// Lag in entries at which a member is reported. It will not catch up immediately.
const LAG_ENTRIES: u64 = 10_000;
/// Clock skew threshold. Clocks synchronized by NTP differ by less.
const CLOCK_SKEW_MS: i64 = 1_000;
/// Skew at which a clock counts as wrong. Under load, members estimate each other's clocks to within a second.
const CLOCK_WRONG_MS: i64 = 2_000;

/// Client rejections older than this are not reported.
const RECENT_REJECTION_S: u64 = 600;

/// Downtime after which a peer link counts as broken. A normal reconnect takes less.
const LINK_DOWN_AFTER_S: u64 = 3;

/// Time without progress after which a member is reported. A busy disk takes less.
const STALLED_AFTER_S: u64 = 3;

/// The keys in which a standby's site differs from that of the voters.
const OF_ONE_SITE: [&str; 6] = [
    "groupAddress",
    "groupAddressHeldByLeader",
    "heldGroupAddress",
    "groupAddressOnly",
    "proxyProtocolAddresses",
    "trustedNetworks",
];

/// Returns the findings for a cluster, most severe first.
pub(super) fn examine(facts: &ClusterState) -> Vec<Finding> {
    let mut findings = silence::name_servers(facts);
    findings.extend(silence::vanished_groups(facts));
    findings.extend(super::absent::examine(facts));
    findings.extend(super::memory::examine(facts));
    findings.extend(super::access::name_servers(facts));
    let groups = groups(facts);
    if groups.is_empty() && findings.iter().all(|finding| finding.severity != Severity::Error) {
        findings.push(error("cluster", what::no_brokers(), advice::start_brokers()));
    }
    findings.extend(facts.fenced.iter().map(super::history::fenced));
    findings.extend(super::differences::between(&groups).into_iter().map(Finding::doctor_only));
    findings.extend(super::retention::compare(&groups));
    findings.extend(super::address::examine(facts, &groups));
    for group in groups {
        group.histories(&mut findings);
        group.silent_members(facts, &mut findings);
        group.members(&mut findings);
        group.closed(&mut findings);
        group.gateways(&mut findings);
        group.state_size(&mut findings);
        group.links(&mut findings);
        group.change(&mut findings);
        group.standbys(&mut findings);
        group.leader(&mut findings);
        group.progress(&mut findings);
        group.clocks(&mut findings);
        group.disks(&mut findings);
        group.clients(&mut findings);
        group.subscriptions(&mut findings);
        group.messages(&mut findings);
        group.access(&mut findings);
        group.copies(&mut findings);
        group.configurations(facts, &mut findings);
        group.ignored(&mut findings);
        group.storage(&mut findings);
        group.versions(&mut findings);
    }
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    findings
}

/// Returns whether a member's file names a name server that a broker hosts. That one tells the member of all others.
fn names_hosted_name_server(facts: &ClusterState, file: &BTreeMap<String, String>) -> bool {
    let list = |config: &BTreeMap<String, String>| {
        BTreeSet::from_iter(
            config.get("namesrvAddr").into_iter().flat_map(|it| it.split(';')).map(str::to_owned),
        )
    };
    let configs = facts.brokers.values().filter_map(|it| Some(&it.said.as_ref().ok()?.config));
    let mut hosting =
        configs.filter(|it| it.get("namesrvListenPort").is_some_and(|port| port != "0"));
    hosting.any(|it| !list(it).is_disjoint(&list(file)))
}

impl Group<'_> {
    fn members(&self, findings: &mut Vec<Finding>) {
        if self.voters_among(self.members.iter()) == 2 {
            findings.push(warning(self.name, what::two_voters(), advice::run_three()));
        }
        if self.voters_among(self.members.iter()) == 1 {
            findings.push(warning(self.name, what::one_member(), advice::run_three()));
        }
        if self.reported("retired").any(|is_retired| is_retired == "true") {
            let advice = advice::finish_retirement(self.name);
            findings.push(information(self.name, what::retired(), advice));
        }
        let unfit =
            Vec::from_iter(self.reported("raftUnfitToLead").flat_map(|names| names.split(", ")));
        for (member, (_, said)) in &self.said {
            if said.is_stopping() {
                findings.push(warning(
                    self.place(*member),
                    what::stopping(),
                    advice::wait_for_drain(),
                ));
            } else if said.status.role == "Follower"
                && unfit.contains(&&*MemberName(*member).to_string())
            {
                findings.push(information(
                    self.place(*member),
                    what::unfit_to_lead(),
                    advice::watch_syncs(),
                ));
            }
        }
    }

    /// Reports pairs of responsive members that cannot reach each other.
    fn links(&self, findings: &mut Vec<Finding>) {
        let misses = |one: u64, other: u64| {
            let absent_s =
                self.said[&one].1.runtime.get(&format!("raftAbsentSeconds.{}", MemberName(other)));
            absent_s.and_then(|text| text.parse().ok()).is_some_and(|s: u64| s >= LINK_DOWN_AFTER_S)
        };
        for &one in self.said.keys() {
            for &other in self.said.keys().filter(|other| **other > one) {
                if misses(one, other) || misses(other, one) {
                    let what = what::link_down(MemberName(one), MemberName(other));
                    findings.push(warning(self.name, what, advice::check_peer_network()));
                }
            }
        }
    }

    /// Returns whether all voters run, and too few of them trust their logs to elect a leader.
    fn cannot_elect(&self) -> bool {
        let intact = self.said.iter().filter(|(_, (_, said))| !said.is_recovering());
        self.members.iter().all(|member| self.said.contains_key(member) || self.is_learner(*member))
            && self.voters_among(intact.map(|(member, _)| member)) < self.quorum()
    }

    fn leader(&self, findings: &mut Vec<Finding>) {
        let (newest, serving) = (self.newest_term(), self.leaders().count());
        let mut named = self.said.values().filter_map(|(_, said)| said.status.leader);
        if serving == 0
            && !named.any(|leader| self.is_out_of_reach(leader))
            && self.voters_among(self.said.keys()) >= self.quorum()
        {
            let advice = match self.cannot_elect() {
                true => advice::recover_or_restore(),
                false => advice::wait_for_election(),
            };
            findings.push(error(self.name, what::no_leader(), advice));
        }
        if serving > 1 {
            let what = what::several_leaders(serving, newest);
            findings.push(error(self.name, what, advice::report_bug()));
        }
    }

    fn progress(&self, findings: &mut Vec<Finding>) {
        let committed = self.committed();
        for (member, (_, said)) in &self.said {
            let status = &said.status;
            if said.is_recovering() {
                let advice = match self.cannot_elect() {
                    true => advice::recover_or_restore(),
                    false => advice::start_other_members(),
                };
                findings.push(warning(self.place(*member), what::recovering(), advice));
            }
            let stalled_s =
                said.runtime.get("raftStalledSeconds").and_then(|it| it.parse::<u64>().ok());
            if let Some(stalled_s) = stalled_s.filter(|it| *it >= STALLED_AFTER_S) {
                let (what, advice) = match self.is_getting_state(status) {
                    true => (what::getting_state(stalled_s), advice::await_state()),
                    false => (what::stalled(stalled_s), advice::look_at_disk()),
                };
                findings.push(warning(self.place(*member), what, advice));
            }
            let lag = committed.saturating_sub(status.applied);
            if lag > LAG_ENTRIES {
                findings.push(warning(self.place(*member), what::behind(lag), advice::watch_lag()));
            }
        }
    }

    fn clocks(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            let of_group_ms = said.status.clock_ahead_ms;
            let is_wrong = of_group_ms.abs() > CLOCK_WRONG_MS;
            let (ahead_ms, error_ms) = if is_wrong {
                (of_group_ms, 0)
            } else {
                (said.clock_ahead_ms, said.clock_error_ms)
            };
            let apart_ms = ahead_ms.abs() - error_ms;
            if apart_ms > CLOCK_SKEW_MS {
                let what = match (is_wrong, ahead_ms > 0) {
                    (true, true) => what::clock_ahead_of_group(apart_ms),
                    (true, false) => what::clock_behind_group(apart_ms),
                    (false, true) => what::clock_ahead_of_here(apart_ms),
                    (false, false) => what::clock_behind_here(apart_ms),
                };
                let advice = if is_wrong {
                    advice::synchronize_clock()
                } else {
                    advice::synchronize_both_clocks()
                };
                findings.push(warning(self.place(*member), what, advice));
            }
        }
    }

    fn disks(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            let ratio = said.runtime.get("commitLogDiskRatio").and_then(|text| text.parse().ok());
            let used: f64 = ratio.unwrap_or(0.0) * 100.0;
            let limit = |key: &str| said.config.get(key).and_then(|text| text.parse::<f64>().ok());
            let reaches = |key: &str| limit(key).is_some_and(|limit| used >= limit);
            if reaches("diskSpaceWarningLevelRatio") {
                let what = what::disk_full(format!("{used:.0}"));
                findings.push(error(self.place(*member), what, advice::free_space()));
            } else if reaches("diskMaxUsedSpaceRatio") {
                let what = what::disk_filling(format!("{used:.0}"));
                findings.push(warning(self.place(*member), what, advice::enlarge_disk()));
            }
        }
    }

    fn clients(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            let metric =
                |key: &str| said.runtime.get(key).and_then(|text| text.parse::<u64>().ok());
            let ago_s = metric("clientsRefusedSecondsAgo");
            let Some(ago_s) = ago_s.filter(|ago_s| *ago_s < RECENT_REJECTION_S) else { continue };
            let what = what::clients_refused(
                ago_s,
                metric("clientsRefusedTotal").unwrap_or(1),
                metric("openFilesLimit").unwrap_or(0),
            );
            findings.push(warning(self.place(*member), what, advice::raise_connection_limit()));
        }
    }

    /// Reports consumer groups with inconsistent subscriptions. Consumers share the queues of all the group's topics,
    /// so their subscriptions must match.
    fn subscriptions(&self, findings: &mut Vec<Finding>) {
        let named =
            self.said.values().filter_map(|(_, said)| said.runtime.get("groupsThatDisagree"));
        let groups: BTreeSet<&str> = named.flat_map(|names| names.split(',')).collect();
        for group in groups.into_iter().filter(|group| !group.is_empty()) {
            findings.push(warning(
                self.name,
                what::subscriptions_differ(group),
                advice::align_subscriptions(),
            ));
        }
    }

    /// Reports deduplication windows that have shrunk because there are too many keys.
    fn copies(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            let number = |text: Option<&String>| text.and_then(|text| text.parse::<u64>().ok());
            let now_ms = number(said.runtime.get("dedupWindowNowMs"));
            let wanted_ms = number(said.config.get("dedupWindowMs"));
            let (Some(now_ms), Some(wanted_ms)) = (now_ms, wanted_ms) else { continue };
            if now_ms < wanted_ms {
                let what = what::dedup_window_short(now_ms / 1000, wanted_ms / 1000);
                findings.push(warning(self.place(*member), what, advice::raise_dedup_keys()));
            }
        }
    }

    /// Reports settings that differ between members, except per-member ones. Any member may become leader.
    fn configurations(&self, facts: &ClusterState, findings: &mut Vec<Finding>) {
        // For the group's settings, `config` has the values in effect and not those of the file.
        let files = Vec::from_iter(self.said.iter().map(|(member, (_, said))| {
            let own = said.runtime.get("fileSettings").and_then(|it| serde_json::from_str(it).ok());
            let mut file = BTreeMap::from_iter(said.config.clone());
            file.append(&mut own.unwrap_or_default());
            (member, file)
        }));
        let keys: BTreeSet<&String> = files.iter().flat_map(|(_, file)| file.keys()).collect();
        // Their default list follows `dLegerPeers`.
        let hosts_name_servers =
            files.iter().all(|(_, file)| file.get("namesrvListenPort").is_some_and(|it| it != "0"));
        let may_list_other_name_servers = match hosts_name_servers {
            true => self.has_changed(),
            false => files.iter().all(|(_, file)| names_hosted_name_server(facts, file)),
        };
        let own = |key: &&String| {
            KeyTrait::Member.applies_to(key)
                || ROLE_FACTS.contains(&key.as_str())
                || (*key == "dLegerPeers" && self.has_changed())
                || (*key == "namesrvAddr" && may_list_other_name_servers)
        };
        for key in keys.into_iter().filter(|key| !own(key)) {
            let mut members: BTreeMap<&str, Vec<String>> = BTreeMap::new();
            for (member, file) in &files {
                // During an upgrade, some members may not know the key.
                let Some(value) = file.get(key) else { continue };
                if OF_ONE_SITE.contains(&key.as_str()) && self.is_learner(**member) {
                    continue;
                }
                members.entry(value).or_default().push(MemberName(**member).to_string());
            }
            if members.len() > 1 && !(key == "dLegerPeers" && agree_on_others(&members)) {
                let each: Vec<String> = members
                    .iter()
                    .map(|(value, members)| format!("{key}={value} on {}", members.join(", ")))
                    .collect();
                let what = what::files_differ(each.join("; "));
                findings.push(warning(self.name, what, advice::align_files()));
            }
        }
    }

    /// Reports an upgrade in progress, until the feature level is raised.
    fn versions(&self, findings: &mut Vec<Finding>) {
        let levels = || self.said.values().map(|(_, said)| &said.status);
        let newest = levels().map(|status| status.known_feature_level).max().unwrap_or(0);
        let group_level = levels().map(|status| status.feature_level).max().unwrap_or(0);
        if newest <= group_level || self.said.len() < self.members.len() {
            return;
        }
        let earlier: Vec<String> = self
            .said
            .iter()
            .filter(|(_, (_, said))| said.status.known_feature_level < newest)
            .map(|(member, _)| MemberName(*member).to_string())
            .collect();
        // The level then waits for a proof, and `access` says whose.
        if earlier.is_empty() && !self.unproved().is_empty() {
            return;
        }
        findings.push(match earlier.is_empty() {
            true => information(
                self.name,
                what::can_roll_back(newest, group_level),
                advice::raise_level(),
            ),
            false => information(
                self.name,
                what::earlier_version(earlier.join(", ")),
                advice::finish_upgrade(),
            ),
        });
    }
}

/// Whether lists of `dLegerPeers`, each with the members that have it, differ only in a member's own host. A member
/// listens on that host, and behind NAT or a proxy the others reach it at another.
fn agree_on_others(lists: &BTreeMap<&str, Vec<String>>) -> bool {
    let (mut hosts, mut shapes) = (BTreeMap::new(), BTreeSet::new());
    for (list, members) in lists {
        let mut shape = Vec::new();
        for (name, address) in
            list.split(';').map(|peer| peer.split_once('-').unwrap_or((peer, "")))
        {
            let (host, port) = address.rsplit_once(':').unwrap_or_default();
            if *members != [name] && *hosts.entry(name).or_insert(host) != host {
                return false;
            }
            shape.push((name, port));
        }
        shapes.insert(shape);
    }
    shapes.len() == 1
}

#[cfg(test)]
pub(super) mod tests;
