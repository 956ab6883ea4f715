//! Checks that each light queue holds exactly the messages addressed to it, once each and in log order, on every
//! member.
//!
//! At the end, the log is compared with the queues on the idle members, and with everything that a reader received
//! during the run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raftmq_broker::group::{FetchStatus, GroupView};
use raftmq_protocol::light_queue;

use super::Findings;
use super::equal_logs::Stored;
use super::readable::AT_ONCE;
use crate::parameters::Parameters;
use crate::workload::{LIGHT_QUEUES, given};

const WHOLE: &str =
    "a light queue holds the messages that named it, in order and once, on every member";
const GAP: &str = "who reads a light queue is given one message after the other";
const ENTERED: &str = "an acknowledged message is in all light queues that it names";

/// A message of a light queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LightMessage {
    /// The message's offset in the queue.
    pub offset: i64,
    /// The message's number. `None` if no producer sent this message.
    pub number: Option<u64>,
}

/// A message that was sent.
#[derive(Debug, Clone)]
pub struct Sent {
    /// The target broker group.
    pub group: usize,
    /// The light queues to which the message is addressed.
    pub queues: Vec<&'static str>,
    /// Whether the send was acknowledged.
    pub is_stored: bool,
}

/// The contents of one light queue on one member.
struct MemberQueue {
    member: String,
    group: usize,
    queue: &'static str,
    /// The range of log positions that the member holds.
    positions: std::ops::Range<i64>,
    messages: Vec<LightMessage>,
}

#[derive(Default)]
struct Observed {
    sent: Vec<Sent>,
    /// The messages that a reader got, by group, light queue and offset.
    given: BTreeMap<(usize, &'static str, i64), Option<u64>>,
    shown: Vec<MemberQueue>,
}

/// The observations of a run's light queues. Clones share them.
#[derive(Clone, Default)]
pub struct LightQueues {
    known: Arc<Mutex<Observed>>,
}

impl LightQueues {
    fn known(&self) -> MutexGuard<'_, Observed> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a message that is about to be sent. Returns its number.
    pub fn sends(&self, sent: Sent) -> u64 {
        let mut known = self.known();
        known.sent.push(sent);
        known.sent.len() as u64 - 1
    }

    /// A send was acknowledged.
    pub fn is_stored(&self, number: u64) {
        let number = usize::try_from(number).expect("messages are few");
        self.known().sent[number].is_stored = true;
    }

    /// Records the messages returned by a read from offset `from`, and checks that they have no gap.
    pub fn gives(
        &self,
        group: usize,
        queue: usize,
        from: i64,
        messages: &[LightMessage],
        findings: &Findings,
    ) {
        let queue = LIGHT_QUEUES[queue];
        if !messages.iter().map(|message| message.offset).eq(from..from + messages.len() as i64) {
            findings.report(GAP, format!("{queue} from {from} on: {messages:?}"));
        }
        let messages =
            messages.iter().map(|message| ((group, queue, message.offset), message.number));
        self.known().given.extend(messages);
    }

    /// Records the contents of an idle member's light queues.
    pub fn look(
        &self,
        member: &str,
        group: usize,
        view: &GroupView,
        parameters: &Parameters,
        findings: &Findings,
    ) {
        for queue in LIGHT_QUEUES {
            let positions =
                view.min_position().0.cast_signed()..view.max_position().0.cast_signed();
            let mut messages = Vec::new();
            let mut next = 0;
            loop {
                match view.fetch(queue, light_queue::QUEUE_ID, next, AT_ONCE, None) {
                    Ok(fetched) if fetched.status == FetchStatus::Found => {
                        messages.extend(given(parameters, queue, &fetched.records));
                        next = fetched.next_begin_offset;
                    }
                    Ok(fetched) if fetched.status == FetchStatus::OffsetTooSmall => {
                        next = fetched.next_begin_offset;
                    }
                    Ok(_) => break,
                    Err(error) => {
                        findings
                            .report(WHOLE, format!("{member}, {queue} from {next} on: {error}"));
                        break;
                    }
                }
            }
            let member = member.to_owned();
            self.known().shown.push(MemberQueue { member, group, queue, positions, messages });
        }
    }

