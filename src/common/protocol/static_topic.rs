//! Static topics: a fixed number of logical queues, each of which can move from one broker group to another.
//!
//! A logical queue is a chain of physical queues. The last one receives new messages, and its broker group owns (leads)
//! the logical queue. RocketMQ's tools compute the chains and give each group its [`Mapping`].
//!
//! Invariant: in a mapping that passes [`Mapping::check`], logical offsets increase along each chain, and no physical
//! queue is in two chains.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fastjson::JsonBody;
use super::lenient;

/// The prefix of the broker name under which clients know logical queues.
pub const LOGICAL_BROKER_PREFIX: &str = "__syslo__";
/// Request field that is `false` if the request addresses a physical queue.
pub const IS_LOGICAL: &str = "lo";
/// The most logical queues of a topic.
const QUEUES_MAX: i32 = 65_536;
/// Maximum number of physical queues in a logical queue. Empty ones are removed from the chain.
const ITEMS_MAX: usize = 64;
/// Maximum logical offset, low enough that adding offsets cannot overflow.
const OFFSET_MAX: i64 = 1 << 60;

/// A physical queue as a part of a logical one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Item {
    /// The physical queue's broker group.
    #[serde(rename = "bname")]
    pub broker_name: String,
    /// Unused; returned to tools unchanged.
    pub end_offset: i64,
    /// How often the logical queue had moved before.
    #[serde(rename = "gen")]
    pub generation: i32,
    /// The logical offset that corresponds to physical offset 0. Negative while a move is in progress.
    pub logic_offset: i64,
    /// The physical queue's id in its broker group.
    pub queue_id: i32,
    /// Always 0.
    pub start_offset: i64,
    /// Unused; returned to tools unchanged.
    pub time_of_end: i64,
    /// Unused; returned to tools unchanged.
    pub time_of_start: i64,
}

impl Item {
    /// Returns whether the physical queue's logical start offset has been assigned.
    pub fn is_decided(&self) -> bool {
        self.logic_offset >= 0
    }

    fn is_same_queue(&self, other: &Item) -> bool {
        (&self.broker_name, self.queue_id) == (&other.broker_name, other.queue_id)
    }
}

/// What one broker group knows of a static topic: RocketMQ's `TopicQueueMappingDetail`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Mapping {
    /// The group.
    #[serde(rename = "bname")]
    pub broker_name: String,
    /// The mapping's version, which increases with each change.
    pub epoch: i64,
    /// The chain of physical queues of each logical queue that the group owns or once owned.
    #[serde(deserialize_with = "lenient::null_default")]
    pub hosted_queues: BTreeMap<i32, Vec<Item>>,
    /// The part of the logical broker name that tells sets of clusters apart.
    #[serde(deserialize_with = "lenient::null_default")]
    pub scope: String,
    pub topic: String,
    /// The number of logical queues in all groups.
    pub total_queues: i32,
}

impl JsonBody for Mapping {
    const WHAT: &'static str = "mapping of a static topic";
}

/// One group's part of a static topic's route: RocketMQ's `TopicQueueMappingInfo`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RoutedMapping {
    /// The group.
    #[serde(rename = "bname")]
    pub broker_name: String,
    /// See [`Mapping::led_queues`].
    #[serde(rename = "currIdMap", deserialize_with = "lenient::null_default")]
    pub led_queues: BTreeMap<i32, i32>,
    /// See [`Mapping::epoch`].
    pub epoch: i64,
    /// See [`Mapping::scope`].
    #[serde(deserialize_with = "lenient::null_default")]
    pub scope: String,
    pub topic: String,
    /// See [`Mapping::total_queues`].
    pub total_queues: i32,
}

impl Mapping {
    /// The logical queues that the group leads, each with the id of its physical queue.
    pub fn led_queues(&self) -> impl Iterator<Item = (i32, i32)> {
        self.hosted_queues.iter().filter_map(|(logical, items)| {
            let last = items.last().filter(|last| last.broker_name == self.broker_name)?;
            Some((*logical, last.queue_id))
        })
    }

    /// Returns a logical queue's chain of physical queues, if this group owns the logical queue.
    pub fn led_items(&self, logical: i32) -> Option<&[Item]> {
        let items = self.hosted_queues.get(&logical)?;
        (items.last()?.broker_name == self.broker_name).then_some(items)
    }

    /// The group's part of the topic's route.
    pub fn for_route(&self) -> RoutedMapping {
        RoutedMapping {
            broker_name: self.broker_name.clone(),
            led_queues: self.led_queues().collect(),
            epoch: self.epoch,
            scope: self.scope.clone(),
            topic: self.topic.clone(),
            total_queues: self.total_queues,
        }
    }

