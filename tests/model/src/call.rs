//! The calls of a sequence, and their text in reports.
//!
//! Invariant: every list of calls can be played. A call about a message that its client does not have does nothing, so
//! shrinking may remove any call.

use std::fmt::{self, Display, Formatter};

/// The invisible time of a message that is not meant to come again by itself.
pub const LONG_MS: i64 = 60_000;
/// The shortest invisible time of a gRPC receive.
pub const SHORT_GRPC_MS: i64 = 10_000;
/// The delay of a timer.
pub const TIMER_MS: i64 = 3_000;

/// A topic. Joined by `_`, group `g_x` and topic `t` give the same name as `g` and `x_t`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    T,
    XT,
}

/// A consumer group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    G,
    GX,
    /// It pops in order.
    Ordered,
}

/// The number of a message in its sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message(pub u32);

/// The protocol of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Front {
    Remoting,
    Grpc,
}

/// What filters look at.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Labels {
    pub tag: Option<&'static str>,
    /// The user property `color`.
    pub color: Option<&'static str>,
}

/// A subscription. The tags `Aa` and `BB` have the same hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filter {
    All,
    Aa,
    BbOrCc,
    Red,
    ColorlessOrAa,
    /// An SQL92 expression that does not parse.
    Broken,
}

impl Filter {
    pub fn expression(self) -> &'static str {
        match self {
            Filter::All => "*",
            Filter::Aa => "Aa",
            Filter::BbOrCc => "BB || Cc",
            Filter::Red => "color = 'red'",
            Filter::ColorlessOrAa => "color IS NULL OR TAGS = 'Aa'",
            Filter::Broken => "color = = 'red'",
        }
    }

    pub fn is_sql(self) -> bool {
        matches!(self, Filter::Red | Filter::ColorlessOrAa | Filter::Broken)
    }

    pub fn selects(self, Labels { tag, color }: Labels) -> bool {
        match self {
            Filter::All => true,
            Filter::Aa => tag == Some("Aa"),
            Filter::BbOrCc => matches!(tag, Some("BB" | "Cc")),
            Filter::Red => color == Some("red"),
            Filter::ColorlessOrAa => color.is_none() || tag == Some("Aa"),
            Filter::Broken => false,
        }
    }

    /// Whether a broker may hand the message out. Remoting clients compare tags again, and gRPC clients do not.
    pub fn may_pass(self, labels: Labels, front: Front) -> bool {
        let has_hash =
            matches!(self, Filter::Aa | Filter::BbOrCc) && matches!(labels.tag, Some("Aa" | "BB"));
        self.selects(labels) || (has_hash && front == Front::Remoting)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicSettings {
    pub queues: usize,
    pub is_writable: bool,
    /// The attribute `message.type`.
    pub message_type: &'static str,
    /// An attribute for a retention of its own. No sequence lasts long enough for it to remove a message.
    pub retention: Option<&'static str>,
}

/// See [`TopicSettings::retention`].
pub const COMPACTED: &str = "cleanup.policy=COMPACTION";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSettings {
    /// `retryMaxTimes`.
    pub retries: u32,
    /// `consumeEnable`.
    pub is_enabled: bool,
}

/// An attribute that an operator gives a new topic or group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attribute {
    pub is_of_group: bool,
    pub key: &'static str,
    pub value: &'static str,
    /// Whether raftmq acts on it. Otherwise it has to be refused.
    pub has_effect: bool,
}