    /// Compares all observations with a group's log. `number_of` extracts a message's number from its body. Retention
    /// has removed the log below `given_up`.
    pub fn judge(
        &self,
        group: usize,
        stored: &[Stored],
        number_of: impl Fn(&[u8]) -> Option<u64>,
        given_up: i64,
        findings: &Findings,
    ) {
        let known = self.known();
        for queue in LIGHT_QUEUES {
            let entered = stored.iter().filter_map(|record| {
                let (_, offset) = record.light_places.iter().find(|(name, _)| name == queue)?;
                let number = number_of(&record.body);
                Some((record.position, LightMessage { offset: *offset, number }))
            });
            let entered: Vec<(i64, LightMessage)> = entered.collect();
            for shown in known.shown.iter().filter(|one| (one.group, one.queue) == (group, queue)) {
                let held =
                    entered.iter().filter(|(position, _)| shown.positions.contains(position));
                if !held.clone().map(|(_, message)| message).eq(&shown.messages) {
                    let (member, has, named) = (&shown.member, shown.messages.len(), held.count());
                    let what =
                        format!("{member} shows {has} messages in {queue}, {named} named it");
                    findings.report(WHOLE, what);
                }
            }
            let at: BTreeMap<i64, Option<u64>> =
                entered.iter().map(|(_, message)| (message.offset, message.number)).collect();
            let given =
                known.given.iter().filter(|((of, name, _), _)| (*of, *name) == (group, queue));
            for ((_, _, offset), number) in given {
                if at.get(offset) != Some(number) {
                    let what = format!("a reader got {number:?} at {offset} of {queue}");
                    findings.report(WHOLE, what);
                }
            }
            for (number, sent) in (0..).zip(&known.sent) {
                let times = entered.iter().filter(|(_, message)| message.number == Some(number));
                let times = times.count();
                let names_it = sent.group == group && sent.queues.contains(&queue);
                let must_be = names_it && sent.is_stored && given_up == 0;
                if times > usize::from(names_it) || (must_be && times == 0) {
                    findings
                        .report(ENTERED, format!("message {number} is {times} times in {queue}"));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUEUE: &str = LIGHT_QUEUES[0];

    /// A record with a number as its body, at an offset of the queue.
    fn record(number: u64, offset: i64) -> Stored {
        Stored {
            topic: "readings".to_owned(),
            queue_id: 0,
            offset,
            position: 100 * (offset + 1),
            store_timestamp_ms: 0,
            reconsume_times: 0,
            delay_level: None,
            waits_for: None,
            origin: None,
            light_places: vec![(QUEUE.to_owned(), offset)],
            body: number.to_be_bytes().to_vec(),
        }
    }

    fn message(number: u64, offset: i64) -> LightMessage {
        LightMessage { offset, number: Some(number) }
    }

    fn found(queues: &LightQueues, stored: &[Stored]) -> Vec<&'static str> {
        let findings = Findings::default();
        let number_of = |body: &[u8]| body.try_into().ok().map(u64::from_be_bytes);
        queues.judge(0, stored, number_of, 0, &findings);
        findings.all().iter().map(|finding| finding.invariant).collect()
    }

    fn two_sent() -> LightQueues {
        let queues = LightQueues::default();
        for is_stored in [true, false] {
            queues.sends(Sent { group: 0, queues: vec![QUEUE], is_stored });
        }
        queues
    }

    #[test]
    fn checker_flags_missing_or_duplicate_light_queue_messages() {
        let queues = two_sent();
        assert!(found(&queues, &[record(0, 0)]).is_empty(), "nobody knows of the other one");
        assert!(found(&queues, &[record(1, 0), record(0, 1)]).is_empty());
        assert_eq!(found(&queues, &[record(1, 0)]), [ENTERED]);
        assert_eq!(found(&queues, &[record(0, 0), record(1, 1), record(1, 2)]), [ENTERED]);
    }

    #[test]
    fn checker_flags_a_replica_whose_light_queue_differs_from_the_log() {
        let shows = |messages: &[LightMessage], positions| {
            let queues = two_sent();
            let (member, messages) = ("n0".to_owned(), messages.to_vec());
            let shown = MemberQueue { member, group: 0, queue: QUEUE, positions, messages };
            queues.known().shown.push(shown);
            found(&queues, &[record(0, 0), record(1, 1)])
        };
        assert!(shows(&[message(0, 0), message(1, 1)], 0..999).is_empty());
        assert!(shows(&[message(1, 1)], 150..999).is_empty(), "retention removed the first");
        assert!(shows(&[message(0, 0)], 0..150).is_empty(), "it has not applied the second");
        assert_eq!(shows(&[message(0, 0)], 0..999), [WHOLE]);
        assert_eq!(shows(&[message(1, 1), message(0, 0)], 0..999), [WHOLE], "out of order");
    }

    #[test]
    fn checker_flags_skipped_or_wrong_messages_in_a_light_queue_read() {
        let (queues, findings) = (two_sent(), Findings::default());
        queues.gives(0, 0, 0, &[message(0, 0), message(1, 1)], &findings);
        assert!(findings.is_empty() && found(&queues, &[record(0, 0), record(1, 1)]).is_empty());
        assert_eq!(found(&queues, &[record(1, 0), record(0, 1)]), [WHOLE, WHOLE]);
        queues.gives(0, 0, 0, &[message(1, 1)], &findings);
        assert_eq!(findings.all()[0].invariant, GAP);
    }
}
