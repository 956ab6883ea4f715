//! Authenticates and authorizes requests.
//!
//! A member that forwards a request to the leader signs it with the cluster's credentials and adds the original user,
//! as does a front end. The receiving member authorizes that user against its own accounts.
//!
//! Invariant: a request's sender fields are trusted only if a super user signed it, or authentication is off. A
//! rejected request costs no more than the signature check, and leaves no state behind.

use std::net::{IpAddr, SocketAddr};

use raftmq_access::quota::ASKED_BY;
use raftmq_access::{Accounts, Caller, Denied, Password, PasswordId, Principal};
use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_net::request_limits::{self, OverLimit};
use raftmq_protocol::code::request;
use raftmq_protocol::front_end::{USER, USER_ADDRESS, USER_SIGNATURE, USER_SIGNED_TEXT};
use raftmq_protocol::requests::Purpose;
use tokio::time::Instant;

use super::AccessControl;
use super::refusal_log::Attempt;
use super::seen_users::Source;
use crate::member::forward;
use crate::request::answer::Failure;
use crate::request::long_names::whole_topic;

/// Request field: whether the original sender of a forwarded request is a super user.
const IS_SUPER: &str = "raftSuperUser";
/// Request field: the [`PasswordId`] of the password with which the original sender has signed.
pub(super) const PASSWORD_ID: &str = "raftPasswordId";

/// The user who sent a request, as seen by the request handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sender<'a> {
    /// The user name; `None` if authentication is not required.
    pub user: Option<&'a str>,
    /// Whether the sender is an authenticated super user.
    pub is_super: bool,
}

/// The identity under which an admitted request runs.
pub struct Admitted {
    /// The user, who may have sent the request to another member or to a front end.
    pub caller: Caller,
    /// The address of the user's client.
    pub from: IpAddr,
    /// Whether another server verified the user's signature and sent the request on the user's behalf.
    pub is_vouched_for: bool,
    /// The number of account changes that the decision has taken into account.
    pub accounts_version: u64,
}

/// Why a request is rejected.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error(transparent)]
    OverLimit(#[from] OverLimit),
}

impl Admitted {
    /// Returns the identity of a request that the user signed and sent directly.
    pub fn signed_by(caller: Caller, from: IpAddr, accounts_version: u64) -> Admitted {
        Admitted { caller, from, is_vouched_for: false, accounts_version }
    }

    /// Returns the principal used to authorize access to the messages that the request refers to.
    pub fn principal(&self, access: &AccessControl, code: i32) -> Principal {
        access.authorizer.principal(&self.caller, code, self.from)
    }

    /// Authorizes a consumer's request again, which may have waited, and returns its principal as of now.
    ///
    /// Call it after reading messages, and before they have any effect. The log orders accounts and messages, so even a
    /// lagging member has then applied every revocation that preceded one of those messages.
    pub fn consumer_now(
        &self,
        access: &AccessControl,
        code: i32,
        (group, topic): (&str, &str),
    ) -> Result<Principal, Failure> {
        inject_bug!(KeepsRightsWhileWaiting => return Ok(self.principal(access, code)));
        let (member, authorizer) = (&access.member, &access.authorizer);
        let is_unchanged = || {
            member.view.with_state(|state| state.accounts().changes()) <= self.accounts_version
                && self.caller.valid_until_ms.is_none_or(|end_ms| access.now_ms() < end_ms)
        };
        if self.caller.name.is_none() || is_unchanged() {
            return Ok(self.principal(access, code));
        }
        let attempt = Attempt::of(self.caller.name.as_deref(), self.from, code);
        let refuse = |denied| access.note_refusal(attempt, denied);
        let caller = authorizer.renewed(&member.accounts(), &self.caller, || access.now_ms());
        let caller = caller.map_err(refuse)?;
        if authorizer.needs_rights(code) {
            let request = RemotingCommand::request(code)
                .with_ext("consumerGroup", group)
                .with_ext("topic", &*whole_topic(&member.view, topic));
            authorizer.check_request(&caller, &request, self.from).map_err(refuse)?;
        }
        Ok(authorizer.principal(&caller, code, self.from))
    }

