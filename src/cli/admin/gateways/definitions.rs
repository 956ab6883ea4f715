//! `importDefinitions`: declares the exchanges, queues and bindings of RabbitMQ's `definitions.json`.
//!
//! Every skipped definition is reported. The command fails if skipping it could change message routing.

use std::io;

use raftmq_base::{output, text_file};
use raftmq_client::Admin;
use raftmq_protocol::gateway::operation::{Definition, Operation};
use serde_json::{Map, Value, json};

use super::operate;
use crate::arguments::ImportDefinitionsArgs;
use crate::common::{AdminError, print};

/// The definition lists, in the order in which they must be declared.
const LISTS: [&str; 3] = ["exchanges", "queues", "bindings"];
/// Definitions per request. They fit even with the largest binding arguments.
const PER_REQUEST: usize = 25;

#[derive(Debug, Default)]
struct Export {
    definitions: Vec<Definition>,
    problems: Vec<String>,
    has_users: bool,
}

pub async fn import(admin: &Admin, arguments: &ImportDefinitionsArgs) -> Result<(), AdminError> {
    let ImportDefinitionsArgs { group, file, virtual_host } = arguments;
    let export = text_file::read(file).and_then(|text| parse(&text, virtual_host));
    let Export { definitions, mut problems, has_users } =
        export.map_err(|source| AdminError::File { file: file.display().to_string(), source })?;
    let mut count = 0;
    for part in definitions.chunks(PER_REQUEST) {
        let done = operate(admin, &group.broker_name, &Operation::Declare(part.to_vec())).await?;
        count += done.count;
        problems.extend(done.problems);
    }
    if has_users {
        output::diagnostic(
            "not taken: users and permissions, because the file has no passwords; use createUser and createAcl",
        );
    }
    problems.iter().for_each(|problem| output::diagnostic(format_args!("not taken: {problem}")));
    print(
        &group.common,
        || format!("exchanges, queues and bindings declared: {count}\n"),
        || json!({"count": count, "problems": problems}),
    )?;
    match problems.len() {
        0 => Ok(()),
        left => Err(AdminError::Impossible(format!(
            "{left} definitions were not taken: correct them, and import again"
        ))),
    }
}

/// Parses an export. A single-vhost export omits the vhost name, so `virtual_host` is the default.
fn parse(text: &str, virtual_host: &str) -> io::Result<Export> {
    let mut file: Map<String, Value> = serde_json::from_str(text)?;
    if !LISTS.iter().any(|list| file.contains_key(*list)) {
        return Err(io::Error::other(
            "it has no exchanges, queues or bindings: use rabbitmqctl export_definitions",
        ));
    }
    let mut take = |list: &str| {
        file.remove(list).map_or(Ok(Vec::new()), serde_json::from_value::<Vec<Map<String, Value>>>)
    };
    let mut export = Export { has_users: !take("users")?.is_empty(), ..Export::default() };
    for list in LISTS {
        for (at, mut entry) in take(list)?.into_iter().enumerate() {
            entry.entry("vhost").or_insert(json!(virtual_host));
            // Erlang writes an empty table as a list.
            entry.retain(|_, value| *value != json!([]));
            match serde_json::from_value(json!({list: entry})) {
                Ok(definition) => export.definitions.push(definition),
                Err(error) => export.problems.push(format!("{list}[{at}]: {error}")),
            }
        }
    }
    for (list, advice) in [
        ("policies", "give the queues its settings as arguments"),
        ("parameters", "there are no shovels and no federation"),
    ] {
        let names =
            take(list)?.into_iter().map(|mut entry| entry.remove("name").unwrap_or_default());
        export.problems.extend(names.map(|name| format!("{name} of {list}: {advice}")));
    }
    Ok(export)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_import_reports_an_invalid_entry_and_keeps_the_valid_ones() {
        let text =
            r#"{"queues": [{"name": "a", "durable": true, "arguments": []}, {"name": "b"}]}"#;
        let export = parse(text, "shop").unwrap();
        assert_eq!(
            Vec::from_iter(export.definitions.iter().map(ToString::to_string)),
            [r#"queue "a" in "shop""#]
        );
        assert_eq!(export.problems, ["queues[1]: missing field `durable`"]);
        for other in ["", "[]", "{}", r#"{"queues": 1}"#] {
            assert!(parse(other, "/").is_err(), "{other}");
        }
    }
}
