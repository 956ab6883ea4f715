//! `raftmq topics` and `raftmq groups`: the brokers' summary tables, added up over the broker groups.

use std::collections::BTreeMap;

use clap::Args;
use raftmq_base::output;
use raftmq_client::Admin;
use serde_json::{Value, json};

use super::table;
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

/// A heading, a JSON key, the place in a broker's row, and how the values of two broker groups combine.
type Column = (&'static str, &'static str, usize, fn(f64, f64) -> f64);

const SUM: fn(f64, f64) -> f64 = std::ops::Add::add;

pub async fn topics(admin: &Admin, arguments: ListArgs) -> Result<(), AdminError> {
    let columns =
        [("QUEUES", "queues", 2, SUM), ("RECEIVED", "received", 4, SUM), ("IN/S", "inTps", 5, SUM)];
    list(admin, arguments, "TOPIC", &columns).await
}

pub async fn groups(admin: &Admin, arguments: ListArgs) -> Result<(), AdminError> {
    // A consumer is connected to every broker group.
    let columns: [Column; 4] = [
        ("CONSUMERS", "consumers", 2, f64::max),
        ("LAG", "lag", 3, SUM),
        ("OUT/S", "outTps", 4, SUM),
        ("DEAD LETTERS", "deadLetters", 5, SUM),
    ];
    list(admin, arguments, "GROUP", &columns).await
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
