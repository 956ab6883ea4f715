//! `updateTopicPerm`: sets a topic's read and write permissions.
//!
//! Nothing else of the topic's settings changes.

use raftmq_client::{Admin, BrokerAddress};
use raftmq_protocol::topic::TopicConfig;
use serde_json::json;

use super::settings::one_line;
use crate::arguments::TopicPermissionArgs;
use crate::common::drain::SendDrain;
use crate::common::{AdminError, change_each, print};

/// A topic's old permission and new configuration on one broker.
struct Change {
    address: String,
    before: i32,
    topic: TopicConfig,
}

pub async fn update(admin: &Admin, arguments: &TopicPermissionArgs) -> Result<(), AdminError> {
    let mut drain = SendDrain::new(arguments.drain, Some(arguments.permission))?;
    let change = async |broker: &BrokerAddress| {
        let mut topic = admin.topic_config(&broker.address, &arguments.topic).await?;
        let before = std::mem::replace(&mut topic.perm, arguments.permission);
        drain.begin(admin, &broker.address, Some(&arguments.topic)).await?;
        admin.update_topic(&broker.address, &topic, None).await?;
        Ok(Change { address: broker.address.clone(), before, topic })
    };
    let changed = change_each(admin, &arguments.place, false, change).await?;
    let changes = || changed.done.iter().map(|(_, change)| change);
    drain.finish().await;
    let one = arguments.place.broker.is_some();
    let table = || changes().map(|change| text(change, one)).collect();
    let json = || {
        let one = |change: &Change| json!({"address": change.address, "from": change.before, "to": change.topic.perm});
        changes().map(one).collect()
    };
    changed.complete().and(print(&arguments.common, table, json))
}

/// Formats a change. Like mqadmin, includes the topic's settings if a single broker was specified.
fn text(change: &Change, one: bool) -> String {
    let Change { address, before, topic } = change;
    if one && *before == topic.perm {
        return "new perm equals to the old one!\n".to_owned();
    }
    let line = format!("update topic perm from {before} to {} in {address} success.\n", topic.perm);
    if one { format!("{line}{}.\n", one_line(topic)) } else { line }
}
