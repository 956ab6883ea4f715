//! Compares producers' send results with what consumers received, in one table row for each kind of message.
//!
//! The check allows only for periods in which a group had no leader, and for sends without a response.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A message counts as late if it is consumed more than this long after it was due.
const LATE_MS: i64 = 2_000;
/// Maximum number of offending messages listed per column.
const NAMED_MAX: usize = 5;

/// Where a message is stored.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub group: &'static str,
    pub queue: i32,
    pub offset: i64,
}

/// The outcome of a send, as the producer saw it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Told {
    /// Acknowledged: consumers must receive the message.
    Accepted,
    /// Rolled back: consumers must never receive the message.
    RolledBack,
    /// No response: the message may or may not be stored.
    Nothing,
    /// No response, so the local transaction did not run: consumers must never receive the message.
    NotRun,
}

/// The expected outcome for one message.
#[derive(Debug, Clone)]
pub struct Promise {
    pub told: Told,
    /// Earliest allowed delivery time.
    pub not_before_ms: i64,
    /// When the message is due. After that, only an election may delay its delivery.
    pub due_ms: i64,
    /// The locations reported in send responses, if consumers read the message from there.
    pub places: BTreeSet<Place>,
}

impl Promise {
    /// Creates the expectation for a message whose send responses do not report its final location.
    pub fn new(told: Told, not_before_ms: i64, due_ms: i64) -> Promise {
        Promise { told, not_before_ms, due_ms, places: BTreeSet::new() }
    }
}

/// Expected outcomes by message body. Bodies are unique.
pub type Promises = BTreeMap<String, Promise>;

/// The observed outcome for one message.
#[derive(Debug, Clone, Default)]
pub struct Found {
    /// All locations at which the message is stored.
    pub places: BTreeSet<Place>,
    /// When the message was first stored in a consumable queue.
    pub stored_ms: Option<i64>,
    /// When a consumer first received the message.
    pub consumed_ms: Option<i64>,
}

/// The times in which groups had no leader.
#[derive(Debug, Default)]
pub struct Elections(pub Vec<Election>);

#[derive(Debug)]
pub struct Election {
    pub group: &'static str,
    pub from_ms: i64,
    pub to_ms: i64,
}

impl Elections {
    /// Returns how long a group had no leader within an interval.
    fn within(&self, group: &str, from_ms: i64, to_ms: i64) -> i64 {
        let of_group = self.0.iter().filter(|election| election.group == group);
        let shared =
            of_group.map(|election| election.to_ms.min(to_ms) - election.from_ms.max(from_ms));
        shared.filter(|shared_ms| *shared_ms > 0).sum()
    }
}

impl fmt::Display for Elections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut times_ms: Vec<i64> = self.0.iter().map(|one| one.to_ms - one.from_ms).collect();
        times_ms.sort_unstable();
        let longest_ms = times_ms.last().copied().unwrap_or(0);
        let median_ms = times_ms.get(times_ms.len() / 2).copied().unwrap_or(0);
        write!(f, "{} times, p50 {median_ms} ms, longest {longest_ms} ms", times_ms.len())
    }
}

/// One row of the table: bodies of the messages with each problem.
#[derive(Debug, Default)]
pub struct Row {
    pub kind: &'static str,
    pub acknowledged: usize,
    pub lost: Vec<String>,
    pub early: Vec<String>,
    pub late: Vec<String>,
    pub twice: Vec<String>,
    pub wrong_outcome: Vec<String>,
    /// Each message's delay from due time to consumption, including elections, sorted.
    pub delays_ms: Vec<i64>,
    /// The longest delay that no election explains.
    pub unexplained_ms: i64,
}

impl Row {
    pub const HEAD: &str = "| kind | acknowledged | lost | early | late | twice | wrong outcome | \
                            delay p50 / p99 / max | without elections |\n|---|---|---|---|---|---|---|---|---|";

