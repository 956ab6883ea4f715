//! The result of a run as text, HTML, JSON and JUnit XML.

use std::time::Duration;

use raftmq_scenario::RunRecord;
use raftmq_scenario::page::Page;
use raftmq_scenario::page::svg::escape;
use serde_json::{Map, Value, json};

use super::finding::Finding;
use super::journal::Entry;

/// The text lists this many failed sends that were never repeated. The JSON has all.
const LISTED_MAX: usize = 10;

#[derive(Default)]
pub(super) struct Verdict {
    pub title: String,
    /// The command that repeats the run.
    pub again: String,
    pub is_interrupted: bool,
    pub statistics: Vec<(&'static str, String)>,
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
        let mut lines = Vec::from_iter(self.groups.lines().map(str::to_owned));
        lines.extend(self.statistics.iter().map(|(name, value)| format!("{name:<14}{value}")));
        lines.extend(self.remark_texts().iter().map(|remark| format!("NOTE {remark}")));
        lines.extend(self.findings.iter().map(|finding| format!("FOUND {finding}")));
        lines.push(format!("{:<14}{}\n{}", "verdict", self.word(), self.again));
        lines.join("\n")
    }

    pub(super) fn html(&self, run_record: &RunRecord) -> String {
        let Verdict { title, again, statistics, groups, .. } = self;
        let (findings, remarks) =
            (&Vec::from_iter(self.findings.iter().map(Finding::to_string)), &self.remark_texts());
        Page {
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
            "figures": Map::from_iter(self.statistics.iter().map(statistic)),
            "story": Value::from_iter(story),
            "again": self.again,
        });
        format!("{json:#}\n")
    }

    /// A suite with one test case for the cluster and one for the application.
    pub(super) fn junit(&self, took: Duration) -> String {
        let (of_cluster, others): (Vec<_>, Vec<_>) =
            self.findings.iter().partition(|it| it.kind == "cluster");
        let (mut cases, mut failures, mut errors) = (String::new(), 0, 0);
        for (name, findings) in [("cluster", of_cluster), ("application", others)] {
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
            }
            cases += "</testcase>\n";
        }
        let (title, text, took_s) = (escape(&self.title), escape(&self.text()), took.as_secs_f64());
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
             <testsuite name=\"{title}\" tests=\"2\" failures=\"{failures}\" errors=\"{errors}\" time=\"{took_s:.3}\">\n\
             {cases}<system-out>{text}</system-out>\n</testsuite>\n"
        )
    }
}
