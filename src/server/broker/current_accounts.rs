//! Keeps a member from judging requests by accounts that may be old.
//!
//! A member that is cut off, far behind, removed or not added yet does not learn that a user was deleted. So each
//! member confirms again and again that it has applied all that its group has committed. Without a recent confirmation
//! it has the leader judge each request.
//!
//! Invariant: a change of accounts holds on every member after [`TRUSTED_FOR`] at the latest. The only exception are
//! questions about the members and their condition while no leader can be asked, which operators need just then.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::Mutex;
use raftmq_engine::access::{Account, Caller};
use raftmq_net::access_question::{self, Questions};
use raftmq_net::remoting::frame::{self, FrameLimits};
use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_protocol::code::response;
use raftmq_protocol::credentials::Secret;
use raftmq_protocol::front_end::{IS_OPEN, USER, USER_ADDRESS};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::answer::{Failure, Outcome, success, success_with};
use super::auth::{self, Admitted, Refused};
use super::core::Core;
use super::follower_read;
use super::forward::lead_or_forward;
use super::requests::Purpose;

/// For how long a confirmation counts. It outlasts an election.
const TRUSTED_FOR: Duration = Duration::from_secs(15);
/// The pause between confirmations, and the time limit for one.
const CONFIRM_PERIOD: Duration = Duration::from_secs(2);
/// The pause after a confirmation has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// In the answer to `CHECK_ACCESS`: the checked request was sent in the name of the user that the answer describes.
const IS_VOUCHED_FOR: &str = "isVouchedFor";

/// How current a member's accounts are.
#[derive(Default)]
pub struct CurrentAccounts {
    /// The accounts have all changes that were acknowledged before this time.
    confirmed_at: Mutex<Option<Instant>>,
    questions: Questions,
}

impl Core {
    /// Whether this member may judge requests by its own accounts.
    pub fn has_current_accounts(&self) -> bool {
        let confirmed_at = *self.current_accounts.confirmed_at.lock();
        confirmed_at.is_some_and(|at| at.elapsed() < TRUSTED_FOR)
            && (self.serving() || self.is_member())
    }
}

