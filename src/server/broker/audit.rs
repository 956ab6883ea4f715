//! Records what operators change, in the entry that changes it.
//!
//! While an operator's request is carried out, its task knows who sent it. Each command that it proposes then gets a
//! record with the state before and after. Changes that are not part of the replicated state, such as settings of one
//! member, get a record of their own.
//!
//! Invariant: a record holds no secret, and has a limited size.

use std::net::SocketAddr;

use raftmq_engine::GroupView;
use raftmq_engine::access::{Account, account};
use raftmq_engine::state::audit::AuditRecord;
use raftmq_engine::state::{Command, CommittedOffset, Kind, level};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use serde::Serialize;
use tokio::time::Instant;

use super::answer::{Failure, Outcome, success};
use super::core::Core;
use super::entrance;
use super::forward::{born_host, lead_or_forward};

/// The most bytes of a description of the state before or after a change.
const TEXT_BYTES_MAX: usize = 4_096;

tokio::task_local! {
    /// The operator for whom a task works, if it works for one.
    static OPERATOR: Option<Operator>;
}

/// Who asked for a change, and by which request.
#[derive(Debug, Clone)]
pub struct Operator {
    user: String,
    address: String,
    request: &'static str,
}

/// What a command changes.
struct Change {
    resource: String,
    before: Option<String>,
    after: Option<String>,
}

impl Operator {
    /// The sender of a request, if that is an operator's change.
    pub fn of(command: &RemotingCommand, peer: SocketAddr) -> Option<Operator> {
        is_change(command.code).then(|| Operator {
            user: entrance::sender(command).user.unwrap_or_default().to_owned(),
            address: born_host(command, peer).to_string(),
            request: request::name(command.code).unwrap_or_default(),
        })
    }

    fn record(&self, change: Change) -> AuditRecord {
        AuditRecord {
            user: self.user.clone(),
            address: self.address.clone(),
            request: self.request.to_owned(),
            resource: shortened(change.resource),
            before: shortened(change.before.unwrap_or_default()),
            after: shortened(change.after.unwrap_or_default()),
            timestamp_ms: 0,
        }
    }
}

/// Whether a request is an operator's change. Clients commit offsets and create topics too, which is not recorded.
fn is_change(code: i32) -> bool {
    matches!(
        code,
        request::UPDATE_AND_CREATE_TOPIC
            | request::UPDATE_AND_CREATE_TOPIC_LIST
            | request::DELETE_TOPIC_IN_BROKER
            | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
            | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
            | request::DELETE_SUBSCRIPTIONGROUP
            | request::INVOKE_BROKER_TO_RESET_OFFSET
            | request::CLONE_GROUP_OFFSET
            | request::SET_MESSAGE_REQUEST_MODE
            | request::UPDATE_BROKER_CONFIG
            | request::DELETE_EXPIRED_COMMITLOG
            | request::RESUME_CHECK_HALF_MESSAGE
            | request::TRANSFER_LEADER
            | request::RAISE_FEATURE_LEVEL
            | request::CHANGE_MEMBERS
            | request::AUTH_CREATE_USER
            | request::AUTH_UPDATE_USER
            | request::AUTH_DELETE_USER
            | request::AUTH_CREATE_ACL
            | request::AUTH_UPDATE_ACL
            | request::AUTH_DELETE_ACL
    )
}

/// Does an operator's work. Its changes are recorded.
pub async fn on_behalf<W: Future>(operator: Option<Operator>, work: W) -> W::Output {
    OPERATOR.scope(operator, work).await
}

/// The record for a command, if the present task proposes it for an operator.
pub fn record(view: &GroupView, command: &Command) -> Option<AuditRecord> {
    let operator = OPERATOR.try_with(Clone::clone).ok().flatten()?;
    if view.level() < level::AUDIT {
        return None;
    }
    Some(operator.record(change(view, command)?))
}

/// Records a change that is not part of the replicated state. If it cannot be recorded, the log of this process has it.
pub async fn note(core: &Core, resource: String, before: Option<String>, after: Option<String>) {
    let Ok(Some(operator)) = OPERATOR.try_with(Clone::clone) else { return };
    if core.view.level() < level::AUDIT {
        return;
    }
    let record = operator.record(Change { resource, before, after });
    let command = to_request(&record);
    let address = core.identity.address;
    let noted = lead_or_forward(core, &command, address, Instant::now(), || take(core, &command));
    let refused = match noted.await {
        Ok(answer) => answer.remark,
        Err(failure) => Some(failure.remark),
    };
    if let Some(reason) = refused {
        tracing::warn!(?record, reason, "an operator's change could not be recorded");
    }
}

fn to_request(record: &AuditRecord) -> RemotingCommand {
    let fields = [
        ("user", &record.user),
        ("address", &record.address),
        ("request", &record.request),
        ("resource", &record.resource),
        ("before", &record.before),
        ("after", &record.after),
    ];
    let command = RemotingCommand::request(request::NOTE_CHANGE);
    fields
        .into_iter()
        .fold(command, |command, (name, value)| command.with_ext(name, value.as_str()))
}

