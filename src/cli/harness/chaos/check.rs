//! Runs the user's `--check`, and explains the messages that it names from the journal.
//!
//! The exit code of the check decides. Its output only explains a failure.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use raftmq_base::output;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::time::timeout;

use super::application::Application;
use super::finding::{Finding, Kind};
use super::journal::{self, Entry, Event};

const LINE_BYTES_MAX: u64 = 64 << 10;
const NAMES_MAX: usize = 10_000;
/// The events that are kept of each kind for one name.
const EVENTS_MAX: usize = 8;
/// A kill this long after a commit may still have interrupted the work.
const WORK_MS_MAX: u64 = 30_000;
/// A kill this long after a commit was caused by it.
const TRIGGER_MS_MAX: u64 = 100;

/// What a check says about a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Complaint {
    Missing,
    Duplicate,
    Reordered,
}

/// The first word of a check's line, and the name of its figure.
const COMPLAINTS: [(&str, &str, Complaint); 3] = [
    ("missing", "app missing", Complaint::Missing),
    ("duplicate", "app duplicates", Complaint::Duplicate),
    ("reordered", "app reordered", Complaint::Reordered),
];

/// What a check has reported.
#[derive(Default)]
pub(super) struct Outcome {
    /// `None` if it took too long.
    status: Option<ExitStatus>,
    names: BTreeMap<String, Complaint>,
    last_line: String,
}

pub(super) async fn run(
    command: &str,
    environment: &[(&str, String)],
    limit: Duration,
) -> io::Result<Outcome> {
    let mut check = Application::shell(command, environment, Stdio::piped())?;
    let mut stdout = BufReader::new(check.child.stdout.take().expect("it is piped"));
    let (mut outcome, mut bytes) = (Outcome::default(), Vec::new());
    let reading = async {
        while (&mut stdout).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).await? > 0 {
            outcome.take(String::from_utf8_lossy(&bytes).trim());
            bytes.clear();
        }
        check.child.wait().await
    };
    outcome.status = timeout(limit, reading).await.ok().transpose()?;
    Ok(outcome)
}

impl Outcome {
    fn take(&mut self, line: &str) {
        let (word, name) = line.split_once(' ').unwrap_or_default();
        match COMPLAINTS.iter().find(|it| it.0 == word) {
            Some((.., complaint)) if self.names.len() < NAMES_MAX => {
                self.names.insert(name.trim().to_owned(), *complaint);
            }
            _ if line.is_empty() => {}
            _ => {
                output::diagnostic(format_args!("check: {line}"));
                self.last_line = format!(": {}", output::escaped(line));
            }
        }
    }

    /// The number of messages with each complaint. Empty if the check has failed without naming one.
    pub(super) fn statistics(&self) -> Vec<(&'static str, String)> {
        let has_passed = self.status.is_some_and(|it| it.success());
        let count = |wanted| {
            self.names.values().filter(|it| **it == wanted && !has_passed).count().to_string()
        };
        let figures = COMPLAINTS.iter().map(|(_, name, complaint)| (*name, count(*complaint)));
        figures.filter(|_| has_passed || !self.names.is_empty()).collect()
    }

    /// Returns one finding for each cause. `kills` has the time and the name of each kill of the application.
    pub(super) fn findings(
        &self,
        journal: &Path,
        kills: &[(u64, String)],
    ) -> io::Result<Vec<Finding>> {
        let status = match self.status {
            Some(status) if status.success() => return Ok(Vec::new()),
            Some(status) => status.to_string(),
            None => "no end within --check-timeout".to_owned(),
        };
        let mut causes: BTreeMap<(Kind, &str), Vec<_>> = BTreeMap::new();
        let histories = Vec::from_iter(self.histories(journal)?);
        let commits_early = histories.iter().any(|(name, history)| {
            self.names[*name] == Complaint::Missing
                && why_missing(history, kills, false).0 == Kind::CommitBeforeProcessing
        });
        for (name, history) in histories {
            let (kind, what, entry) = match self.names[name] {
                Complaint::Missing => why_missing(&history, kills, commits_early),
                Complaint::Duplicate => why_duplicate(&history),
                Complaint::Reordered => why_reordered(&history),
            };
            causes.entry((kind, what)).or_default().push((name, entry));
        }
        let mut findings = Vec::new();
        for ((kind, what), mut all) in causes {
            all.sort_by_key(|(_, entry)| entry.as_ref().map(|it| it.at_ms));
            let more =
                if all.len() > 1 { format!(" and {} more", all.len() - 1) } else { String::new() };
            findings.push(
                Finding::new(kind, format!("{}{more}: {what}", output::escaped(all[0].0)))
                    .at(all[0].1.as_ref()),
            );
        }
        if findings.is_empty() {
            findings.push(Finding::new(
                Kind::CheckFailed,
                format!("the check has failed ({status}){}", self.last_line),
            ));
        }
        Ok(findings)
    }

