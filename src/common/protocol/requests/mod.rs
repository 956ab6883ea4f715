//! The columns of the table of requests.

#[macro_use]
mod macros;
mod table;

pub use table::{Inline, NameServer, Query, Task, codes, row};

/// All that the servers know about a request before they decode it.
#[derive(Debug)]
pub struct Row {
    pub handler: Handler,
    pub purpose: Purpose,
    pub limit: Limit,
    pub rights: &'static [Right],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handler {
    /// Any broker, on the task that reads the connection. The handler forwards what needs the leader.
    Inline(Inline),
    /// A broker, on a task of its own.
    Task(HandledBy, Task),
    NameServer(NameServer),
}

/// Which member carries out a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandledBy {
    /// The member that received the request.
    Anyone,
    /// The member that received the request. A follower catches up before it returns an error.
    AnyoneCurrent,
    /// The leader. Other members forward the request.
    Leader,
}

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Message traffic, which counts against quotas. Clients send it to one address of their route, so a drain waits
    /// for them.
    Traffic,
    /// An operator's change, for the audit log. Clients commit offsets and create topics too, which is not recorded.
    Change,
    /// A member status query, which operators need most while there is no leader.
    Status,
    Other,
}

impl Purpose {
    /// The purpose of the requests with this code.
    pub fn of(code: i32) -> Purpose {
        row(code).map_or(Purpose::Other, |row| row.purpose)
    }
}

/// Which limit the body has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// The body holds messages or another request, whose own limits apply.
    Messages,
    Registration,
    Settings,
    Heartbeat,
    Json,
}

/// A right that a request needs. A string is the header field that names the resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    Cluster(Access),
    Topic(&'static str, Access),
    TopicIfNamed(&'static str, Access),
    /// Without a name, the request may reach a message of any topic.
    TopicOrAll(&'static str, Access),
    /// Names separated by semicolons.
    Topics(&'static str, Access),
    /// The field `topic`, trimmed as a name server trims it.
    RoutedTopic(Access),
    /// A reply goes to a client, whatever topic the request names.
    ReplyTopic,
    Group(&'static str, Access),
    GroupIfNamed(&'static str, Access),
    /// A consumer group, and the field `topic` as a topic that it consumes.
    Consumes(&'static str, Access),
    /// `List` on the cluster, unless the field `username` names the user who asks.
    ReadUser,
    /// Likewise for the field `subject`.
    ReadRules,
    ListTopics,
    ListGroups,
    /// The resources that the body names.
    In(Body),
    /// The rights of the [`Query`] that the request names.
    OfQuery,
}

/// The actions of which an ACL must allow one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Pub,
    Sub,
    Create,
    Update,
    Delete,
    Get,
    List,
    SubOrGet,
    SubOrUpdate,
    AnyUse,
}

/// A body that names topics or groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    Heartbeat,
    Locks,
    ClientConfig,
    Assignment,
    LiteSubscriptions,
    Acks,
    TopicList,
    GroupList,
    Group,
    RequestMode,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_create_update_or_delete_request_is_classified_for_auditing() {
        for code in (0..10_000)
            .filter(|code| matches!(row(*code), Some(Row { handler: Handler::Task(..), .. })))
        {
            let name = codes::name(code).unwrap_or_default();
            if ["UPDATE_", "DELETE_", "CREATE_"].iter().any(|verb| name.contains(verb)) {
                assert_eq!(Purpose::of(code), Purpose::Change, "{name}");
            }
        }
    }
}
