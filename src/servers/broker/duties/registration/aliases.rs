//! The leader picks the followers that get an [alias](raftmq_protocol::alias) in the routes.

use std::sync::Arc;

use crate::member::Member;

/// Returns the addresses of the followers that get an alias. A disconnected follower would only delay sends.
pub fn addresses(member: &Member) -> Vec<String> {
    let (members, status) = (member.members(), member.status.borrow());
    let has_aliases =
        status.serving && member.config.route_alias_enable && member.group_address().is_none();
    let reached = status
        .peers
        .iter()
        .filter(|peer| has_aliases && peer.connected && !members.is_standby(peer.id));
    reached.filter_map(|peer| peer.client_addr.clone()).collect()
}

/// Re-registers with the name servers whenever the set of followers with an alias changes.
pub async fn keep_registered(member: Arc<Member>) {
    let (mut status, mut told) = (member.status.clone(), Vec::new());
    while status.changed().await.is_ok() {
        let wanted = addresses(&member);
        if wanted != told {
            told = wanted;
            member.registrar.changed();
        }
    }
}
