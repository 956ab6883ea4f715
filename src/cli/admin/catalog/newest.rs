//! Decides which broker group has the newest version of a user, a consumer group or a topic.
//!
//! A later time alone decides nothing, because a group that missed a change takes later ones on top of its stale
//! version. A group is behind only if another's log shows a change that began at its version.
//!
//! Invariant: what one group has deleted counts as existing only if another has deleted it too, and created it again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raftmq_base::inject_bug;
use raftmq_protocol::body::{AclInfo, ChangeRecord, UserInfo};
use raftmq_protocol::credentials::Secret;
use raftmq_protocol::group::SubscriptionGroupConfig;

use super::contents::Catalog;

/// In the order in which a group needs them: topics put it into clients' routes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A user with its rights.
    User,
    Group,
    Topic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item<'a>(pub Kind, pub &'a str);

/// The item's name in the audit log.
impl fmt::Display for Item<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}:{}", self.0, self.1)
    }
}

/// What must be equal in all groups. Operators vary a topic's queue counts and permission to distribute load.
#[derive(Debug, PartialEq)]
pub enum Version<'a> {
    /// A user, its old password and its rules. Each group ends an old password by its own clock.
    User(&'a UserInfo, Option<&'a Option<Secret>>, BTreeSet<String>),
    Group(&'a SubscriptionGroupConfig),
    Topic {
        is_ordered: bool,
        attributes: &'a BTreeMap<String, String>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newest {
    /// The version in the catalog of this index.
    In(usize),
    /// The group of this index has deleted it.
    Deleted(usize),
    /// The logs do not decide. The index is that of a group that has deleted it, if one has.
    Undecided(Option<usize>),
}

impl Newest {
    /// Returns whether a copy might bring back what was deleted.
    pub fn may_be_deleted(self) -> bool {
        matches!(self, Newest::Deleted(_) | Newest::Undecided(Some(_)))
    }
}

impl Catalog {
    pub fn items(&self) -> impl Iterator<Item = Item<'_>> {
        let users = self.users.keys().map(|name| Item(Kind::User, name));
        let groups = self.groups.keys().map(|name| Item(Kind::Group, name));
        users.chain(groups).chain(self.topics.keys().map(|name| Item(Kind::Topic, name)))
    }

    pub fn version(&self, item @ Item(kind, name): Item<'_>) -> Option<Version<'_>> {
        Some(match kind {
            Kind::User => {
                let old_password = self.old_passwords.get(name).map(|it| &it.password);
                Version::User(
                    self.users.get(name)?,
                    old_password,
                    rules(self.rights.get(&item.to_string())),
                )
            }
            Kind::Group => Version::Group(self.groups.get(name)?),
            Kind::Topic => {
                let topic = self.topics.get(name)?;
                Version::Topic { is_ordered: topic.order, attributes: &topic.attributes }
            }
        })
    }
}

fn rules(acl: Option<&AclInfo>) -> BTreeSet<String> {
    let policies = acl.into_iter().flat_map(|it| &it.policies);
    let entries =
        policies.flat_map(|policy| policy.entries.iter().map(move |it| (&policy.policy_type, it)));
    entries.map(|rule| format!("{rule:?}")).collect()
}

/// One group's version of an item, and how it came about.
struct Replica<'a> {
    version: Option<Version<'a>>,
    changes: &'a [ChangeRecord],
    complete_from_ms: i64,
}

impl Replica<'_> {
    fn deletion(&self) -> Option<&ChangeRecord> {
        self.changes.last().filter(|it| it.after.is_empty() && self.version.is_none())
    }

    fn creation(&self) -> Option<&ChangeRecord> {
        self.changes.iter().rfind(|it| it.before.is_empty())
    }

    /// Returns whether this group has taken the other's last deletion too, and a client has since created the item
    /// again. Such a creation leaves no record.
    fn has_recreated(&self, other: &Replica<'_>) -> bool {
        let deletion = self.changes.last().filter(|it| it.after.is_empty());
        deletion.is_some_and(|own| other.creation().is_none_or(|it| it.timestamp <= own.timestamp))
    }

    fn is_behind(&self, other: &Replica<'_>) -> bool {
        let time_of =
            |it: Option<&ChangeRecord>| it.map_or(self.complete_from_ms, |it| it.timestamp);
        match (&self.version, &other.version) {
            (own, theirs) if own == theirs => false,
            (Some(_), None) if self.has_recreated(other) => false,
            (None, Some(_)) if self.deletion().is_some() && other.has_recreated(self) => true,
            (Some(_), None) => {
                other.deletion().is_some_and(|it| it.timestamp >= time_of(self.creation()))
            }
            (None, _) => match self.deletion() {
                Some(own) => other
                    .changes
                    .windows(2)
                    .any(|it| it[0].after.is_empty() && it[1].timestamp > own.timestamp),
                // Without a record, it was omitted only if a deletion would still be in the log.
                None => {
                    other.changes.last().map_or(i64::MIN, |it| it.timestamp)
                        >= self.complete_from_ms
                }
            },
            (Some(_), Some(_)) => {
                let last = self.changes.last();
                // An interrupted copy has only the first step of the other's history, at a later time.
                let is_copy = self.complete_from_ms == i64::MIN && self.changes.len() == 1;
                other.changes.iter().any(|it| {
                    let begins_here = last.is_none_or(|last| it.before == last.after);
                    begins_here && (is_copy || it.timestamp >= time_of(last))
                })
            }
        }
    }
}

