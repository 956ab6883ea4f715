//! Builds the audit record, with the state before and after, for a command proposed on behalf of an operator.
//!
//! Invariant: a record holds no secret, and has a limited size.

use std::net::SocketAddr;

use raftmq_access::{Account, account};
use raftmq_maintenance::restore::time_text;
use raftmq_protocol::body::ChangeRecord;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::audit::AuditRecord;
use raftmq_state_machine::state::{Command, CommittedOffset, Kind, StoredSettings};
use serde::Serialize;

/// Maximum size of an audit record's description of the state before or after a change.
pub const TEXT_BYTES_MAX: usize = 4_096;

tokio::task_local! {
    /// The operator on whose behalf the task runs, if any.
    static OPERATOR: Option<Operator>;
}

/// The user and address that requested a change, and the request's name.
#[derive(Debug, Clone)]
pub struct Operator {
    pub user: String,
    pub address: String,
    pub request: &'static str,
}

/// What a command changes.
pub struct Change {
    pub resource: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

impl Operator {
    /// Stands for the broker itself, in a change that no request asked for.
    pub fn of_broker(address: SocketAddr, reason: &'static str) -> Operator {
        Operator { user: String::new(), address: address.to_string(), request: reason }
    }

    /// Returns the operator on whose behalf the current task runs.
    pub fn of_this_task() -> Option<Operator> {
        OPERATOR.try_with(Clone::clone).ok().flatten()
    }

    pub fn record(&self, change: Change) -> AuditRecord {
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

/// Runs `work` on behalf of an operator, so that its changes are audited.
pub async fn on_behalf<W: Future>(operator: Option<Operator>, work: W) -> W::Output {
    OPERATOR.scope(operator, work).await
}

/// Returns the audit record for a command, if the current task runs on behalf of an operator.
pub fn record(view: &GroupView, command: &Command) -> Option<AuditRecord> {
    let operator = Operator::of_this_task()?;
    Some(operator.record(change(view, command)?))
}

fn change(view: &GroupView, command: &Command) -> Option<Change> {
    let text = |json: &[u8]| Some(String::from_utf8_lossy(json).into_owned());
    Some(match command.kind.as_ref()? {
        Kind::UpsertTopic(settings) | Kind::CreateTopicIfAbsent(settings) => Change {
            resource: format!("Topic:{}", settings.topic),
            before: view.topic(&settings.topic).map(|topic| json(&*topic.config)),
            after: text(&settings.config_json),
        },
        Kind::SetTopicRules(set) => {
            let upsert = change(view, &Kind::UpsertTopic(set.settings.clone()).into())?;
            // Queue mappings are long, so only the epoch that identifies the mapping is recorded.
            let epoch = set.rules.mapping().map(|it| format!(", mapping of epoch {}", it.epoch));
            Change { after: upsert.after.map(|after| after + &epoch.unwrap_or_default()), ..upsert }
        }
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
            let known = |state: &raftmq_state_machine::state::State| {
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
        Kind::SetSettings(set) => Change {
            resource: "settings".to_owned(),
            before: Some(view.with_state(|state| values(&set.settings, state.settings()))),
            after: Some(values(&set.settings, &set.settings)),
        },
        Kind::SetRetired(set) => Change {
            resource: "retired".to_owned(),
            before: Some(view.with_state(|state| state.retired_at_ms().is_some()).to_string()),
            after: Some(set.is_retired.to_string()),
        },
        Kind::RaiseLevel(raise) => Change {
            resource: "feature level".to_owned(),
            before: Some(view.level().to_string()),
            after: Some(raise.level.to_string()),
        },
        Kind::SetAccount(set) => {
            let known = view.with_state(|state| state.accounts().get(&set.user).cloned());
            let describe = |after: Account| {
                let described = after.describe(&set.user);
                match known.as_ref().and_then(|known| password_change(known, &after)) {
                    Some(change) => ChangeRecord::with_password_change(&described, &change),
                    None => described,
                }
            };
            Change {
                resource: account::subject(&set.user),
                before: known.as_ref().map(|known| known.describe(&set.user)),
                after: set.account().ok().flatten().map(describe),
            }
        }
        _ => return None,
    })
}

/// Says how the passwords of a user change, without revealing anything of them.
fn password_change(before: &Account, after: &Account) -> Option<String> {
    let kept = after.previous.as_ref();
    let kept = kept.map(|it| format!("the old one is valid until {}", time_text(it.until_ms)));
    Some(match (before.password == after.password, kept) {
        (false, None) => "changed".to_owned(),
        (false, Some(kept)) => format!("changed; {kept}"),
        (true, _) if before.previous == after.previous => return None,
        (true, None) => "the old one is dropped".to_owned(),
        (true, Some(kept)) => kept,
    })
}

/// `key=value` for the keys of `named`, separated by blanks.
fn values(named: &StoredSettings, all: &StoredSettings) -> String {
    let pairs = named.keys().filter_map(|key| Some(format!("{key}={}", all.get(key)?.value)));
    Vec::from_iter(pairs).join(" ")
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

pub fn shortened(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX - 3));
        text.push_str("...");
    }
    text
}