    fn problems(&self) -> [(&'static str, &Vec<String>); 5] {
        [
            ("lost", &self.lost),
            ("early", &self.early),
            ("late", &self.late),
            ("twice", &self.twice),
            ("wrong outcome", &self.wrong_outcome),
        ]
    }

    /// Some messages for each problem; empty if there is none.
    pub fn complaint(&self) -> String {
        let found = self.problems().into_iter().filter(|(_, messages)| !messages.is_empty());
        let lines = found.map(|(problem, messages)| {
            let named = messages[..messages.len().min(NAMED_MAX)].join(", ");
            format!("{}, {problem}: {} in all: {named}\n", self.kind, messages.len())
        });
        lines.collect()
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let delay = |percent: usize| {
            let last = self.delays_ms.len().saturating_sub(1);
            self.delays_ms.get(last * percent / 100).copied().unwrap_or(0)
        };
        write!(f, "| {} | {} |", self.kind, self.acknowledged)?;
        for (_, messages) in self.problems() {
            write!(f, " {} |", messages.len())?;
        }
        write!(f, " {} / {} / {} ms |", delay(50), delay(99), delay(100))?;
        write!(f, " {} ms |", self.unexplained_ms)
    }
}

/// Compares the expected outcomes with the observed ones.
pub fn judge(
    kind: &'static str,
    promises: &Promises,
    found: &BTreeMap<String, Found>,
    elections: &Elections,
) -> Row {
    let mut row = Row { kind, ..Row::default() };
    let nothing = Found::default();
    for (body, promise) in promises {
        let found = found.get(body).unwrap_or(&nothing);
        let is_acknowledged = matches!(promise.told, Told::Accepted | Told::RolledBack);
        row.acknowledged += usize::from(is_acknowledged);
        if found.places.len() > 1 {
            row.twice.push(format!("{body} at {:?}", found.places));
        }
        let is_elsewhere = !promise.places.is_empty() && promise.places != found.places;
        let is_never_there = matches!(promise.told, Told::RolledBack | Told::NotRun);
        if is_never_there && !found.places.is_empty() {
            row.wrong_outcome.push(format!("{body} was not committed"));
        } else if is_elsewhere && !found.places.is_empty() {
            let (told, is) = (&promise.places, &found.places);
            row.wrong_outcome.push(format!("{body} is at {is:?}, and answers said {told:?}"));
        }
        let (Some(place), Some(consumed_ms)) = (found.places.first(), found.consumed_ms) else {
            if promise.told == Told::Accepted {
                row.lost.push(body.clone());
            }
            continue;
        };
        if consumed_ms < promise.not_before_ms {
            row.early.push(format!("{body} by {} ms", promise.not_before_ms - consumed_ms));
        }
        if promise.told != Told::Accepted {
            continue;
        }
        let delay_ms = (consumed_ms - promise.due_ms).max(0);
        let explained_ms = elections.within(place.group, promise.due_ms, consumed_ms);
        row.delays_ms.push(delay_ms);
        row.unexplained_ms = row.unexplained_ms.max(delay_ms - explained_ms);
        if delay_ms - explained_ms > LATE_MS {
            let stored_ms = found.stored_ms.map_or(0, |stored_ms| stored_ms - promise.due_ms);
            row.late.push(format!(
                "{body} by {delay_ms} ms, stored after {stored_ms} ms, {explained_ms} ms without a leader"
            ));
        }
    }
    let unknown = found.keys().filter(|body| !promises.contains_key(*body));
    row.wrong_outcome.extend(unknown.map(|body| format!("{body} was never sent")));
    row.delays_ms.sort_unstable();
    row
}

#[test]
fn the_checker_classifies_lost_early_late_and_duplicate_messages() {
    let place = |offset| Place { group: "broker-a", queue: 0, offset };
    let elections = Elections(vec![Election { group: "broker-a", from_ms: 1_000, to_ms: 1_500 }]);
    /// (send outcome, reported locations, actual locations, consumption time, expected column)
    type Case = (Told, &'static [i64], &'static [i64], Option<i64>, &'static str);
    let cases: &[Case] = &[
        (Told::Accepted, &[], &[1], Some(1_000), ""),
        (Told::Accepted, &[1], &[1], Some(3_500), ""),
        (Told::Accepted, &[], &[1], Some(3_501), "late"),
        (Told::Accepted, &[], &[1], Some(999), "early"),
        (Told::Accepted, &[], &[], None, "lost"),
        (Told::Accepted, &[], &[1], None, "lost"),
        (Told::Accepted, &[], &[1, 2], Some(1_000), "twice"),
        (Told::Accepted, &[2], &[1], Some(1_000), "wrong outcome"),
        (Told::Accepted, &[1, 2], &[1], Some(1_000), "wrong outcome"),
        (Told::RolledBack, &[], &[], None, ""),
        (Told::RolledBack, &[], &[1], Some(1_000), "wrong outcome"),
        (Told::NotRun, &[], &[1], Some(1_000), "wrong outcome"),
        (Told::Nothing, &[], &[], None, ""),
        (Told::Nothing, &[], &[1], Some(9_000), ""),
        (Told::Nothing, &[], &[1, 2], Some(9_000), "twice"),
        (Told::Nothing, &[], &[1], Some(999), "early"),
    ];
    for case in cases {
        let (told, told_places, is_at, consumed_ms, column) = *case;
        let places = |offsets: &[i64]| offsets.iter().copied().map(place).collect();
        let promise = Promise { places: places(told_places), ..Promise::new(told, 1_000, 1_000) };
        let found = Found { places: places(is_at), consumed_ms, stored_ms: None };
        let promises = Promises::from([("m".to_owned(), promise)]);
        let row = judge("", &promises, &BTreeMap::from([("m".to_owned(), found)]), &elections);
        let wrong = row.problems().into_iter().filter(|(_, messages)| !messages.is_empty());
        let columns: Vec<&str> = wrong.map(|(column, _)| column).collect();
        assert_eq!(columns.join(", "), column, "{case:?}");
    }
    let stray = BTreeMap::from([("stray".to_owned(), Found::default())]);
    assert_eq!(judge("", &Promises::new(), &stray, &elections).wrong_outcome.len(), 1);
}
