//! Runs mqadmin and `raftmq admin` with the same arguments on one cluster.

use std::time::{Duration, Instant};

use super::masks::tidy;
use crate::support::cluster::Cluster;
use crate::support::official;
use crate::support::process::Process;

const LIMIT: Duration = Duration::from_secs(60);
/// The answers count as different when this many attempts in a row differ.
const ASKS: usize = 3;

pub struct Tools {
    pub cluster: Cluster,
    java: Process,
    /// Collected, so that a run shows all differences and not only the first.
    pub differences: Vec<String>,
}

/// Removes from an answer what cannot be compared.
pub type Mask = fn(Vec<String>) -> Vec<String>;

impl Tools {
    /// Starts a cluster with more lines in each broker's file.
    pub fn start_with(settings: &str) -> Tools {
        let home = official::prepared_java();
        let cluster = Cluster::start_with(settings);
        let name_servers = cluster.name_servers();
        let java = official::mqadmin(&home, cluster.directory(), &name_servers, cluster.operator());
        Tools { cluster, java, differences: Vec::new() }
    }

    pub fn mqadmin(&mut self, words: &[&str]) -> Vec<String> {
        self.java.say(&words.join("\t"));
        let deadline = Instant::now() + LIMIT;
        let ended = || panic!("mqadmin ended at {words:?}");
        let next = || self.java.next_line(deadline).unwrap_or_else(ended);
        std::iter::from_fn(|| Some(next()).filter(|line| line != "END")).collect()
    }

    /// The output of `raftmq admin`, and whether its exit code is 0.
    pub fn ours(&self, words: &[&str]) -> (Vec<String>, bool) {
        let answer = self.cluster.ask_admin(words);
        (answer.printed.lines().map(str::to_owned).collect(), answer.success())
    }

    /// Compares both tools' output after the mask.
    pub fn same(&mut self, words: &[&str], mask: Mask) -> Vec<String> {
        self.same_after(&[], words, mask)
    }

    /// Like `same`, where each tool needs another command before the compared one.
    ///
    /// The cluster changes between the two answers: a consumer commits, or a minute of the statistics ends. So
    /// different answers are asked for again, and count only if they differ every time.
    pub fn same_after(&mut self, before: &[&str], words: &[&str], mask: Mask) -> Vec<String> {
        let mut answers = (Vec::new(), Vec::new());
        for _ in 0..ASKS {
            self.prepare(before);
            let theirs = tidy(mask(tidy(self.mqadmin(words))));
            self.prepare(before);
            let (ours, success) = self.ours(words);
            assert!(success && !ours.is_empty(), "{words:?}: {ours:?}");
            answers = (tidy(mask(tidy(ours))), theirs);
            if answers.0 == answers.1 {
                return answers.0;
            }
        }
        let (ours, theirs) = (answers.0.join("\n"), answers.1.join("\n"));
        self.differences.push(format!("{words:?}\nours:\n{ours}\nmqadmin:\n{theirs}\n"));
        answers.0
    }

    fn prepare(&self, before: &[&str]) {
        if !before.is_empty() {
            assert!(self.ours(before).1, "{before:?}");
        }
    }

    /// Asserts that both tools fail. mqadmin prints a Java exception and exits with 0; `raftmq admin` prints the reason
    /// on standard error and exits with 1.
    pub fn both_refuse(&mut self, words: &[&str]) {
        let theirs = tidy(self.mqadmin(words));
        let (ours, success) = self.ours(words);
        assert!(!success && ours.is_empty() && theirs.is_empty(), "{words:?}: {ours:?} {theirs:?}");
    }

    pub fn leader(&self) -> String {
        self.cluster.address(self.cluster.await_leader(None).0).to_string()
    }
}
