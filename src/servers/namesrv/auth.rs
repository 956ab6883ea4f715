//! Decides who may send which request to the name server.
//!
//! A name server has no user accounts. It verifies the servers' credentials itself, and delegates the check of all
//! other signatures to a broker. What no account has authenticated is admitted only from the trusted networks.
//!
//! Invariants: once a group with accounts is known, no change is admitted by its address. While no broker is reachable,
//! only the servers' credentials authenticate. A broker with authentication disabled cannot authorize a request,
//! because anyone can create users on it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_access::authorizer::AuthorizerOptions;
use raftmq_access::{Accounts, Authorizer};
use raftmq_config::NamesrvConfig;
use raftmq_net::access_question::{self, Questions};
use raftmq_net::remoting::{RemotingClient, RemotingCommand, signature};
use raftmq_net::request_limits;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::ended::NO_AUTHORIZING_BROKER;
use raftmq_protocol::front_end::{HAS_ACCOUNTS, IS_OPEN};
use raftmq_protocol::requests::{self, Access, Right};
use raftmq_protocol::route::MASTER_ID;

use super::service::{RequestError, Service};

/// Timeout of an access check at one broker.
const BROKER_TIMEOUT: Duration = Duration::from_millis(800);
/// Number of brokers that may fail an access check request before the client gets a retryable error.
const FAILURES_MAX: usize = 3;
/// The line of a config file that gives a server the servers' credentials.
pub(super) const CREDENTIALS_LINE: &str =
    r#"innerClientAuthenticationCredentials={"accessKey":"NAME","secretKey":"SECRET"}"#;

/// Why a request is admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// A user or a server has signed it.
    Account,
    /// It comes from a trusted address.
    Address,
    /// Its code is in `authenticationWhitelist`.
    Whitelist,
}

/// The outcome of a check.
pub(super) type Verdict = Result<Admission, RequestError>;

/// The access rules of one name server. They do not change while it runs.
pub(super) struct Guard {
    authorizer: Authorizer,
    pub trusted: Arc<TrustedNetworks>,
    service: Arc<Mutex<Service>>,
    client: RemotingClient,
    questions: Questions,
}

impl Guard {
    /// `client` sends the delegated checks to brokers.
    pub fn new(
        config: &NamesrvConfig,
        trusted: Arc<TrustedNetworks>,
        service: Arc<Mutex<Service>>,
        client: RemotingClient,
    ) -> Guard {
        let authorizer = Authorizer::new(AuthorizerOptions {
            authenticates: config.authentication_enabled,
            own: config.inner_client_authentication_credentials.clone(),
            open: config.authentication_whitelist.clone(),
            ..AuthorizerOptions::default()
        });
        Guard { authorizer, trusted, service, client, questions: Questions::default() }
    }

    /// Checks a request from the address `from`. Returns `None` if that takes [`Guard::ask_brokers`].
    pub fn check(&self, command: &RemotingCommand, from: IpAddr) -> Option<Verdict> {
        let options = self.authorizer.options();
        if options.open.contains(&command.code) {
            return Some(Ok(Admission::Whitelist));
        }
        if self.authorizer.own_signer(command).is_some() {
            return Some(Ok(Admission::Account));
        }
        let is_signed = signature::is_signed(command);
        if options.authenticates {
            let denied = self.authorizer.signer(&Accounts::default(), command, || i64::MAX).err();
            let denied = denied.filter(|_| !is_signed)?;
            return Some(Err(RequestError::new(denied.code, denied.remark)));
        }
        let knows_accounts = || self.service.lock().knows_accounts();
        if options.own.is_some() && is_change(command.code) {
            if knows_accounts() {
                return (!is_signed).then(|| Err(unsigned_change()));
            }
            // A broker that claims accounts would decide who else may make changes.
            if command.ext_fields.get(HAS_ACCOUNTS).is_some() {
                return Some(self.by_address(from).and(Err(other_credentials())));
            }
        }
        if is_signed && options.own.is_some() && !self.trusted.trusts(from) && knows_accounts() {
            return None;
        }
        Some(self.by_address(from))
    }

    /// Delegates the check of a signed request to brokers.
    pub async fn ask_brokers(&self, command: &RemotingCommand, from: IpAddr) -> Verdict {
        request_limits::check(command)
            .map_err(|limit| RequestError::new(response::INVALID_PARAMETER, limit.to_string()))?;
        let room = self.questions.take(command);
        let _room = room.map_err(|busy| RequestError::new(response::SYSTEM_BUSY, busy))?;
        let is_trusted = self.trusted.trusts(from);
        let leaders = authorizing_brokers(&self.service.lock(), command, is_trusted);
        if leaders.is_empty() && command.ext_fields.get(HAS_ACCOUNTS).is_some() {
            return Err(other_credentials());
        }
        if is_approved(&self.client, &leaders, command, from).await? {
            return Ok(Admission::Account);
        }
        // All these brokers serve the trusted networks without accounts, so those may also look up their addresses.
        let admission = self.by_address(from)?;
        if matches!(
            command.code,
            request::GET_ROUTEINFO_BY_TOPIC | request::GET_BROKER_CLUSTER_INFO
        ) {
            return Ok(admission);
        }
        let remark = "no registered broker checks accounts: set authenticationEnabled on the brokers, or sign with \
                      innerClientAuthenticationCredentials";
        Err(refusal(remark))
    }

