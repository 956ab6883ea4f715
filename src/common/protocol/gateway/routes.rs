//! Finds the patterns that match a name: MQTT's filters, or the binding keys of AMQP's topic exchanges.
//!
//! Invariant: a search takes time in proportion to the name's levels and the nodes that can match, however many `#` a
//! pattern has.

use std::collections::{BTreeMap, BTreeSet};

use super::{Gateway, QUEUES_MAX};

/// The multi-level wildcard.
const ANY: &str = "#";

/// A trie of patterns, each with the ids of its targets.
#[derive(Debug, Clone)]
pub struct Routes {
    gateway: Gateway,
    root: Node,
    /// Bounds the fan-out of a message. Among patterns with wildcards at the same levels, at most one matches a given
    /// name, so their n-th targets share a slot (*lane*). No name can match more targets than there are lanes. Maps
    /// each lane to its number of targets.
    lanes: BTreeMap<(String, usize), usize>,
}

#[derive(Debug, Clone, Default)]
struct Node {
    is_any: bool,
    targets: BTreeSet<u64>,
    children: BTreeMap<Box<str>, Node>,
}

impl Routes {
    /// Creates an empty trie that uses a gateway's pattern syntax.
    pub fn new(gateway: Gateway) -> Routes {
        Routes { gateway, root: Node::default(), lanes: BTreeMap::new() }
    }

    /// Whether there is no pattern.
    pub fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    /// Returns whether `pattern` can get one more target while every name still matches at most [`QUEUES_MAX`] targets.
    pub fn has_room_for(&self, pattern: &str) -> bool {
        let node =
            self.levels(pattern).try_fold(&self.root, |node, level| node.children.get(level));
        let lane = (self.shape(pattern), node.map_or(0, |node| node.targets.len()));
        self.lanes.len() < QUEUES_MAX || self.lanes.contains_key(&lane)
    }

    /// Adds a target to a pattern.
    pub fn insert(&mut self, pattern: &str, target: u64) {
        let (shape, levels) = (self.shape(pattern), self.levels(pattern));
        let node = levels.fold(&mut self.root, |node, level| {
            let new = || Node { is_any: level == ANY, ..Node::default() };
            node.children.entry(Box::from(level)).or_insert_with(new)
        });
        if node.targets.insert(target) {
            *self.lanes.entry((shape, node.targets.len() - 1)).or_default() += 1;
        }
    }

    /// Removes a target from a pattern.
    pub fn remove(&mut self, pattern: &str, target: u64) {
        let mut levels = self.levels(pattern);
        let Some(left) = self.root.remove(&mut levels, target) else { return };
        let lane = (self.shape(pattern), left);
        match self.lanes.get_mut(&lane) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.lanes.remove(&lane)),
        }
    }

    /// Adds the targets of all patterns that match a name.
    pub fn find(&self, name: &str, targets: &mut BTreeSet<u64>) {
        // In MQTT, a filter that starts with a wildcard does not match the reserved `$` topics.
        let mut takes_wildcards = self.gateway != Gateway::Mqtt || !name.starts_with('$');
        let (mut reached, mut next) = (vec![&self.root], Vec::new());
        if takes_wildcards {
            reached.extend(self.root.with_any().skip(1));
        }
        for level in self.levels(name) {
            for node in reached.drain(..) {
                let one = node.children.get(self.one()).filter(|_| takes_wildcards);
                let ways = [node.is_any.then_some(node), node.children.get(level), one];
                next.extend(ways.into_iter().flatten().flat_map(Node::with_any));
            }
            next.sort_unstable_by_key(|node: &&Node| std::ptr::from_ref(*node));
            next.dedup_by(|one, other| std::ptr::eq(*one, *other));
            std::mem::swap(&mut reached, &mut next);
            takes_wildcards = true;
        }
        targets.extend(reached.iter().flat_map(|node| &node.targets));
    }

    /// Returns the single-level wildcard.
    fn one(&self) -> &'static str {
        if self.gateway == Gateway::Mqtt { "+" } else { "*" }
    }

    /// Splits a name into levels. An empty routing key has none.
    fn levels<'a>(&self, name: &'a str) -> impl Iterator<Item = &'a str> + use<'a> {
        let separator = if self.gateway == Gateway::Mqtt { '/' } else { '.' };
        name.split(separator).skip(usize::from(name.is_empty()))
    }

    /// Returns a pattern's shape: the positions of its wildcards. A non-final `#` shifts the following levels, so such
    /// a pattern gets a unique shape.
    fn shape(&self, pattern: &str) -> String {
        let mark = |level| match level {
            ANY => '#',
            _ if level == self.one() => '+',
            _ => 'x',
        };
        let shape: String = self.levels(pattern).map(mark).collect();
        match shape.find('#') {
            Some(at) if at + 1 < shape.len() => format!("={pattern}"),
            _ => shape,
        }
    }
}

