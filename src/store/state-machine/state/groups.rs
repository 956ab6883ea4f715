//! Consumer groups' settings.
//!
//! A group's offsets are separate from its settings, and survive its deletion unless the request removes
//! them too.

use std::sync::Arc;

use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::group::SubscriptionGroupConfig;

use super::cow_map::CowMap;

/// All consumer groups by name.
#[derive(Debug, Clone, Default)]
pub struct Groups {
    pub(super) by_name: CowMap<Arc<str>, Arc<SubscriptionGroupConfig>>,
    pub(super) version: DataVersion,
}

impl Groups {
    /// Returns the settings of the group of that name.
    pub fn get(&self, group: &str) -> Option<&Arc<SubscriptionGroupConfig>> {
        self.by_name.get(group)
    }

    /// Returns every group, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<SubscriptionGroupConfig>)> {
        self.by_name.iter()
    }

    /// Returns the version, which changes with any group's settings.
    pub fn version(&self) -> DataVersion {
        self.version
    }

    /// Creates or replaces; returns whether anything changed.
    pub(super) fn upsert(&mut self, name: &Arc<str>, config: SubscriptionGroupConfig) -> bool {
        if self.by_name.get(name).is_some_and(|existing| **existing == config) {
            return false;
        }
        self.by_name.insert(Arc::clone(name), Arc::new(config));
        true
    }

    /// Creates unless it exists; returns whether it did.
    pub(super) fn insert(&mut self, name: &Arc<str>, config: SubscriptionGroupConfig) -> bool {
        !self.by_name.contains_key(name) && self.upsert(name, config)
    }
}
