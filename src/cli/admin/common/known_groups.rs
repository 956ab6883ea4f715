//! The broker groups that the name servers know, whether they are registered or not.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all};
use raftmq_base::inject_bug;
use raftmq_client::{Admin, BrokerAddress, ClientError};
use raftmq_protocol::absent::AbsentGroup;
use raftmq_protocol::route::MASTER_ID;
use tokio::time::timeout;

/// How long the other name servers have to answer, beside the one that a command depends on.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(1);

/// What one name server says: see [`Admin::groups_known_to`].
pub type Listing = (Vec<BrokerAddress>, Option<Vec<AbsentGroup>>);

#[derive(Debug, Default)]
pub struct KnownGroups {
    /// The registered members of each group, a leader first.
    pub registered: BTreeMap<String, Vec<BrokerAddress>>,
    /// The groups that no name server has a member of.
    pub absent: BTreeMap<String, AbsentGroup>,
}

impl KnownGroups {
    /// Asks all name servers, because one that is new or has lost its file may lack a group.
    pub async fn ask(admin: &Admin) -> Result<KnownGroups, ClientError> {
        let all = admin.name_servers();
        let others = all.iter().filter(|_| all.len() > 1);
        let others = others.map(|it| timeout(OTHERS_TIMEOUT, admin.groups_known_to(Some(it))));
        let (first, others) = join(admin.groups_known_to(None), join_all(others)).await;
        Ok(KnownGroups::of([first?].into_iter().chain(others.into_iter().flatten().flatten())))
    }

    /// Merges the answers of name servers. The first one with a leader of a group gives its members.
    pub fn of(listings: impl IntoIterator<Item = Listing>) -> KnownGroups {
        let mut known = KnownGroups::default();
        for (brokers, absent) in listings {
            for members in brokers.chunk_by(|a, b| a.broker_name == b.broker_name) {
                let name = &members[0].broker_name;
                if known.leader(name).is_none() {
                    known.registered.insert(name.clone(), members.to_vec());
                }
            }
            for group in absent.into_iter().flatten() {
                let merged = known.absent.entry(group.broker_name.clone()).or_insert(group.clone());
                // A name server that was down has not seen the group stop.
                merged.has_stopped |= group.has_stopped;
                merged.is_closed &= group.is_closed;
            }
        }
        known.absent.retain(|name, _| !known.registered.contains_key(name));
        inject_bug!(IgnoresAbsentGroups => known.absent.clear());
        known
    }

    /// Keeps only the groups of a cluster, if one is given.
    pub fn in_cluster(mut self, cluster: Option<&str>) -> KnownGroups {
        let is_wanted = |name: &str| cluster.is_none_or(|it| it == name);
        self.registered.retain(|_, members| is_wanted(&members[0].cluster));
        self.absent.retain(|_, group| is_wanted(&group.cluster));
        self
    }

    pub fn leader(&self, name: &str) -> Option<&BrokerAddress> {
        self.registered.get(name)?.first().filter(|it| it.broker_id == MASTER_ID)
    }

    /// Returns the names of the absent groups that are not decommissioned.
    pub fn missing(&self) -> impl Iterator<Item = &String> {
        self.absent.iter().filter(|(_, it)| !it.is_decommissioned()).map(|(name, _)| name)
    }
}

/// Says of a missing group what is wrong, and the way out.
pub fn why_missing(name: &str) -> String {
    format!("no member is registered; if it is gone for good, run forgetHistory -g {name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn absent(name: &str, is_closed: bool, has_stopped: bool) -> AbsentGroup {
        AbsentGroup { broker_name: name.into(), cluster: "c".into(), is_closed, has_stopped }
    }

    #[test]
    fn a_group_is_missing_unless_one_name_server_has_it_or_all_know_it_as_closed() {
        let member = |broker_id| BrokerAddress {
            cluster: "c".into(),
            broker_name: "up".into(),
            broker_id,
            address: format!("h:{broker_id}"),
        };
        let first = [("up", false, false), ("left", true, false), ("reopened", true, true)];
        let second = [("left", true, true), ("reopened", false, false), ("crashed", true, false)];
        let listed = |all: [_; 3]| Some(all.map(|(name, a, b)| absent(name, a, b)).to_vec());
        let known = KnownGroups::of([
            (vec![], listed(first)),
            (vec![member(1)], None),
            (vec![member(0), member(1)], listed(second)),
        ]);
        assert_eq!(Vec::from_iter(known.missing()), ["crashed", "reopened"]);
        assert_eq!(known.leader("up"), Some(&member(0)));
        assert!(known.in_cluster(Some("other")).absent.is_empty());
    }
}
