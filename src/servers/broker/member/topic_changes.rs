//! Tracks recently changed topics, for incremental registration with the name servers.
//!
//! A change that is no longer known in detail counts as a change of everything.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// The number of topic changes that are remembered. A name server that missed more gets the whole list.
const RECENT_MAX: usize = 1_024;

/// The recent changes, which are numbered.
#[derive(Debug, Default)]
pub struct TopicChanges {
    newest: u64,
    /// Changes up to this sequence number have no per-topic detail, and need a full registration.
    everything: u64,
    /// The changed topics, oldest first.
    recent: VecDeque<(u64, Arc<str>)>,
}

impl TopicChanges {
    /// Records a change that needs a full registration. Returns its sequence number; the first is 1.
    pub fn everything_changed(&mut self) -> u64 {
        self.newest += 1;
        self.everything = self.newest;
        self.recent.clear();
        self.newest
    }

    /// Records that topics were created, changed or removed. Returns the number of the change.
    pub fn topics_changed(&mut self, topics: &[Arc<str>]) -> u64 {
        self.newest += 1;
        self.recent.extend(topics.iter().map(|topic| (self.newest, Arc::clone(topic))));
        while self.recent.len() > threshold!(RecentTopics, RECENT_MAX) {
            self.everything = self.recent.pop_front().map_or(0, |(change, _)| change);
        }
        self.newest
    }

    /// The topics that changed after a given change; none if anything else may have changed too.
    pub fn since(&self, change: u64) -> Option<BTreeSet<Arc<str>>> {
        let later = self.recent.iter().filter(|(at, _)| *at > change);
        (change >= self.everything).then(|| later.map(|(_, topic)| Arc::clone(topic)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn since(changes: &TopicChanges, change: u64) -> Option<Vec<String>> {
        let topics = changes.since(change)?;
        Some(topics.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn topic_changes_are_tracked_incrementally_since_the_last_full_update() {
        let mut changes = TopicChanges::default();
        assert_eq!(changes.everything_changed(), 1);
        assert_eq!(changes.topics_changed(&["a".into(), "b".into()]), 2);
        assert_eq!(changes.topics_changed(&["a".into()]), 3);
        assert_eq!(since(&changes, 0), None);
        assert_eq!(since(&changes, 1), Some(vec!["a".to_owned(), "b".to_owned()]));
        assert_eq!(since(&changes, 2), Some(vec!["a".to_owned()]));
        assert_eq!(since(&changes, 3), Some(vec![]));
        assert_eq!(changes.everything_changed(), 4);
        assert_eq!((since(&changes, 3), since(&changes, 4)), (None, Some(vec![])));
    }

    #[test]
    fn overflowing_the_topic_change_history_forces_a_full_update() {
        let mut changes = TopicChanges::default();
        let many: Vec<Arc<str>> = (0..RECENT_MAX).map(|nth| format!("t{nth}").into()).collect();
        changes.topics_changed(&many);
        assert_eq!(since(&changes, 0).map(|topics| topics.len()), Some(RECENT_MAX));
        changes.topics_changed(&["one more".into()]);
        assert_eq!(since(&changes, 0), None);
        assert_eq!(since(&changes, 1), Some(vec!["one more".to_owned()]));
    }
}
