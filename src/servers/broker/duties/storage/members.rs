//! Checks that the other members have a key or can access the archive, before the leader takes a step that depends on
//! it.

use futures_util::future::join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::KvTable;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_replication::MemberName;
use tokio::time::Duration;

use super::report::SEEN_RUNS;
use crate::member::Member;

const PEER_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks each other member whether `list` in its runtime info contains `item`; `None` for one that does not respond.
pub(super) async fn query_peer_lists(
    member: &Member,
    list: &str,
    item: &str,
) -> Vec<(MemberName, Option<bool>)> {
    let peers = member.status.borrow().peers.clone();
    let ask = async |address: Option<String>| {
        let question = RemotingCommand::request(request::GET_BROKER_RUNTIME_INFO);
        let answer = member.client.invoke(&address?, question, PEER_REQUEST_TIMEOUT).await.ok()?;
        let answer = Some(answer).filter(|answer| answer.code == response::SUCCESS)?;
        let table = KvTable::decode(&answer.body).ok()?.table;
        Some(table.get(list).is_some_and(|list| list.split(',').any(|listed| listed == item)))
    };
    let names = Vec::from_iter(peers.iter().map(|peer| MemberName(peer.id)));
    let asked = Vec::from_iter(peers.into_iter().map(|peer| ask(peer.client_addr)));
    names.into_iter().zip(join_all(asked).await).collect()
}

/// Returns why segments must not be offloaded to an archive run, or `None` if a quorum sees the run and no member
/// denies it. A directory visible only to this machine would be the only copy.
pub async fn archive_visibility_problem(member: &Member, run: &str) -> Option<String> {
    let mut answers = query_peer_lists(member, SEEN_RUNS, run).await;
    if let Some((name, _)) = answers.iter().find(|(_, sees)| *sees == Some(false)) {
        return Some(format!("{name} does not see the leader's archive"));
    }
    answers.retain(|(name, _)| !member.members().is_standby(name.0));
    let seeing = 1 + answers.iter().filter(|(_, sees)| sees.is_some()).count();
    (2 * seeing <= answers.len() + 1)
        .then(|| "too few members say that they see the archive".to_owned())
}
