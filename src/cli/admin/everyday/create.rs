//! `raftmq topics create`: `admin updateTopic` for the whole cluster, except that it changes no existing topic.

use std::collections::BTreeSet;

use clap::{Args, Command, FromArgMatches as _};
use raftmq_base::output;
use raftmq_client::{Admin, ClientError};

use crate::arguments::UpdateTopicArgs;
use crate::common::AdminError;

#[derive(Debug, Args)]
pub struct CreateArgs {
    /// The topic.
    topic: String,
    /// Queues in each broker group. Default: 8.
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..))]
    queues: Option<i32>,
    /// The cluster, if the name servers know several.
    #[arg(short, long)]
    cluster: Option<String>,
}

pub async fn run(
    admin: &Admin,
    CreateArgs { topic, queues, cluster }: CreateArgs,
) -> Result<(), AdminError> {
    let brokers = admin.brokers(cluster.as_deref()).await?;
    let clusters = Vec::from_iter(BTreeSet::from_iter(brokers.iter().map(|it| &*it.cluster)));
    let [cluster] = clusters[..] else {
        return Err(AdminError::Impossible(match clusters.is_empty() {
            true => "no broker is registered: raftmq admin status says why".to_owned(),
            false => format!("choose one of {} with --cluster", clusters.join(", ")),
        }));
    };
    let mut holders = match admin.route(&topic).await {
        Err(ClientError::NoRoute(_) | ClientError::NotReady(_)) => Vec::new(),
        route => route?.queue_datas,
    };
    holders.retain(|holder| brokers.iter().any(|it| it.broker_name == holder.broker_name));
    if let Some(other) =
        holders.iter().find(|it| queues.is_some_and(|wanted| wanted != it.write_queue_nums))
    {
        return Err(AdminError::Impossible(format!(
            "{topic} exists with {} queues in {}: raftmq admin updateTopic changes that",
            other.write_queue_nums, other.broker_name
        )));
    }
    let mut words = vec![
        "updateTopic".to_owned(),
        format!("--clusterName={cluster}"),
        format!("--topic={topic}"),
    ];
    // Without these flags, updateTopic moves no key of an existing topic to a group that lacks it.
    if let Some(count) = queues.filter(|_| holders.is_empty()) {
        words.extend([format!("--readQueueNums={count}"), format!("--writeQueueNums={count}")]);
    }
    let matches =
        UpdateTopicArgs::augment_args(Command::new("updateTopic")).try_get_matches_from(words);
    let arguments = matches.and_then(|it| UpdateTopicArgs::from_arg_matches(&it));
    let arguments = arguments.map_err(|error| AdminError::Impossible(error.to_string()))?;
    let (done, said) = output::captured(crate::topic::settings::update(admin, &arguments)).await;
    said.diagnostics.iter().for_each(output::diagnostic);
    done?;
    output::diagnostic(if holders.is_empty() {
        format!("created {topic}")
    } else {
        format!("{topic} exists")
    });
    Ok(())
}