/// Compares the versions of an item in the groups of one cluster.
pub fn newest(catalogs: &[&Catalog], item: Item<'_>) -> Newest {
    let resource = item.to_string();
    let replicas = Vec::from_iter(catalogs.iter().map(|it| Replica {
        version: it.version(item),
        changes: it.changes.of_resource(&resource),
        complete_from_ms: it.changes.complete_from_ms,
    }));
    inject_bug!(RevivesDeleted => if let Some(at) = replicas.iter().position(|it| it.version.is_some()) {
        return Newest::In(at);
    });
    let is_current = |at: &usize| !replicas.iter().any(|other| replicas[*at].is_behind(other));
    let current = Vec::from_iter((0..replicas.len()).filter(is_current));
    let deleted_in = current.iter().copied().find(|at| replicas[*at].deletion().is_some());
    let agree = |first: &&usize| {
        current.iter().all(|at| replicas[*at].version == replicas[**first].version)
    };
    match (current.first().filter(agree), deleted_in) {
        (Some(_), Some(at)) => Newest::Deleted(at),
        (Some(at), None) if replicas[*at].version.is_some() => Newest::In(*at),
        _ => Newest::Undecided(deleted_in),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::change_log::ChangeLog;

    /// A group in which the user `ann` went through these versions, at these times. An empty version is a deletion.
    fn group(first_number: u64, steps: &[(i64, &str)]) -> Catalog {
        let json = |version: &str| {
            if version.is_empty() { String::new() } else { format!("{{{version}}}") }
        };
        let mut records =
            vec![ChangeRecord { number: first_number, timestamp: 50, ..Default::default() }];
        let mut now = "";
        for (timestamp, version) in steps {
            let (before, after) = (json(std::mem::replace(&mut now, version)), json(version));
            let resource = "User:ann".to_owned();
            records.push(ChangeRecord {
                timestamp: *timestamp,
                resource,
                before,
                after,
                ..Default::default()
            });
        }
        let user = UserInfo { user_type: Some(now.to_owned()), ..UserInfo::default() };
        let users = (!now.is_empty()).then(|| ("ann".to_owned(), user)).into_iter().collect();
        Catalog { users, changes: ChangeLog::of(records), ..Catalog::default() }
    }

    #[test]
    fn the_newest_version_is_the_one_that_the_other_groups_logs_lead_to() {
        use Newest::{Deleted, In, Undecided};
        type Steps<'a> = &'a [(i64, &'a str)];
        let cases: [(&str, Steps, Steps, Newest); 9] = [
            ("a missed creation", &[], &[(1, "x")], In(1)),
            ("a missed change", &[(2, "x")], &[(1, "x"), (5, "y")], In(1)),
            ("a missed deletion", &[(2, "x")], &[(1, "x"), (5, "")], Deleted(1)),
            (
                "a change after a missed deletion",
                &[(2, "x"), (9, "y")],
                &[(1, "x"), (5, "")],
                Deleted(1),
            ),
            (
                "a change after a missed change",
                &[(2, "x"), (9, "xz")],
                &[(1, "x"), (5, "y"), (8, "yz")],
                Undecided(None),
            ),
            (
                "a missed second creation",
                &[(2, "x"), (6, "")],
                &[(1, "x"), (5, ""), (8, "y")],
                In(1),
            ),
            ("a clock that is ahead", &[(900, "x")], &[(1, "x"), (5, "")], Undecided(Some(1))),
            ("an interrupted copy", &[(9, "x")], &[(1, "x"), (2, "y")], In(1)),
            (
                "a missed deletion and creation",
                &[(2, "x"), (3, "y")],
                &[(1, "x"), (3, "y"), (5, ""), (6, "x")],
                In(1),
            ),
        ];
        for (name, first, second, expected) in cases {
            let groups = [&group(0, first), &group(0, second)];
            assert_eq!(newest(&groups, Item(Kind::User, "ann")), expected, "{name}");
        }
    }

    #[test]
    fn an_item_is_no_omission_if_its_deletion_may_have_left_the_log() {
        let (ann, dropped) = (Item(Kind::User, "ann"), group(7, &[]));
        assert_eq!(newest(&[&dropped, &group(0, &[(49, "x")])], ann), Newest::Undecided(None));
        assert_eq!(newest(&[&dropped, &group(0, &[(51, "x")])], ann), Newest::In(1));
    }

    #[test]
    fn an_item_that_a_client_created_again_after_its_deletion_is_not_deleted() {
        let users = group(0, &[(1, "x")]).users;
        let recreated = Catalog { users, ..group(0, &[(1, "x"), (5, "")]) };
        let found = |steps| newest(&[&recreated, &group(0, steps)], Item(Kind::User, "ann"));
        assert_eq!(found(&[(2, "x"), (6, "")]), Newest::In(0));
        assert_eq!(found(&[(2, "x"), (6, ""), (7, "x"), (8, "")]), Newest::Deleted(1));
    }

    #[test]
    fn a_note_of_a_changed_password_does_not_hide_which_group_is_behind() {
        let changed = r#""password":"changed; the old one is valid until 2027",x"#;
        let behind = group(0, &[(1, "w"), (2, changed)]);
        let ahead = group(0, &[(1, "x"), (5, "y")]);
        assert_eq!(newest(&[&behind, &ahead], Item(Kind::User, "ann")), Newest::In(1));
    }
}
