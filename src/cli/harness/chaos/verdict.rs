//! The result of a run as text, HTML, JSON and JUnit XML.

use std::collections::BTreeSet;
use std::time::Duration;

use raftmq_scenario::RunRecord;
use raftmq_scenario::page::Page;
use raftmq_scenario::page::svg::escape;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::finding::{Finding, Kind};
use super::journal::{Entry, Protocol};

/// The text lists this many failed sends that were never repeated. The JSON has all.
const LISTED_MAX: usize = 10;

/// Whether one of the application's faults has reached it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Coverage {
    pub fault: &'static str,
    pub hits: usize,
    pub protocols: BTreeSet<Protocol>,
    /// Why it has not.
    pub why_not: Option<&'static str>,
}

#[derive(Default)]
pub(super) struct Verdict {
    pub title: String,
    /// The command that repeats the run.
    pub again: String,
    pub is_interrupted: bool,
    /// The figures of the harness's own load.
    pub statistics: Vec<(&'static str, String)>,
    /// The figures of the application.
    pub application: Vec<(&'static str, String)>,
    /// Whether the application has sent or received a message. `None` without an application.
    pub has_traffic: Option<bool>,
    pub faults: Vec<Coverage>,
    /// Why the run fails.
    pub findings: Vec<Finding>,
    pub remarks: Vec<Finding>,
    pub not_repeated: Vec<Entry>,
    /// The table of the application's groups.
    pub groups: String,
}

impl Verdict {
    fn word(&self) -> &'static str {
        match (self.is_interrupted, self.findings.is_empty()) {
            (true, _) => "interrupted",
            (false, true) => "passed",
            (false, false) => "failed",
        }
    }

    /// Says what a run has left out.
    fn untested(&self) -> Option<String> {
        match self.faults.iter().filter(|it| it.hits == 0).count() {
            _ if self.has_traffic == Some(false) => Some("the application".to_owned()),
            0 => None,
            count => Some(format!("{count} of {} faults", self.faults.len())),
        }
    }

    fn fault_table(&self) -> String {
        let row = |Coverage { fault, hits, protocols, why_not }: &Coverage| {
            let protocols = Vec::from_iter(protocols.iter().map(|it| it.name())).join(", ");
            let outcome = match (why_not, hits) {
                (Some(reason), _) => format!("not tested: {reason}"),
                (None, 1) => format!("reached it once, on {protocols}"),
                (None, _) => format!("reached it {hits} times, on {protocols}"),
            };
            format!("{fault:<28}{outcome}")
        };
        Vec::from_iter(self.faults.iter().map(row)).join("\n")
    }

    fn remark_texts(&self) -> Vec<String> {
        let sends = self
            .not_repeated
            .iter()
            .take(LISTED_MAX)
            .map(|it| format!("\n{:>9.3} s  {}", it.at_ms as f64 / 1e3, it.message));
        let list = (self.not_repeated.len() > 1).then(|| {
            format!("the first sends that were not repeated:{}", String::from_iter(sends))
        });
        self.remarks.iter().map(Finding::to_string).chain(list).collect()
    }

    pub(super) fn text(&self) -> String {
        let figure = |(name, value): &(&str, String)| format!("{name:<13} {value}");
        let mut lines = Vec::from_iter(self.application.iter().map(figure));
        lines.extend(self.groups.lines().chain(self.fault_table().lines()).map(str::to_owned));
        lines.extend(self.has_traffic.map(|_| "the harness's own load:".to_owned()));
        lines.extend(self.statistics.iter().map(figure));
        lines.extend(self.remark_texts().iter().map(|remark| format!("NOTE {remark}")));
        lines.extend(self.findings.iter().map(|finding| format!("FOUND {finding}")));
        let untested = self.untested().map(|it| format!("; not tested: {it}")).unwrap_or_default();
        lines.push(format!("{:<14}{}{untested}\n{}", "verdict", self.word(), self.again));
        lines.join("\n")
    }

    pub(super) fn html(&self, run_record: &RunRecord) -> String {
        let Verdict { title, again, statistics, groups, .. } = self;
        let (findings, remarks) =
            (&Vec::from_iter(self.findings.iter().map(Finding::to_string)), &self.remark_texts());
        let untested = self.untested().map(|it| ("not tested", it));
        Page {
            application: &Vec::from_iter(self.application.iter().cloned().chain(untested)),
            faults: &self.fault_table(),
            title,
            run_record,
            statistics,
            findings,
            remarks,
            verdict: self.word(),
            groups,
            again,
        }
        .html()
    }

    pub(super) fn json(&self, run_record: &RunRecord) -> String {
        let statistic = |(name, value): &(&str, String)| {
            let (number, unit) = value.split_once(' ').unwrap_or((value, ""));
            let name = name.replace(' ', "_") + if unit == "ms" { "_ms" } else { "" };
            (name, number.parse::<u64>().ok().into())
        };
        let story =
            run_record.story.iter().map(|(at, line)| json!({"atMs": at.as_millis(), "what": line}));
        let json = json!({
            "title": self.title,
            "verdict": self.word(),
            "findings": self.findings,
            "remarks": self.remarks,
            "notRepeated": self.not_repeated,
            "faults": self.faults,
            "notTested": self.untested(),
            "figures": Map::from_iter(self.application.iter().chain(&self.statistics).map(statistic)),
            "story": Value::from_iter(story),
            "again": self.again,
        });
        format!("{json:#}\n")
    }

    /// A suite with a test case for the cluster, one for the application, and one for each of its faults. What was not
    /// tested is skipped.
    pub(super) fn junit(&self, took: Duration) -> String {
        let (of_cluster, others): (Vec<_>, Vec<_>) =
            self.findings.iter().partition(|it| it.cause == Kind::Cluster);
        let no_traffic = match self.has_traffic {
            None => Some("no application was given"),
            Some(false) => Some("the application sent and received nothing"),
            Some(true) => None,
        };
        let faults = self.faults.iter().map(|it| (it.fault, Vec::new(), it.why_not));
        let all = [("cluster", of_cluster, None), ("application", others, no_traffic)]
            .into_iter()
            .chain(faults);
        let (mut cases, mut tests, mut failures, mut errors, mut skipped) =
            (String::new(), 0, 0, 0, 0);
        for (name, findings, why_not) in all {
            cases += &format!(r#"<testcase classname="raftmq.chaos" name="{name}">"#);
            if let Some(Finding { kind, what, .. }) = findings.first() {
                let all =
                    escape(&Vec::from_iter(findings.iter().map(ToString::to_string)).join("\n"));
                cases += &format!(
                    r#"<failure type="{kind}" message="{}">{all}</failure>"#,
                    escape(what)
                );
                failures += 1;
            } else if self.is_interrupted {
                cases += r#"<error message="interrupted"/>"#;
                errors += 1;
            } else if let Some(reason) = why_not {
                cases += &format!(r#"<skipped message="{reason}"/>"#);
                skipped += 1;
            }
            cases += "</testcase>\n";
            tests += 1;
        }
        let (title, text, took_s) = (escape(&self.title), escape(&self.text()), took.as_secs_f64());
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <testsuite name=\"{title}\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" \
             skipped=\"{skipped}\" time=\"{took_s:.3}\">\n\
             {cases}<system-out>{text}</system-out>\n</testsuite>\n"
        )
    }
}