    /// Returns whether an answer may name other users, whatever request it belongs to.
    pub fn may_list_users(&self, access: &AccessControl) -> bool {
        let (authorizer, code) = (&access.authorizer, request::AUTH_LIST_USER);
        let list = RemotingCommand::request(code);
        !authorizer.needs_signature(code)
            || (self.caller.name.is_some()
                && (!authorizer.needs_rights(code)
                    || authorizer.check_request(&self.caller, &list, self.from).is_ok()))
    }
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Failure {
        match refused {
            Refused::Denied(denied) => denied.into(),
            Refused::OverLimit(limit) => Failure::invalid(limit.to_string()),
        }
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Failure {
        Failure::new(denied.code, denied.remark)
    }
}

/// Logs at startup if this broker serves other machines without authentication.
pub fn log_if_unauthenticated(access: &AccessControl) {
    let config = &access.member.config;
    if !access.authorizer.authenticates()
        && !config.bind_address.is_loopback()
        && !config.trusted_networks.is_empty()
    {
        tracing::info!(
            "clients need no account: this machine and those in trustedNetworks may read and change everything; see \
             docs/deploy/security.md"
        );
    }
}

/// Authenticates and authorizes a request from `peer` against this member's accounts. `source` is its connection,
/// unless another member records that.
pub fn authorize(
    access: &AccessControl,
    command: &RemotingCommand,
    peer: SocketAddr,
    source: Option<Source>,
) -> Result<Admitted, Refused> {
    let authorizer = &access.authorizer;
    if !authorizer.authenticates() {
        request_limits::check(command)?;
        return Ok(Admitted::signed_by(Caller::anybody(), peer.ip(), 0));
    }
    let accounts = access.member.accounts();
    let refuse =
        |user, from, denied| access.note_refusal(Attempt::of(user, from, command.code), denied);
    let signer = authorizer.signer(&accounts, command, || access.now_ms());
    let signer = signer
        .map_err(|it| refuse(command.ext_fields.get(signature::ACCESS_KEY), peer.ip(), it))?;
    request_limits::check(command)?;
    let mut admitted = Admitted::signed_by(signer, peer.ip(), accounts.changes());
    if admitted.caller.is_super
        && let Some((user, from)) = vouched_for(command)
    {
        let caller = vouched(access, &accounts, command, user);
        let caller = caller.map_err(|denied| refuse(Some(user), from, denied))?;
        admitted = Admitted { caller, from, is_vouched_for: true, ..admitted };
    }
    note_use(access, &admitted, source.map(|source| (source, peer)));
    if authorizer.needs_rights(command.code) {
        let Admitted { caller, from, .. } = &admitted;
        let checked = authorizer.check_request(caller, command, *from);
        checked.map_err(|denied| refuse(caller.name.as_deref(), *from, denied))?;
    }
    Ok(admitted)
}

/// Looks up the user for whom another server has sent a request. Servers of an earlier release name no password.
fn vouched(
    access: &AccessControl,
    accounts: &Accounts,
    command: &RemotingCommand,
    user: &str,
) -> Result<Caller, Denied> {
    let (fields, authorizer) = (&command.ext_fields, &access.authorizer);
    let by_password = |signed: &dyn Fn(&Password) -> bool| {
        authorizer.vouched_with_password(accounts, user, || access.now_ms(), signed)
    };
    if let Some(id) = password_id(command) {
        by_password(&|password| password.id() == id)
    } else if let Some((text, signed)) =
        fields.get(USER_SIGNED_TEXT).zip(fields.get(USER_SIGNATURE))
    {
        by_password(&|it| signature::is_text_signed_with(text.as_bytes(), signed, it.secret()))
    } else {
        authorizer.vouched(accounts, user, sender(command).is_super)
    }
}

/// Reads the field [`PASSWORD_ID`].
pub(super) fn password_id(command: &RemotingCommand) -> Option<PasswordId> {
    command.ext_fields.get(PASSWORD_ID)?.parse().ok().map(PasswordId)
}

/// Records that a user has signed a request. The connection of a server that vouches for it is not the user's.
pub(super) fn note_use(
    access: &AccessControl,
    admitted: &Admitted,
    client: Option<(Source, SocketAddr)>,
) {
    access.seen_users.note(&admitted.caller, client.filter(|_| !admitted.is_vouched_for));
}

/// Removes the fields that only a server of the cluster may set, if a client has sent the request.
pub fn strip_untrusted_fields(command: &mut RemotingCommand, admitted: &Admitted) {
    if !admitted.caller.is_super && !admitted.is_vouched_for {
        forward::unmark(command);
        forget_sender(command);
        debug_assert!(
            sender(command).user.is_none() && !forward::is_forwarded(command),
            "a client cannot name a sender"
        );
    }
}

/// Counts a request against its client's quota, or refuses it.
pub fn take_quota(
    access: &AccessControl,
    command: &RemotingCommand,
    admitted: &Admitted,
) -> Result<(), Failure> {
    if access.quotas.are_limited() && is_limited(command) {
        let client = client(command, &admitted.caller, admitted.from);
        if !access.quotas.take(&client, command.body.len(), Instant::now()) {
            access.member.stats.denied.count(1, 0);
            let remark = format!(
                "{client} asks for more than it may in a second (clientRequestsPerSecond, clientBytesPerSecond); send \
                 it again later"
            );
            return Err(Failure::unavailable(remark));
        }
    }
    Ok(())
}

/// Returns the quota key: the client named by a front end, else the signing user, else the address.
fn client(command: &RemotingCommand, caller: &Caller, from: IpAddr) -> String {
    let named = command.ext_fields.get(ASKED_BY).or(caller.name.as_deref());
    named.map_or_else(|| from.to_string(), str::to_owned)
}

/// Returns whether a request counts against the quota. Requests that finish earlier work are exempt, as are forwarded
/// ones, which another member has counted.
fn is_limited(command: &RemotingCommand) -> bool {
    Purpose::of(command.code) == Purpose::Traffic && !forward::is_forwarded(command)
}

/// The user for whom another member or a front end has sent a request, and the address of its client.
pub fn vouched_for(command: &RemotingCommand) -> Option<(&str, IpAddr)> {
    let fields = &command.ext_fields;
    Some((fields.get(USER)?, fields.get(USER_ADDRESS)?.parse().ok()?))
}

/// Stamps the sender's identity into a request, for its handler and for the leader if it is forwarded.
pub fn sent_by(command: &mut RemotingCommand, Admitted { caller, from, .. }: &Admitted) {
    forget_sender(command);
    if let Some(name) = &caller.name {
        command.ext_fields.insert(USER, &**name);
        command.ext_fields.insert(USER_ADDRESS, from.to_string());
        command.ext_fields.insert(IS_SUPER, caller.is_super);
        if let Some(PasswordId(id)) = caller.password {
            command.ext_fields.insert(PASSWORD_ID, id);
        }
    }
}

/// Removes the sender fields from a request.
pub fn forget_sender(command: &mut RemotingCommand) {
    for field in [USER, USER_ADDRESS, IS_SUPER, PASSWORD_ID, USER_SIGNED_TEXT, USER_SIGNATURE] {
        command.ext_fields.remove(field);
    }
}

/// Reads the sender fields of a request.
pub fn sender(command: &RemotingCommand) -> Sender<'_> {
    let fields = &command.ext_fields;
    Sender { user: fields.get(USER), is_super: fields.get(IS_SUPER) == Some("true") }
}

