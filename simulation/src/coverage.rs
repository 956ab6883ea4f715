//! What the runs really did: the work of each feature, the commands in the log, and the origins of writes.
//!
//! Invariant: a new command or origin does not compile until it is named here. A sweep then fails until a run has it,
//! or a reason says why none does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use parking_lot::Mutex;
use raftmq_engine::state::{Kind, payload};
use raftmq_engine::store::log::LogEntry;
use raftmq_server::broker::observe::{Origin, take_admitted};

use crate::features::Feature;
use crate::parameters::Parameters;

/// Features that none of so many seeds draws together exclude each other.
const SEEDS_FOR_PAIRS: u64 = 5_000;
const OF_MIRRORS: &str = "the mirror is a tool between two clusters, and has process tests";

/// A figure of a run, and perhaps the reason why no run has it.
type Expected = (&'static str, Option<&'static str>);

macro_rules! figures {
    ($table:ident, $name_of:ident, $prefix:literal, $kind:ident: $($variant:ident $(= $reason:expr)?,)*) => {
        const $table: &[Expected] = &[$((concat!($prefix, stringify!($variant)), [$($reason)?].first().copied()),)*];

        fn $name_of(kind: &$kind) -> &'static str {
            match kind {
                $($kind::$variant { .. } => concat!($prefix, stringify!($variant)),)*
            }
        }
    };
}

figures! {
    COMMANDS, command_name, "command:", Kind:
    UpsertTopic, CreateTopicIfAbsent, DeleteTopic, UpsertGroup, CreateGroupIfAbsent, DeleteGroup, CommitOffsets, Retain,
    LockQueues, ReleaseLocks, ResetOffsets, ResetsTaken, AdvanceSchedule, RaiseLevel, ForgetTopics, OpenTransaction,
    CheckTransactions, EndTransaction, KeepTransaction, AdvanceTimers, RecallTimers, PopMessages, AckMessages,
    ChangeInvisibleTime, EnterLightQueues, ForgetLightQueues, SetAccount, NoteChange, SetSubscription, SetRetired,
    Offload, MarkRestored, MarkInputs, SetTopicRules, Expire, Carry, ChangeRows, CarryQueued, SetSettings,
    SetRequestMode,
    BeginQueue = OF_MIRRORS,
    AdvanceMirror = OF_MIRRORS,
}

figures! {
    ORIGINS, origin_name, "origin:", Origin:
    Producer, Output, Tombstone, Retry, Commit, Timer, Redelivery,
    Mirror = OF_MIRRORS,
}

fn work_name(feature: Feature) -> String {
    format!("work:{}", feature.name())
}

/// The figures that a sweep must have.
pub fn expected() -> impl Iterator<Item = String> {
    let drawn = COMMANDS.iter().chain(ORIGINS).filter(|(_, reason)| reason.is_none());
    let work = Feature::ALL.iter().copied().map(work_name);
    drawn.map(|(name, _)| (*name).to_owned()).chain(work)
}

/// What one run did.
#[derive(Default)]
pub struct Work(Mutex<BTreeMap<String, u64>>);

impl Work {
    /// Counts that a feature had an effect.
    pub fn did(&self, feature: Feature) {
        self.count(work_name(feature));
    }

    fn count(&self, name: String) {
        *self.0.lock().entry(name).or_default() += 1;
    }

    /// Counts the writes that were admitted since the last call.
    pub fn count_origins(&self) {
        take_admitted().iter().for_each(|origin| self.count(origin_name(origin).to_owned()));
    }

