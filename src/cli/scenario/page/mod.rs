//! The HTML report of a run: its verdict, a timeline per machine, and its event log. It is a single file without
//! scripts. The reports of `raftmq bench` share its style.
//!
//! Invariant: every text is escaped.

mod lanes;
pub mod style;
pub mod svg;

use self::style::{PAGE_STYLE, STYLE};
use self::svg::escape;
use crate::RunRecord;

/// The contents of a run's HTML report.
pub struct Page<'a> {
    /// The scenario's title.
    pub title: &'a str,
    /// The recorded events of the run.
    pub run_record: &'a RunRecord,
    /// Summary statistics as name-value pairs.
    pub statistics: &'a [(&'static str, String)],
    /// The application's figures. If there are any, the page begins with them.
    pub application: &'a [(&'static str, String)],
    /// A table of the application's faults, as text; empty without any.
    pub faults: &'a str,
    /// Why the run has failed; empty if it has passed.
    pub findings: &'a [String],
    /// Observations that do not fail the run.
    pub remarks: &'a [String],
    /// `passed`, `failed` or `interrupted`.
    pub verdict: &'static str,
    /// A table of the application's consumer groups, as text; empty without any.
    pub groups: &'a str,
    /// The command that repeats the run.
    pub again: &'a str,
}

impl Page<'_> {
    /// The page as HTML.
    pub fn html(&self) -> String {
        let verdict =
            format!("<div class=\"{0}\"><dt>verdict</dt><dd>{0}</dd></div>", self.verdict);
        let statistic = |(name, value): &(&str, String)| {
            format!("<div><dt>{name}</dt><dd>{}</dd></div>", escape(value))
        };
        let [application, own] = [self.application, self.statistics]
            .map(|it| String::from_iter(it.iter().map(statistic)));
        let (statistics, own) = match application.is_empty() {
            true => (own, String::new()),
            false => (
                application,
                format!("<h2>The harness's own load</h2><dl class=\"head\">{own}</dl>"),
            ),
        };
        let block = |heading: &str, text: &str| match text {
            "" => String::new(),
            _ => format!(
                "<h2>{heading}</h2><pre>{}</pre>",
                Vec::from_iter(text.lines().map(escape)).join("\n")
            ),
        };
        let story = self.run_record.story.iter();
        let story: String =
            story.map(|(at, line)| format!("{:>9.3} s  {line}\n", at.as_secs_f64())).collect();
        let title = escape(self.title);
        format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\"><title>{title}</title>\
             <style>{STYLE}{PAGE_STYLE}</style><main><h1>{title}</h1><dl class=\"head\">{verdict}{statistics}</dl>\
             {}{}{}<div class=\"wide\">{}</div>{}{own}{}{}</main></html>\n",
            block("What failed", &self.findings.join("\n\n")),
            block("Remarks", &self.remarks.join("\n\n")),
            block("What was tested", self.faults),
            lanes::draw(self.run_record),
            block("The application's groups", self.groups),
            block("To repeat it", self.again),
            block("The story", &story),
        )
    }
}
