//! Runs the name server of `namesrvListenPort`. Unless the file lists the name servers, they follow the membership.
//!
//! Invariant: a name server at which no broker registers takes no connection, so that clients ask another one.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_log::{Disk, GroupMembers};
use raftmq_config::{BrokerConfig, NamesrvConfig};
use raftmq_namesrv::{HostingBroker, NameServer, NamesrvError, copy_key_values};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::hosted::HostedNameServers;
use tokio::task::JoinHandle;
use tokio::time::{Duration, sleep};

use crate::error::BrokerError;
use crate::member::{Member, is_rehearsal};

const POLL_PERIOD: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Starts the name server, or a task that does so once this broker is a member.
pub(super) async fn start<D: Disk>(
    disk: D,
    member: &Arc<Member>,
    trusted: &Arc<TrustedNetworks>,
) -> Result<Option<JoinHandle<()>>, BrokerError> {
    let Some(config) = member.config.name_server.as_deref().cloned() else { return Ok(None) };
    let mut server = None;
    if is_wanted(member) {
        server = Some(open(&disk, member, &config, trusted).await?);
    }
    Ok(Some(tokio::spawn(keep(disk, Arc::clone(member), config, Arc::clone(trusted), server))))
}

fn is_wanted(member: &Member) -> bool {
    member.is_member() || !member.config.name_servers_follow_members
}

async fn keep<D: Disk>(
    disk: D,
    member: Arc<Member>,
    config: NamesrvConfig,
    trusted: Arc<TrustedNetworks>,
    mut server: Option<NameServer>,
) {
    loop {
        if server.is_none() && is_wanted(&member) {
            match open(&disk, &member, &config, &trusted).await {
                Ok(opened) => server = Some(opened),
                Err(error) => {
                    tracing::error!(%error, "the hosted name server does not start, and is tried again");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
        // Brokers stay at a removed member's name server while it answers, for clients that know no other.
        if let Some(unused) = server.take_if(|it| !is_wanted(&member) && !it.has_brokers()) {
            tracing::info!("the hosted name server stops, because this broker is no member");
            unused.shutdown().await;
        }
        let members = member.members();
        let tells = member.config.name_servers_follow_members
            && members.version > 0
            && !member.replica.lineage().is_fenced()
            && !is_rehearsal(&member.replica);
        server.iter().for_each(|it| it.tell_of(tells.then(|| hosted_by(&member.config, &members))));
        sleep(POLL_PERIOD).await;
    }
}

async fn open<D: Disk>(
    disk: &D,
    member: &Member,
    config: &NamesrvConfig,
    trusted: &Arc<TrustedNetworks>,
) -> Result<NameServer, NamesrvError> {
    if member.config.raft_joins_group {
        copy_key_values(disk, config, &member.client, &member.registrar.addresses()).await?;
    }
    // A home directory may be shared with other clusters, whose groups would count as missing.
    let root = &member.config.store_path_root_dir;
    let home = config.kv_config_path.ancestors().nth(2);
    let broker = HostingBroker {
        directory: (root.parent() != home).then_some(root.as_path()),
        trusted: Arc::clone(trusted),
        is_local: member.identity.address.ip().is_loopback(),
    };
    NameServer::start_hosted(disk.clone(), config.clone(), Some(broker)).await
}

/// The file's address of a member overrides the log's, as for a member that was moved.
fn hosted_by(config: &BrokerConfig, members: &GroupMembers) -> HostedNameServers {
    let mut addresses = BTreeMap::clone(&members.addresses);
    addresses.extend(config.dleger_peers.iter().map(|peer| (peer.raft_id(), peer.address())));
    let of = |has: fn(&GroupMembers, u64) -> bool| {
        let hosts = addresses.iter().filter(|(id, _)| has(members, **id));
        let hosts = hosts.filter_map(|(_, address)| Some(address.rsplit_once(':')?.0));
        hosts.map(|host| format!("{host}:{}", config.namesrv_listen_port)).collect()
    };
    HostedNameServers {
        broker_name: config.broker_name.clone(),
        members_version: members.version,
        present: of(GroupMembers::is_member),
        former: of(GroupMembers::has_removed),
    }
}
