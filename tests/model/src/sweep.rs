//! Runs many sequences concurrently against one cluster, and reports the shortest example of each violated rule.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};

use crate::call::Call;
use crate::player::{Report, play};
use crate::shrink::shrink;
use crate::{Cluster, Setup, generate, pipelines};

/// How often a shrunk sequence is rerun for its report, since a timing-dependent failure does not occur every time.
const REPLAYS: usize = 4;
const ROLLOUT_EVERY: u64 = 7;

/// A runner of many sequences against one cluster.
pub struct Sweep<'a, C> {
    cluster: &'a C,
    setup: &'a Setup,
    /// The start time. Combined with a run counter, it yields names that no earlier sweep has used.
    began_ms: i64,
    plays: AtomicU64,
}

/// Some or all of a seed's calls, with their results.
#[derive(Debug, Clone)]
pub struct Played {
    pub seed: u64,
    /// Each call with its index among the seed's calls.
    pub calls: Vec<(usize, Call)>,
    pub report: Report,
}

/// A rule that was violated.
#[derive(Debug, Clone)]
pub struct Finding {
    pub rule: String,
    /// The number of sequences that violated the rule.
    pub count: u64,
    /// The sequence that violated the rule after the fewest calls.
    pub example: Played,
}

/// The result of a sweep.
#[derive(Debug, Default)]
pub struct Summary {
    pub sequences: u64,
    pub failed: u64,
    pub calls: u64,
    /// The requests with an unknown outcome.
    pub unknown: u64,
    /// The model cases that were exercised.
    pub cases: BTreeSet<String>,
    pub findings: BTreeMap<String, Finding>,
}

impl<'a, C: Cluster> Sweep<'a, C> {
    pub fn new(cluster: &'a C, setup: &'a Setup) -> Sweep<'a, C> {
        Sweep { cluster, setup, began_ms: cluster.now_ms(), plays: AtomicU64::new(0) }
    }

    /// Runs the calls of a seed: all of them, or those with the indexes in `kept`.
    pub async fn play(&self, seed: u64, kept: Option<&[usize]>) -> Played {
        let calls = generate::sequence(seed);
        let calls = if self.setup.has_pipelines { pipelines::added(seed, calls) } else { calls };
        let is_rollout = self.setup.has_only_rollouts;
        let rollout =
            (is_rollout || seed.is_multiple_of(ROLLOUT_EVERY)).then_some(Call::Rollout(seed));
        let calls = calls.into_iter().filter(|_| !is_rollout).chain(rollout).enumerate();
        let calls =
            Vec::from_iter(calls.filter(|call| kept.is_none_or(|all| all.contains(&call.0))));
        let prefix = format!("{:x}n{}-", self.began_ms, self.plays.fetch_add(1, Ordering::Relaxed));
        let bare = Vec::from_iter(calls.iter().map(|(_, call)| *call));
        Played { seed, calls, report: play(self.cluster, self.setup, prefix, &bare).await }
    }

    /// Runs up to `at_once` seeds concurrently, starting at most one every `spacing_ms`. Calls `each` with every
    /// result.
    pub async fn run(
        &self,
        seeds: Range<u64>,
        at_once: usize,
        spacing_ms: i64,
        mut each: impl FnMut(&Played, &Summary),
    ) -> Summary {
        let spaced = stream::iter(seeds).then(|seed| async move {
            self.cluster.sleep(spacing_ms).await;
            seed
        });
        let mut plays =
            std::pin::pin!(spaced.map(|seed| self.play(seed, None)).buffer_unordered(at_once));
        let mut summary = Summary::default();
        while let Some(played) = plays.next().await {
            summary.add(&played);
            each(&played, &summary);
        }
        summary
    }

    /// Minimizes a violation's example sequence. Keeps the original if the failure does not reproduce.
    pub async fn shrink(&self, finding: &mut Finding) {
        let (rule, seed) = (&finding.rule, finding.example.seed);
        let calls = finding.example.calls.iter().take(finding.example.end_of(rule) + 1);
        let fails =
            |kept: Vec<usize>| async move { self.play(seed, Some(&kept)).await.violates(rule) };
        let kept = shrink(calls.map(|(index, _)| *index).collect(), fails).await;
        let again = join_all((0..REPLAYS).map(|_| self.play(seed, Some(&kept)))).await;
        if let Some(shrunk) = again.into_iter().find(|played| played.violates(rule)) {
            finding.example = shrunk;
        }
    }
}

impl Played {
    fn violates(&self, rule: &str) -> bool {
        self.report.violations.iter().any(|(_, violation)| violation.rule == rule)
    }

    /// The call at which the rule was first violated.
    fn end_of(&self, rule: &str) -> usize {
        let first = self.report.violations.iter().find(|(_, violation)| violation.rule == rule);
        first.map_or(self.calls.len(), |(index, _)| *index)
    }

    /// The indexes of the calls, as `--calls` takes them.
    pub fn indexes(&self) -> String {
        Vec::from_iter(self.calls.iter().map(|(index, _)| index.to_string())).join(",")
    }
}

impl fmt::Display for Played {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let calls = self.calls.iter().take(self.report.played).map(|(_, call)| call.to_string());
        for (index, line) in calls.chain(["account for all messages".to_owned()]).enumerate() {
            let violations = self.report.violations.iter().filter(|(at, _)| *at == index);
            let violations = Vec::from_iter(violations.map(|(_, violation)| violation));
            if index < self.report.played || !violations.is_empty() {
                writeln!(f, "    {line}")?;
            }
            violations.iter().try_for_each(|violation| writeln!(f, "        ! {violation}"))?;
        }
        Ok(())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { rule, count, example } = self;
        write!(f, "FOUND {rule}: in {count} sequences, such as seed {}\n{example}", example.seed)
    }
}

impl Summary {
    pub fn add(&mut self, played: &Played) {
        let Report { violations, answers, unknown, .. } = &played.report;
        self.sequences += 1;
        self.failed += u64::from(!violations.is_empty());
        self.calls += played.report.played as u64;
        self.unknown += u64::from(*unknown);
        self.cases.extend(answers.iter().map(|(_, case, _)| case.clone()));
        for rule in BTreeSet::from_iter(violations.iter().map(|(_, violation)| &violation.rule)) {
            let new = || Finding { rule: rule.clone(), count: 0, example: played.clone() };
            let finding = self.findings.entry(rule.clone()).or_insert_with(new);
            finding.count += 1;
            if played.end_of(rule) < finding.example.end_of(rule) {
                finding.example = played.clone();
            }
        }
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { sequences, failed, calls, unknown, cases, .. } = self;
        write!(
            f,
            "{sequences} sequences, {failed} failed; {calls} calls, {unknown} unknown outcomes, {} cases",
            cases.len()
        )
    }
}
