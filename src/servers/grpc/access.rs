//! Authenticates and authorizes gRPC calls.
//!
//! The front end stores no accounts. A broker verifies a call's signature, and checks the permissions that the
//! equivalent remoting request needs. Clients sign a timestamp with one-second resolution, so one cached approval
//! covers many calls.
//!
//! Invariant: a call is admitted only if a broker with accounts approved it at most [`APPROVAL_TTL`] ago, or if it
//! comes from a trusted address. Then it never reaches a group with accounts under the servers' signature.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_access::quota::ASKED_BY;
use raftmq_client::{Answer, Ask, ClientError};
use raftmq_net::access_question;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::front_end::{
    ACCOUNTS_ELSEWHERE, CLIENT_ADDRESS, GRPC_METHOD, IS_OPEN, USER, USER_ADDRESS, USER_SIGNATURE,
    USER_SIGNED_TEXT,
};
use raftmq_protocol::json_limits::TEXT_BYTES_MAX;
use tokio::time::Instant;

use super::call::Call;
use super::wire::{Code, Status};
use super::{FrontEnd, Signatures};

/// How long a broker's approval stays cached.
const APPROVAL_TTL: Duration = Duration::from_secs(5);
/// Maximum number of cached approvals.
const APPROVALS_MAX: usize = 100_000;
/// The scheme at the start of the `authorization` header.
const SCHEME: &str = "MQv2-HMAC-SHA1";

/// A call's user name, signed text and signature.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct CallSignature {
    user: String,
    text: String,
    signature: String,
}

/// The action to authorize, in terms of the remoting protocol.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum AccessAction {
    /// Authentication only.
    User,
    Group(String),
    Send(String),
    Consume {
        group: String,
        topic: String,
    },
    Route(String),
}

/// The cache key of a broker's approval. It includes the client's address, because access rules can depend on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct ApprovalKey {
    signed: CallSignature,
    /// The port is zero unless the action is `User`, so that the broker hears once of each connection.
    from: SocketAddr,
    about: AccessAction,
}

/// The client on whose behalf the front end sends a request to a broker.
#[derive(Debug, Clone)]
pub struct ClientIdentity {
    /// Whose quotas the request counts against: the user, or the client's address if authentication is off.
    client: String,
    /// The user and its address. Set if a broker with accounts must check the user's permissions on the messages that
    /// the request touches. The name of a client that has not signed is empty, which such a broker refuses.
    user: Option<(String, IpAddr)>,
}

impl CallSignature {
    /// Adds the signature to a request that may wait, so that the broker notices if the password becomes invalid.
    pub fn attach_to(&self, ask: Ask) -> Ask {
        match self.signature.is_empty() {
            true => ask,
            false => ask.with(USER_SIGNED_TEXT, &self.text).with(USER_SIGNATURE, &self.signature),
        }
    }
}

impl ClientIdentity {
    /// Adds the client's identity to a request.
    pub fn attach_to(&self, ask: Ask) -> Ask {
        let ask = ask.with(ASKED_BY, &self.client);
        match &self.user {
            Some((user, address)) => ask.with(USER, user).with(USER_ADDRESS, address),
            None => ask,
        }
    }
}

/// Cache of recent approvals from brokers.
#[derive(Default)]
pub struct ApprovalCache(Mutex<HashMap<ApprovalKey, Instant>>);

impl CallSignature {
    /// Reads the header `authorization`. `text` is what was signed, the header `x-mq-date-time`.
    pub fn read(authorization: &str, text: &str) -> CallSignature {
        let fields = authorization.trim().strip_prefix(SCHEME).unwrap_or_default();
        let mut signed = CallSignature { text: text.to_owned(), ..CallSignature::default() };
        for (name, value) in fields.split(',').filter_map(|field| field.trim().split_once('=')) {
            match name {
                // Some clients append a region to the user name.
                "Credential" => {
                    let user = value.split('/').next().unwrap_or_default();
                    user.clone_into(&mut signed.user);
                }
                "Signature" => value.clone_into(&mut signed.signature),
                _ => {}
            }
        }
        signed
    }

