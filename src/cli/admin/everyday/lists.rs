//! `raftmq topics` and `raftmq groups`: the brokers' summary tables, added up over the broker groups, and the
//! queues of one consumer group.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use raftmq_base::output;
use raftmq_client::Admin;
use raftmq_protocol::code::response;
use serde_json::{Value, json};

use super::{create, table};
use crate::arguments::OutputFormat;
use crate::common::one_broker_per_group;
use crate::common::{AdminError, complete};

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Also list those of the system, and the topics of retries and dead letters.
    #[arg(short, long)]
    all: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: OutputFormat,
}

#[derive(Debug, Args)]
pub struct TopicsArgs {
    #[command(subcommand)]
    command: Option<TopicsCommand>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(Debug, Subcommand)]
enum TopicsCommand {
    /// Creates a topic in every broker group, unless it exists.
    Create(create::CreateArgs),
}

#[derive(Debug, Args)]
pub struct GroupsArgs {
    /// Show this group's progress in each queue.
    group: Option<String>,
    #[command(flatten)]
    list: ListArgs,
}

/// A heading, a JSON key, the place in a broker's row, and how the values of two broker groups combine.
type Column = (&'static str, &'static str, usize, fn(f64, f64) -> f64);

const SUM: fn(f64, f64) -> f64 = std::ops::Add::add;

pub async fn topics(
    admin: &Admin,
    TopicsArgs { command, list: arguments }: TopicsArgs,
) -> Result<(), AdminError> {
    if let Some(TopicsCommand::Create(arguments)) = command {
        return create::run(admin, arguments).await;
    }
    let columns =
        [("QUEUES", "queues", 2, SUM), ("RECEIVED", "received", 4, SUM), ("IN/S", "inTps", 5, SUM)];
    list(admin, arguments, "TOPIC", &columns).await
}

pub async fn groups(
    admin: &Admin,
    GroupsArgs { group, list: arguments }: GroupsArgs,
) -> Result<(), AdminError> {
    if let Some(group) = group {
        return queues_of(admin, &group, arguments.output).await;
    }
    // A consumer is connected to every broker group.
    let columns: [Column; 4] = [
        ("CONSUMERS", "consumers", 2, f64::max),
        ("LAG", "lag", 3, SUM),
        ("OUT/S", "outTps", 4, SUM),
        ("DEAD LETTERS", "deadLetters", 5, SUM),
    ];
    list(admin, arguments, "GROUP", &columns).await
}

async fn queues_of(admin: &Admin, group: &str, format: OutputFormat) -> Result<(), AdminError> {
    let (mut queues, mut is_known, mut silent) = (BTreeMap::new(), false, 0);
    for broker in one_broker_per_group(admin).await? {
        match admin.consume_stats(&broker.address, group, None).await {
            Ok(stats) => {
                is_known = true;
                queues.extend(stats.offset_table.0.into_iter().map(|(queue, it)| {
                    (
                        (queue.topic, queue.broker_name, queue.queue_id),
                        (it.consumer_offset, it.broker_offset),
                    )
                }));
            }
            Err(error) if error.code() == Some(response::SUBSCRIPTION_GROUP_NOT_EXIST) => {}
            Err(error) if error.code() == Some(response::NO_PERMISSION) => return Err(error.into()),
            Err(error) => {
                output::diagnostic(format_args!("{} is left out: {error}", broker.broker_name));
                silent += 1;
            }
        }
    }
    if !is_known && silent == 0 {
        return Err(AdminError::Impossible(format!(
            "no consumer group {group}: raftmq groups lists them"
        )));
    }
    let rows = queues.into_iter().map(|((topic, broker_name, queue_id), (committed, end))| {
        [
            json!(topic),
            json!(broker_name),
            json!(queue_id),
            json!(committed),
            json!(end),
            json!((end - committed).max(0)),
        ]
    });
    if format == OutputFormat::Json {
        let keys = ["topic", "brokerName", "queueId", "committed", "end", "lag"];
        let rows = rows.map(|row| Value::from_iter(keys.into_iter().zip(row)));
        output::line(format_args!("{:#}", Value::from_iter(rows)))?;
    } else {
        let heading = ["TOPIC", "BROKER", "QUEUE", "COMMITTED", "END", "LAG"].map(Value::from);
        let text = |cell: Value| cell.as_str().map_or_else(|| cell.to_string(), output::escaped);
        let rows =
            Vec::from_iter([heading].into_iter().chain(rows).map(|row| row.map(text).to_vec()));
        output::answer(table::render(&rows, table::columns()))?;
    }
    complete(silent)
}

async fn list(
    admin: &Admin,
    arguments: ListArgs,
    subject: &str,
    columns: &[Column],
) -> Result<(), AdminError> {
    let (mut totals, mut silent) = (BTreeMap::<String, Vec<f64>>::new(), 0);
    for broker in one_broker_per_group(admin).await? {
        let rows: Vec<Value> =
            match admin.table(&broker.address, &format!("{subject}_TABLE"), "").await {
                Ok(rows) => serde_json::from_slice(&rows)?,
                Err(error) => {
                    output::diagnostic(format_args!("{} is left out: {error}", broker.broker_name));
                    silent += 1;
                    continue;
                }
            };
        for row in rows.iter().filter(|row| arguments.all || row[1] == false) {
            let total = totals
                .entry(row[0].as_str().unwrap_or_default().to_owned())
                .or_insert(vec![0.0; columns.len()]);
            for (total, (.., at, combine)) in total.iter_mut().zip(columns) {
                *total = combine(*total, row[*at].as_f64().unwrap_or(0.0));
            }
        }
    }
    if arguments.output == OutputFormat::Json {
        let number = |it: f64| if it.fract() == 0.0 { json!(it as i64) } else { json!(it) };
        let rows = totals.into_iter().map(|(name, values)| {
            let fields = columns.iter().map(|it| it.1).zip(values.into_iter().map(number));
            Value::from_iter(fields.chain([("name", name.into())]))
        });
        output::line(format_args!("{:#}", Value::from_iter(rows)))?;
    } else {
        let mut rows = vec![Vec::from_iter(
            [subject].into_iter().chain(columns.iter().map(|it| it.0)).map(str::to_owned),
        )];
        rows.extend(totals.into_iter().map(|(name, values)| {
            [name].into_iter().chain(values.iter().map(|it| format!("{it:.0}"))).collect()
        }));
        output::answer(table::render(&rows, table::columns()))?;
    }
    complete(silent)
}
