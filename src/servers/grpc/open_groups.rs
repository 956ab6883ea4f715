//! Tracks which broker groups check accounts, for a front end that signs as a server but demands no signatures.
//!
//! The groups are asked in the background, so that a broker or name server that is away delays no call.
//!
//! Invariant: a group counts as open only if its last answer said so.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Weak;

use futures_util::future::join_all;
use parking_lot::Mutex;
use raftmq_client::{Ask, ClientError};
use raftmq_net::access_question;
use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::front_end::IS_OPEN;
use tokio::time::{Duration, sleep};

use super::FrontEnd;

/// The pause between two rounds of questions.
const PERIOD: Duration = Duration::from_secs(2);
/// The number of groups above which open ones that the name server does not list are forgotten.
const GROUPS_MAX: usize = 4_096;

/// Whether each group is open, by broker name.
#[derive(Default)]
pub struct OpenGroups(Mutex<BTreeMap<String, bool>>);

impl OpenGroups {
    /// Returns whether a group is known to check accounts.
    pub fn any_checks_accounts(&self) -> bool {
        self.0.lock().values().any(|is_open| !is_open)
    }

    fn all_check_accounts(&self) -> bool {
        let groups = self.0.lock();
        !groups.is_empty() && groups.values().all(|is_open| !is_open)
    }

    fn get(&self, name: &str) -> Option<bool> {
        self.0.lock().get(name).copied()
    }
}

impl FrontEnd {
    /// Returns whether all groups that have the topic serve clients without an account. A call without a topic needs
    /// only one such group.
    pub(super) async fn is_open(&self, topic: Option<&str>) -> Result<bool, ClientError> {
        let Some(topic) = topic else { return Ok(!self.open_groups.all_check_accounts()) };
        let route = match self.cluster.route(topic).await {
            Ok(route) => route,
            // A client's settings may name a topic that does not exist yet. Other calls fail at their own lookup.
            Err(ClientError::NoRoute(_)) => return Ok(!self.open_groups.all_check_accounts()),
            Err(_) if !self.open_groups.any_checks_accounts() => return Ok(true),
            Err(error) => return Err(error),
        };
        for group in &route.data.broker_datas {
            let is_open = match self.open_groups.get(&group.broker_name) {
                Some(is_open) => is_open,
                None => {
                    let members = Vec::from_iter(group.broker_addrs.values().cloned());
                    Box::pin(self.ask_group(&group.broker_name, &members)).await?
                }
            };
            if !is_open {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Asks every group that the name server lists. One that does not answer keeps its last state.
    pub(super) async fn ask_all_groups(&self) {
        let mut listed: BTreeMap<String, Vec<String>> = BTreeMap::new();
        match self.cluster.brokers().await {
            Ok(brokers) => {
                for broker in brokers {
                    listed.entry(broker.broker_name).or_default().push(broker.address);
                }
            }
            Err(error) => return tracing::debug!(%error, "the broker groups are not known"),
        }
        {
            // A name server that has just started lists only some groups, while cached routes have the others.
            let mut groups = self.open_groups.0.lock();
            let has_room = groups.len() <= GROUPS_MAX;
            groups.retain(|name, is_open| listed.contains_key(name) || (*is_open && has_room));
        }
        let answers = join_all(listed.iter().map(|(name, members)| self.ask_group(name, members)));
        for error in answers.await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "a broker group has not said whether it checks accounts");
        }
    }

    /// Asks a group's members in turn whether it is open, and records the first answer. The leader comes first.
    async fn ask_group(&self, name: &str, members: &[String]) -> Result<bool, ClientError> {
        // The question is about a request that every broker approves, even without a leader, so none logs a refusal.
        let mut harmless = RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO);
        self.signatures.own.iter().for_each(|own| signature::sign(&mut harmless, own));
        let from = IpAddr::from(Ipv4Addr::LOCALHOST);
        let ask = Ask::new(request::CHECK_ACCESS)
            .with("address", from)
            .with_body(access_question::about(&harmless, from).body);
        let mut failure = ClientError::NoLeader(name.to_owned());
        for member in members {
            let is_open = match self.cluster.ask_broker(member, &ask).await {
                Ok(answer) if answer.code() == response::SUCCESS => {
                    Ok(answer.text(IS_OPEN).is_some())
                }
                Ok(answer) => Err(answer.refusal()),
                Err(error) => Err(error),
            };
            match is_open {
                Ok(is_open) => {
                    self.open_groups.0.lock().insert(name.to_owned(), is_open);
                    return Ok(is_open);
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

/// Asks the groups again and again, until the front end stops.
pub async fn keep_current(front_end: Weak<FrontEnd>) {
    while let Some(front_end) = front_end.upgrade().filter(|it| !*it.stopping.borrow()) {
        front_end.ask_all_groups().await;
        drop(front_end);
        sleep(PERIOD).await;
    }
}
