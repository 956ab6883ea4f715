//! Distributes the cluster-wide topic and retry queue counts of an export across broker groups.
//!
//! An import creates the exported number of queues in total, not per broker group. Repeated export and import therefore
//! preserves the counts.

use std::collections::BTreeMap;

use raftmq_protocol::names::{self, NameError};
use serde::Serialize;
use serde_json::{Map, Value, json};

/// JSON key of the per-broker-group data that `exportMetadata` adds to mqadmin's tables.
pub const BROKERS: &str = "brokers";

/// Describes one kind of exported config: topics or consumer groups.
#[derive(Debug)]
pub struct Kind {
    /// JSON key of the table in mqadmin's export.
    pub table: &'static str,
    /// The field with the name.
    pub name: &'static str,
    /// Checks a name as brokers do.
    pub check_name: fn(&str) -> Result<(), NameError>,
    /// The fields that count queues.
    counts: &'static [&'static str],
    /// Whether every broker group needs the config, however few queues there are to distribute.
    everywhere: bool,
}

pub const TOPICS: Kind = Kind {
    table: "topicConfigTable",
    name: "topicName",
    check_name: names::validate_topic,
    counts: &["readQueueNums", "writeQueueNums"],
    everywhere: false,
};
pub const GROUPS: Kind = Kind {
    table: "subscriptionGroupTable",
    name: "groupName",
    check_name: names::validate_group,
    counts: &["retryQueueNums"],
    everywhere: true,
};

impl Kind {
    /// Extracts the queue counts of a broker's topics or groups, by name.
    pub fn counts_of(&self, configs: &BTreeMap<String, impl Serialize>) -> Value {
        let counts = |(name, config): (&String, _)| {
            let config = json!(config);
            let counts =
                self.counts.iter().map(|count| ((*count).to_owned(), config[count].clone()));
            (name.clone(), counts.collect::<Map<String, Value>>().into())
        };
        configs.iter().map(counts).collect::<Map<String, Value>>().into()
    }

    /// Returns the share of a cluster-wide config for broker group `names[at]`, or `None` if it gets no share.
    /// `exported` is the file's per-broker-group data.
    pub fn share(
        &self,
        config: &Value,
        exported: &Value,
        names: &[&str],
        at: usize,
    ) -> Option<Value> {
        let mut shared = config.clone();
        let counted =
            self.counts.iter().filter_map(|count| Some((*count, config[count].as_i64()?)));
        let totals: Vec<(&str, i64)> = counted.collect();
        if let Some(mut before) = self.before(config, exported, names, &totals) {
            let own = before.remove(names[at])?;
            totals.iter().for_each(|(count, _)| shared[count] = own[count].clone());
            return Some(shared);
        }
        let fewest = totals.iter().map(|(_, total)| usize::try_from(*total).unwrap_or(0)).min();
        let parts = match self.everywhere {
            true => names.len(),
            false => fewest.unwrap_or(1).clamp(1, names.len()),
        };
        if at >= parts {
            return None;
        }
        for (count, total) in totals {
            shared[count] = part(total, parts, at).max(total.min(1)).into();
        }
        Some(shared)
    }

    /// Returns the per-group counts at export time, if those broker groups exist and the totals were not edited.
    fn before<'e>(
        &self,
        config: &Value,
        exported: &'e Value,
        names: &[&str],
        totals: &[(&str, i64)],
    ) -> Option<BTreeMap<&'e str, &'e Value>> {
        let name = config[self.name].as_str()?;
        let had = |(broker, tables): (&'e String, &'e Value)| {
            Some((broker.as_str(), tables.get(self.table)?.get(name)?))
        };
        let before: BTreeMap<&str, &Value> = exported.as_object()?.iter().filter_map(had).collect();
        let sum = |count: &str| before.values().filter_map(|own| own[count].as_i64()).sum::<i64>();
        let is_same = totals.iter().all(|(count, total)| sum(count) == *total);
        (!before.is_empty() && is_same && before.keys().all(|name| names.contains(name)))
            .then_some(before)
    }
}

fn part(total: i64, parts: usize, at: usize) -> i64 {
    let (parts, at) = (parts as i64, at as i64);
    total / parts + i64::from(at < total % parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shares(kind: &Kind, config: &Value, exported: &Value, names: &[&str]) -> Vec<Option<Value>> {
        (0..names.len()).map(|at| kind.share(config, exported, names, at)).collect()
    }

    fn topic(read: i64, write: i64) -> Value {
        json!({"topicName": "T", "readQueueNums": read, "writeQueueNums": write, "perm": 6})
    }

    #[test]
    fn import_restores_per_broker_queue_counts_when_the_brokers_are_unchanged() {
        let exported = json!({
            "a": {"topicConfigTable": {"T": {"readQueueNums": 6, "writeQueueNums": 1}}},
            "b": {"topicConfigTable": {}},
            "c": {"topicConfigTable": {"T": {"readQueueNums": 2, "writeQueueNums": 2}}},
        });
        let names = ["a", "b", "c"];
        let had = [Some(topic(6, 1)), None, Some(topic(2, 2))];
        assert_eq!(shares(&TOPICS, &topic(8, 3), &exported, &names), had);
        // The counts in the file were edited, so the new totals are distributed.
        let changed = [Some(topic(3, 3)), Some(topic(3, 3)), Some(topic(3, 3))];
        assert_eq!(shares(&TOPICS, &topic(9, 9), &exported, &names), changed);
        // Import into a cluster with different broker groups.
        let two = [Some(topic(4, 2)), Some(topic(4, 1))];
        assert_eq!(shares(&TOPICS, &topic(8, 3), &exported, &["a", "d"]), two);
    }

    #[test]
    fn queues_of_an_mqadmin_export_are_divided_among_broker_groups() {
        let few = [Some(topic(4, 1)), Some(topic(4, 1)), None];
        assert_eq!(shares(&TOPICS, &topic(8, 2), &Value::Null, &["a", "b", "c"]), few);
        let group = |retries: i64| json!({"groupName": "G", "retryQueueNums": retries});
        for total in [1, 2] {
            let everywhere = [Some(group(1)), Some(group(1))];
            assert_eq!(shares(&GROUPS, &group(total), &Value::Null, &["a", "b"]), everywhere);
        }
    }
}
