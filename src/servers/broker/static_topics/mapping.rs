//! Changes the mapping of a static topic.
//!
//! Invariant: changes are serialized, and each is validated against the mapping that it replaces.

use raftmq_access::Principal;
use raftmq_net::remoting::header::CreateTopicHeader;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::names;
use raftmq_protocol::static_topic::Mapping;
use raftmq_protocol::topic::TopicConfig;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::{Command, EnabledRules, level};

use super::moved::Queue;
use super::{Logical, arrival};
use crate::core::Core;
use crate::duties::role::feature_level;
use crate::operate::topic;
use crate::request::answer::{Failure, Outcome, success};

fn mapping_of(view: &GroupView, topic: &str) -> Option<Mapping> {
    view.rules(topic)?.mapping.clone()
}

async fn store(
    core: &Core,
    config: &TopicConfig,
    rules: EnabledRules,
    mapping: &Mapping,
) -> Result<(), Failure> {
    let rules = EnabledRules { mapping_json: Some(mapping.encode().into()), ..rules };
    Ok(core.propose(Command::upsert_topic_with(config, rules)).await?)
}

/// Creates a static topic in this group, or changes its mapping.
pub async fn update(
    core: &Core,
    wanted: CreateTopicHeader,
    mut mapping: Mapping,
    principal: &Principal,
) -> Outcome {
    feature_level::require(core.view.level(), level::TOPIC_RULES, "a static topic")?;
    let (name, here, is_forced) = (&wanted.topic.clone(), &core.config.broker_name, wanted.force);
    if (&mapping.topic, &mapping.broker_name) != (name, here) {
        return Err(Failure::invalid(format!("the mapping is not that of {name} in {here}")));
    }
    // Query before taking the lock, so that an unresponsive group blocks no other topic.
    let origins = match is_forced {
        true => Vec::new(),
        false => arrival::origins(core, &mapping, mapping_of(&core.view, name).as_ref()).await?,
    };
    let turn = core.kept_topics.turn.lock().await;
    let (mut config, mut rules) = topic::changed(&core.view, wanted)?;
    arrival::keep_rules(&origins, core.view.topic(name).is_none(), &mut config, &mut rules)?;
    topic::check_settings(core, &config, &rules, principal)?;
    if names::is_retry_topic(name) || names::is_dead_letter_topic(name) || config.has_priorities() {
        return Err(Failure::invalid(
            "the broker chooses the queues of this topic, so it cannot be static",
        ));
    }
    match mapping_of(&core.view, name) {
        Some(earlier) => {
            if !is_forced {
                mapping.check_follows(&earlier).map_err(Failure::invalid)?;
            }
            for (logical, items) in earlier.hosted_queues {
                mapping.hosted_queues.entry(logical).or_insert(items);
            }
        }
        None if core.view.topic(name).is_some() => {
            return Err(Failure::invalid(format!(
                "{name} is an ordinary topic: delete it, or choose another name"
            )));
        }
        None => {}
    }
    if !is_forced {
        topic::refuse_compaction_after_move(&core.view, &config, &mapping)?;
    }
    mapping.check(config.read_queue_nums.min(config.write_queue_nums)).map_err(Failure::invalid)?;
    store(core, &config, rules, &mapping).await?;
    drop(turn);
    tracing::info!(topic = name, epoch = mapping.epoch, "the mapping of a static topic is stored");
    core.registrar.register_topics_now(&[name.as_str().into()]).await;
    Ok(success())
}

/// Removes earlier physical queues from the mapping once retention has emptied them, so that their groups can be
/// retired.
pub async fn shorten_lists(core: &Core, topic: &str) -> Result<(), Failure> {
    let Some(before) = mapping_of(&core.view, topic) else { return Ok(()) };
    let mut mapping = before.clone();
    for (queue_id, _) in before.led_queues() {
        let Some(items @ [first, next, ..]) = before.led_items(queue_id) else { continue };
        let queue = Queue { core, logical: &Logical { topic: topic.to_owned(), queue_id }, items };
        let bound = |code| queue.bound(first, code);
        if next.is_decided()
            && bound(request::GET_MIN_OFFSET).await? >= bound(request::GET_MAX_OFFSET).await?
        {
            mapping.hosted_queues.insert(queue_id, items[1..].to_vec());
        }
    }
    if mapping == before {
        return Ok(());
    }
    let _turn = core.kept_topics.turn.lock().await;
    match core.view.topic(topic).filter(|_| mapping_of(&core.view, topic) == Some(before)) {
        Some(known) => store(core, &known.config, EnabledRules::default(), &mapping).await,
        None => Ok(()),
    }
}
