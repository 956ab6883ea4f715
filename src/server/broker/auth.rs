//! Lets requests in whose senders have a right to them.
//!
//! A member that forwards a request to the leader signs it with the credentials of the cluster, and adds who sent it.
//!
//! Invariant: what a request says about its sender is believed only if a super user signed it, or if nobody has to
//! sign. A request that is not let in costs no more than its signature, and leaves nothing behind.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::BytesMut;
use raftmq_engine::access::account::Account;
use raftmq_engine::access::guard::GuardOptions;
use raftmq_engine::access::quota::{ASKED_BY, Allowance, Quotas};
use raftmq_engine::access::{Accounts, Caller, Guard};
use raftmq_net::remoting::frame::{self, FrameLimits};
use raftmq_net::remoting::{RemotingCommand, Request, signature};
use raftmq_protocol::code::{request, response};
use tokio::time::Instant;

use super::answer::{Failure, Outcome, success};
use super::core::Core;
use super::forward;
use crate::config::BrokerConfig;

/// The field with the name of the user who sent a forwarded request.
const USER: &str = "raftUser";
/// The field that says whether this user may do everything.
const IS_SUPER: &str = "raftSuperUser";

/// The user who sent a request, as its operation sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sender<'a> {
    /// The user; none where nobody has to sign.
    pub user: Option<&'a str>,
    /// Whether it has signed and may do everything.
    pub is_super: bool,
}

/// The guard that a configuration asks for.
pub fn guard(config: &BrokerConfig) -> Guard {
    Guard::new(GuardOptions {
        cluster: config.broker_cluster_name.clone(),
        authenticates: config.authentication_enabled,
        authorizes: config.authorization_enabled,
        first_user: config.init_authentication_user.clone(),
        own: config.inner_client_authentication_credentials.clone(),
        open: config.authentication_whitelist.clone(),
        open_to_users: config.authorization_whitelist.clone(),
    })
}

/// The limits that a configuration asks for.
pub fn quotas(config: &BrokerConfig) -> Quotas {
    let (requests, bytes) = (config.client_requests_per_second, config.client_bytes_per_second);
    Quotas::new(Allowance { requests, bytes })
}

/// Says at the start that this broker is open to everybody who reaches it.
pub fn tell_if_open(core: &Core) {
    if !core.guard.authenticates() && !core.config.bind_address.is_loopback() {
        tracing::info!(
            bind_address = %core.config.bind_address,
            "clients need no account: whoever reaches this broker may read and change everything; see \
             docs/security.md"
        );
    }
}

/// Lets a request in, or says why not.
pub fn admit(core: &Core, request: &mut Request) -> Result<Caller, Failure> {
    let from = request.connection.peer_addr().ip();
    let caller = identify(core, &mut request.command, from)?;
    if core.quotas.are_limited() && is_limited(&request.command) {
        let client = client(&request.command, &caller, from);
        if !core.quotas.take(&client, request.command.body.len(), Instant::now()) {
            core.stats.denied.count(1, 0);
            let remark = format!(
                "{client} asks for more than it may in a second (clientRequestsPerSecond, clientBytesPerSecond); send \
                 it again later"
            );
            return Err(Failure::unavailable(remark));
        }
    }
    Ok(caller)
}

/// Whose request it is: the client that a front end names, the user who signed it, or an address.
fn client(command: &RemotingCommand, caller: &Caller, from: IpAddr) -> String {
    let named = command.ext_fields.get(ASKED_BY).or(caller.name.as_deref());
    named.map_or_else(|| from.to_string(), str::to_owned)
}

/// Whether a request counts. What ends earlier work does not, nor what another member has counted.
fn is_limited(command: &RemotingCommand) -> bool {
    let counts = matches!(
        command.code,
        request::SEND_MESSAGE
            | request::SEND_MESSAGE_V2
            | request::SEND_BATCH_MESSAGE
            | request::PULL_MESSAGE
            | request::LITE_PULL_MESSAGE
            | request::POP_MESSAGE
            | request::POP_LITE_MESSAGE
    );
    counts && !forward::is_forwarded(command)
}

