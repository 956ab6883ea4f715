//! Creates the topics and consumer groups that every broker group has.

use raftmq_state_machine::state::{
    Command, DefaultTopics, default_groups, default_topics, trace_topic,
};
use tokio::time::{Duration, sleep};

use super::restored::entry_to_resume;
use crate::member::Member;
use crate::member::topics::trace_topic_name;

/// Backoff before the default topics are proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Creates the topics and groups that every broker group has. Ends when this member no longer leads.
pub async fn create_defaults(member: &Member, term: raft_log::Term) {
    loop {
        let mut topics = default_topics(&DefaultTopics {
            cluster_name: &member.config.broker_cluster_name,
            broker_name: &member.config.broker_name,
            auto_create_topic_enable: member.settings().auto_create_topic_enable,
            default_topic_queue_nums: member.config.default_topic_queue_nums,
        });
        topics.extend(trace_topic_name(&member.config).map(trace_topic));
        let missing = topics.iter().filter(|topic| member.view.topic(&topic.topic_name).is_none());
        let mut commands: Vec<Command> = missing.map(Command::create_topic_if_absent).collect();
        let groups = default_groups();
        let missing = groups.iter().filter(|group| member.view.group(&group.group_name).is_none());
        commands.extend(missing.map(Command::create_group_if_absent));
        commands.extend(entry_to_resume(&member.view));
        // All commands are proposed together, so that they share one entry.
        let proposed: Vec<_> =
            commands.into_iter().map(|command| member.propose(command)).collect();
        let outcomes = futures_util::future::join_all(proposed).await;
        let failed = outcomes.into_iter().any(|outcome| outcome.is_err());
        let leads_on = {
            let status = member.status.borrow();
            status.serving && status.term == term
        };
        if !failed || !leads_on {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}
