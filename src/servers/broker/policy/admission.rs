//! Admission control for writes. Every rule matches exhaustively on every [`Origin`].
//!
//! Invariant: records are proposed only with a [`WritePermit`], and new messages get one only from
//! [`WritePolicy::admit`].

use raftmq_protocol::topic::TopicConfig;
use raftmq_state_machine::NewMessage;

use super::permissions::check_writable;
use super::restored::check_restore_fence;
use super::retirement::check_not_retired;
use super::{WritePolicy, topic_rules};
use crate::member::propose::WritePermit;
use crate::request::answer::Failure;

/// Where the records of a write come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A client of any protocol sends or publishes.
    Producer,
    /// An exactly-once pipeline stage sends its output messages.
    Output,
    /// A producer deletes keys of a compacted topic.
    Tombstone,
    /// A consumer gives a message back, for a retry or as a dead letter.
    Retry,
    /// A mirror copies from another cluster.
    Mirror,
    /// A transaction is committed, or resumed by an operator.
    Commit,
    /// Timers are due.
    Timer,
    /// Messages are moved out of a delay level, the POP in-flight set or an AMQP queue, where they can pin the log.
    Redelivery,
}

/// What a client sends.
#[derive(Clone, Copy)]
pub struct Sent<'a> {
    pub topic: &'a TopicConfig,
    pub queue_id: i32,
    pub messages: &'a [NewMessage],
    /// Whether the messages are delayed, timed or in a transaction.
    pub waits: bool,
    pub is_oneway: bool,
}

impl Sent<'_> {
    /// A send whose messages are not built yet.
    pub fn to(topic: &TopicConfig) -> Sent<'_> {
        Sent { topic, queue_id: -1, messages: &[], waits: false, is_oneway: false }
    }
}

#[derive(Debug, Clone, Copy)]
enum Rule {
    /// The broker's and the topic's permission to write.
    Permission,
    /// The write fence after a restore: nothing is enqueued during `restoreQuietMs`.
    RestoreFence,
    /// Disk usage is below `diskSpaceWarningLevelRatio`.
    DiskWatermark,
    Retirement,
    /// What the topic's policy demands of each message.
    TopicPolicy,
}

impl Rule {
    const ALL: [Rule; 5] = [
        Rule::Permission,
        Rule::RestoreFence,
        Rule::DiskWatermark,
        Rule::Retirement,
        Rule::TopicPolicy,
    ];

    /// Returns whether this rule applies to `origin`. `retention_waits` means that messages pin the oldest segment.
    fn binds(self, origin: Origin, retention_waits: bool) -> bool {
        use Origin::{Commit, Mirror, Output, Producer, Redelivery, Retry, Timer, Tombstone};
        match self {
            Rule::Permission => match origin {
                Producer | Output | Tombstone | Retry => true,
                // A secondary site rejects producers but accepts mirrored messages. The other origins were already
                // acknowledged with SEND_OK.
                Mirror | Commit | Timer | Redelivery => false,
            },
            Rule::RestoreFence => match origin {
                Producer | Output | Tombstone | Retry | Mirror | Commit | Timer | Redelivery => {
                    true
                }
            },
            Rule::DiskWatermark => match origin {
                Producer | Output | Retry | Mirror | Commit | Timer => true,
                // Redeliveries and tombstones are how disk space gets freed.
                Redelivery => !retention_waits,
                Tombstone => false,
            },
            Rule::TopicPolicy => match origin {
                Producer | Output | Tombstone | Mirror => true,
                // These messages were checked when they were sent.
                Retry | Commit | Timer | Redelivery => false,
            },
            Rule::Retirement => match origin {
                Producer | Tombstone | Mirror => true,
                // These writes drain the data that the retired group still holds.
                Output | Retry | Commit | Timer | Redelivery => false,
            },
        }
    }
}

impl WritePolicy {
    /// Checks a write against all rules. It has a `send` if a client names a topic that exists.
    pub fn admit(&self, origin: Origin, send: Option<Sent<'_>>) -> Result<WritePermit, Failure> {
        let topic = send.map(|it| it.topic);
        let retention_waits = self.member.disk.is_full() && self.member.disk.retention_waits();
        for rule in Rule::ALL.into_iter().filter(|rule| rule.binds(origin, retention_waits)) {
            match rule {
                Rule::Permission => {
                    check_writable(&self.member, topic, send.is_some_and(|it| it.is_oneway))
                }
                Rule::RestoreFence => check_restore_fence(
                    &self.member.view,
                    &self.member.config,
                    &self.member.replica,
                ),
                Rule::DiskWatermark => self.member.check_disk_space(),
                Rule::Retirement => {
                    check_not_retired(&self.member, topic.map_or("", |it| &it.topic_name))
                }
                Rule::TopicPolicy => send.map_or(Ok(()), |it| topic_rules::check(self, origin, it)),
            }?;
        }
        #[cfg(madsim)]
        crate::policy::observe::admitted(origin);
        Ok(WritePermit::ACCEPTED)
    }
}
