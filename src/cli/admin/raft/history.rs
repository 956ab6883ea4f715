//! `forgetHistory`: the name servers forget a successor that was abandoned, so that it fences nobody.

use futures_util::future::join_all;
use raftmq_client::Admin;
use serde_json::json;

use crate::arguments::BrokerGroupArgs;
use crate::common::{AdminError, print};

pub(crate) async fn forget(admin: &Admin, arguments: &BrokerGroupArgs) -> Result<(), AdminError> {
    let (name_servers, group) = (admin.name_servers(), &arguments.broker_name);
    // All are asked even if one fails: after a disaster, some are down.
    let answers = join_all(name_servers.iter().map(|at| admin.forget_history(at, group))).await;
    let told =
        || name_servers.iter().zip(&answers).filter_map(|(at, it)| Some((at, it.as_ref().ok()?)));
    let line = |(at, history): (&String, &Option<String>)| match history {
        Some(history) => format!("{at} has forgotten history {history} of {group}.\n"),
        None => format!("{at} knows no history of {group}.\n"),
    };
    let json = || told().map(|(at, it)| json!({"nameServer": at, "history": it})).collect();
    print(&arguments.common, || told().map(line).collect(), json)?;
    Ok(answers.into_iter().try_for_each(|answer| answer.map(drop))?)
}