    /// Counts the commands of a committed entry, and the work that they show.
    pub fn count_entry(&self, entry: &LogEntry, parameters: &Parameters) {
        let did = |feature| {
            if parameters.has(feature) {
                self.did(feature);
            }
        };
        let Ok(parsed) = payload::parse(&entry.payload) else {
            // Settings count once for each leader that ran with them.
            use Feature::{AsyncFlush, DifferingFiles, GroupAddress, Tuning};
            return [AsyncFlush, DifferingFiles, GroupAddress, Tuning].into_iter().for_each(did);
        };
        for kind in parsed.batch.commands.iter().filter_map(|command| command.kind.as_ref()) {
            self.count(command_name(kind).to_owned());
            did(match kind {
                Kind::EndTransaction(_) => Feature::Transactions,
                Kind::AdvanceTimers(_) => Feature::Timers,
                Kind::AdvanceSchedule(_) => Feature::Delays,
                Kind::AckMessages(_) => Feature::Pop,
                Kind::EnterLightQueues(_) => Feature::LightQueues,
                Kind::LockQueues(_) => Feature::QueueLocks,
                Kind::DeleteTopic(_) => Feature::Deletions,
                Kind::Retain(retain) if retain.position > 0 => Feature::Turnover,
                Kind::Offload(_) => Feature::Tiers,
                Kind::SetAccount(_) => Feature::Accounts,
                Kind::SetRetired(_) => Feature::Retirement,
                Kind::Expire(_) => Feature::ShortTime,
                Kind::MarkInputs(_) => Feature::Outputs,
                Kind::MarkRestored(_) => Feature::Restore,
                _ => continue,
            });
        }
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.lock().iter().try_for_each(|(name, count)| write!(f, " {name}={count}"))
    }
}

/// For each pair of features, the number of seeds in which both did work. A feature pairs with itself too.
#[derive(Default)]
pub struct Pairs(BTreeMap<(Feature, Feature), u64>);

fn pairs_of(has: impl Fn(Feature) -> bool) -> Vec<(Feature, Feature)> {
    let some = Vec::from_iter(Feature::ALL.iter().copied().filter(|it| has(*it)));
    let all = some.iter().flat_map(|one| some.iter().map(|other| (*one, *other)));
    all.filter(|(one, other)| one >= other).collect()
}

impl Pairs {
    /// Takes the line of figures of a run.
    pub fn take(&mut self, figures: &str) {
        for pair in pairs_of(|it| figures.contains(&format!(" {}=", work_name(it)))) {
            *self.0.entry(pair).or_default() += 1;
        }
    }

    /// The pairs that can meet, with their counts, the rarest first.
    pub fn by_rarity(&self) -> Vec<(u64, (Feature, Feature))> {
        let runs = (0..SEEDS_FOR_PAIRS).map(Parameters::of);
        let possible: BTreeSet<_> = runs.flat_map(|run| pairs_of(|it| run.has(it))).collect();
        let distinct = possible.into_iter().filter(|(one, other)| one != other);
        let mut counted = Vec::from_iter(distinct.map(|pair| (self.count(pair), pair)));
        counted.sort();
        counted
    }

    fn count(&self, pair: (Feature, Feature)) -> u64 {
        self.0.get(&pair).copied().unwrap_or(0)
    }

    /// A row for each feature: its work, and the seeds in which it met each feature above it, and itself.
    pub fn table(&self, figure: impl Fn(&str) -> u64) -> String {
        let mut text =
            format!("{:<16}{:>9}  seeds with each feature above, and in all", "feature", "work");
        for (row, one) in Feature::ALL.iter().enumerate() {
            let _ = write!(text, "\n{:<16}{:>9} ", one.name(), figure(&work_name(*one)));
            for other in &Feature::ALL[..=row] {
                let _ = write!(text, " {:>3}", self.count((*one, *other)));
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_meet_where_both_work_and_exclusive_ones_are_not_missed() {
        let mut pairs = Pairs::default();
        pairs.take("terms=2 work:mqtt=5 work:tiers=1");
        pairs.take("terms=2 work:mqtt=5");
        let counted = pairs.by_rarity();
        assert_eq!(counted.last(), Some(&(1, (Feature::Mqtt, Feature::Tiers))));
        assert!(counted.contains(&(0, (Feature::Amqp, Feature::Mqtt))));
        assert!(!counted.contains(&(0, (Feature::Cleanup, Feature::Restore))));
    }
}
