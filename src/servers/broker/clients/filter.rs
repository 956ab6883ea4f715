//! The filter of a consumer's subscription. An expression is parsed once and then serves all pulls.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_config::BrokerConfig;
use raftmq_protocol::body::CheckClientBody;
use raftmq_protocol::code::response;
use raftmq_protocol::filter::{FilterError, PropertyFilter};
use raftmq_protocol::heartbeat::{
    EXPRESSION_SQL92, EXPRESSION_TAG, SUBSCRIBE_ALL, SubscriptionData, SubscriptionError,
};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::tags;
use raftmq_state_machine::Wanted;

use crate::request::answer::{Failure, Outcome, success};

/// Maximum number of tags in a subscription. A pull may carry its own tags, which are then parsed each time.
const TAGS_MAX: usize = 4_096;

/// Selects the messages that a consumer wants. Cheap to clone.
#[derive(Debug, Clone)]
pub enum Filter {
    /// All messages.
    All,
    /// Messages whose tag has one of these hashes. The tag strings are then compared by the consumer for a pull, and by
    /// the broker for a POP.
    Tags(Arc<BTreeSet<i32>>),
    /// Messages whose properties match an SQL92 expression. The consumer does not check them again.
    Properties(Arc<PropertyFilter>),
}

/// Why a subscription has no valid filter.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoFilter {
    /// Unsupported expression type. The message text is RocketMQ's.
    #[error("The broker does not support consumer to filter message by {0}")]
    Type(String),
    #[error("it has more than {TAGS_MAX} tags: subscribe to all, or use more topics")]
    TooManyTags,
    #[error(transparent)]
    Tags(#[from] SubscriptionError),
    #[error(transparent)]
    Properties(#[from] FilterError),
}

impl Filter {
    /// The filter of a subscription from a heartbeat. The hashes of its tags are known.
    pub fn of(data: &SubscriptionData) -> Result<Filter, NoFilter> {
        let text = data.sub_string.trim();
        match data.expression_type.as_str() {
            EXPRESSION_TAG if text.is_empty() || text == SUBSCRIBE_ALL => Ok(Filter::All),
            EXPRESSION_TAG if data.code_set.len() > TAGS_MAX => Err(NoFilter::TooManyTags),
            EXPRESSION_TAG => Ok(Filter::Tags(Arc::new(data.code_set.clone()))),
            EXPRESSION_SQL92 => Ok(Filter::Properties(Arc::new(PropertyFilter::parse(text)?))),
            other => Err(NoFilter::Type(other.to_owned())),
        }
    }

    /// The filter of a pull that contains its own expression.
    pub fn parse(expression_type: &str, expression: &str) -> Result<Filter, NoFilter> {
        if expression_type == EXPRESSION_TAG {
            if tags::split_expression(expression).nth(TAGS_MAX).is_some() {
                return Err(NoFilter::TooManyTags);
            }
            return Filter::of(&SubscriptionData::from_tags("", expression.trim(), 0)?);
        }
        Filter::of(&SubscriptionData {
            expression_type: expression_type.to_owned(),
            sub_string: expression.to_owned(),
            ..SubscriptionData::default()
        })
    }

    /// Calls `fetch` with this filter as a message selector.
    pub fn select<T>(&self, fetch: impl FnOnce(Wanted<'_>) -> T) -> T {
        match self {
            Filter::All => fetch(Wanted::All),
            Filter::Tags(hashes) => fetch(Wanted::Tags(&|hash| {
                i32::try_from(hash).is_ok_and(|hash| hashes.contains(&hash))
            })),
            Filter::Properties(filter) => fetch(Wanted::Selected(filter)),
        }
    }

    /// Returns whether a message is wanted. `record` is called only if the tag's hash cannot decide that.
    pub fn selects(&self, tag_hash: i32, record: impl FnOnce() -> Option<Bytes>) -> bool {
        match self {
            Filter::All => true,
            Filter::Tags(hashes) => hashes.contains(&tag_hash),
            Filter::Properties(filter) => record().is_some_and(|record| {
                RecordView::parse(&record).is_ok_and(|record| filter.selects(record.properties))
            }),
        }
    }
}

impl From<NoFilter> for Failure {
    fn from(reason: NoFilter) -> Failure {
        match reason {
            NoFilter::Type(_) => Failure::new(response::SYSTEM_ERROR, reason.to_string()),
            _ => {
                let remark = format!("parse the consumer's subscription failed: {reason}");
                Failure::new(response::SUBSCRIPTION_PARSE_FAILED, remark)
            }
        }
    }
}

/// Rejects an SQL92 expression if the settings do not allow it.
pub fn check_allowed(config: &BrokerConfig, expression_type: &str) -> Result<(), NoFilter> {
    match expression_type == EXPRESSION_TAG || config.enable_property_filter {
        true => Ok(()),
        false => Err(NoFilter::Type(expression_type.to_owned())),
    }
}

/// Checks a consumer's expression before the consumer starts. Consumers ask for this if they do not filter by tag.
pub fn check_client(config: &BrokerConfig, body: &CheckClientBody) -> Outcome {
    if let Some(data) = &body.subscription_data {
        check_allowed(config, &data.expression_type)?;
        Filter::of(data)?;
    }
    Ok(success())
}
