//! Admin requests for users and ACLs (3001 to 3010, 9050), and for the audit log (9006).
//!
//! mqadmin sends each change to every member of a cluster, and a group's leader executes all the duplicates. Changes
//! are therefore idempotent.
//!
//! Invariant: only a super user makes super users, changes them, or reads passwords.

use raftmq_access::changes::{self, ChangeError, USERS_MAX};
use raftmq_access::{Account, Caller, Rule, account, gateway_rules};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::{
    AclInfo, AuditLog, ChangeRecord, OldPassword, PolicyInfo, UserDetails, UserInfo,
};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::gateway::report::Report;
use raftmq_state_machine::state::audit::AuditRecord;
use raftmq_state_machine::state::{Command, level};

use crate::access::AccessControl;
use crate::access::auth::{Sender, sender};
use crate::member::{Member, feature_level};
use crate::request::answer::{Failure, Outcome, success, success_json, success_with};
use crate::request::fields::{body, named};

/// Maximum attempts of an account change that conflicts with concurrent changes.
const TRIES: usize = 5;
/// Maximum number of records in a response.
const RECORDS_MAX: usize = 1_000;
/// How long an old password may be kept, in days.
const KEPT_DAYS_MAX: i64 = 365;

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Failure {
        Failure::invalid(error.to_string())
    }
}

/// Handles a request that changes users or ACLs.
pub async fn change(access: &AccessControl, command: &RemotingCommand) -> Outcome {
    let field = |name: &str| command.ext_fields.get(name).unwrap_or_default();
    let sender = sender(command);
    match command.code {
        request::AUTH_CREATE_USER => {
            let (name, info) = (named("username", field("username"))?, body::<UserInfo>(command)?);
            let wanted = changes::create_user(name, &info)?;
            let create = |known: Option<&Account>| match known {
                Some(known)
                    if known.password != wanted.password || known.is_super != wanted.is_super =>
                {
                    Err(refused("The user is existed"))
                }
                Some(known) => Ok(Some(known.clone())),
                None => Ok(Some(wanted.clone())),
            };
            set(access, name, sender, create).await
        }
        request::AUTH_UPDATE_USER => {
            let (name, info) = (named("username", field("username"))?, body::<UserInfo>(command)?);
            let update = |known: Option<&Account>| {
                let known = known.ok_or_else(|| refused("The user is not exist"))?;
                Ok(Some(changes::update_user(known, &info)?))
            };
            set(access, name, sender, update).await
        }
        request::AUTH_DELETE_USER => {
            let name = named("username", field("username"))?;
            let first = access.authorizer.options().first_user.as_ref();
            if first.is_some_and(|first| first.access_key == name) {
                let remark = format!(
                    "{name} stands in the brokers' configuration: remove it from initAuthenticationUser first, or \
                     disable it with updateUser -s disable"
                );
                return Err(refused(remark));
            }
            set(access, name, sender, |_| Ok(None)).await
        }
        request::AUTH_CREATE_ACL | request::AUTH_UPDATE_ACL => {
            let acl: AclInfo = body(command)?;
            let subject = if field("subject").is_empty() { &acl.subject } else { field("subject") };
            check_gateway_rules(&acl)?;
            let add = |known: Option<&Account>| {
                Ok(Some(changes::add_rules(known.ok_or_else(|| no_subject(subject))?, &acl)?))
            };
            set(access, user_of(subject)?, sender, add).await
        }
        _ => {
            let (subject, fields) = (field("subject"), &command.ext_fields);
            let remove = |known: Option<&Account>| {
                let known = known.ok_or_else(|| no_subject(subject))?;
                let (kind, resource) = (fields.get("policyType"), fields.get("resource"));
                Ok(Some(changes::remove_rules(known, kind, resource)?))
            };
            set(access, user_of(subject)?, sender, remove).await
        }
    }
}

