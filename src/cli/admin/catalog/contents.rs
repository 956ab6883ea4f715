//! Reads the catalog of one broker group.

use std::collections::BTreeMap;

use raftmq_client::{Admin, ClientError};
use raftmq_protocol::body::{AclInfo, OldPassword, UserDetails, UserInfo};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::names;
use raftmq_protocol::topic::TopicConfig;

use super::change_log::ChangeLog;
use crate::common::old_passwords;

/// Maximum number of topics or consumer groups per request.
pub const LIST_MAX: usize = 1_000;

/// One broker group's metadata by name, excluding system topics and groups.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub users: BTreeMap<String, UserInfo>,
    /// The old passwords that are still valid, by user.
    pub old_passwords: BTreeMap<String, OldPassword>,
    /// ACLs by subject.
    pub rights: BTreeMap<String, AclInfo>,
    pub groups: BTreeMap<String, SubscriptionGroupConfig>,
    pub topics: BTreeMap<String, TopicConfig>,
    pub changes: ChangeLog,
}

impl Catalog {
    /// Fetches the catalog from the member at `address`.
    pub async fn of(admin: &Admin, address: &str) -> Result<Catalog, ClientError> {
        let users = old_passwords::users(admin, address, "").await?;
        let old = |it: &UserDetails| Some((it.info.username.clone(), it.old_password.clone()?));
        let rights = admin.acls(address, "", "").await?.into_iter();
        let groups = admin.all_group_configs(address).await?.subscription_group_table.into_iter();
        Ok(Catalog {
            old_passwords: users.iter().filter_map(old).collect(),
            users: users.into_iter().map(|it| (it.info.username.clone(), it.info)).collect(),
            rights: rights.map(|acl| (acl.subject.clone(), acl)).collect(),
            groups: groups.filter(|(name, _)| !names::is_system_group(name)).collect(),
            topics: topics_of(admin, address).await?,
            changes: ChangeLog::read(admin, address).await?,
        })
    }
}

/// Returns a broker's application topics. Static topics are excluded, because they differ between groups.
pub async fn topics_of(
    admin: &Admin,
    address: &str,
) -> Result<BTreeMap<String, TopicConfig>, ClientError> {
    let own = admin.system_topics(address).await?.topic_list;
    let all = admin.all_topic_configs(address).await?;
    let (mut topics, mappings) = (all.topic_config_table, all.topic_queue_mapping_detail_map);
    topics.retain(|name, _| {
        let is_derived = names::is_retry_topic(name) || names::is_dead_letter_topic(name);
        !is_derived
            && !names::is_system_topic(name)
            && !own.contains(name)
            && !mappings.contains_key(name)
    });
    Ok(topics)
}
