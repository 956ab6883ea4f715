//! Lists the entries of a log, each with its commands and the queues of its messages.
//!
//! Invariant: only an account's user name is printed, never its contents.

use protobuf::Message as _;
use raft::eraftpb::ConfChangeV2;
use raft_log::{EntryKind, GroupMembers};
use raftmq_state_machine::state::{Command, Kind, LIGHT_QUEUE_ID, QueueRun};
use serde_json::{Value, json};

use super::InspectError;
use super::overview::{members_text, time};
use super::replay::{Effect, Replay, Replayed};
use super::terminal::Terminal;

pub fn list(mut replay: Replay<'_>, limit: u64, out: &mut Terminal) -> Result<(), InspectError> {
    for _ in 0..limit {
        let Some(replayed) = replay.next_entry()? else { break };
        out.print(|| text(&replayed), || json(&replayed))?;
    }
    Ok(())
}

fn text(replayed: &Replayed) -> Vec<String> {
    let entry = &replayed.entry;
    let stored = replayed.payload.as_ref().map(|payload| payload.batch.store_timestamp_ms);
    let mut lines = vec![format!(
        "index={} term={} position={} bytes={}{}{}",
        entry.index,
        entry.term,
        entry.position,
        entry.payload.len(),
        stored.map(|stored| format!(" stored={}", time(stored))).unwrap_or_default(),
        replayed.marks()
    )];
    if let Effect::Void(reason) = &replayed.effect {
        lines.push(format!("  void, because {reason}"));
    }
    let commands = commands(replayed).into_iter();
    lines.extend(commands.map(|(kind, details)| format!("  {kind} {details}").trim_end().into()));
    lines.extend(replayed.runs.iter().map(|run| {
        let queue = queue_of(run).map(|queue| format!(" queue={queue}")).unwrap_or_default();
        format!("  Messages {}{queue} offset={} count={}", run.topic, run.first_offset, run.count)
    }));
    lines
}

fn json(replayed: &Replayed) -> Value {
    let entry = &replayed.entry;
    let commands = commands(replayed).into_iter();
    let commands = commands.map(|(kind, details)| json!({ "kind": kind, "details": details }));
    let messages = replayed.runs.iter().map(|run| {
        json!({
            "topic": &*run.topic, "queueId": queue_of(run), "queueOffset": run.first_offset,
            "count": run.count,
        })
    });
    json!({
        "index": entry.index.0,
        "term": entry.term.0,
        "position": entry.position.0,
        "bytes": entry.payload.len(),
        "storeTimestamp": replayed.payload.as_ref().map(|payload| payload.batch.store_timestamp_ms),
        "committed": replayed.is_committed,
        "void": replayed.is_void(),
        "commands": commands.collect::<Vec<_>>(),
        "messages": messages.collect::<Vec<_>>(),
    })
}

/// Returns the queue id, or `None` for a light queue.
fn queue_of(run: &QueueRun) -> Option<i32> {
    (run.queue_id != LIGHT_QUEUE_ID).then_some(run.queue_id)
}

/// The kind and the details of each thing that an entry does besides storing messages.
fn commands(replayed: &Replayed) -> Vec<(String, String)> {
    let entry = &replayed.entry;
    if entry.kind != EntryKind::Normal {
        let change = ConfChangeV2::parse_from_bytes(&entry.payload).ok();
        let members = change.and_then(|change| GroupMembers::decode(&change.context));
        let details = members.map(|members| members_text(&members)).unwrap_or_default();
        return vec![("ChangeMembers".to_owned(), details)];
    }
    if entry.payload.is_empty() {
        return vec![("BeginTerm".to_owned(), String::new())];
    }
    replayed.payload.iter().flat_map(|payload| &payload.batch.commands).map(describe).collect()
}

fn describe(command: &Command) -> (String, String) {
    let Some(kind) = &command.kind else { return ("Unknown".to_owned(), String::new()) };
    // `Name(Type { fields })`
    let whole = format!("{kind:?}");
    let name = whole.split('(').next().unwrap_or_default();
    let details = match kind {
        Kind::UpsertTopic(topic) | Kind::CreateTopicIfAbsent(topic) => {
            format!("{} {}", topic.topic, String::from_utf8_lossy(&topic.config_json))
        }
        Kind::SetTopicRules(set) => {
            let mapping = set.rules.mapping_json.as_deref().unwrap_or_default();
            let [config, mapping] =
                [&set.settings.config_json[..], mapping].map(String::from_utf8_lossy);
            format!("{} {config} {mapping}", set.settings.topic)
        }
        Kind::UpsertGroup(group) | Kind::CreateGroupIfAbsent(group) => {
            format!("{} {}", group.group, String::from_utf8_lossy(&group.config_json))
        }
        Kind::SetAccount(set) => match (&set.account_json, &set.previous_password) {
            (None, _) => format!("{} is removed", set.user),
            (_, None) => format!("{} is set", set.user),
            (_, Some(kept)) => {
                let until = raftmq_maintenance::restore::time_text(kept.until_ms);
                format!("{} is set, and its old password is valid until {until}", set.user)
            }
        },
        Kind::NoteChange(note) => {
            format!(
                "{} of {} by {:?} from {}",
                note.request, note.resource, note.user, note.address
            )
        }
        _ => {
            let fields = whole.split_once(" { ").and_then(|(_, rest)| rest.strip_suffix(" })"));
            fields.unwrap_or_default().to_owned()
        }
    };
    (name.to_owned(), details)
}

#[cfg(test)]
mod tests {
    use raftmq_state_machine::state::command::{KeptPassword, SetAccount};

    use super::*;

    #[test]
    fn raft_log_inspection_shows_command_fields_but_hides_passwords() {
        let words = |command: Command| <[String; 2]>::from(describe(&command)).join(" ");
        assert_eq!(words(Command::delete_topic("Orders")), "DeleteTopic topic: \"Orders\"");
        let account_json = Some(br#"{"password":"secret"}"#.to_vec());
        let set = SetAccount {
            changes: 0,
            user: "ada".to_owned(),
            account_json,
            previous_password: None,
        };
        assert_eq!(words(Kind::SetAccount(set.clone()).into()), "SetAccount ada is set");
        let previous_password = Some(KeptPassword { password: "secret".to_owned(), until_ms: 0 });
        assert_eq!(
            words(Kind::SetAccount(SetAccount { previous_password, ..set }).into()),
            "SetAccount ada is set, and its old password is valid until 1970-01-01T00:00:00.000Z"
        );
    }
}