/// Changes a user, and keeps or drops its old password.
pub async fn rotate_password(access: &AccessControl, command: &RemotingCommand) -> Outcome {
    let (member, fields) = (&access.member, &command.ext_fields);
    let name = named("username", fields.get("username").unwrap_or_default())?;
    let UserDetails { info, old_password } = body(command)?;
    let keep_ms =
        fields.get_i64("keepMs")?.filter(|it| (0..=KEPT_DAYS_MAX * 86_400_000).contains(it));
    let keep_ms = keep_ms.ok_or_else(|| {
        Failure::invalid(format!(
            "an old password is kept for at most {KEPT_DAYS_MAX} days: give a shorter time"
        ))
    })?;
    feature_level::require(
        member.view.level(),
        level::PREVIOUS_PASSWORDS,
        "keeping an old password",
    )?;
    let (now_ms, copied) = (access.now_ms(), old_password.and_then(|it| it.password));
    let until_ms = now_ms.saturating_add(keep_ms);
    let rotate = |known: Option<&Account>| {
        Ok(Some(match (known, &copied) {
            (None, None) => return Err(refused("The user is not exist")),
            (None, Some(old)) => {
                changes::with_previous(changes::create_user(name, &info)?, old, until_ms)?
            }
            (Some(known), Some(old)) => {
                changes::with_previous(changes::update_user(known, &info)?, old, until_ms)?
            }
            (Some(known), None) if keep_ms == 0 => {
                Account { previous: None, ..changes::update_user(known, &info)? }
            }
            (Some(known), None) => changes::rotate_password(known, &info, now_ms, until_ms)?,
        }))
    };
    let mut answer = set(access, name, sender(command), rotate).await?;
    if let Some(previous) = member.accounts().get(name).and_then(|it| it.previous_at(now_ms)) {
        let is_own = access.authorizer.are_own(name, previous.password.id());
        answer = answer.with_ext("untilMs", previous.until_ms).with_ext("isServersSecret", is_own);
    }
    Ok(answer)
}

/// Rejects a rule for MQTT or AMQP that would have no effect, under this leader or another one.
fn check_gateway_rules(acl: &AclInfo) -> Result<(), Failure> {
    let rules = acl.policies.iter().flat_map(|it| &it.entries).filter_map(|it| Rule::read(it).ok());
    let mut rules = rules.filter(gateway_rules::is_gateway_rule);
    rules.try_for_each(|rule| gateway_rules::validate(&rule).map_err(Failure::invalid))
}

/// Replaces a user's account with the result of `make`, which is called again after a conflict.
async fn set(
    access: &AccessControl,
    user: &str,
    sender: Sender<'_>,
    make: impl Fn(Option<&Account>) -> Result<Option<Account>, Failure>,
) -> Outcome {
    let member = &access.member;
    for _ in 0..TRIES {
        member.read_barrier().await?;
        let accounts = member.accounts();
        let first = access.authorizer.first_user(&accounts).filter(|(name, _)| *name == user);
        let stored = accounts.get(user);
        let known = stored.or_else(|| first.map(|(_, account)| account));
        let wanted = make(known.map(|known| &**known))?;
        if known.map(|known| &**known) == wanted.as_ref() {
            return Ok(success());
        }
        let concerns_super = known.is_some_and(|known| known.is_super)
            || wanted.as_ref().is_some_and(|wanted| wanted.is_super);
        if access.authorizer.authenticates() && concerns_super && !sender.is_super {
            return Err(refused("only a super user may create or change a super user"));
        }
        if known.is_none() && accounts.len() >= USERS_MAX {
            return Err(refused(format!("there are {USERS_MAX} users, which is the limit")));
        }
        let command = Command::set_account(accounts.changes(), user, wanted.as_ref());
        member.propose(command).await?;
        if member.accounts().get(user).map(|account| &**account) == wanted.as_ref() {
            if accounts.changes() == 0 {
                // Name servers ask only groups with accounts.
                member.registrar.changed();
            }
            tracing::info!(user, exists = wanted.is_some(), "a user was changed");
            return Ok(success());
        }
    }
    Err(Failure::unavailable("users are being changed concurrently; send it again"))
}