    fn is_given(&self) -> bool {
        !self.user.is_empty() && !self.signature.is_empty()
    }
}

/// Returns whether a status refuses the caller, as opposed to reporting that no broker could decide.
pub(super) fn is_denial(status: &Status) -> bool {
    matches!(status.code(), Code::Unauthorized | Code::Forbidden)
}

impl AccessAction {
    fn topic(&self) -> Option<&str> {
        match self {
            AccessAction::User | AccessAction::Group(_) => None,
            AccessAction::Send(topic)
            | AccessAction::Consume { topic, .. }
            | AccessAction::Route(topic) => Some(topic),
        }
    }

    /// Returns a remoting request that needs the same permissions.
    fn to_remoting(&self) -> RemotingCommand {
        match self {
            AccessAction::User => RemotingCommand::request(request::UNREGISTER_CLIENT),
            AccessAction::Group(group) => RemotingCommand::request(request::UNREGISTER_CLIENT)
                .with_ext("consumerGroup", group.as_str()),
            AccessAction::Send(topic) => {
                RemotingCommand::request(request::SEND_MESSAGE_V2).with_ext("b", topic.as_str())
            }
            AccessAction::Consume { group, topic } => {
                RemotingCommand::request(request::POP_MESSAGE)
                    .with_ext("consumerGroup", group.as_str())
                    .with_ext("topic", topic.as_str())
            }
            AccessAction::Route(topic) => RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC)
                .with_ext("topic", topic.as_str()),
        }
    }
}

impl ApprovalCache {
    fn has(&self, key: &ApprovalKey) -> bool {
        self.0.lock().get(key).is_some_and(|at| at.elapsed() < APPROVAL_TTL)
    }

    fn add(&self, key: ApprovalKey) {
        let mut approvals = self.0.lock();
        if approvals.len() >= APPROVALS_MAX {
            approvals.retain(|_, at| at.elapsed() < APPROVAL_TTL);
            if approvals.len() >= APPROVALS_MAX {
                approvals.clear();
            }
        }
        approvals.insert(key, Instant::now());
    }
}

