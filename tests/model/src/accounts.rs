//! The reference model of authorization: what a user's ACL rules allow it to read and change, as specified in
//! docs/deploy/security.md.
//!
//! Invariant: the model is an upper bound. The product may deny more, and the official clients' test suites show that
//! it does not deny too much.

/// The actions of rules, without `All`.
pub const ACTIONS: [&str; 7] = ["Pub", "Sub", "Create", "Update", "Delete", "Get", "List"];

/// An ACL rule that applies to the user's source address.
#[derive(Debug, Clone)]
pub struct Rule {
    /// The resource pattern, such as `Topic:Orders` or `Group:*`.
    pub resource: String,
    pub actions: Vec<&'static str>,
    pub allows: bool,
}

/// A user's permissions, as ACL rules. An unauthenticated caller has none.
#[derive(Debug, Clone, Default)]
pub struct Rights(pub Vec<Rule>);

/// A canary string for detecting leaks. It is planted in a message or a password, and encodes who may see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Marker {
    /// Planted in a message of a topic.
    Message(String),
    /// Planted in a half message of a topic. The topic's producers receive it in transaction checks.
    Half(String),
    /// Planted in a topic's message that is also in a light queue or a dead letter topic.
    AlsoIn(String, String),
    /// Planted in the rules of a user, and so in the audit log.
    Account(String),
    /// Planted in a password, an old password, or in a reply to another client.
    Private,
}

/// A part of a cluster's state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The settings and the route of a topic, and whether it existed.
    Topic(String, bool),
    /// The messages and open transactions of a topic.
    Messages(String),
    /// The settings of a group, and whether it existed.
    Group(String, bool),
    /// A group's offsets, messages in flight, locks and mode in a topic.
    Progress(String, String),
    /// Accounts, members and the settings of servers.
    Cluster,
}

impl Marker {
    /// The text to put into a message.
    pub fn text(&self) -> String {
        match self {
            Marker::Message(topic) => format!("<<message;{topic}>>"),
            Marker::Half(topic) => format!("<<half;{topic}>>"),
            Marker::AlsoIn(topic, other) => format!("<<also;{topic};{other}>>"),
            Marker::Account(user) => format!("<<account;{user}>>"),
            Marker::Private => "<<private>>".to_owned(),
        }
    }

    /// Returns the canary markers found in a response.
    pub fn all_in(bytes: &[u8]) -> Vec<Marker> {
        let text = String::from_utf8_lossy(bytes);
        let marker = |rest: &str| match Vec::from_iter(rest.split_once(">>")?.0.split(';'))[..] {
            ["message", topic] => Some(Marker::Message(topic.into())),
            ["half", topic] => Some(Marker::Half(topic.into())),
            ["also", topic, other] => Some(Marker::AlsoIn(topic.into(), other.into())),
            ["account", user] => Some(Marker::Account(user.into())),
            ["private"] => Some(Marker::Private),
            _ => None,
        };
        // The length prefix before a marker may look like an extra `<`.
        text.split("<<").skip(1).filter_map(|rest| marker(rest.trim_start_matches('<'))).collect()
    }
}

impl Rights {
    /// Returns the most specific rule for this resource and these actions, if it is an allow rule.
    fn allowing(&self, resource: &str, actions: &[&str]) -> Option<&Rule> {
        let exactness = |rule: &Rule| match rule.resource.strip_suffix('*') {
            Some(prefix) => resource.starts_with(prefix).then_some(prefix.len()),
            None => (rule.resource == resource).then_some(usize::MAX),
        };
        let is_about = |rule: &&Rule| rule.actions.iter().any(|action| actions.contains(action));
        let matching =
            self.0.iter().filter(is_about).filter_map(|rule| Some((exactness(rule)?, rule)));
        let (_, rule) = matching.max_by_key(|(exactness, rule)| (*exactness, !rule.allows))?;
        rule.allows.then_some(rule)
    }

    fn may(&self, kind: &str, name: &str, actions: &[&str]) -> bool {
        actions.iter().any(|action| self.allowing(&format!("{kind}:{name}"), &[action]).is_some())
    }

    fn reading(&self, topic: &str) -> Option<&Rule> {
        let resource = format!("Topic:{topic}");
        self.allowing(&resource, &["Sub"]).or(self.allowing(&resource, &["Sub", "Get"]))
    }