/// The kind of a send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// Two messages, with this number and the next.
    Batch,
    Fifo,
    /// With this delay level.
    Level(usize),
    Timer,
    Half,
    /// An empty tag, key and property value, which count as absent.
    EmptyFields,
    /// It names a timer in `TIMER_DEL_UNIQKEY`.
    Cancel(Message),
    NoBody,
    NoQueue,
    /// A delivery time beyond the limit.
    TooLate,
    /// A user property with the name of a system property.
    Reserved,
    /// It names a message that the group has got as its input.
    Output(Group, Message),
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Plain => "plain",
            Kind::Batch => "batch",
            Kind::Fifo => "fifo",
            Kind::Level(_) => "delayed",
            Kind::Timer => "timer",
            Kind::Half => "half",
            Kind::EmptyFields => "empty-fields",
            Kind::Cancel(_) => "cancellation",
            Kind::NoBody => "no-body",
            Kind::NoQueue => "no-queue",
            Kind::TooLate => "too-late",
            Kind::Reserved => "reserved-property",
            Kind::Output(..) => "output",
        }
    }

    /// The value of `message.type` for which gRPC takes it, beside `MIXED`.
    pub fn message_type(self) -> &'static str {
        match self {
            Kind::Fifo => "FIFO",
            Kind::Level(_) | Kind::Timer | Kind::TooLate | Kind::Cancel(_) => "DELAY",
            Kind::Half => "TRANSACTION",
            _ => "NORMAL",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Send {
    pub message: Message,
    pub topic: Topic,
    /// Taken modulo the topic's queues. A gRPC front end chooses by itself.
    pub queue: usize,
    pub front: Front,
    pub kind: Kind,
    pub labels: Labels,
}

impl Send {
    pub fn messages(&self) -> impl Iterator<Item = Message> + use<> {
        let count = if self.kind == Kind::Batch { 2 } else { 1 };
        (self.message.0..self.message.0 + count).map(Message)
    }
}

/// How the broker learns a pull's subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Told {
    InRequest,
    ByHeartbeat,
    /// The heartbeat has not reached this broker, as after a restart.
    NotYet,
}

/// A consumer pulls each queue of a topic, and commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pull {
    pub group: Group,
    pub topic: Topic,
    pub filter: Filter,
    pub told: Told,
    /// One message of each queue, instead of all.
    pub takes_one: bool,
    /// It asks for the group's offsets, instead of going on where it was.
    pub restarts: bool,
}

/// A consumer pops, or receives by gRPC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pop {
    pub group: Group,
    pub topic: Topic,
    pub front: Front,
    pub filter: Filter,
    pub invisible_ms: i64,
    /// One message, instead of all.
    pub takes_one: bool,
}

/// A receipt handle that a group has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    pub group: Group,
    pub message: Message,
    /// That of the delivery before the last one.
    pub is_older: bool,
}

/// Where a reset puts a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Start,
    End,
    /// So many messages before the end of queue 0, as `mqadmin resetOffsetByTime -q 0 -o` does it.
    Back(i64),
}

/// What a client or an operator does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    Topic(Topic, TopicSettings),
    DeleteTopic(Topic),
    Group(Group, GroupSettings),
    DeleteGroup {
        group: Group,
        with_offsets: bool,
    },
    Attribute(Attribute),
    Send(Send),
    /// Sends a popped message on, with all its properties.
    Relay {
        held: Held,
        copy: Message,
        topic: Topic,
    },
    End {
        message: Message,
        commits: bool,
    },
    Recall(Message),
    Pull(Pull),
    /// Level 0 leaves the delay to the broker, and -1 asks for a dead letter.
    SendBack {
        group: Group,
        message: Message,
        level: i32,
    },
    PullRetries(Group),
    Pop(Pop),
    Ack(Held),
    Change {
        held: Held,
        invisible_ms: i64,
    },
    /// gRPC's `ForwardMessageToDeadLetterQueue`.
    Bury(Held),
    Reset {
        group: Group,
        topic: Topic,
        target: Target,
    },
    Progress {
        group: Group,
        topic: Topic,
    },
    Wait {
        duration_ms: i64,
    },
}

impl Display for Topic {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Topic::T { "t" } else { "x_t" })
    }
}

impl Display for Group {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Group::G => "g",
            Group::GX => "g_x",
            Group::Ordered => "ordered",
        })
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "m{}", self.0)
    }
}

impl Display for Front {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Front::Grpc { "grpc" } else { "remoting" })
    }
}

/// The text if the condition holds.
fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}