impl FrontEnd {
    /// Authenticates a client, before its request body is read.
    pub(super) async fn identify(&self, call: &Call) -> Result<(), Status> {
        let (id, CallSignature { user, text, signature }) = (&call.client_id, &call.signed);
        // Bound these strings, because they are stored per client or per cached approval.
        if [id, user, text, signature].iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            let text = format!(
                "a client's id, and each part of a signature, has {TEXT_BYTES_MAX} bytes at most"
            );
            return Err(Status::new(Code::BadRequest, text));
        }
        // Where only some groups have accounts, a client without one must not take over the stream of a user's client.
        let has_owner = || self.open_groups.any_checks_accounts() && self.clients.is_claimed(id);
        if self.needs_no_account(call, None).await? && !has_owner() {
            return Ok(());
        }
        self.approve(call, AccessAction::User).await?;
        self.claim_id(call)
    }

    fn claim_id(&self, call: &Call) -> Result<(), Status> {
        let id = &call.client_id;
        if id.is_empty() || self.clients.claim(id, &call.signed.user) {
            return Ok(());
        }
        Err(Status::new(Code::Forbidden, format!("a client of another user has the id {id}")))
    }

    /// Checks that the caller may join a consumer group.
    pub(super) async fn may_join(&self, call: &Call, group: &str) -> Result<(), Status> {
        self.authorize(call, None, || AccessAction::Group(group.to_owned())).await
    }

    /// Checks that the caller may send to a topic.
    pub(super) async fn may_send(&self, call: &Call, topic: &str) -> Result<(), Status> {
        self.authorize(call, Some(topic), || AccessAction::Send(topic.to_owned())).await
    }

    /// Checks that the caller may consume a topic as a member of a group.
    pub(super) async fn may_consume(
        &self,
        call: &Call,
        group: &str,
        topic: &str,
    ) -> Result<(), Status> {
        let about = || AccessAction::Consume { group: group.to_owned(), topic: topic.to_owned() };
        self.authorize(call, Some(topic), about).await
    }

    /// Checks that the caller may query a topic's route.
    pub(super) async fn may_query_route(&self, call: &Call, topic: &str) -> Result<(), Status> {
        self.authorize(call, Some(topic), || AccessAction::Route(topic.to_owned())).await
    }

    /// Returns the client identity to attach to this call's broker requests.
    pub(super) fn client_of(&self, call: &Call) -> ClientIdentity {
        let Signatures { are_required, own, .. } = &self.signatures;
        let (user, address) = (&call.signed.user, call.peer.ip());
        // Brokers have no account for the cluster's internal user.
        let is_own = own.as_ref().is_some_and(|own| own.access_key == *user);
        let is_user = *are_required
            || (own.is_some() && call.signed.is_given() && self.open_groups.any_checks_accounts());
        // A name that nobody has verified is attached too: it can only take away from the front end's own rights.
        let names_user = (*are_required || own.is_some()) && !is_own;
        ClientIdentity {
            client: if is_user { user.clone() } else { address.to_string() },
            user: names_user.then(|| (user.clone(), address)),
        }
    }

    /// Checks an action, which concerns `topic` if it has one.
    async fn authorize(
        &self,
        call: &Call,
        topic: Option<&str>,
        about: impl Fn() -> AccessAction,
    ) -> Result<(), Status> {
        if self.needs_no_account(call, topic).await? {
            return Ok(());
        }
        self.approve(call, about()).await?;
        // Otherwise `identify` has claimed the id.
        if self.signatures.are_required { Ok(()) } else { self.claim_id(call) }
    }

    /// Returns whether the client's address admits a call. Fails if no account can admit it either.
    async fn needs_no_account(&self, call: &Call, topic: Option<&str>) -> Result<bool, Status> {
        if self.signatures.are_required {
            return Ok(false);
        }
        if self.signatures.own.is_none() {
            // Groups with accounts refuse the unsigned requests of this front end.
            return self.check_address(call).map(|()| true);
        }
        if !call.signed.is_given() {
            self.check_address(call)?;
        } else if !self.options.trusted.trusts(call.peer.ip()) {
            return Ok(false);
        }
        // Boxed, so that the future of a call stays small where signatures are required, or never checked.
        Ok(Box::pin(self.is_open(topic)).await?)
    }

    fn check_address(&self, call: &Call) -> Result<(), Status> {
        let checked = self.options.trusted.check(call.peer.ip());
        checked.map_err(|untrusted| Status::new(Code::Forbidden, untrusted.to_string()))
    }

    /// Checks a call's signature and its user's permissions.
    async fn approve(&self, call: &Call, about: AccessAction) -> Result<(), Status> {
        if !call.signed.is_given() {
            let remark = "the call is not signed: give the client an access key and a secret key";
            return Err(Status::new(Code::Unauthorized, remark));
        }
        let port = if about == AccessAction::User { call.peer.port() } else { 0 };
        let key =
            ApprovalKey { signed: call.signed.clone(), from: (call.peer.ip(), port).into(), about };
        if self.approvals.has(&key) {
            return Ok(());
        }
        // Boxed, so that the rare cache miss does not enlarge the future of every call.
        Box::pin(self.request_approval(call, key)).await
    }

    async fn request_approval(&self, call: &Call, key: ApprovalKey) -> Result<(), Status> {
        let (CallSignature { user, text, signature }, from) = (&key.signed, key.from.ip());
        let ask = Ask::new(request::CHECK_ACCESS)
            .with("address", from)
            .with("user", user)
            .with("signedText", text)
            .with("signature", signature)
            .with(GRPC_METHOD, call.method)
            .with(CLIENT_ADDRESS, call.peer)
            .with_body(access_question::about(&key.about.to_remoting(), from).body);
        let answer = match self.request_access_check(&ask).await? {
            Checked::WithAccounts(answer) => answer,
            Checked::Openly(answer) if self.signatures.are_required => {
                self.check_address(call)?;
                answer
            }
            Checked::Openly(_) => {
                self.check_address(call)?;
                // Accounts were switched off a moment ago, or the groups that have them are away.
                self.ask_all_groups().await;
                let absent = || ClientError::NoLeader("a group with accounts".to_owned()).into();
                return self.is_open(key.about.topic()).await?.then_some(()).ok_or_else(absent);
            }
        };
        match answer.code() {
            response::SUCCESS => {
                self.approvals.add(key);
                Ok(())
            }
            response::NO_PERMISSION => {
                let is_unknown = answer.text("isUnknown") == Some("true");
                let code = if is_unknown { Code::Unauthorized } else { Code::Forbidden };
                let ClientError::Refused { remark, .. } = answer.refusal() else {
                    return Err(Status::from(answer.refusal()));
                };
                Err(Status::new(code, remark))
            }
            _ => Err(Status::from(answer.refusal())),
        }
    }

    /// Sends an access check to this front end's own broker, unless that is in a new group, or else to the first broker
    /// that enforces authentication.
    async fn request_access_check(&self, ask: &Ask) -> Result<Checked, ClientError> {
        if let Some(own) = &self.signatures.checked_by {
            let answer = self.cluster.ask_broker(own, ask).await?;
            if answer.text(ACCOUNTS_ELSEWHERE).is_none() {
                return Ok(Checked::WithAccounts(answer));
            }
        }
        let (mut open, mut failure) = (None, None);
        for address in self.brokers_to_ask().await? {
            match self.cluster.ask_broker(&address, ask).await {
                Ok(answer) if answer.text(IS_OPEN).is_some() => open = Some(answer),
                Ok(answer) if answer.code() == response::SERVICE_NOT_AVAILABLE => {
                    failure = Some(answer.refusal());
                }
                Ok(answer) => return Ok(Checked::WithAccounts(answer)),
                Err(error) => failure = Some(error),
            }
        }
        match (open, failure) {
            (Some(answer), None) => Ok(Checked::Openly(answer)),
            (_, failure) => {
                Err(failure.unwrap_or_else(|| ClientError::NoLeader("any broker".to_owned())))
            }
        }
    }

    /// Returns the brokers' addresses. While the name servers are away or have just started, those that they listed
    /// last.
    async fn brokers_to_ask(&self) -> Result<Vec<String>, ClientError> {
        let listed = self.cluster.brokers().await;
        let mut known = self.listed_brokers.lock();
        match listed {
            Ok(brokers) if !brokers.is_empty() => {
                *known = brokers.into_iter().map(|it| it.address).collect();
            }
            Err(error) if known.is_empty() => return Err(error),
            _ => {}
        }
        Ok(known.clone())
    }
}

