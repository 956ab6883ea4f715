//! Changes the group's settings, and carries out what follows from a change.

use raftmq_replication::machine::Refusal;
use raftmq_state_machine::state::{Kind, SetSettings, StoredSettings};

use super::defaults::create_defaults;
use super::permissions;
use crate::member::Member;

/// Writes settings to the log.
///
/// The caller holds [`LiveSettings::turn`](crate::member::settings::LiveSettings::turn).
pub async fn store_settings(member: &Member, mut settings: StoredSettings) -> Result<(), Refusal> {
    debug_assert!(
        member.live.turn.try_lock().is_err(),
        "the caller holds the lock on the settings"
    );
    let (before, term) = (member.settings(), member.status.borrow().term);
    permissions::note_closing(member, &mut settings);
    member.propose(Kind::SetSettings(SetSettings { settings }).into()).await?;
    if member.settings().broker_permission != before.broker_permission {
        member.registrar.register_now().await;
    }
    // Clients send to an unknown topic only if the default topic has a route.
    if member.settings().auto_create_topic_enable && !before.auto_create_topic_enable {
        create_defaults(member, term).await;
    }
    Ok(())
}