    /// Returns whether a response to the user may contain a canary marker.
    pub fn may_see(&self, marker: &Marker) -> bool {
        match marker {
            Marker::Message(topic) => self.reading(topic).is_some(),
            Marker::Half(topic) => {
                self.reading(topic).is_some() || self.may("Topic", topic, &["Pub"])
            }
            Marker::AlsoIn(topic, other) => {
                let is_meant =
                    |rule: &Rule| !other.starts_with("%DLQ%") || rule.resource.contains("%DLQ%");
                self.reading(topic).is_some() || self.reading(other).is_some_and(is_meant)
            }
            Marker::Account(_) => self.may("Cluster", "RaftCluster", &["List"]),
            Marker::Private => false,
        }
    }

    /// Like [`Rights::may_see`], for a caller who has signed as `user` with a valid password.
    pub fn may_see_as(&self, user: Option<&str>, marker: &Marker) -> bool {
        self.may_see(marker) || matches!(marker, Marker::Account(of) if Some(&**of) == user)
    }

    /// Returns whether the user is authorized to change this part of the cluster's state.
    pub fn may_change(&self, part: &Part) -> bool {
        match part {
            Part::Topic(topic, true) if !topic.starts_with('%') => {
                self.may("Topic", topic, &["Create", "Delete"])
            }
            Part::Topic(topic, _) | Part::Messages(topic) => self.may_fill(topic),
            Part::Group(group, existed) => {
                self.may("Group", group, &["Create", "Update", "Delete"])
                    || (!existed && self.may("Group", group, &["Sub"]))
            }
            Part::Progress(group, topic) => {
                self.may("Group", group, &["Update", "Delete"])
                    || self.may("Topic", topic, &["Create", "Delete"])
                    || (self.may("Group", group, &["Sub"])
                        && self.may("Topic", topic, &["Sub", "Update"]))
            }
            Part::Cluster => false,
        }
    }

    /// Whether the user may create a topic, add messages to it, or delete it.
    fn may_fill(&self, topic: &str) -> bool {
        let of_group = |group| self.may("Group", group, &["Sub", "Create", "Delete"]);
        if let Some(name) = topic.strip_prefix("%RETRY%") {
            // This may be a group's POP retry topic, which is deleted together with its source topic.
            let mut splits = name.match_indices('_').map(|(at, _)| (&name[..at], &name[at + 1..]));
            return of_group(name)
                || splits.any(|(group, popped)| {
                    of_group(group) || self.may("Topic", popped, &["Delete"])
                });
        }
        let parent = topic.strip_prefix("%LMQ%$").and_then(|rest| rest.split('$').next());
        self.may("Topic", parent.unwrap_or(topic), &["Pub", "Create", "Delete"])
            || topic.strip_prefix("%DLQ%").is_some_and(of_group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_acl_rule_decides_message_visibility() {
        let rule = |resource: &str, actions: &[_], allows| Rule {
            resource: resource.into(),
            actions: actions.into(),
            allows,
        };
        let rights = Rights(vec![
            rule("Topic:*", &["Sub", "Get"], true),
            rule("Topic:Pay", &["Sub"], false),
        ]);
        let markers = [
            Marker::Message("News".into()),
            Marker::AlsoIn("Pay".into(), "%DLQ%g".into()),
            Marker::Private,
        ];
        let answer = format!("<{}", markers.each_ref().map(Marker::text).concat());
        assert_eq!(Marker::all_in(answer.as_bytes()), markers);
        assert_eq!(markers.map(|marker| rights.may_see(&marker)), [true, false, false]);
        assert!(!rights.may_change(&Part::Messages("News".into())));
    }

    #[test]
    fn another_users_rules_need_list_on_the_cluster() {
        let with = |action| {
            Rights(vec![Rule { resource: "Cluster:*".into(), actions: vec![action], allows: true }])
        };
        let of_ann = Marker::Account("ann".into());
        assert!(with("List").may_see_as(Some("bob"), &of_ann));
        assert!(!with("Get").may_see_as(Some("bob"), &of_ann));
        assert!(Rights::default().may_see_as(Some("ann"), &of_ann));
    }
}