/// A broker's response to an access check.
enum Checked {
    WithAccounts(Answer),
    /// No broker enforces authentication. Anyone can create users on such a broker, so its response proves nothing.
    Openly(Answer),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_signature_are_parsed_from_the_authorization_header() {
        let signed = |header| CallSignature::read(header, "20261221T010203Z");
        let whole = signed(
            "MQv2-HMAC-SHA1 Credential=ann/cn/Rocketmq, SignedHeaders=x-mq-date-time, Signature=AB12",
        );
        assert_eq!((&*whole.user, &*whole.signature), ("ann", "AB12"));
        assert_eq!(whole.text, "20261221T010203Z");
        let short = signed("MQv2-HMAC-SHA1 Credential=ann,Signature=ab12");
        assert_eq!((&*short.user, &*short.signature), ("ann", "ab12"));
        for bad in ["", "Basic YTpi", "MQv2-HMAC-SHA1", "MQv2-HMAC-SHA1 Credential"] {
            assert_eq!(signed(bad).user, "", "{bad}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_cached_authorization_expires_after_its_ttl() {
        let approvals = ApprovalCache::default();
        let key = |topic: &str| {
            let about = AccessAction::Send(topic.to_owned());
            ApprovalKey { signed: CallSignature::default(), from: ([10, 0, 0, 1], 0).into(), about }
        };
        approvals.add(key("a"));
        assert!(approvals.has(&key("a")) && !approvals.has(&key("b")));
        assert!(!approvals.has(&ApprovalKey { from: ([10, 0, 0, 2], 0).into(), ..key("a") }));
        tokio::time::advance(APPROVAL_TTL).await;
        assert!(!approvals.has(&key("a")));
    }
}