impl Node {
    /// Returns this node and the nodes reached by letting `#` match zero levels.
    fn with_any(&self) -> impl Iterator<Item = &Node> {
        std::iter::successors(Some(self), |node| node.children.get(ANY))
    }

    /// Removes `target` and returns the number of targets left on the pattern, or `None` if `target` was absent.
    fn remove<'a>(
        &mut self,
        levels: &mut impl Iterator<Item = &'a str>,
        target: u64,
    ) -> Option<usize> {
        let Some(level) = levels.next() else {
            return self.targets.remove(&target).then_some(self.targets.len());
        };
        let child = self.children.get_mut(level)?;
        let left = child.remove(levels, target);
        if child.targets.is_empty() && child.children.is_empty() {
            self.children.remove(level);
        }
        left
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn matches(gateway: Gateway, pattern: &str, name: &str) -> bool {
        let (mut routes, mut found) = (Routes::new(gateway), BTreeSet::new());
        routes.insert(pattern, 1);
        routes.find(name, &mut found);
        !found.is_empty()
    }

    #[test]
    fn topic_filter_wildcards_follow_the_mqtt_spec() {
        for (filter, topic, is_matched) in [
            ("a/#", "a", true),
            ("a/+", "a", false),
            ("a/+", "a/", true),
            ("+/+", "/b", true),
            ("a/b", "a/b/", false),
            ("#", "$SYS/x", false),
            ("+/x", "$SYS/x", false),
            ("$SYS/#", "$SYS/x", true),
            ("*", "a", false),
        ] {
            assert_eq!(matches(Gateway::Mqtt, filter, topic), is_matched, "{filter} {topic}");
        }
    }

    #[test]
    fn routing_key_wildcards_follow_the_amqp_spec() {
        for (pattern, key, is_matched) in [
            ("#", "", true),
            ("*", "", false),
            ("", "", true),
            ("a.#.z", "a.z", true),
            ("a.#.z", "a.z.b.z", true),
            ("#.z", "a.z.b", false),
            ("*.b", "$a.b", true),
            (&format!("{}z", "#.".repeat(120)), &"a.".repeat(120), false),
        ] {
            assert_eq!(matches(Gateway::Amqp, pattern, key), is_matched, "{pattern} {key}");
        }
    }

    #[test]
    fn the_fanout_limit_counts_only_queues_with_overlapping_patterns() {
        let mut routes = Routes::new(Gateway::Amqp);
        (0..1_000).for_each(|id| routes.insert(&format!("device.{id}.#"), id));
        let room = (0..).take_while(|id| {
            let has_room = routes.has_room_for("all");
            routes.insert("all", *id);
            has_room
        });
        assert_eq!(room.count(), QUEUES_MAX - 1);
        assert!(routes.has_room_for("device.new.#") && !routes.has_room_for("device.1.#"));
    }

    proptest! {
        #[test]
        fn a_routing_key_never_matches_more_queues_than_the_computed_fanout_bound(
            patterns in prop::collection::vec(("[ab*#](\\.[ab*#]){0,3}", 0..5_u64), 0..30),
            name in "[ab](\\.[ab]){0,3}",
        ) {
            let (mut routes, mut found) = (Routes::new(Gateway::Amqp), BTreeSet::new());
            patterns.iter().for_each(|(pattern, target)| routes.insert(pattern, *target));
            routes.find(&name, &mut found);
            prop_assert!(found.len() <= routes.lanes.len());
            patterns.iter().for_each(|(pattern, target)| routes.remove(pattern, *target));
            prop_assert!(routes.is_empty() && routes.root.children.is_empty());
        }
    }
}