fn identify(core: &Core, command: &mut RemotingCommand, from: IpAddr) -> Result<Caller, Failure> {
    if !core.guard.authenticates() {
        return Ok(Caller::anybody());
    }
    let caller = core.guard.admit(&core.accounts(), command, from).map_err(|denied| {
        core.stats.denied.count(1, 0);
        core.denied_log.note(from, command.code, &denied);
        Failure::new(denied.code, denied.remark)
    })?;
    core.seen_users.note(&caller);
    if !caller.is_super {
        forward::unmark(command);
    }
    Ok(caller)
}

/// Writes into a request who sent it, for its operation and for the leader to which it may be forwarded.
pub fn sent_by(command: &mut RemotingCommand, caller: &Caller) {
    if caller.name.is_some() && caller.is_super && forward::is_forwarded(command) {
        // The member that forwarded the request has written it.
        return;
    }
    command.ext_fields.remove(USER);
    command.ext_fields.remove(IS_SUPER);
    if let Some(name) = &caller.name {
        command.ext_fields.insert(USER, &**name);
        command.ext_fields.insert(IS_SUPER, caller.is_super);
    }
}

/// Who sent a request.
pub fn sender(command: &RemotingCommand) -> Sender<'_> {
    let fields = &command.ext_fields;
    Sender { user: fields.get(USER), is_super: fields.get(IS_SUPER) == Some("true") }
}

/// Checks a request for another server, which has no accounts (9005). The body is the request as that server got it. A
/// client that speaks gRPC signs a text instead: then the body is the remoting request that needs the same rights.
pub fn check(core: &Core, command: &RemotingCommand) -> Outcome {
    let fields = &command.ext_fields;
    let bad =
        |what: &str| Failure::invalid(format!("the {what} of the checked request cannot be read"));
    let from: IpAddr = fields.require("address")?.parse().map_err(|_| bad("address"))?;
    let mut checked = BytesMut::from(&command.body[..]);
    let checked = frame::decode(&mut checked, &FrameLimits::default()).ok().flatten();
    let checked = checked.ok_or_else(|| bad("frame"))?;
    let accounts = core.accounts();
    let admitted = match fields.get("signedText") {
        None => core.guard.admit(&accounts, &checked, from),
        Some(text) => {
            let signature = fields.require("signature")?;
            let signed = |account: &Account| {
                signature::is_text_signed_with(text.as_bytes(), signature, &account.secret)
            };
            let user = fields.get("user").filter(|user| !user.is_empty());
            let caller = core.guard.identify(&accounts, user, signed);
            caller.and_then(|caller| {
                core.guard.check_request(&caller, &checked, from).map(|()| caller)
            })
        }
    };
    match admitted {
        Ok(caller) => {
            core.seen_users.note(&caller);
            Ok(success())
        }
        Err(denied) => {
            core.stats.denied.count(1, 0);
            core.denied_log.note(from, checked.code, &denied);
            let refusal = RemotingCommand::error(response::NO_PERMISSION, denied.remark);
            Ok(refusal.with_ext("isUnknown", denied.is_unknown))
        }
    }
}

impl Core {
    /// The users of the group.
    pub fn accounts(&self) -> Arc<Accounts> {
        self.view.with_state(|state| Arc::clone(state.accounts()))
    }
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::credentials::Secret;

    use super::*;

    #[test]
    fn clients_of_a_front_end_have_limits_of_their_own() {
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
    fn only_a_forwarding_member_says_who_sent_a_request() {
        let claimed =
            || RemotingCommand::request(17).with_ext(USER, "king").with_ext(IS_SUPER, true);
        let user = |is_super| {
            Caller::user("ann", &Arc::new(Account::new(Secret::new("secret"), is_super)))
        };
        let seen = |mut command: RemotingCommand, caller: &Caller| {
            sent_by(&mut command, caller);
            let Sender { user, is_super } = sender(&command);
            (user.map(str::to_owned), is_super)
        };
        let forwarded = claimed().with_ext(forward::HOP, 1);
        assert_eq!(seen(claimed(), &user(false)), (Some("ann".into()), false));
        assert_eq!(seen(claimed(), &user(true)), (Some("ann".into()), true));
        assert_eq!(seen(forwarded.clone(), &user(true)), (Some("king".into()), true));
        assert_eq!(seen(forwarded.clone(), &user(false)), (Some("ann".into()), false));
        assert_eq!(seen(forwarded, &Caller::anybody()), (None, false));
    }
}
