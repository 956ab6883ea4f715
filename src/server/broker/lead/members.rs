//! An operator's request to add, remove or replace members of the group.
//!
//! The leader answers when the goal is committed. Whoever leads then finishes the change, without the operator.

use raftmq_config::{PeerAddress, Setting as _};
use raftmq_engine::state::level;
use raftmq_net::remoting::RemotingCommand;
use raftmq_replication::{ChangeError, MemberChange, MemberName};

use super::feature_level;
use crate::broker::answer::{Failure, Outcome, success};
use crate::broker::audit;
use crate::broker::core::Core;

/// Begins the change. The field `add` has the form of `dLegerPeers`, and `remove` has names with semicolons.
pub async fn change_on_request(core: &Core, command: &RemotingCommand) -> Outcome {
    feature_level::require(core.view.level(), level::MEMBERSHIP, "a change of members")?;
    let field = |name| command.ext_fields.get(name).unwrap_or_default();
    let change = parse(field("add"), field("remove")).map_err(Failure::invalid)?;
    let before = core.members();
    let after = core.replica.change_members(change).await.map_err(|error| match error {
        ChangeError::Refused(refusal) => core.why_failed(refusal.into()),
        ChangeError::Unfit(reason) => Failure::invalid(reason),
    })?;
    if after.goal != before.goal {
        let [before, after] =
            [&before, &after].map(|members| Some(MemberName::list(&members.goal)));
        audit::note(core, format!("Members:{}", core.config.broker_name), before, after).await;
    }
    let mut answer = success();
    answer.ext_fields.insert("members", after.encode().as_str());
    Ok(answer)
}

fn parse(add: &str, remove: &str) -> Result<MemberChange, String> {
    let mut change = MemberChange::default();
    for new in
        Vec::<PeerAddress>::parse(add).map_err(|form| format!("write new members as {form}"))?
    {
        if change.add.insert(new.raft_id(), new.address()).is_some() {
            return Err(format!("{} is named twice: give each member its own number", new.name));
        }
    }
    for name in remove.split(';').map(str::trim).filter(|name| !name.is_empty()) {
        let unknown = || format!("{name} is not a member; members have names such as n0");
        change.remove.insert(MemberName::parse(name).ok_or_else(unknown)?.0);
    }
    Ok(change)
}
