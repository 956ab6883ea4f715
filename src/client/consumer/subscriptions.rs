//! Converts a consumer's subscriptions to the wire format that brokers expect.

use std::collections::BTreeMap;

use raftmq_base::clock;
use raftmq_protocol::body::CheckClientBody;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::filter::PropertyFilter;
use raftmq_protocol::heartbeat::{EXPRESSION_SQL92, SubscriptionData};
use raftmq_protocol::names;

use super::ConsumerOptions;
use crate::error::ClientError;
use crate::instance::Client;
use crate::remote::Ask;

/// Marks an SQL92 expression in [`ConsumerOptions::subscriptions`]. No tag contains this character, because it
/// separates the properties of a message.
pub(super) const SQL92_MARK: char = '\u{1}';

/// The subscriptions by topic.
///
/// # Errors
/// When a name or an expression is invalid.
pub(super) fn subscriptions(
    options: &ConsumerOptions,
    has_retry_topic: bool,
) -> Result<BTreeMap<String, SubscriptionData>, ClientError> {
    let illegal = |error: String| ClientError::IllegalArgument(error);
    names::validate_group(&options.group).map_err(|error| illegal(error.to_string()))?;
    if options.subscriptions.is_empty() {
        return Err(illegal(format!(
            "group {} has no subscription: subscribe it to a topic",
            options.group
        )));
    }
    let version = clock::now_ms();
    let mut subscriptions = BTreeMap::new();
    let retry_topic = names::retry_topic(&options.group);
    let given = options.subscriptions.iter().map(|(topic, e)| (topic.clone(), e.as_str()));
    // A message that is sent back goes to one member only, which does not fit a broadcast consumer.
    let retried = has_retry_topic.then_some((retry_topic, "*"));
    for (topic, expression) in given.chain(retried) {
        let data = match expression.strip_prefix(SQL92_MARK) {
            Some(expression) => by_properties(&topic, expression, version),
            None => SubscriptionData::from_tags(topic.clone(), expression, version)
                .map_err(|error| error.to_string()),
        };
        subscriptions.insert(topic, data.map_err(illegal)?);
    }
    Ok(subscriptions)
}

/// Builds an SQL92 subscription, or returns the expression's parse error.
fn by_properties(topic: &str, expression: &str, version: i64) -> Result<SubscriptionData, String> {
    PropertyFilter::parse(expression).map_err(|error| format!("{topic}: {error}"))?;
    Ok(SubscriptionData {
        topic: topic.to_owned(),
        expression_type: EXPRESSION_SQL92.to_owned(),
        sub_string: expression.to_owned(),
        sub_version: version,
        ..SubscriptionData::default()
    })
}

/// Validates each SQL92 expression against a broker of its topic. Without this check, a consumer could start
/// successfully and never get messages, because the brokers reject its expression.
pub(super) async fn check_with_brokers(
    client: &Client,
    options: &ConsumerOptions,
) -> Result<(), ClientError> {
    if !options.subscriptions.values().any(|expression| expression.starts_with(SQL92_MARK)) {
        return Ok(());
    }
    for (topic, data) in subscriptions(options, false)? {
        if data.is_tag_expression() {
            continue;
        }
        // Skip the check if the topic or broker does not exist yet or is unreachable.
        let Ok(route) = client.shared.routes.for_reading(&topic).await else { continue };
        let Some(address) = route.any_addresses().next() else { continue };
        let body = CheckClientBody {
            client_id: client.client_id().to_owned(),
            group: options.group.clone(),
            subscription_data: Some(data),
        };
        let ask = Ask::new(request::CHECK_CLIENT_CONFIG).with_body(body.encode());
        if let Ok(answer) = client.shared.remote.ask(address, &ask).await {
            answer.success()?;
        }
    }
    Ok(())
}
