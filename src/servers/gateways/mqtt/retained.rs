//! The retained messages, sorted by topic.
//!
//! A search seeks past topic ranges that its filter cannot match, and does bounded work per call.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;
use prost::Message as _;
use raftmq_gateway::Charge;

use crate::memory;
use crate::rows::Message;

/// Maximum number of matches per search call.
const FOUND_MAX: usize = 64;
/// Maximum number of topics scanned per search call.
const SEARCHED_MAX: usize = 1_024;

/// The retained messages, indexed by topic and expiry time.
#[derive(Default)]
pub struct Retained {
    /// Each encoded message with the number of the step that wrote it; zero if written in an earlier term.
    by_topic: BTreeMap<String, (Bytes, u64, Charge)>,
    /// The topics of the messages that expire, ordered by expiry time.
    expiring: BTreeSet<(i64, String)>,
}

/// One page of search results.
#[derive(Default)]
pub struct SearchPage {
    pub rows: Vec<Bytes>,
    /// The topic after which the search resumes; `None` if it is complete.
    pub reached: Option<String>,
    /// Number of topics scanned.
    pub searched: usize,
}

/// The result of comparing a topic with a filter, which determines where the scan continues.
enum ScanAction {
    Match,
    /// No match; continue with the next topic.
    Next,
    /// No match; seek to this key, because no topic before it can match.
    Seek(String),
    End,
}

fn compare(filter: &str, topic: &str) -> ScanAction {
    if filter.starts_with(['+', '#']) && topic.starts_with('$') {
        return ScanAction::Seek("%".to_owned());
    }
    // `0` follows `/` in ASCII, so seeking to it skips the whole subtree.
    let behind = |parent: &str| {
        parent.strip_suffix('/').map_or(ScanAction::End, |it| ScanAction::Seek(format!("{it}0")))
    };
    let mut at = 0;
    for wanted in filter.split('/') {
        if wanted == "#" {
            return ScanAction::Match;
        }
        let Some((parent, rest)) = topic.split_at_checked(at) else { return ScanAction::Next };
        let level = rest.split('/').next().unwrap_or_default();
        if wanted != "+" && wanted != level {
            let firsts = [format!("{parent}{wanted}"), format!("{parent}{wanted}/")];
            return firsts
                .into_iter()
                .find(|first| **first > *topic)
                .map_or_else(|| behind(parent), ScanAction::Seek);
        }
        at += level.len() + 1;
    }
    topic.get(..at).map_or(ScanAction::Match, behind)
}

fn expires_ms(row: &Bytes) -> Option<i64> {
    Message::decode(row.clone()).ok()?.expires_ms()
}

impl Retained {
    pub fn get(&self, topic: &str) -> Option<&Bytes> {
        self.by_topic.get(topic).map(|(row, ..)| row)
    }

    pub fn insert(&mut self, topic: String, row: Bytes, step: u64, user: Charge) {
        let charge = memory::of_retained(user, &topic, &row);
        self.remove(&topic);
        self.expiring.extend(expires_ms(&row).map(|due_ms| (due_ms, topic.clone())));
        self.by_topic.insert(topic, (row, step, charge));
    }

    pub fn remove(&mut self, topic: &str) {
        if let Some((topic, (row, ..))) = self.by_topic.remove_entry(topic)
            && let Some(due_ms) = expires_ms(&row)
        {
            self.expiring.remove(&(due_ms, topic));
        }
    }

    /// Removes one message that has expired, and returns its topic.
    pub fn take_expired(&mut self, now_ms: i64) -> Option<String> {
        let (_, topic) = self.expiring.first().filter(|(due_ms, _)| *due_ms <= now_ms)?.clone();
        self.remove(&topic);
        Some(topic)
    }

    /// Returns the next page of messages after topic `after` that match `filter` and were retained before step
    /// `before_step`.
    pub fn find(&self, filter: &str, after: &str, before_step: u64) -> SearchPage {
        let from = |first: Bound<&str>| self.by_topic.range::<str, _>((first, Bound::Unbounded));
        let (mut candidates, mut found) = (from(Bound::Excluded(after)), SearchPage::default());
        while let Some((topic, (row, step, _))) = candidates.next() {
            found.searched += 1;
            match compare(filter, topic) {
                ScanAction::Match if *step < before_step => found.rows.push(row.clone()),
                ScanAction::Match | ScanAction::Next => {}
                ScanAction::Seek(first) => candidates = from(Bound::Included(&first)),
                ScanAction::End => break,
            }
            if found.rows.len() == FOUND_MAX || found.searched == SEARCHED_MAX {
                found.reached = Some(topic.clone());
                break;
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::gateway::{Gateway, Routes};

    use super::*;

    fn holding(topics: impl IntoIterator<Item = String>) -> Retained {
        let mut retained = Retained::default();
        topics
            .into_iter()
            .for_each(|topic| retained.insert(topic.clone(), topic.into(), 0, Charge::default()));
        retained
    }

    /// Returns all topic names with up to three levels taken from `levels`.
    fn names(levels: &[&str]) -> BTreeSet<String> {
        let longer = |names: &Vec<String>| {
            Some(
                names
                    .iter()
                    .flat_map(|name| levels.iter().map(move |it| format!("{name}/{it}")))
                    .collect(),
            )
        };
        let first = levels.iter().map(ToString::to_string).collect();
        std::iter::successors(Some(first), longer)
            .take(3)
            .flatten()
            .filter(|it| !it.is_empty())
            .collect()
    }

    #[test]
    fn retained_message_search_matches_the_same_topics_as_live_routing() {
        let topics = names(&["", "$s", "a", "a-", "a0", "\u{e4}"]);
        let retained = holding(topics.clone());
        for filter in
            names(&["", "$s", "a", "a-", "b", "+", "#"]).iter().filter(|it| !it.contains("#/"))
        {
            let mut routes = Routes::new(Gateway::Mqtt);
            routes.insert(filter, 0);
            let matches = |topic: &&String| {
                let mut targets = BTreeSet::new();
                routes.find(topic, &mut targets);
                !targets.is_empty()
            };
            let next = |last: &SearchPage| Some(retained.find(filter, last.reached.as_ref()?, 1));
            let turns = std::iter::successors(Some(retained.find(filter, "", 1)), next);
            let expected = Vec::from_iter(topics.iter().filter(matches).cloned());
            assert_eq!(Vec::from_iter(turns.flat_map(|turn| turn.rows)), expected, "{filter}");
        }
    }

    #[test]
    fn a_wildcard_search_of_retained_messages_skips_unrelated_topics() {
        let retained = holding((0..6_000).map(|n| format!("fleet/{}/{}", n % 3, n / 3)));
        let found = retained.find("fleet/+/150", "", 1);
        assert_eq!((found.rows.len(), found.searched, found.reached), (3, 9, None));
    }
}
