//! The leader picks the followers that get an [alias](raftmq_protocol::alias) in the routes.

use std::sync::Arc;

use crate::core::Core;

/// Returns the addresses of the followers that get an alias. A disconnected follower would only delay sends.
pub fn addresses(core: &Core) -> Vec<String> {
    let (members, status) = (core.members(), core.status.borrow());
    let has_aliases =
        status.serving && core.config.route_alias_enable && core.group_address().is_none();
    let reached = status
        .peers
        .iter()
        .filter(|peer| has_aliases && peer.connected && !members.is_standby(peer.id));
    reached.filter_map(|peer| peer.client_addr.clone()).collect()
}

/// Re-registers with the name servers whenever the set of followers with an alias changes.
pub async fn keep_registered(core: Arc<Core>) {
    let (mut status, mut told) = (core.status.clone(), Vec::new());
    while status.changed().await.is_ok() {
        let wanted = addresses(&core);
        if wanted != told {
            told = wanted;
            core.registrar.changed();
        }
    }
}
