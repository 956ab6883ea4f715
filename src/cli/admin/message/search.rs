//! `searchMsg`: searches a topic by body text or by an SQL92 expression on properties.
//!
//! Matches are printed immediately, so memory does not grow and an interruption loses no results.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raftmq_base::output;
use raftmq_cli_common::progress;
use raftmq_client::{Admin, StoredMessage};

use crate::arguments::charset::Charset;
use crate::arguments::{OutputFormat, SearchMsgArgs};
use crate::common::table::{Column, left, render, right, rows_of};
use crate::common::{AdminError, time};
use crate::search::{Search, Span, plain_body};

const COLUMNS: [Column; 6] = [
    left("#Stored", 23),
    left("#Broker Name", 16),
    right("#QID", 4),
    right("#Offset", 10),
    left("#Message ID", 34),
    left("#Body", 0),
];
const PREVIEW_BYTES: usize = 160;

pub async fn run(admin: &Admin, arguments: &SearchMsgArgs) -> Result<(), AdminError> {
    let SearchMsgArgs { common, topic, text, sql, begin, end, messages_max } = arguments;
    let search = Search::new(admin, text.as_deref(), sql.as_deref());
    let mut search = search.map_err(|error| AdminError::Impossible(error.to_string()))?;
    let parse = |time: &Option<String>| time.as_deref().map(time::parse_time_ms).transpose();
    let spans = Span::all(admin, topic, (parse(begin)?, parse(end)?)).await?;
    let total: i64 = spans.iter().map(Span::count).sum();
    let (seen, found) = (AtomicI64::new(0), AtomicU64::new(0));
    let is_enough = || messages_max.is_some_and(|max| found.load(Relaxed) >= max);
    if common.output == OutputFormat::Table {
        output::answer(render(&COLUMNS, &[]))?;
    }
    let searching = async {
        for mut span in spans {
            while span.count() > 0 && !is_enough() {
                let before = span.count();
                for stored in search.step(&mut span).await?.iter().take_while(|_| !is_enough()) {
                    show(stored, common.output)?;
                    found.fetch_add(1, Relaxed);
                }
                seen.fetch_add(before - span.count(), Relaxed);
            }
        }
        Ok::<(), AdminError>(())
    };
    let line = || {
        format!(
            "admin: found {} in {} of {total} messages",
            found.load(Relaxed),
            seen.load(Relaxed)
        )
    };
    progress::during(searching, line).await?;
    output::diagnostic(line());
    Ok(())
}

fn show(stored: &StoredMessage, format: OutputFormat) -> Result<(), AdminError> {
    let message = &stored.message;
    let body =
        plain_body(&message.body, message.compression()).unwrap_or_else(|| message.body.clone());
    if format == OutputFormat::Json {
        let mut json = super::json(stored, Charset::default());
        json["brokerName"] = message.broker_name.as_str().into();
        match str::from_utf8(&body) {
            Ok(text) => json["body"] = text.into(),
            Err(_) => {
                (json["body"], json["bodyBase64"]) = (().into(), STANDARD.encode(&body).into())
            }
        }
        return Ok(output::line(json)?);
    }
    let preview = String::from_utf8_lossy(&body[..body.len().min(PREVIEW_BYTES)]);
    let row = vec![
        time::with_milliseconds(message.store_timestamp_ms),
        message.broker_name.clone(),
        message.queue_id.to_string(),
        message.queue_offset.to_string(),
        message.message_id().to_string(),
        preview.replace(['\n', '\t'], " "),
    ];
    Ok(output::answer(rows_of(&COLUMNS, &[row]))?)
}
