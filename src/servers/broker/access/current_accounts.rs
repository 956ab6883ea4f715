//! Prevents a member from authorizing requests against stale accounts.
//!
//! A member that is partitioned, lagging, removed or not yet added does not learn that a user was deleted. Each member
//! therefore periodically confirms that it has applied everything its group has committed. Without a recent
//! confirmation, it delegates each access check to the leader.
//!
//! Invariant: an account change takes effect on every member within [`TRUSTED_FOR`]. The only exception is for
//! membership and status requests while no leader is reachable, which is when operators need them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use parking_lot::Mutex;
use raftmq_access::{Account, Caller, Password};
use raftmq_net::access_question::{self, Questions};
use raftmq_net::remoting::frame::{self, FrameLimits};
use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_protocol::code::response;
use raftmq_protocol::front_end::{
    ACCOUNTS_ELSEWHERE, CLIENT_ADDRESS, GRPC_METHOD, IS_OPEN, USER, USER_ADDRESS,
};
use raftmq_protocol::requests::{self, Handler, Purpose};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::AccessControl;
use super::auth::{self, Admitted, PASSWORD_ID, Refused};
use super::refusal_log::Attempt;
use super::seen_users::Source;
use crate::member::forward::lead_or_forward;
use crate::member::{Member, follower_read};
use crate::request::answer::{Failure, Outcome, success, success_with};

/// How long a member trusts its accounts after confirming that they are current. Longer than an election.
const TRUSTED_FOR: Duration = Duration::from_secs(15);
/// Interval between checks that the accounts are current, and the timeout for one.
const CONFIRM_PERIOD: Duration = Duration::from_secs(2);
/// Backoff after a failed check that the accounts are current.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// `CHECK_ACCESS` response field: another server sent the checked request on behalf of the user in the response.
const IS_VOUCHED_FOR: &str = "isVouchedFor";
/// `CHECK_ACCESS` response field: see [`Admitted::accounts_version`].
const ACCOUNTS_VERSION: &str = "accountsVersion";
/// `CHECK_ACCESS` response field: see [`Caller::valid_until_ms`].
const VALID_UNTIL_MS: &str = "validUntilMs";

/// How current a member's accounts are.
#[derive(Default)]
pub struct CurrentAccounts {
    /// The accounts have all changes that were acknowledged before this time.
    confirmed_at: Mutex<Option<Instant>>,
    questions: Questions,
}

impl AccessControl {
    /// Returns whether this member's accounts are fresh enough for access checks.
    pub fn has_current_accounts(&self) -> bool {
        let confirmed_at = *self.current_accounts.confirmed_at.lock();
        confirmed_at.is_some_and(|at| at.elapsed() < TRUSTED_FOR)
            && (self.member.serving() || self.member.is_member())
    }
}