fn wanted(filter: Filter, takes_one: bool) -> String {
    let filter = format!(" where {}", filter.expression());
    format!("{}{}", when(takes_one, " one"), when(filter != " where *", &filter))
}

impl Display for Held {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.message, when(self.is_older, " by its older handle"))
    }
}

impl Display for Send {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Send { message, topic, queue, front, kind, labels } = self;
        write!(f, "send {} {message} to {topic}", kind.name())?;
        match front {
            Front::Remoting => write!(f, "/{queue}")?,
            Front::Grpc => write!(f, " by grpc")?,
        }
        match kind {
            Kind::Level(level) => write!(f, ", level {level}")?,
            Kind::Cancel(timer) => write!(f, ", for {timer}")?,
            Kind::Output(group, input) => write!(f, ", of {input} in {group}")?,
            _ => {}
        }
        labels.tag.iter().try_for_each(|tag| write!(f, ", tag {tag}"))?;
        labels.color.iter().try_for_each(|color| write!(f, ", color {color}"))
    }
}

impl Display for Call {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Call::Topic(topic, TopicSettings { queues, is_writable, message_type, retention }) => {
                let perm = when(!is_writable, ", read-only");
                write!(f, "topic {topic}: {queues} queues, {message_type}{perm}")?;
                retention.iter().try_for_each(|attribute| write!(f, ", {attribute}"))
            }
            Call::DeleteTopic(topic) => write!(f, "delete topic {topic}"),
            Call::Group(group, GroupSettings { retries, is_enabled }) => {
                write!(f, "group {group}: {retries} retries{}", when(!is_enabled, ", disabled"))
            }
            Call::DeleteGroup { group, with_offsets } => {
                write!(f, "delete group {group}{}", when(with_offsets, " with its offsets"))
            }
            Call::Attribute(Attribute { is_of_group, key, value, .. }) => {
                write!(f, "new {} with +{key}={value}", if is_of_group { "group" } else { "topic" })
            }
            Call::Send(send) => send.fmt(f),
            Call::Relay { held, copy, topic } => {
                write!(f, "{} sends {held} on to {topic} as {copy}", held.group)
            }
            Call::End { message, commits: true } => write!(f, "commit {message}"),
            Call::End { message, commits: false } => write!(f, "roll back {message}"),
            Call::Recall(message) => write!(f, "recall {message}"),
            Call::Pull(Pull { group, topic, filter, told, takes_one, restarts }) => {
                let told = match told {
                    Told::InRequest => "",
                    Told::ByHeartbeat => ", after a heartbeat",
                    Told::NotYet => ", before its heartbeat",
                };
                let (restarts, wanted) =
                    (when(restarts, " restarts and"), wanted(filter, takes_one));
                write!(f, "{group}{restarts} pulls {topic}{wanted}{told}")
            }
            Call::SendBack { group, message, level } => {
                write!(f, "{group} sends {message} back, level {level}")
            }
            Call::PullRetries(group) => write!(f, "{group} pulls its retries"),
            Call::Pop(Pop { group, topic, front, filter, invisible_ms, takes_one }) => {
                let (wanted, by) =
                    (wanted(filter, takes_one), when(front == Front::Grpc, " by grpc"));
                write!(f, "{group} pops {topic}{wanted}{by} for {invisible_ms} ms")
            }
            Call::Ack(held) => write!(f, "{} acknowledges {held}", held.group),
            Call::Change { held, invisible_ms } => {
                write!(f, "{} hides {held} for {invisible_ms} ms", held.group)
            }
            Call::Bury(held) => write!(f, "{} makes {held} a dead letter", held.group),
            Call::Reset { group, topic, target } => match target {
                Target::Start => write!(f, "reset {group} to the start of {topic}"),
                Target::End => write!(f, "reset {group} to the end of {topic}"),
                Target::Back(count) => {
                    write!(f, "reset {group} to {count} before the end of {topic}/0")
                }
            },
            Call::Progress { group, topic } => write!(f, "progress of {group} in {topic}"),
            Call::Wait { duration_ms } => write!(f, "wait {duration_ms} ms"),
        }
    }
}
