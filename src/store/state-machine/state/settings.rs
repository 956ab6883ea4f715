//! Group-wide settings, keyed as in the broker configuration file. The state does not interpret them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StoredSetting {
    /// The value in effect.
    #[prost(string, tag = "1")]
    pub value: String,
    /// The value last adopted from the members' configuration files. Differs from `value` after an operator's change.
    #[prost(string, tag = "2")]
    pub file_value: String,
}

/// Group-wide settings by configuration key.
pub type StoredSettings = BTreeMap<String, StoredSetting>;

/// See [`super::Kind::SetSettings`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetSettings {
    /// The settings that change.
    #[prost(btree_map = "string, message", tag = "1")]
    pub settings: StoredSettings,
}

impl State {
    /// Returns the group's settings. Whoever keeps a clone can detect a change with [`Arc::ptr_eq`].
    pub fn settings(&self) -> &Arc<StoredSettings> {
        &self.settings
    }

    pub(super) fn set_settings(&mut self, set: &SetSettings) {
        Arc::make_mut(&mut self.settings).extend(set.settings.clone());
    }
}