impl AccessControl {
    /// Counts and logs a refusal.
    pub fn note_refusal(&self, attempt: Attempt<'_>, denied: Denied) -> Denied {
        self.member.stats.denied.count(1, 0);
        let is_user =
            self.member.accounts().get(attempt.user).is_some() || self.seen_users.has(attempt.user);
        self.refusal_log.note(attempt, is_user, &denied.remark);
        denied
    }

    /// Returns the time by which previous passwords expire: the group's, which no single wrong clock decides.
    pub fn now_ms(&self) -> i64 {
        self.member.replica.now_ms()
    }
}

#[cfg(test)]
mod tests {
    use raftmq_access::Account;
    use raftmq_protocol::credentials::Secret;

    use std::sync::Arc;

    use super::*;

    #[test]
    fn quotas_identify_a_proxied_request_by_its_original_user_not_the_proxy() {
        let from = IpAddr::from([10, 0, 0, 1]);
        let asked_by_ann = || RemotingCommand::request(310).with_ext(ASKED_BY, "ann");
        let super_user = Account::new(Secret::new("secret"), true);
        let front_end = Caller::user("members", &Arc::new(super_user));
        assert_eq!(client(&asked_by_ann(), &front_end, from), "ann");
        assert_eq!(client(&asked_by_ann(), &Caller::anybody(), from), "ann");
        assert_eq!(client(&RemotingCommand::request(310), &front_end, from), "members");
        assert_eq!(client(&RemotingCommand::request(310), &Caller::anybody(), from), "10.0.0.1");
        let mut of_a_user = asked_by_ann();
        forward::unmark(&mut of_a_user);
        assert_eq!(client(&of_a_user, &Caller::anybody(), from), "10.0.0.1");
    }

    #[test]
    fn a_forwarded_request_has_the_authenticated_user_and_client_address() {
        let client = IpAddr::from([10, 0, 0, 2]);
        let claimed = RemotingCommand::request(17).with_ext(USER, "king").with_ext(IS_SUPER, true);
        assert_eq!(vouched_for(&claimed), None);

        let ann = Caller::user("ann", &Arc::new(Account::new(Secret::new("secret"), false)));
        let mut command = claimed.clone();
        sent_by(&mut command, &Admitted::signed_by(ann.clone(), client, 0));
        assert_eq!(password_id(&command), ann.password);
        assert_eq!(vouched_for(&command), Some(("ann", client)));
        assert_eq!(sender(&command), Sender { user: Some("ann"), is_super: false });
        sent_by(&mut command, &Admitted::signed_by(Caller::anybody(), client, 0));
        assert_eq!(password_id(&command), None);
        assert_eq!(sender(&command), Sender { user: None, is_super: false });
    }
}