/// Stores the record of another member or of a name server (9007).
pub async fn take(core: &Core, command: &RemotingCommand) -> Outcome {
    // A name server does not know the group's level.
    if core.view.level() < level::AUDIT {
        let remark = "members of an earlier version could not apply the record";
        return Err(Failure::unavailable(remark));
    }
    let text = |name: &'static str| {
        let text = command.ext_fields.require(name).map_err(Failure::from)?;
        Ok::<_, Failure>(shortened(text.to_owned()))
    };
    let record = AuditRecord {
        user: text("user")?,
        address: text("address")?,
        request: text("request")?,
        resource: text("resource")?,
        before: text("before")?,
        after: text("after")?,
        timestamp_ms: 0,
    };
    core.propose(Kind::NoteChange(record).into()).await?;
    Ok(success())
}

fn change(view: &GroupView, command: &Command) -> Option<Change> {
    let text = |json: &[u8]| Some(String::from_utf8_lossy(json).into_owned());
    Some(match command.kind.as_ref()? {
        Kind::UpsertTopic(settings) | Kind::CreateTopicIfAbsent(settings) => Change {
            resource: format!("Topic:{}", settings.topic),
            before: view.topic(&settings.topic).map(|topic| json(&*topic.config)),
            after: text(&settings.config_json),
        },
        Kind::DeleteTopic(delete) => Change {
            resource: format!("Topic:{}", delete.topic),
            before: view.topic(&delete.topic).map(|topic| json(&*topic.config)),
            after: None,
        },
        Kind::UpsertGroup(settings) | Kind::CreateGroupIfAbsent(settings) => Change {
            resource: format!("Group:{}", settings.group),
            before: view.group(&settings.group).map(|group| json(&*group)),
            after: text(&settings.config_json),
        },
        Kind::DeleteGroup(delete) => Change {
            resource: format!("Group:{}", delete.group),
            before: view.group(&delete.group).map(|group| json(&*group)),
            after: None,
        },
        Kind::CommitOffsets(change) | Kind::ResetOffsets(change) => {
            let now = |to: &CommittedOffset| view.offset(&to.group, &to.topic, to.queue_id);
            Change {
                resource: format!("Group:{}", change.offsets.first()?.group),
                before: Some(offsets(&change.offsets, now)),
                after: Some(offsets(&change.offsets, |to| Some(to.offset))),
            }
        }
        Kind::SetRequestMode(mode) => {
            let known = |state: &raftmq_engine::state::State| {
                state.request_modes().popped(&mode.group, &mode.topic)
            };
            let name =
                |sharing: Option<i32>| if sharing.is_some() { "POP" } else { "PULL" }.to_owned();
            Change {
                resource: format!("Group:{} Topic:{}", mode.group, mode.topic),
                before: Some(name(view.with_state(known))),
                after: Some(name(mode.pops_sharing)),
            }
        }
        Kind::RaiseLevel(raise) => Change {
            resource: "feature level".to_owned(),
            before: Some(view.level().to_string()),
            after: Some(raise.level.to_string()),
        },
        Kind::SetAccount(set) => {
            let known = view.with_state(|state| state.accounts().get(&set.user).cloned());
            let after = set.account_json.as_deref().and_then(|json| Account::decode(json).ok());
            Change {
                resource: account::subject(&set.user),
                before: known.as_ref().map(|known| known.describe(&set.user)),
                after: after.map(|after| after.describe(&set.user)),
            }
        }
        _ => return None,
    })
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// `topic/queue=offset`, separated by blanks.
fn offsets(all: &[CommittedOffset], at: impl Fn(&CommittedOffset) -> Option<i64>) -> String {
    let one = |queue: &CommittedOffset| {
        let offset = at(queue).map_or_else(|| "none".to_owned(), |offset| offset.to_string());
        format!("{}/{}={offset}", queue.topic, queue.queue_id)
    };
    all.iter().map(one).collect::<Vec<_>>().join(" ")
}

fn shortened(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX - 3));
        text.push_str("...");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_descriptions_are_cut_between_characters() {
        let text = shortened("ü".repeat(TEXT_BYTES_MAX));
        assert!(text.len() <= TEXT_BYTES_MAX && text.ends_with("ü..."), "{}", text.len());
        assert_eq!(shortened("short".to_owned()), "short");
    }

    #[test]
    fn requests_of_clients_are_no_operators_changes() {
        let peer = "10.0.0.1:5".parse().unwrap();
        let operator = |code| Operator::of(&RemotingCommand::request(code), peer);
        assert!(operator(request::UPDATE_CONSUMER_OFFSET).is_none());
        let operator = operator(request::DELETE_TOPIC_IN_BROKER).unwrap();
        assert_eq!(
            (operator.request, &*operator.address),
            ("DELETE_TOPIC_IN_BROKER", "10.0.0.1:5")
        );
    }
}
