//! `exportMetadata` and `exportConfigs`: write a cluster's metadata and settings to files.
//!
//! File names and keys match mqadmin's, so existing tools can read the files.

use std::collections::BTreeMap;
use std::path::Path;

use raftmq_base::clock;
use raftmq_client::Admin;
use raftmq_protocol::body::{SubscriptionGroupWrapper, TopicConfigSerializeWrapper};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::names;
use raftmq_protocol::route::MASTER_ID;
use raftmq_protocol::topic::TopicConfig;
use serde_json::{Value, json};

use super::shares::{BROKERS, GROUPS, TOPICS};
use crate::arguments::{ExportConfigsArgs, ExportMetadataArgs};
use crate::common::{AdminError, brokers, print};

/// Settings of brokers that are exported.
const CONFIG_KEYS: [&str; 16] = [
    "brokerClusterName",
    "brokerId",
    "brokerName",
    "brokerRole",
    "fileReservedTime",
    "filterServerNums",
    "flushDiskType",
    "maxMessageSize",
    "messageDelayLevel",
    "msgTraceTopicName",
    "slaveReadEnable",
    "traceOn",
    "traceTopicEnable",
    "useTLS",
    "autoCreateTopicEnable",
    "autoCreateSubscriptionGroup",
];

pub async fn metadata(admin: &Admin, arguments: &ExportMetadataArgs) -> Result<(), AdminError> {
    let (name, exported) = match &arguments.place.broker {
        Some(address) => of_broker(admin, address, arguments).await?,
        None => of_cluster(admin, arguments).await?,
    };
    let file = arguments.directory.join(name);
    write(&file, &exported)?;
    let file = file.display().to_string();
    print(&arguments.common, || format!("export {file} success\n"), || json!({"file": file}))
}

/// Exports one broker's tables unchanged.
async fn of_broker(
    admin: &Admin,
    address: &str,
    arguments: &ExportMetadataArgs,
) -> Result<(&'static str, Value), AdminError> {
    if arguments.topics {
        let topics = user_topics(admin, address, arguments.special).await?;
        let (version, table) = (topics.data_version, topics.topic_config_table);
        return Ok(("topic.json", json!({"dataVersion": version, "topicConfigTable": table})));
    }
    if arguments.groups {
        let groups = user_groups(admin, address).await?;
        let (version, table) = (groups.data_version, groups.subscription_group_table);
        let exported = json!({"dataVersion": version, "subscriptionGroupTable": table});
        return Ok(("subscriptionGroup.json", exported));
    }
    // Export both tables. mqadmin writes nothing in this case.
    let topics = user_topics(admin, address, arguments.special).await?;
    let both = json!({
        // `dataVersion` marks a single-broker export, whose queue counts are not cluster totals.
        "dataVersion": topics.data_version,
        "topicConfigTable": topics.topic_config_table,
        "subscriptionGroupTable": user_groups(admin, address).await?.subscription_group_table,
        "exportTime": clock::now_ms(),
    });
    Ok(("metadata.json", both))
}

/// Exports topics and groups with their queue counts summed over all leaders.
async fn of_cluster(
    admin: &Admin,
    arguments: &ExportMetadataArgs,
) -> Result<(&'static str, Value), AdminError> {
    let mut topics: BTreeMap<String, TopicConfig> = BTreeMap::new();
    let mut groups: BTreeMap<String, SubscriptionGroupConfig> = BTreeMap::new();
    let mut of_brokers: BTreeMap<String, Value> = BTreeMap::new();
    for broker in brokers(admin, &arguments.place, false).await? {
        let found = user_topics(admin, &broker.address, arguments.special).await?;
        let own = of_brokers.entry(broker.broker_name).or_insert_with(|| json!({}));
        if !arguments.groups {
            own[TOPICS.table] = TOPICS.counts_of(&found.topic_config_table);
        }
        for (name, mut topic) in found.topic_config_table {
            if let Some(known) = topics.get(&name) {
                topic.read_queue_nums += known.read_queue_nums;
                topic.write_queue_nums += known.write_queue_nums;
            }
            topics.insert(name, topic);
        }
        let found = user_groups(admin, &broker.address).await?;
        if !arguments.topics {
            own[GROUPS.table] = GROUPS.counts_of(&found.subscription_group_table);
        }
        for (name, mut group) in found.subscription_group_table {
            if let Some(known) = groups.get(&name) {
                group.retry_queue_nums += known.retry_queue_nums;
            }
            groups.insert(name, group);
        }
    }
    let mut exported = json!({"exportTime": clock::now_ms()});
    if !arguments.groups {
        exported[TOPICS.table] = json!(topics);
    }
    if !arguments.topics {
        exported[GROUPS.table] = json!(groups);
    }
    // With one broker group, the per-group counts would repeat the tables.
    if of_brokers.len() > 1 {
        exported[BROKERS] = json!(of_brokers);
    }
    let name = match (arguments.topics, arguments.groups) {
        (true, _) => "topic.json",
        (_, true) => "subscriptionGroup.json",
        _ => "metadata.json",
    };
    Ok((name, exported))
}

/// Returns the non-system topics. Includes retry and dead-letter topics only if `special` is set.
async fn user_topics(
    admin: &Admin,
    address: &str,
    special: bool,
) -> Result<TopicConfigSerializeWrapper, AdminError> {
    let mut topics = admin.all_topic_configs(address).await?;
    let system = admin.system_topics(address).await?.topic_list;
    topics.topic_config_table.retain(|name, _| {
        let of_group = names::is_retry_topic(name) || names::is_dead_letter_topic(name);
        !system.contains(name) && !names::is_system_topic(name) && (special || !of_group)
    });
    Ok(topics)
}

async fn user_groups(admin: &Admin, address: &str) -> Result<SubscriptionGroupWrapper, AdminError> {
    let mut groups = admin.all_group_configs(address).await?;
    groups.subscription_group_table.retain(|name, _| !names::is_system_group(name));
    Ok(groups)
}

pub async fn configs(admin: &Admin, arguments: &ExportConfigsArgs) -> Result<(), AdminError> {
    let members = admin.brokers(Some(&arguments.cluster)).await?;
    let leaders = members.iter().filter(|broker| broker.broker_id == MASTER_ID);
    let mut broker_configs: BTreeMap<String, BTreeMap<&str, String>> = BTreeMap::new();
    for leader in leaders {
        let mut config = admin.broker_config(&leader.address).await?;
        let known = CONFIG_KEYS.into_iter().filter_map(|key| Some((key, config.remove(key)?)));
        broker_configs.insert(leader.broker_name.clone(), known.collect());
    }
    let exported = json!({
        "brokerConfigs": broker_configs,
        "clusterScale": {
            "namesrvSize": admin.name_servers().len(),
            "masterBrokerSize": broker_configs.len(),
            "slaveBrokerSize": members.len() - broker_configs.len(),
        },
    });
    let file = arguments.directory.join("configs.json");
    write(&file, &exported)?;
    let file = file.display().to_string();
    print(&arguments.common, || format!("export {file} success\n"), || json!({"file": file}))
}

fn write(file: &Path, exported: &Value) -> Result<(), AdminError> {
    let text = serde_json::to_string_pretty(exported)?;
    let failed = |source| AdminError::File { file: file.display().to_string(), source };
    if let Some(directory) = file.parent() {
        std::fs::create_dir_all(directory).map_err(failed)?;
    }
    // This is tool output rather than broker state, so it needs neither fsync nor the simulated disk.
    #[allow(clippy::disallowed_methods)]
    let written = std::fs::write(file, text);
    written.map_err(failed)
}
