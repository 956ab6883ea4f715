//! Tells an operator which connections sign as a user, and with which password (9051).
//!
//! Invariant: the answer reveals nothing of a password.

use std::cmp::Reverse;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::{PasswordKind, PasswordUse, UserConnections};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_replication::MemberName;
use tokio::time::Instant;

use super::AccessControl;
use super::seen_users::Use;
use crate::request::answer::{Outcome, success_with};
use crate::request::fields::named;

/// Maximum number of connections in an answer.
const LISTED_MAX: usize = 1_000;

/// Answers with what this member has seen since it started.
pub fn report(access: &AccessControl, command: &RemotingCommand) -> Outcome {
    let user = named("username", command.ext_fields.get("username").unwrap_or_default())?;
    let (member, authorizer) = (&access.member, &access.authorizer);
    let (accounts, now_ms) = (member.accounts(), member.replica.now_ms());
    let first = authorizer.first_user(&accounts).filter(|(name, _)| *name == user);
    let account = accounts.get(user).or(first.map(|(_, account)| account));
    let previous = account.and_then(|it| it.previous_at(now_ms));
    let kind = |used: &Use| match used.password {
        None => PasswordKind::None,
        Some(id) if account.is_some_and(|it| it.password.id() == id) => PasswordKind::Current,
        Some(id) if previous.is_some_and(|it| it.password.id() == id) => PasswordKind::Old,
        Some(id) if authorizer.are_own(user, id) => PasswordKind::Servers,
        Some(_) => PasswordKind::Invalid,
    };
    let time_ms = |at: Instant| {
        now_ms.saturating_sub(i64::try_from(at.elapsed().as_millis()).unwrap_or(i64::MAX))
    };
    let shown = |used: &Use| PasswordUse {
        password: kind(used),
        protocol: used.source.protocol().to_owned(),
        address: match used.address.port() {
            0 => used.address.ip().to_string(),
            _ => used.address.to_string(),
        },
        last_used_ms: time_ms(used.at),
    };
    let mut uses = access.seen_users.of(user);
    uses.connections.sort_by_key(|it| (kind(it), Reverse(it.at)));
    let last_use = |wanted: PasswordKind| {
        let all = uses.passwords.iter().chain(&uses.connections);
        all.filter(|it| kind(it) == wanted).max_by_key(|it| it.at).map(shown)
    };
    let valid = [PasswordKind::Current, PasswordKind::Old, PasswordKind::Servers];
    let (own_id, peers) = (member.config.raft_id(), member.status.borrow().peers.clone());
    let other = |id: u64| {
        let address = peers.iter().find(|it| it.id == id).and_then(|it| it.client_addr.clone());
        (MemberName(id).to_string(), address)
    };
    let report = UserConnections {
        broker_name: member.config.broker_name.clone(),
        member: MemberName(own_id).to_string(),
        since_ms: time_ms(member.identity.started_at),
        authenticates: authorizer.authenticates(),
        has_user: account.is_some() || access.seen_users.has(user),
        old_password_until_ms: previous.map(|it| it.until_ms),
        last_uses: valid.into_iter().filter_map(last_use).collect(),
        connections: uses.connections.iter().take(LISTED_MAX).map(shown).collect(),
        is_partial: uses.is_partial || uses.connections.len() > LISTED_MAX,
        others: member
            .members()
            .members()
            .into_iter()
            .filter(|id| *id != own_id)
            .map(other)
            .collect(),
    };
    Ok(success_with(report.encode()))
}
