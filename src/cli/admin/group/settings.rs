//! `getConsumerConfig` and `setConsumeMode`: a group's settings, broker group by broker group.

use raftmq_client::{Admin, BrokerAddress};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::route::MASTER_ID;
use serde_json::json;

use crate::arguments::retry_policy::RetryPolicy;
use crate::arguments::{ConsumeModeArgs, ConsumerConfigArgs};
use crate::common::{AdminError, change_each, print};

pub async fn show(admin: &Admin, arguments: &ConsumerConfigArgs) -> Result<(), AdminError> {
    let mut brokers = admin.brokers(None).await?;
    brokers.retain(|broker| broker.broker_id == MASTER_ID);
    let mut found = Vec::new();
    for broker in brokers {
        if let Some(config) = admin.group_config(&broker.address, &arguments.group).await? {
            found.push((broker, config));
        }
    }
    if found.is_empty() {
        return Err(AdminError::NoGroup(arguments.group.clone()));
    }
    let texts = found.iter().map(|(broker, config)| text(broker, config));
    let table = texts.collect::<Result<String, AdminError>>()?;
    let json = || {
        let one = |(broker, config): &(BrokerAddress, SubscriptionGroupConfig)| {
            json!({
                "clusterName": broker.cluster,
                "brokerName": broker.broker_name,
                "config": config,
            })
        };
        found.iter().map(one).collect()
    };
    print(&arguments.common, || table, json)
}

pub async fn set_consume_mode(
    admin: &Admin,
    arguments: &ConsumeModeArgs,
) -> Result<(), AdminError> {
    let ConsumeModeArgs { topic, group, mode, sharing_members, .. } = arguments;
    let change = async |it: &BrokerAddress| {
        Ok(admin.set_consume_mode(&it.address, topic, group, *mode, *sharing_members).await?)
    };
    let changed = change_each(admin, &arguments.place, false, change).await?;
    let told = changed.addresses();
    let mode = mode.as_str();
    let table = || {
        let line = |address| format!("set consume mode to {address} success.\n");
        let lines: String = told.iter().map(line).collect();
        format!(
            "{lines}topic[{topic}] group[{group}] consume mode[{mode}] \
             popShareQueueNum[{sharing_members}]\n"
        )
    };
    let json = || json!({"brokers": told, "topic": topic, "group": group, "mode": mode});
    changed.complete().and(print(&arguments.common, table, json))
}

fn text(broker: &BrokerAddress, config: &SubscriptionGroupConfig) -> Result<String, AdminError> {
    let policy: RetryPolicy = serde_json::from_value(json!(config.group_retry_policy))?;
    let fixed = match &config.subscription_data_set {
        Some(subscriptions) => serde_json::to_string(subscriptions)?,
        None => String::new(),
    };
    let attributes = config.attributes.iter().map(|(key, value)| format!("{key}={value}"));
    let attributes = format!("{{{}}}", attributes.collect::<Vec<_>>().join(", "));
    let rows: [(&str, &dyn std::fmt::Display); 15] = [
        ("groupName", &config.group_name),
        ("consumeEnable", &config.consume_enable),
        ("consumeFromMinEnable", &config.consume_from_min_enable),
        ("consumeBroadcastEnable", &config.consume_broadcast_enable),
        ("consumeMessageOrderly", &config.consume_message_orderly),
        ("retryQueueNums", &config.retry_queue_nums),
        ("retryMaxTimes", &config.retry_max_times),
        ("groupRetryPolicy", &policy),
        ("brokerId", &config.broker_id),
        ("whichBrokerWhenConsumeSlowly", &config.which_broker_when_consume_slowly),
        ("notifyConsumerIdsChangedEnable", &config.notify_consumer_ids_changed_enable),
        ("groupSysFlag", &config.group_sys_flag),
        ("consumeTimeoutMinute", &config.consume_timeout_minute),
        ("subscriptionDataSet", &fixed),
        ("attributes", &attributes),
    ];
    let line = "=".repeat(29);
    let mut text = format!("{line}{}:{}{line}\n", broker.cluster, broker.broker_name);
    for (name, value) in rows {
        text.push_str(&format!("{name:<40}=  {value}\n"));
    }
    Ok(text)
}