    /// Finds the events of each name: as a key, an id or a whole body, or else as a word in a body.
    fn histories(&self, journal: &Path) -> io::Result<impl Iterator<Item = (&str, Vec<Entry>)>> {
        let mut found = BTreeMap::from_iter(
            self.names.keys().map(|name| (name.as_str(), [Vec::<Entry>::new(), Vec::new()])),
        );
        for entry in journal::read(journal)? {
            let entry @ Entry { message, .. } = &entry?;
            let whole =
                message.keys.iter().chain([&message.id, &message.body]).map(|it| (0, it.as_str()));
            let words = message
                .body
                .split(|it: char| !it.is_alphanumeric() && !"-_".contains(it))
                .map(|it| (1, it));
            for (rank, name) in std::collections::BTreeSet::from_iter(whole.chain(words)) {
                let Some(history) = found.get_mut(name).map(|it| &mut it[rank]) else { continue };
                if history.iter().filter(|it| it.event == entry.event).count() < EVENTS_MAX {
                    history.push(entry.clone());
                }
            }
        }
        Ok(found
            .into_iter()
            .map(|(name, [whole, words])| (name, if whole.is_empty() { words } else { whole })))
    }
}

/// A kind of finding, its text, and the event that shows it.
type Cause = (Kind, &'static str, Option<Entry>);

fn first(history: &[Entry], events: &[Event]) -> Option<Entry> {
    history.iter().find(|it| events.contains(&it.event)).cloned()
}

/// A message that was delivered again, and whose commit caused a kill, fits two causes. `commits_early` decides: it
/// says that another message shows a commit before the work.
fn why_missing(history: &[Entry], kills: &[(u64, String)], commits_early: bool) -> Cause {
    use Event::{
        Acknowledged, AnswerDropped, Committed, Delivered, Refused, Unanswered, Unconfirmed,
    };
    // In a pipeline the key passes several topics. It was lost in the last one that it was sent to.
    let last_send = history.iter().rfind(|it| it.group.is_empty());
    let start = last_send
        .and_then(|last| history.iter().position(|it| it.message.topic == last.message.topic));
    let (all, history) = (history, &history[start.unwrap_or(0)..]);
    let of_topic = Vec::from_iter(
        history.iter().filter(|it| it.message.topic == history[0].message.topic).cloned(),
    );
    let Some(stored) = first(&of_topic, &[Acknowledged, AnswerDropped, Delivered]) else {
        return match first(history, &[Refused, Unanswered, Unconfirmed]) {
            None => (Kind::NeverSent, "missing, and no such send reached a broker", None),
            failed => (
                Kind::SendFailureIgnored,
                "missing, because the send failed and was not repeated",
                failed,
            ),
        };
    };
    if first(&of_topic, &[Delivered]).is_none()
        && let Some(rollback) = first(&of_topic, &[Event::TransactionRolledBack])
    {
        return (
            Kind::WrongTransactionCheck,
            "missing, because its transaction was rolled back",
            first(&of_topic, &[Event::TransactionEndDropped]).or(Some(rollback)),
        );
    }
    let Some(mut commit) = first(history, &[Committed]) else {
        return (
            Kind::NeverConsumed,
            "missing; it is stored, but no consumer has committed it",
            Some(stored),
        );
    };
    let kill_in =
        |times: Range<u64>| kills.iter().find(|it| times.contains(&it.0)).map(|it| it.1.clone());
    let own =
        |it: &&Entry| it.event == Delivered && it.group == commit.group && it.at_ms <= commit.at_ms;
    // The commit that triggers a kill is recorded just after it, so the deliveries give the times. A consumer that
    // sends had its first delivery before that send.
    let [delivered_ms, last_ms] = [all.iter().find(own), all.iter().rfind(own)]
        .map(|it| it.map_or(commit.at_ms, |it| it.at_ms));
    let fault = kill_in(delivered_ms..last_ms);
    let was_returned = first(all, &[Event::Returned]).is_some_and(|it| it.at_ms < last_ms);
    let caused_kill = kill_in(last_ms..commit.at_ms + TRIGGER_MS_MAX).is_some();
    if (fault.is_some() || was_returned) && !(caused_kill && commits_early) {
        let what = "missing, although it was delivered again and committed";
        return (Kind::RedeliverySkipped, what, Some(Entry { fault, ..commit }));
    }
    commit.fault = kill_in(last_ms..commit.at_ms + WORK_MS_MAX).or(commit.fault);
    (Kind::CommitBeforeProcessing, "missing, although the consumer had committed it", Some(commit))
}

fn why_duplicate(history: &[Entry]) -> Cause {
    let deliveries = Vec::from_iter(history.iter().filter(|it| it.event == Event::Delivered));
    let again = (0..deliveries.len())
        .find(|at| deliveries[..*at].iter().any(|it| it.group == deliveries[*at].group));
    let Some(again) = again.map(|at| deliveries[at].clone()) else {
        return (
            Kind::NotIdempotent,
            "processed twice, although it was not delivered twice",
            history.last().cloned(),
        );
    };
    let cause = first(history, &[Event::AnswerDropped, Event::CommitDropped]).unwrap_or(again);
    (Kind::NotIdempotent, "delivered twice, and processed twice", Some(cause))
}

fn why_reordered(history: &[Entry]) -> Cause {
    match first(history, &[Event::Refused, Event::Unanswered]) {
        // A send that failed inside the client, such as for lack of a route, is not in the journal.
        None => {
            let what = "out of order, although no broker saw a failed send of it";
            (Kind::ProcessedOutOfOrder, what, history.last().cloned())
        }
        failed => {
            (Kind::SendOvertaken, "out of order, because later sends passed its retry", failed)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;
    use crate::chaos::journal::{Message, Protocol};

    fn kinds(line: &str, events: &[(&str, Event)]) -> Vec<&'static str> {
        let events = Vec::from_iter(events.iter().map(|&(topic, event)| ("key", topic, event)));
        kinds_with_kills(line, &events, &[1_500])
    }

    /// The events, each with its key and topic, are a second apart.
    fn kinds_with_kills(
        lines: &str,
        events: &[(&str, &str, Event)],
        kills_ms: &[u64],
    ) -> Vec<&'static str> {
        let journal = tempfile::NamedTempFile::new().unwrap();
        for (at_s, &(key, topic, event)) in (0..).zip(events) {
            let group = if matches!(event, Event::Delivered | Event::Committed) { "g" } else { "" }
                .to_owned();
            let message = Message::new(topic, "id", vec![key.to_owned()], br#"{"order":"o-17"}"#);
            Entry {
                at_ms: 1_000 * at_s,
                event,
                protocol: Protocol::Grpc,
                group,
                message,
                fault: None,
            }
            .write(journal.as_file())
            .unwrap();
        }
        let mut outcome = Outcome { status: Some(ExitStatus::from_raw(256)), ..Outcome::default() };
        lines.lines().for_each(|line| outcome.take(line));
        let kills = Vec::from_iter(kills_ms.iter().map(|at_ms| (*at_ms, "kill".to_owned())));
        outcome.findings(journal.path(), &kills).unwrap().iter().map(|it| it.kind).collect()
    }

    #[test]
    fn the_journal_gives_the_cause_of_what_a_check_names_by_key_id_or_word() {
        let [sent, refused, got, done] =
            [Event::Acknowledged, Event::Refused, Event::Delivered, Event::Committed]
                .map(|it| ("In", it));
        for (line, events, kind) in [
            ("missing key", &[refused, refused][..], "send-failure-ignored"),
            ("missing key", &[sent, got, ("Out", Event::Refused), done], "send-failure-ignored"),
            ("missing o-17", &[refused, got, sent, done], "commit-before-processing"),
            ("missing key", &[sent, got, got, done], "redelivery-skipped"),
            (
                "missing key",
                &[sent, got, ("Out", Event::Acknowledged), got, done],
                "redelivery-skipped",
            ),
            (
                "missing key",
                &[sent, ("In", Event::TransactionRolledBack)],
                "wrong-transaction-check",
            ),
            ("reordered key", &[refused, sent, got, done], "send-overtaken"),
            ("reordered key", &[sent, got, done], "processed-out-of-order"),
            ("missing id", &[sent, got], "never-consumed"),
            ("missing o-1", &[sent, got, done], "never-sent"),
            ("duplicate key", &[sent, got, got, done], "not-idempotent"),
            ("the sums differ", &[sent], "check-failed"),
        ] {
            assert_eq!(kinds(line, events), [kind], "{line}");
        }
    }

    #[test]
    fn a_message_that_was_returned_and_then_only_committed_is_a_skipped_redelivery() {
        use Event::{Acknowledged, Committed, Delivered, Returned};
        let events =
            [Acknowledged, Delivered, Returned, Delivered, Committed].map(|it| ("a", "In", it));
        assert_eq!(kinds_with_kills("missing a", &events, &[]), ["redelivery-skipped"]);
    }

    #[test]
    fn other_messages_decide_the_cause_for_a_redelivery_whose_commit_caused_a_kill() {
        use Event::{Committed, Delivered};
        let events = [
            ("a", Delivered),
            ("a", Delivered),
            ("b", Delivered),
            ("a", Committed),
            ("b", Committed),
        ]
        .map(|(key, event)| (key, "In", event));
        let kinds = |lines| kinds_with_kills(lines, &events, &[500, 2_990]);
        assert_eq!(kinds("missing a"), ["redelivery-skipped"]);
        assert_eq!(kinds("missing a\nmissing b"), ["commit-before-processing"]);
    }
}
