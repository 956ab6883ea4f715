//! Creates a static topic, or changes its mapping.
//!
//! Invariant: changes are serialized, and each is validated against the mapping that it replaces.

use raftmq_access::Principal;
use raftmq_net::remoting::header::CreateTopicHeader;
use raftmq_protocol::names;
use raftmq_protocol::static_topic::Mapping;
use raftmq_state_machine::state::level;

use super::topic;
use crate::core::Core;
use crate::member::feature_level;
use crate::request::answer::{Failure, Outcome, success};
use crate::static_topics::arrival;
use crate::static_topics::mapping::{mapping_of, store};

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