/// Confirms this member's accounts for as long as it runs.
pub async fn confirm(core: Arc<Core>) {
    loop {
        let asked_at = Instant::now();
        if !core.is_member() {
            *core.current_accounts.confirmed_at.lock() = None;
        } else if let Ok(Some(())) = timeout(CONFIRM_PERIOD, follower_read::catch_up(&core)).await {
            *core.current_accounts.confirmed_at.lock() = Some(asked_at);
            sleep(CONFIRM_PERIOD).await;
            continue;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Whether this member can judge a request by itself.
pub fn can_judge(core: &Core, command: &RemotingCommand, peer: IpAddr) -> bool {
    let is_of_cluster =
        || auth::vouched_for(command, peer).is_none() && core.guard.own_signer(command).is_some();
    !core.guard.needs_signature(command.code)
        || core.has_current_accounts()
        || !signature::is_signed(command)
        || is_of_cluster()
        || (Purpose::of(command.code) == Purpose::Status && knows_no_leader(core))
}

/// Has the leader judge a request from `peer`.
pub async fn judge_at_leader(
    core: &Core,
    command: &RemotingCommand,
    peer: IpAddr,
) -> Result<Admitted, Failure> {
    let _room = core.current_accounts.questions.take(command).map_err(Failure::unavailable)?;
    let answer = match answer(core, &access_question::about(command, peer)).await {
        Ok(answer) => answer,
        Err(failure) => RemotingCommand::error(failure.code, failure.remark),
    };
    let remark = answer.remark.as_deref().unwrap_or_default();
    match answer.code {
        response::SUCCESS => Ok(admitted_by(core, &answer, command, peer)),
        response::NO_PERMISSION | response::INVALID_PARAMETER => {
            Err(Failure::new(answer.code, remark))
        }
        _ if Purpose::of(command.code) == Purpose::Status => Ok(auth::judge(core, command, peer)?),
        _ => Err(not_judged(remark)),
    }
}

fn not_judged(reason: &str) -> Failure {
    let remark =
        format!("this member's accounts may be old, and it could not ask its leader: {reason}");
    Failure { not_leader: true, ..Failure::unavailable(remark) }
}

fn knows_no_leader(core: &Core) -> bool {
    core.is_member() && core.status.borrow().leader.is_none()
}

/// The user of a request to which the leader has consented.
fn admitted_by(
    core: &Core,
    answer: &RemotingCommand,
    command: &RemotingCommand,
    peer: IpAddr,
) -> Admitted {
    let fields = &answer.ext_fields;
    let told = || {
        let account = Arc::new(Account::decode(&answer.body).ok()?);
        Some(Admitted {
            caller: Caller::user(fields.get(USER)?, &account),
            from: fields.get(USER_ADDRESS)?.parse().ok()?,
            is_vouched_for: fields.get(IS_VOUCHED_FOR) == Some("true"),
        })
    };
    told().unwrap_or_else(|| {
        // A leader of 53e8eb0 does not describe the user, and confirms no follower's accounts. A member's own accounts
        // are then the best there is. Elsewhere the user has no rights besides those that the leader has checked.
        let own = auth::judge(core, command, peer).ok().filter(|_| core.is_member());
        own.unwrap_or_else(|| {
            let vouched = auth::vouched_for(command, peer)
                .filter(|_| core.guard.own_signer(command).is_some());
            let signer = command.ext_fields.get(signature::ACCESS_KEY).unwrap_or_default();
            let (user, from) = vouched.unwrap_or((signer, peer));
            let caller = Caller::user(user, &Arc::new(Account::new(Secret::default(), false)));
            Admitted { caller, from, is_vouched_for: vouched.is_some() }
        })
    })
}

/// Judges a request for another server, by current accounts (9005).
pub async fn answer(core: &Core, question: &RemotingCommand) -> Outcome {
    if !core.guard.authenticates() {
        return Ok(check(core, question)?.with_ext(IS_OPEN, true));
    }
    let is_for_operators =
        || checked(question).is_ok_and(|it| Purpose::of(it.code) == Purpose::Status);
    if core.has_current_accounts() || (knows_no_leader(core) && is_for_operators()) {
        return check(core, question);
    }
    let after_barrier = || async {
        core.read_barrier().await?;
        check(core, question)
    };
    lead_or_forward(core, question, core.identity.address, Instant::now(), after_barrier).await
}

/// The body is the request as the other server got it. A client that speaks gRPC signs a text instead: then the body is
/// the remoting request that needs the same rights.
fn check(core: &Core, question: &RemotingCommand) -> Outcome {
    let fields = &question.ext_fields;
    let from: IpAddr = fields.require("address")?.parse().map_err(|_| unreadable("address"))?;
    let checked = checked(question)?;
    let judged = match fields.get("signedText") {
        None => auth::judge(core, &checked, from),
        Some(text) => {
            let user = fields.get("user").filter(|user| !user.is_empty());
            judge_call(core, user, (text, fields.require("signature")?), &checked, from)
        }
    };
    match judged {
        Ok(Admitted { caller, from, is_vouched_for }) => {
            Ok(match (caller.describe(), &caller.name) {
                (Some(account), Some(user)) => success_with(account)
                    .with_ext(USER, &**user)
                    .with_ext(USER_ADDRESS, from.to_string())
                    .with_ext(IS_VOUCHED_FOR, is_vouched_for),
                _ => success(),
            })
        }
        Err(Refused::Denied(denied)) => {
            let refusal = RemotingCommand::error(response::NO_PERMISSION, denied.remark);
            Ok(refusal.with_ext("isUnknown", denied.is_unknown))
        }
        Err(over_limit) => Err(over_limit.into()),
    }
}

fn checked(question: &RemotingCommand) -> Result<RemotingCommand, Failure> {
    let limits = FrameLimits { frame_bytes_max: question.body.len() };
    let checked = frame::decode(&mut BytesMut::from(&question.body[..]), &limits).ok().flatten();
    checked.ok_or_else(|| unreadable("frame"))
}

fn unreadable(what: &str) -> Failure {
    Failure::invalid(format!("the {what} of the checked request cannot be read"))
}

fn judge_call(
    core: &Core,
    user: Option<&str>,
    (text, signature): (&str, &str),
    checked: &RemotingCommand,
    from: IpAddr,
) -> Result<Admitted, Refused> {
    let signed = |account: &Account| {
        signature::is_text_signed_with(text.as_bytes(), signature, &account.secret)
    };
    let refuse = |denied| core.note_refusal(from, checked.code, denied);
    let caller = core.guard.identify(&core.accounts(), user, signed).map_err(refuse)?;
    raftmq_net::request_limits::check(checked)?;
    core.guard.check_request(&caller, checked, from).map_err(refuse)?;
    core.seen_users.note(&caller);
    Ok(Admitted::signed_by(caller, from))
}
