//! Findings about brokers that share a broker name but have different log histories.

use std::collections::BTreeSet;

use super::examine::{Finding, Group, error, warning};

const CHOOSE: &str = "compare the directories with raftmq inspect, stop the members that are not \
                      wanted, and move their directories aside";

/// Returns the finding for a fenced broker, which a name server excludes from the routes.
pub(super) fn fenced((name, address): &(String, String)) -> Finding {
    let what = "is fenced: its log belongs to another history than the group in the routes";
    let advice = "keep its directory: it may be the last copy. raftmq inspect --lost-after exports its messages. If the \
                  other history was abandoned, run forgetHistory and restart it, or raftmq recover --unfence";
    warning(format!("{name} ({address})"), what, advice)
}

impl Group<'_> {
    pub(super) fn histories(&self, findings: &mut Vec<Finding>) {
        // Two name servers may each list a different history.
        let ids: BTreeSet<&str> = self.reported("raftHistory").map(String::as_str).collect();
        if ids.len() > 1 {
            let what = format!("has the histories {}", Vec::from_iter(ids).join(" and "));
            findings.push(error(self.name, what, CHOOSE));
        }
        if let Some(members) = self.reported("raftOtherHistory").next() {
            let what = format!("refuses {members}, whose log belongs to another history");
            findings.push(warning(self.name, what, CHOOSE));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::BrokerReport;
    use super::*;

    #[test]
    fn doctor_reports_an_error_if_members_of_one_group_have_unrelated_raft_logs() {
        let says = |history: &str| {
            let runtime = [("raftHistory".to_owned(), history.to_owned())].into();
            BrokerReport { runtime, ..BrokerReport::default() }
        };
        let found = |one: &BrokerReport, other: &BrokerReport| {
            let said = [(1, ("host:1", one)), (2, ("host:2", other))].into();
            let mut findings = Vec::new();
            let group = Group { name: "a", said, silent: Vec::new(), members: [1, 2].into() };
            group.histories(&mut findings);
            findings
        };
        assert_eq!(found(&says("1f"), &says("1f")), []);
        let two = error("a", "has the histories 1f and 2e", CHOOSE);
        assert_eq!(found(&says("1f"), &says("2e")), [two]);
    }
}