/// Periodically confirms that this member's accounts are current.
pub async fn confirm(access: Arc<AccessControl>) {
    loop {
        let asked_at = Instant::now();
        if !access.member.is_member() {
            *access.current_accounts.confirmed_at.lock() = None;
        } else if let Ok(Some(())) =
            timeout(CONFIRM_PERIOD, follower_read::catch_up(&access.member)).await
        {
            *access.current_accounts.confirmed_at.lock() = Some(asked_at);
            sleep(CONFIRM_PERIOD).await;
            continue;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns whether this member can authorize a request without the leader.
pub fn can_authorize_locally(access: &AccessControl, command: &RemotingCommand) -> bool {
    let is_of_cluster =
        || auth::vouched_for(command).is_none() && access.authorizer.own_signer(command).is_some();
    !access.authorizer.needs_signature(command.code)
        || access.has_current_accounts()
        || !signature::is_signed(command)
        || is_of_cluster()
        || (Purpose::of(command.code) == Purpose::Status && knows_no_leader(&access.member))
}

/// Asks the leader to authenticate and authorize a request from `peer`.
pub async fn authorize_at_leader(
    access: &AccessControl,
    command: &RemotingCommand,
    peer: SocketAddr,
    source: Source,
) -> Result<Admitted, Failure> {
    let _room = access.current_accounts.questions.take(command).map_err(Failure::unavailable)?;
    let answer = match answer(access, &access_question::about(command, peer.ip())).await {
        Ok(answer) => answer,
        Err(failure) => RemotingCommand::error(failure.code, failure.remark),
    };
    let remark = answer.remark.as_deref().unwrap_or_default();
    match answer.code {
        response::SUCCESS => admitted_by(&access.member, &answer)
            .inspect(|admitted| auth::note_use(access, admitted, Some((source, peer))))
            .ok_or_else(|| stale_accounts_error("the leader's answer names no user")),
        response::NO_PERMISSION | response::INVALID_PARAMETER => {
            Err(Failure::new(answer.code, remark))
        }
        _ if Purpose::of(command.code) == Purpose::Status => {
            Ok(auth::authorize(access, command, peer, Some(source))?)
        }
        _ => Err(stale_accounts_error(remark)),
    }
}

fn stale_accounts_error(reason: &str) -> Failure {
    let remark =
        format!("this member's accounts may be old, and it could not ask its leader: {reason}");
    Failure { not_leader: true, ..Failure::unavailable(remark) }
}

fn knows_no_leader(member: &Member) -> bool {
    member.is_member() && member.status.borrow().leader.is_none()
}

/// Returns the user of a request that the leader has authorized.
fn admitted_by(member: &Member, answer: &RemotingCommand) -> Option<Admitted> {
    let (fields, account) = (&answer.ext_fields, Arc::new(Account::decode(&answer.body).ok()?));
    let mut caller = Caller::user(fields.get(USER)?, &account);
    caller.password = auth::password_id(answer);
    caller.valid_until_ms = fields.get_i64(VALID_UNTIL_MS).ok()?;
    // A leader of an earlier release does not tell its version, which is at least this member's.
    let version = fields.get(ACCOUNTS_VERSION).and_then(|it| it.parse().ok());
    Some(Admitted {
        caller,
        accounts_version: version.unwrap_or_else(|| member.accounts().changes()),
        from: fields.get(USER_ADDRESS)?.parse().ok()?,
        is_vouched_for: fields.get(IS_VOUCHED_FOR) == Some("true"),
    })
}

/// Authorizes a request for another server, against up-to-date accounts (9005).
pub async fn answer(access: &AccessControl, question: &RemotingCommand) -> Outcome {
    let member = &access.member;
    if !access.authorizer.authenticates() {
        return Ok(check(access, question)?.with_ext(IS_OPEN, true));
    }
    let is_for_operators =
        || checked(question).is_ok_and(|it| Purpose::of(it.code) == Purpose::Status);
    if access.has_current_accounts() || (knows_no_leader(member) && is_for_operators()) {
        return check(access, question);
    }
    let after_barrier = || async {
        member.read_barrier().await?;
        check(access, question)
    };
    lead_or_forward(member, question, member.identity.address, Instant::now(), after_barrier).await
}

/// Runs the access check. The body is the request as the other server received it. A gRPC client signs a text instead;
/// the body is then the remoting request that needs the same permissions.
fn check(access: &AccessControl, question: &RemotingCommand) -> Outcome {
    let fields = &question.ext_fields;
    let from: IpAddr = fields.require("address")?.parse().map_err(|_| unreadable("address"))?;
    let checked = checked(question)?;
    let with_port = fields.get(CLIENT_ADDRESS).and_then(|it| it.parse::<SocketAddr>().ok());
    let from = SocketAddr::new(from, with_port.map_or(0, |it| it.port()));
    let judged = match fields.get("signedText") {
        None => {
            // A member that asks records its client's connection itself.
            let handler = requests::row(checked.code).map(|row| row.handler);
            let is_of_name_server = matches!(handler, Some(Handler::NameServer(_)));
            auth::authorize(
                access,
                &checked,
                from,
                is_of_name_server.then_some(Source::NameServer(from)),
            )
        }
        // A new group would accept the first user's original secret, and refuse all other users.
        Some(_) if is_new_in_its_cluster(access) => {
            let remark = "this group has no accounts yet: run addBrokerGroup, or ask another group";
            let refusal = RemotingCommand::error(response::SERVICE_NOT_AVAILABLE, remark);
            return Ok(refusal.with_ext(ACCOUNTS_ELSEWHERE, true));
        }
        Some(text) => {
            let attempt = Attempt {
                user: fields.get("user").unwrap_or_default(),
                from: from.ip(),
                request: fields.get(GRPC_METHOD).unwrap_or("gRPC"),
            };
            authorize_grpc_call(
                access,
                attempt,
                (text, fields.require("signature")?),
                &checked,
                from,
            )
        }
    };
    match judged {
        Ok(admitted) => Ok(approval(&admitted)),
        Err(Refused::Denied(denied)) => {
            let refusal = RemotingCommand::error(response::NO_PERMISSION, denied.remark);
            Ok(refusal.with_ext("isUnknown", denied.is_unknown))
        }
        Err(over_limit) => Err(over_limit.into()),
    }
}

/// Builds the answer that [`admitted_by`] reads.
fn approval(
    Admitted { caller, from, is_vouched_for, accounts_version }: &Admitted,
) -> RemotingCommand {
    let (Some(account), Some(user)) = (caller.describe(), &caller.name) else { return success() };
    let mut answer = success_with(account)
        .with_ext(USER, &**user)
        .with_ext(USER_ADDRESS, from.to_string())
        .with_ext(IS_VOUCHED_FOR, *is_vouched_for)
        .with_ext(ACCOUNTS_VERSION, *accounts_version);
    if let Some(id) = caller.password {
        answer.ext_fields.insert(PASSWORD_ID, id.0);
    }
    if let Some(end_ms) = caller.valid_until_ms {
        answer.ext_fields.insert(VALID_UNTIL_MS, end_ms);
    }
    answer
}

fn is_new_in_its_cluster(AccessControl { member, authorizer, .. }: &AccessControl) -> bool {
    authorizer.authenticates()
        && member.accounts().changes() == 0
        && member.registrar.cluster_has_accounts.load(Ordering::Relaxed)
}

fn checked(question: &RemotingCommand) -> Result<RemotingCommand, Failure> {
    let limits = FrameLimits { frame_bytes_max: question.body.len() };
    let checked = frame::decode(&mut BytesMut::from(&question.body[..]), &limits).ok().flatten();
    checked.ok_or_else(|| unreadable("frame"))
}

fn unreadable(what: &str) -> Failure {
    Failure::invalid(format!("the {what} of the checked request cannot be read"))
}

fn authorize_grpc_call(
    access: &AccessControl,
    attempt: Attempt<'_>,
    (text, signature): (&str, &str),
    checked: &RemotingCommand,
    from: SocketAddr,
) -> Result<Admitted, Refused> {
    let signed =
        |it: &Password| signature::is_text_signed_with(text.as_bytes(), signature, it.secret());
    let refuse = |denied| access.note_refusal(attempt, denied);
    let (accounts, user) =
        (access.member.accounts(), Some(attempt.user).filter(|it| !it.is_empty()));
    let caller =
        access.authorizer.identify(&accounts, user, || access.now_ms(), signed).map_err(refuse)?;
    raftmq_net::request_limits::check(checked)?;
    access.seen_users.note(&caller, Some((Source::Grpc(from), from)));
    access.authorizer.check_request(&caller, checked, from.ip()).map_err(refuse)?;
    Ok(Admitted::signed_by(caller, from.ip(), accounts.changes()))
}