    /// Validates the mapping in isolation, for a group with `queue_nums` physical queues.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self, queue_nums: i32) -> Result<(), String> {
        if !(1..=QUEUES_MAX).contains(&self.total_queues) || self.scope.is_empty() {
            return Err(format!("a static topic has a scope, and from 1 to {QUEUES_MAX} queues"));
        }
        let mut physical = BTreeSet::new();
        for (logical, items) in &self.hosted_queues {
            let wrong = |what: &str| Err(format!("logical queue {logical} {what}"));
            let follows = |pair: &[Item]| {
                let is_behind =
                    pair[0].logic_offset < pair[1].logic_offset || !pair[1].is_decided();
                pair[0].is_decided() && is_behind && pair[0].generation < pair[1].generation
            };
            if !(0..self.total_queues).contains(logical) {
                return wrong("is not below totalQueues");
            }
            if items.len() > ITEMS_MAX || !items.first().is_some_and(Item::is_decided) {
                return wrong(&format!(
                    "needs 1 to {ITEMS_MAX} physical queues, the first with an offset"
                ));
            }
            if !items.windows(2).all(follows) {
                return wrong("has generations or offsets that do not rise");
            }
            for item in items {
                let is_missing =
                    item.broker_name == self.broker_name && item.queue_id >= queue_nums;
                if item.start_offset != 0 || item.logic_offset > OFFSET_MAX {
                    return wrong("has a startOffset other than 0, or an offset above 2^60");
                }
                if is_missing || item.queue_id < 0 {
                    return wrong(&format!(
                        "needs queue {}, which the topic would lack",
                        item.queue_id
                    ));
                }
                if !physical.insert((&item.broker_name, item.queue_id)) {
                    return wrong("shares a physical queue");
                }
            }
        }
        Ok(())
    }

    /// Checks that the mapping may replace an earlier one.
    ///
    /// # Errors
    /// A description of the disallowed change.
    pub fn check_follows(&self, earlier: &Mapping) -> Result<(), String> {
        if self.epoch < earlier.epoch || self.scope != earlier.scope {
            return Err(format!(
                "the topic has epoch {} and scope {}",
                earlier.epoch, earlier.scope
            ));
        }
        for (logical, before) in &earlier.hosted_queues {
            let Some(items) = self.hosted_queues.get(logical) else { continue };
            let stays = |old: &Item| {
                items.iter().filter(|new| new.generation == old.generation).all(|new| {
                    new.is_same_queue(old)
                        && (!old.is_decided() || new.logic_offset == old.logic_offset)
                })
            };
            let last = |items: &[Item]| items.last().map(|item| item.generation);
            let may_move = self.epoch > earlier.epoch && last(items) > last(before);
            if !before.iter().all(stays) || (last(items) != last(before) && !may_move) {
                return Err(format!("logical queue {logical} can only move on, in a higher epoch"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The mapping of group `a` for logical queue 1, from broker names, queue ids and logical offsets.
    fn mapping(epoch: i64, items: &[(&str, i32, i64)]) -> Mapping {
        let item = |(generation, (name, id, offset)): (i32, &(&str, i32, i64))| {
            format!(
                r#"{{"bname":"{name}","gen":{generation},"queueId":{id},"logicOffset":{offset}}}"#
            )
        };
        let items = Vec::from_iter((0..).zip(items).map(item)).join(",");
        let rest = r#""bname":"a","scope":"__global__","topic":"t","totalQueues":2"#;
        Mapping::decode(
            format!(r#"{{"epoch":{epoch},"hostedQueues":{{1:[{items}]}},{rest}}}"#).as_bytes(),
        )
        .unwrap()
    }

    #[test]
    fn a_static_topic_route_lists_only_queues_the_broker_currently_owns() {
        assert_eq!(mapping(1, &[("a", 0, 0)]).for_route().led_queues, [(1, 0)].into());
        assert_eq!(mapping(1, &[("a", 0, 0), ("b", 0, -1)]).for_route().led_queues, [].into());
    }

    #[test]
    fn static_topic_mappings_that_would_hide_or_mix_messages_are_rejected() {
        assert_eq!(mapping(1, &[("a", 0, 0), ("b", 7, 100), ("a", 1, -1)]).check(2), Ok(()));
        for wrong in [
            &[][..],
            &[("a", 0, -1)],
            &[("a", 2, 0)],
            &[("a", 0, 100), ("b", 0, 100)],
            &[("a", 0, 0), ("b", 0, -1), ("a", 1, -1)],
            &[("a", 0, 0), ("a", 0, 100)],
            &[("a", 0, i64::MAX)],
        ] {
            assert!(mapping(1, wrong).check(2).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_static_topic_mapping_update_rejects_rollbacks_and_stale_epochs() {
        let (first, moving) =
            (mapping(1, &[("a", 0, 0)]), mapping(2, &[("a", 0, 0), ("b", 0, -1)]));
        let moved = mapping(2, &[("a", 0, 0), ("b", 0, 100)]);
        assert_eq!(moving.check_follows(&first).and(moved.check_follows(&moving)), Ok(()));
        assert!(moving.check_follows(&moved).is_err());
        assert!(Mapping { epoch: 1, ..moving }.check_follows(&first).is_err());
        assert!(Mapping { epoch: 3, ..first }.check_follows(&moved).is_err());
    }
}