/// Handles a request that reads users or ACLs.
pub async fn read(access: &AccessControl, command: &RemotingCommand) -> Outcome {
    access.member.read_barrier().await?;
    let field = |name: &str| command.ext_fields.get(name).unwrap_or_default();
    let accounts = access.member.accounts();
    let shows_secrets = sender(command).is_super;
    let (shows_old, now_ms) = (field(UserDetails::WANTED) == "true", access.now_ms());
    let info = |name: &str, account: &Account| {
        let old_password =
            account.previous_at(now_ms).filter(|_| shows_old).map(|it| OldPassword {
                password: shows_secrets.then(|| it.password.secret().clone()),
                until_ms: it.until_ms,
                left_ms: it.until_ms - now_ms,
            });
        let info = account.user_info(name);
        let info = UserInfo { password: info.password.filter(|_| shows_secrets), ..info };
        UserDetails { info, old_password }
    };
    let first = access.authorizer.first_user(&accounts).map(|(name, account)| (name, &**account));
    let stored = accounts.iter().map(|(name, account)| (&**name, &**account));
    let mut all = first.into_iter().chain(stored);
    match command.code {
        request::AUTH_GET_USER => {
            let user = named("username", field("username"))?;
            let found = all.find(|(name, _)| *name == user);
            Ok(found
                .map_or_else(success, |(name, account)| success_with(info(name, account).encode())))
        }
        request::AUTH_LIST_USER => {
            let listed = all.filter(|(name, _)| name.contains(field("filter")));
            success_json(&listed.map(|(name, account)| info(name, account)).collect::<Vec<_>>())
        }
        request::AUTH_GET_ACL => {
            let subject = field("subject");
            let user = user_of(subject)?;
            let (name, found) =
                all.find(|(name, _)| *name == user).ok_or_else(|| no_subject(subject))?;
            Ok(found.acl_info(name).map_or_else(success, |acl| success_with(acl.encode())))
        }
        _ => {
            let has_subject = |acl: &AclInfo| acl.subject.contains(field("subjectFilter"));
            let acls = all.filter_map(|(name, account)| account.acl_info(name)).filter(has_subject);
            success_json(
                &acls.filter_map(|acl| about(acl, field("resourceFilter"))).collect::<Vec<_>>(),
            )
        }
    }
}

/// Answers with the gateways' reports, in which only the caller is named as a user.
pub fn without_other_users(mut reports: Vec<Report>, caller: &Caller) -> Outcome {
    for Report { clients, pools, .. } in &mut reports {
        let of_pools = pools.iter_mut().flat_map(|pool| &mut pool.users).map(|it| &mut it.user);
        let users = clients.iter_mut().map(|it| &mut it.user).chain(of_pools);
        users.filter(|user| Some(user.as_str()) != caller.name.as_deref()).for_each(String::clear);
    }
    success_json(&reports)
}

/// Filters an ACL to the rules whose resource contains `resource`.
fn about(acl: AclInfo, resource: &str) -> Option<AclInfo> {
    let matching = |mut policy: PolicyInfo| {
        policy.entries.retain(|entry| entry.resource.contains(resource));
        (!policy.entries.is_empty()).then_some(policy)
    };
    let policies: Vec<_> = acl.policies.into_iter().filter_map(matching).collect();
    (!policies.is_empty()).then_some(AclInfo { policies, subject: acl.subject })
}

/// Returns the audit log from a given sequence number on.
pub async fn audit_log(member: &Member, command: &RemotingCommand) -> Outcome {
    member.read_barrier().await?;
    let from = command.ext_fields.get_i64("from")?.unwrap_or(0).max(0).cast_unsigned();
    let log = member.view.with_state(|state| {
        let records = state.audit().from(from).take(RECORDS_MAX);
        AuditLog {
            next: state.audit().next(),
            records: records.map(|(number, record)| of_record(number, record)).collect(),
        }
    });
    Ok(success_with(log.encode()))
}

fn of_record(number: u64, record: &AuditRecord) -> ChangeRecord {
    ChangeRecord {
        number,
        timestamp: record.timestamp_ms,
        user: record.user.clone(),
        address: record.address.clone(),
        request: record.request.clone(),
        resource: record.resource.clone(),
        before: record.before.clone(),
        after: record.after.clone(),
    }
}

fn refused(remark: impl Into<String>) -> Failure {
    Failure::new(response::SYSTEM_ERROR, remark)
}

fn user_of(subject: &str) -> Result<&str, Failure> {
    account::user_of(subject).map_err(|error| Failure::invalid(error.to_string()))
}

fn no_subject(subject: &str) -> Failure {
    refused(format!("The subject of {subject} is not exist."))
}
