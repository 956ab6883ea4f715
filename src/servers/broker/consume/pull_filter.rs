//! Finds the filter of a pull: its own expression, or its group's subscription.
//!
//! After its start or election, a member may not know the group's clients yet, and any member may lack their newest
//! subscription. RocketMQ refuses such a pull until the next heartbeat, which may take half a minute.
//!
//! Invariant: a pull gets unfiltered messages only if its consumer is known to compare tags itself.

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::Language;
use raftmq_net::remoting::header::PullHeader;
use raftmq_protocol::code::response;
use raftmq_protocol::heartbeat::{EXPRESSION_SQL92, EXPRESSION_TAG, SUBSCRIBE_ALL};
use raftmq_protocol::names;
use raftmq_state_machine::GroupView;

use super::retry_owner;
use crate::clients::Clients;
use crate::clients::filter::{Filter, check_allowed};
use crate::clients::kept_subscriptions::{has_reliable_filter_type, kept};
use crate::clients::manager::SubscriptionLookup;
use crate::request::answer::Failure;

const FLAG_SUBSCRIPTION: i32 = 4;
/// The `forbiddenType` of a group that may not broadcast.
const FORBIDDEN_BROADCAST: i32 = 4;

/// The filter of a pull by a client of this language.
pub(super) fn of(
    clients: &Clients,
    header: &PullHeader<'_>,
    language: Language,
    broadcast_enable: bool,
) -> Result<Filter, Failure> {
    let PullHeader { consumer_group: group, topic, expression_type, .. } = *header;
    let filter = if header.sys_flag & FLAG_SUBSCRIPTION != 0 {
        check_allowed(&clients.member.config, expression_type)?;
        Filter::parse(expression_type, header.subscription.unwrap_or(SUBSCRIBE_ALL))?
    } else {
        of_group(clients, header, language, broadcast_enable)?
    };
    Ok(match filter {
        Filter::All if retry_owner::may_be_shared(group, topic) => {
            retry_owner::own_copies(group).unwrap_or(Filter::All)
        }
        filter => filter,
    })
}

fn of_group(
    clients: &Clients,
    header: &PullHeader<'_>,
    language: Language,
    broadcast_enable: bool,
) -> Result<Filter, Failure> {
    let member = &clients.member;
    let PullHeader { consumer_group: group, topic, .. } = *header;
    let refusal = |code, what: &str| {
        Failure::new(code, format!("the consumer's subscription {what}: {group} to {topic}"))
    };
    let missing = || refusal(response::SUBSCRIPTION_NOT_EXIST, "not exist");
    match clients.manager.subscription(group, topic) {
        SubscriptionLookup::Found { broadcasting: true, .. } if !broadcast_enable => {
            let remark = format!("the consumer group[{group}] can not consume by broadcast way");
            let failure = Failure::new(response::NO_PERMISSION, remark);
            Err(Failure { forbidden_type: Some(FORBIDDEN_BROADCAST), ..failure })
        }
        SubscriptionLookup::Found { subscription, .. } => {
            check_allowed(&member.config, &subscription.data.expression_type)?;
            if subscription.data.sub_version >= header.sub_version {
                return Ok(subscription.filter.clone()?);
            }
            let outdated = || refusal(response::SUBSCRIPTION_NOT_LATEST, "not latest");
            without_heartbeat(&member.view, &member.config, header, language)?.ok_or_else(outdated)
        }
        SubscriptionLookup::Unknown => {
            without_heartbeat(&member.view, &member.config, header, language)?.ok_or_else(missing)
        }
        SubscriptionLookup::NotSubscribed => Err(missing()),
    }
}

/// Derives the filter from the replicated state and the pull. Returns `None` if only the next heartbeat can supply it.
fn without_heartbeat(
    view: &GroupView,
    config: &BrokerConfig,
    header: &PullHeader<'_>,
    language: Language,
) -> Result<Option<Filter>, Failure> {
    let says_tags = header.expression_type == EXPRESSION_TAG;
    // All clients subscribe to the whole of their retry topic.
    let is_believed = has_reliable_filter_type(language) || names::is_retry_topic(header.topic);
    let kept = kept(view, header.consumer_group, header.topic);
    let by_tags = match &kept {
        // A subscription newer than the persisted one may use SQL92.
        Some(kept) if kept.expression.is_none() => {
            says_tags && (is_believed || kept.version >= header.sub_version)
        }
        Some(kept) if kept.version >= header.sub_version => {
            check_allowed(config, EXPRESSION_SQL92)?;
            let expression = kept.expression.as_deref().unwrap_or_default();
            return Ok(Some(Filter::parse(EXPRESSION_SQL92, expression)?));
        }
        _ => says_tags && is_believed,
    };
    Ok(by_tags.then_some(Filter::All))
}
