//! The reference model, which defines the allowed responses of a cluster. It has no I/O and no clock.
//!
//! The model has two layers. [`queues`] defines which messages may and must be appended to a topic's queues. The test
//! driver reads these queues, so [`readers`] and [`leases`] can derive from their exact contents what a group may and
//! must receive.
//!
//! Invariant: where timing or an unknown outcome allows several states, the model keeps all of them. So it accepts
//! every response of a correct cluster.

mod leases;
mod ordered;
mod outcome;
mod outputs;
mod queues;
mod readers;
mod returns;
#[cfg(test)]
mod tests;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use self::leases::LeaseId;
pub use self::outcome::{Outcome, Rejection, Span};
pub use self::queues::SendReceipt;
use self::queues::{Sent, TopicState};
use self::readers::Reader;
pub use self::readers::{ConsumeStats, Pulled};
use self::returns::ExpectedCopy;
use crate::call::{Attribute, Group, GroupSettings, Message, Topic};
use crate::names::Names;

/// The maximum number of attempts that one uncertain call may hide: a gRPC front end retries a request until its
/// deadline.
const REPEATS_MAX: u32 = 16;

/// A response that the model does not allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// A short name of what went wrong, the same in all sequences.
    pub rule: String,
    /// What was seen.
    pub text: String,
    /// Earlier events of the affected consumer group, such as `reset`. They distinguish different causes of the same
    /// violation.
    pub events: BTreeSet<&'static str>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.text)
    }
}

/// The result of a check. After an error the model no longer knows the cluster's state, so the sequence ends.
pub type CheckResult<T = ()> = Result<T, Violation>;

pub fn violation<T>(rule: impl Into<String>, text: impl Into<String>) -> CheckResult<T> {
    Err(Violation { rule: rule.into(), text: text.into(), events: BTreeSet::new() })
}

/// Whether a call may succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Allowed {
    Yes,
    No,
    /// The call must be rejected with this code, because clients depend on it.
    NoWith(i32),
    /// Success and rejection are both valid, but the responses of two brokers can still be compared.
    Either,
    /// The response depends on timing or on an unknown outcome.
    Open,
}

/// A number that is only known to lie between two others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bounds {
    least: u32,
    most: u32,
}

impl Bounds {
    fn exactly(number: u32) -> Bounds {
        Bounds { least: number, most: number }
    }

    fn union(self, other: Bounds) -> Bounds {
        Bounds { least: self.least.min(other.least), most: self.most.max(other.most) }
    }

    fn contains(self, number: u32) -> bool {
        (self.least..=self.most).contains(&number)
    }
}

/// The group and topic whose POP retry topic has the same name.
fn sharer(names: (Group, Topic)) -> Option<(Group, Topic)> {
    match names {
        (Group::GX, Topic::T) => Some((Group::G, Topic::XT)),
        (Group::G, Topic::XT) => Some((Group::GX, Topic::T)),
        _ => None,
    }
}

pub struct Model {
    names: Names,
    topics: BTreeMap<Topic, TopicState>,
    groups: BTreeMap<Group, GroupSettings>,
    sent: BTreeMap<Message, Sent>,
    readers: BTreeMap<(Group, Topic), Reader>,
    returns: Vec<ExpectedCopy>,
    /// The input messages that have an exactly-once output: definitely (true) or possibly (false).
    marks: BTreeMap<outputs::Mark, bool>,
    /// The group and topic that the current call last accessed.
    focus: Option<(Group, Topic)>,
    /// The violations of the present call.
    pub noted: Vec<Violation>,
    /// The code of each response, 0 for success, with the name of its model case.
    pub answers: Vec<(String, i32)>,
}

impl Model {
    pub fn new(names: Names) -> Model {
        Model {
            names,
            topics: BTreeMap::new(),
            groups: BTreeMap::new(),
            sent: BTreeMap::new(),
            readers: BTreeMap::new(),
            returns: Vec::new(),
            marks: BTreeMap::new(),
            focus: None,
            noted: Vec::new(),
            answers: Vec::new(),
        }
    }

    pub fn begin_call(&mut self) {
        self.focus = None;
    }

    pub fn note(&mut self, judged: CheckResult) {
        let Err(mut violation) = judged else { return };
        if let Some(names) = self.focus {
            violation.events.extend(self.readers.get(&names).iter().flat_map(|one| &one.events));
            if sharer(names).is_some_and(|(other, _)| self.groups.contains_key(&other)) {
                violation.events.insert("shared-name");
            }
        }
        self.noted.push(violation);
    }

    /// Checks whether a call succeeded or was refused as it should in this case.
    fn verdict<T>(&mut self, case: &str, allowed: Allowed, outcome: &Outcome<T>) -> CheckResult {
        let Some(answer) = &outcome.answer else { return Ok(()) };
        let refusal = answer.as_ref().err();
        if allowed != Allowed::Open && outcome.doubt.is_none() {
            self.answers.push((case.to_owned(), refusal.map_or(0, |refusal| refusal.code)));
        }
        match (allowed, refusal) {
            (Allowed::No | Allowed::NoWith(_), None) => {
                violation(format!("{case}-accepted"), "the answer is success")
            }
            (Allowed::Yes, Some(Rejection { code, remark })) => {
                violation(format!("{case}-refused"), format!("code {code}: {remark}"))
            }
            (Allowed::NoWith(wanted), Some(Rejection { code, remark })) if *code != wanted => {
                violation(format!("{case}-code"), format!("{code}, not {wanted}: {remark}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks the response to a call that must succeed.
    pub fn must_succeed<T>(&mut self, case: &str, outcome: &Outcome<T>) -> CheckResult {
        self.verdict(case, Allowed::Yes, outcome)
    }

    pub fn group(&self, group: Group) -> Option<GroupSettings> {
        self.groups.get(&group).copied()
    }

    pub fn set_group(&mut self, group: Group, settings: GroupSettings) {
        self.groups.insert(group, settings);
        for reader in self.readers_of(group) {
            reader.allow_retries(settings.retries);
        }
    }

    pub fn delete_group(&mut self, group: Group, with_offsets: bool, span: Span) {
        self.groups.remove(&group);
        self.clear_input_marks(true, |of, _, _| with_offsets && of == group);
        for reader in self.readers_of(group) {
            if with_offsets {
                reader.forget("group-deletion", span);
            } else if group == Group::Ordered {
                reader.release_all();
            }
            reader.events.insert("group-deletion");
            // A deleted group has no retry limit.
            reader.allow_retries(u32::MAX);
        }
    }

    fn readers_of(&mut self, group: Group) -> impl Iterator<Item = &mut Reader> {
        self.readers.iter_mut().filter(move |(key, _)| key.0 == group).map(|(_, reader)| reader)
    }

    /// `shown` is the attribute's value as the broker reports it afterwards.
    pub fn attribute<T>(&mut self, wanted: Attribute, outcome: &Outcome<T>, shown: Option<&str>) {
        let Attribute { key, value, has_effect, .. } = wanted;
        let allowed = if has_effect { Allowed::Yes } else { Allowed::No };
        let verdict = self.verdict(&format!("attribute-{key}={value}"), allowed, outcome);
        self.note(verdict);
        if shown != outcome.success().map(|_| value) {
            self.note(violation("attribute-shown", format!("{key} is shown as {shown:?}")));
        }
    }
}
