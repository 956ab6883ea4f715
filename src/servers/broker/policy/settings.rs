//! Changes the group's settings, and carries out what follows from a change.

use raftmq_replication::machine::Refusal;
use raftmq_state_machine::state::{Kind, SetSettings, StoredSettings};

use super::defaults::create_defaults;
use super::permissions;
use crate::core::Core;

/// Writes settings to the log.
///
/// The caller holds [`LiveSettings::turn`](crate::member::settings::LiveSettings::turn).
pub async fn store_settings(core: &Core, mut settings: StoredSettings) -> Result<(), Refusal> {
    let (before, term) = (core.settings(), core.status.borrow().term);
    permissions::note_closing(core, &mut settings);
    core.propose(Kind::SetSettings(SetSettings { settings }).into()).await?;
    if core.settings().broker_permission != before.broker_permission {
        core.registrar.register_now().await;
    }
    // Clients send to an unknown topic only if the default topic has a route.
    if core.settings().auto_create_topic_enable && !before.auto_create_topic_enable {
        create_defaults(core, term).await;
    }
    Ok(())
}