    fn by_address(&self, from: IpAddr) -> Verdict {
        self.trusted.check(from).map_err(|untrusted| refusal(untrusted.to_string()))?;
        Ok(Admission::Address)
    }
}

/// Returns whether requests with this code register a broker, or change anything else.
fn is_change(code: i32) -> bool {
    let only_reads = |right: &Right| {
        matches!(
            right,
            Right::Cluster(Access::Get) | Right::RoutedTopic(Access::AnyUse) | Right::ListTopics
        )
    };
    requests::row(code).is_some_and(|row| {
        matches!(row.handler, requests::Handler::NameServer(_))
            && !row.rights.iter().all(only_reads)
    })
}

fn refusal(remark: impl Into<String>) -> RequestError {
    RequestError::new(response::NO_PERMISSION, remark)
}

fn unsigned_change() -> RequestError {
    refusal(format!(
        "the request is not signed, and this name server knows a broker group with accounts: give a tool an access \
         key and a secret key, and add this line to a broker's config file, as in the name server's: {CREDENTIALS_LINE}"
    ))
}

fn other_credentials() -> RequestError {
    refusal(format!(
        "a broker with accounts must sign with the name server's credentials: give their config files the same line \
         {CREDENTIALS_LINE}"
    ))
}

/// Asks brokers until one with accounts answers. Returns false if none of them checks accounts.
async fn is_approved(
    client: &RemotingClient,
    leaders: &[String],
    command: &RemotingCommand,
    from: IpAddr,
) -> Result<bool, RequestError> {
    let question = access_question::about(command, from);
    let (mut open, mut failed) = (0, 0);
    for leader in leaders {
        match client.invoke(leader, question.clone(), BROKER_TIMEOUT).await {
            Ok(answer) if answer.ext_fields.get(IS_OPEN).is_some() => open += 1,
            Ok(answer) if answer.code == response::SUCCESS => return Ok(true),
            Ok(answer)
                if matches!(answer.code, response::NO_PERMISSION | response::INVALID_PARAMETER) =>
            {
                return Err(RequestError::new(answer.code, answer.remark.unwrap_or_default()));
            }
            Ok(answer) => {
                failed += 1;
                let (code, remark) = (answer.code, answer.remark);
                tracing::warn!(leader, code, remark, "a broker cannot check signatures");
            }
            Err(error) => {
                failed += 1;
                tracing::debug!(leader, %error, "signature check request to a broker failed");
            }
        }
        if failed == FAILURES_MAX {
            break;
        }
    }
    if open == 0 || failed > 0 {
        return Err(RequestError::new(response::SYSTEM_ERROR, NO_AUTHORIZING_BROKER));
    }
    Ok(false)
}

/// Returns the brokers to consult for an access check, in order: each group's leader, or another member if it has none.
/// The groups that the request refers to come first, because clusters that share a name server may have different
/// users.
fn authorizing_brokers(
    service: &Service,
    command: &RemotingCommand,
    is_trusted: bool,
) -> Vec<String> {
    let (table, may_authenticate) = (&service.table, service.known.may_authenticate());
    let field = |name| command.ext_fields.get(name).map(str::trim);
    let of_topic = field("topic").and_then(|topic| table.topics.get(topic));
    let is_concerned = |name: &str| {
        field("brokerName") == Some(name)
            || of_topic.is_some_and(|queues| queues.contains_key(name))
    };
    let mut all = Vec::from_iter(table.groups.iter().filter_map(|(name, group)| {
        let (id, address) = group.addresses.first_key_value()?;
        may_authenticate(name).then_some((name, address, *id != MASTER_ID))
    }));
    all.sort_by_key(|(_, _, is_unled)| *is_unled);
    let (mut authorizing_brokers, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(name, ..)| is_concerned(name));
    // A trusted client may read a route whose groups all have authentication disabled, whatever other groups say.
    let is_whole_route = is_trusted
        && command.code == request::GET_ROUTEINFO_BY_TOPIC
        && of_topic.is_some_and(|queues| queues.len() == authorizing_brokers.len());
    if !is_whole_route {
        authorizing_brokers.extend(others);
    }
    authorizing_brokers.into_iter().map(|(_, address, _)| address.clone()).collect()
}
