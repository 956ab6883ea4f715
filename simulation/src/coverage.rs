//! Coverage counters: how often the runs exercised each feature, log command and write origin.
//!
//! Invariant: a new command or origin does not compile until it is listed here. A seed sweep then fails until a run
//! covers it, or it is exempted with a reason.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use parking_lot::Mutex;
use raftmq_broker::observe::{Origin, take_admitted};
use raftmq_state_machine::state::{Kind, payload};
use raftmq_state_machine::store::log::LogEntry;

use crate::features::Feature;
use crate::parameters::Parameters;

/// The number of seeds sampled for feature pairs. Features that none of them enables together count as mutually
/// exclusive.
const SEEDS_FOR_PAIRS: u64 = 5_000;
const OF_MIRRORS: &str = "the mirror is a tool between two clusters, and has process tests";

/// The name of a coverage counter and, if it is exempt, the reason why no run covers it.
type Expected = (&'static str, Option<&'static str>);

macro_rules! counters {
    ($table:ident, $name_of:ident, $prefix:literal, $kind:ident: $($variant:ident $(= $reason:expr)?,)*) => {
        const $table: &[Expected] = &[$((concat!($prefix, stringify!($variant)), [$($reason)?].first().copied()),)*];

        fn $name_of(kind: &$kind) -> &'static str {
            match kind {
                $($kind::$variant { .. } => concat!($prefix, stringify!($variant)),)*
            }
        }
    };
}

counters! {
    COMMANDS, command_name, "command:", Kind:
    UpsertTopic, CreateTopicIfAbsent, DeleteTopic, UpsertGroup, CreateGroupIfAbsent, DeleteGroup, CommitOffsets, Retain,
    LockQueues, ReleaseLocks, ResetOffsets, ResetsTaken, AdvanceSchedule, RaiseLevel, ForgetTopics, OpenTransaction,
    CheckTransactions, EndTransaction, KeepTransaction, AdvanceTimers, RecallTimers, PopMessages, AckMessages,
    ChangeInvisibleTime, EnterLightQueues, ForgetLightQueues, SetAccount, NoteChange, SetSubscription, SetRetired,
    Offload, MarkRestored, MarkInputs, SetTopicRules, Expire, Carry, ChangeRows, CarryQueued, SetSettings,
    SetRequestMode, RewindTime, NoteStart,
    BeginQueue = OF_MIRRORS,
    AdvanceMirror = OF_MIRRORS,
}

counters! {
    ORIGINS, origin_name, "origin:", Origin:
    Producer, Output, Tombstone, Retry, Commit, Timer, Redelivery,
    Mirror = OF_MIRRORS,
}

fn work_name(feature: Feature) -> String {
    format!("work:{}", feature.name())
}

/// Returns the names of the counters that a seed sweep must cover.
pub fn expected() -> impl Iterator<Item = String> {
    let drawn = COMMANDS.iter().chain(ORIGINS).filter(|(_, reason)| reason.is_none());
    let work = Feature::ALL.iter().copied().map(work_name);
    drawn.map(|(name, _)| (*name).to_owned()).chain(work)
}

/// The coverage counters of one run.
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

    /// Counts the commands of a committed entry, and the features that they exercise.
    pub fn count_entry(&self, entry: &LogEntry, parameters: &Parameters) {
        let did = |feature| {
            if parameters.has(feature) {
                self.did(feature);
            }
        };
        let Ok(parsed) = payload::parse(&entry.payload) else {
            // Features that are only settings count once per leader that ran with them.
            use Feature::{AsyncFlush, Balance, DifferingFiles, GroupAddress, Tuning};
            return [AsyncFlush, Balance, DifferingFiles, GroupAddress, Tuning]
                .into_iter()
                .for_each(did);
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

/// For each pair of features, the number of seeds that exercised both. A feature also pairs with itself.
#[derive(Default)]
pub struct Pairs(BTreeMap<(Feature, Feature), u64>);

fn pairs_of(has: impl Fn(Feature) -> bool) -> Vec<(Feature, Feature)> {
    let some = Vec::from_iter(Feature::ALL.iter().copied().filter(|it| has(*it)));
    let all = some.iter().flat_map(|one| some.iter().map(|other| (*one, *other)));
    all.filter(|(one, other)| one >= other).collect()
}

impl Pairs {
    /// Counts the feature pairs in a run's statistics line.
    pub fn take(&mut self, statistics: &str) {
        for pair in pairs_of(|it| statistics.contains(&format!(" {}=", work_name(it)))) {
            *self.0.entry(pair).or_default() += 1;
        }
    }

    /// Returns the pairs of compatible features with their counts, rarest first.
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

    /// Formats a row per feature: how often it was exercised, and in how many seeds, both together with each earlier
    /// feature and in total.
    pub fn table(&self, total: impl Fn(&str) -> u64) -> String {
        let mut text =
            format!("{:<16}{:>9}  seeds with each feature above, and in all", "feature", "work");
        for (row, one) in Feature::ALL.iter().enumerate() {
            let _ = write!(text, "\n{:<16}{:>9} ", one.name(), total(&work_name(*one)));
            for other in &Feature::ALL[..=row] {
                let _ = write!(text, " {:>3}", self.count((*one, *other)));
            }
        }
        text
    }
}
