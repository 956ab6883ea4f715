//! The name servers that an operator has set for the group at run time.
//!
//! The stored setting records which config file lists it overrides. A member whose file has a different list uses its
//! file. Editing a file thus always works, and a store restored at another site does not register at the original site.

use futures_util::future::join_all;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_state_machine::state::StoredSetting;
use tokio::time::Duration;

use crate::member::Member;
use crate::member::registrar::NAME_SERVERS_MAX;
use crate::member::settings::files_of_other_voters;
use crate::request::answer::Failure;

pub const KEY: &str = "namesrvAddr";
/// Timeout for probing a name server. Together with querying the other members, it stays below the tools' 3 s timeout.
const PROBE_TIMEOUT: Duration = Duration::from_millis(800);

/// Returns the name server list from this member's config file, sorted.
pub fn of_file(config: &BrokerConfig) -> String {
    let mut addresses = config.namesrv_addr.clone();
    addresses.sort();
    addresses.join(";")
}

/// The name servers with which this member should register.
pub fn in_effect(member: &Member) -> Vec<String> {
    match member.stored_settings().get(KEY).filter(|it| replaces(it, &of_file(&member.config))) {
        Some(setting) => setting.value.split(';').map(str::to_owned).collect(),
        None => member.registrar.with_hosted(&member.config.namesrv_addr),
    }
}

fn replaces(setting: &StoredSetting, file: &str) -> bool {
    !setting.value.is_empty() && setting.file_value.split(' ').any(|list| list == file)
}

/// Returns whether a name server list is stored but overrides none of these config file lists.
pub fn is_outdated<'a>(member: &Member, mut files: impl Iterator<Item = &'a String>) -> bool {
    member
        .stored_settings()
        .get(KEY)
        .is_some_and(|it| !it.value.is_empty() && !files.any(|file| replaces(it, file)))
}

/// Builds the setting for a new name server list. Rejects a list with no live name server, which would remove the group
/// from all routes.
pub async fn setting(member: &Member, addresses: &[String]) -> Result<StoredSetting, Failure> {
    if addresses.len() > NAME_SERVERS_MAX {
        return Err(Failure::invalid(format!(
            "{KEY} may have at most {NAME_SERVERS_MAX} addresses"
        )));
    }
    let probe = RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO);
    let asked = Vec::from_iter(
        addresses.iter().map(|at| member.client.invoke(at, probe.clone(), PROBE_TIMEOUT)),
    );
    if !join_all(asked).await.iter().flatten().any(|answer| answer.code == response::SUCCESS) {
        return Err(Failure::invalid(format!(
            "no name server of this {KEY} answers: check the addresses, or start one"
        )));
    }
    let others =
        files_of_other_voters(member).await.into_iter().filter_map(|file| file?.remove(KEY));
    let file_value = Vec::from_iter(others.chain([of_file(&member.config)])).join(" ");
    Ok(StoredSetting { value: addresses.join(";"), file_value })
}
