//! The calls that make up a test sequence, and their formatting in reports.
//!
//! Invariant: every list of calls is executable. A call that refers to a message that its client does not hold is a
//! no-op, so shrinking may remove any call.

use std::fmt::{self, Display, Formatter};

/// A visibility timeout that is not meant to expire during a sequence.
pub const LONG_MS: i64 = 60_000;
/// The minimum visibility timeout of a gRPC receive.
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
    /// A group that uses orderly POP.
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

/// The message attributes that filters evaluate.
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

    /// Returns whether a broker may deliver the message. Remoting clients recheck tags after a hash match, but gRPC
    /// clients do not.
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
    /// A topic attribute that sets per-topic retention. No sequence lasts long enough for it to remove a message.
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
    /// Whether raftmq supports the attribute. An unsupported attribute must be rejected.
    pub has_effect: bool,
}

/// The kind of a send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// Two messages, with this number and the next.
    Batch,
    Fifo,
    /// A delayed message with this delay level.
    Level(usize),
    Timer,
    Half,
    /// An empty tag, key and property value, which count as absent.
    EmptyFields,
    /// A message that cancels a timer through `TIMER_DEL_UNIQKEY`.
    Cancel(Message),
    NoBody,
    NoQueue,
    /// A delivery time beyond the limit.
    TooLate,
    /// A user property with the name of a system property.
    Reserved,
    /// An exactly-once output, whose input is a message that the group has received.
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

    /// Returns the `message.type`, other than `MIXED`, of topics that accept this kind of send over gRPC.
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
    /// The queue id, modulo the topic's queue count. A gRPC front end chooses the queue itself.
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
pub enum SubscriptionSource {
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
    pub told: SubscriptionSource,
    /// Whether to pull only one message per queue, instead of all.
    pub takes_one: bool,
    /// Whether the consumer queries the committed offsets, instead of continuing from its own position.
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
    /// Whether to pop only one message, instead of all.
    pub takes_one: bool,
}

/// A receipt handle that a group has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HandleRef {
    pub group: Group,
    pub message: Message,
    /// Whether to use the previous delivery's handle instead of the latest.
    pub is_older: bool,
}

/// The target of a consumer offset reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Start,
    End,
    /// This many messages before the end of queue 0, as with `mqadmin resetOffsetByTime -q 0 -o`.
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
    /// Republishes a popped message with all its properties.
    Relay {
        held: HandleRef,
        copy: Message,
        topic: Topic,
    },
    End {
        message: Message,
        commits: bool,
    },
    Recall(Message),
    Pull(Pull),
    /// Sends a message back for a retry. Level 0 lets the broker choose the delay, and -1 dead-letters the message.
    SendBack {
        group: Group,
        message: Message,
        level: i32,
    },
    PullRetries(Group),
    Pop(Pop),
    Ack(HandleRef),
    Change {
        held: HandleRef,
        invisible_ms: i64,
    },
    /// gRPC's `ForwardMessageToDeadLetterQueue`.
    Bury(HandleRef),
    Reset {
        group: Group,
        topic: Topic,
        target: Target,
    },
    Progress {
        group: Group,
        topic: Topic,
    },
    /// Steps drawn from this seed, on topics and a group of their own.
    Rollout(u64),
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

impl Display for HandleRef {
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
                    SubscriptionSource::InRequest => "",
                    SubscriptionSource::ByHeartbeat => ", after a heartbeat",
                    SubscriptionSource::NotYet => ", before its heartbeat",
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
            Call::Rollout(seed) => write!(f, "rollout {seed}"),
            Call::Wait { duration_ms } => write!(f, "wait {duration_ms} ms"),
        }
    }
}
