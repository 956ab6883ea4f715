//! `consumeMessage`: reads messages from a topic or queue without joining a consumer group.
//!
//! Reads at most the requested number of messages and commits no offset.

use raftmq_base::output;
use raftmq_client::{Admin, STRETCH_MESSAGES, StretchStatus};
use raftmq_protocol::queue::MessageQueue;
use serde_json::json;

use super::contents::{line, name_of};
use super::dead_letters;
use crate::arguments::charset::Charset;
use crate::arguments::{ConsumeMessageArgs, OutputFormat};
use crate::common::time::parse_time_ms;
use crate::common::{AdminError, print};
use crate::message;

pub async fn some(admin: &Admin, arguments: &ConsumeMessageArgs) -> Result<(), AdminError> {
    if let Some(to) = arguments.resend_to {
        return dead_letters::resend(admin, arguments, to).await;
    }
    let as_table = arguments.common.output == OutputFormat::Table;
    let charset = Charset::default();
    let mut left = arguments.count;
    let mut shown = Vec::new();
    for queue in queues(admin, arguments).await? {
        let (mut offset, end) = span(admin, &queue, arguments).await?;
        let wanted = usize::try_from(end - offset).unwrap_or(0);
        if as_table && wanted > left {
            output::line(format_args!(
                "The older {left} message of the {} queue will be provided",
                queue.queue_id
            ))?;
        }
        // Pull once past the last message, so that the broker reports the end of the queue.
        let last = if arguments.end.is_none() { end } else { end - 1 };
        while left > 0 && offset <= last {
            let ahead = usize::try_from(end - offset).unwrap_or(0);
            let messages_max = ahead.clamp(1, left.min(STRETCH_MESSAGES));
            let stretch = admin.stretch(&queue, offset, "*", messages_max).await?;
            let (name, status) = (name_of(&queue), stretch.status);
            offset = stretch.next_offset;
            match status {
                StretchStatus::Found => {
                    left = left.saturating_sub(stretch.found.len());
                    if as_table {
                        output::line("Consume ok")?;
                        for stored in &stretch.found {
                            output::line(line(stored, Some(charset)))?;
                        }
                    }
                    let json = |stored| message::json(stored, charset);
                    shown.extend(stretch.found.iter().map(json));
                }
                StretchStatus::NoMatchedMsg => {}
                StretchStatus::NoNewMsg | StretchStatus::OffsetIllegal => {
                    if as_table {
                        let status = status.as_str();
                        output::line(format_args!(
                            "{name} print msg finished. status={status}, offset={offset}"
                        ))?;
                    }
                    break;
                }
            }
        }
    }
    print(&arguments.common.common(), String::new, || json!(shown))
}

pub(super) async fn queues(
    admin: &Admin,
    arguments: &ConsumeMessageArgs,
) -> Result<Vec<MessageQueue>, AdminError> {
    let mut queues = admin.readable_queues(&arguments.topic).await?;
    if let Some(name) = &arguments.broker_name {
        queues.retain(|queue| queue.broker_name == *name);
    }
    if let Some(queue_id) = arguments.queue_id {
        queues.retain(|queue| queue.queue_id == queue_id);
    }
    if queues.is_empty() {
        let asked = arguments.broker_name.clone().unwrap_or_default();
        return Err(AdminError::NoQueue { topic: arguments.topic.clone(), broker_name: asked });
    }
    Ok(queues)
}

/// Returns the offset range selected by the time and offset arguments.
pub(super) async fn span(
    admin: &Admin,
    queue: &MessageQueue,
    arguments: &ConsumeMessageArgs,
) -> Result<(i64, i64), AdminError> {
    let (mut first, mut end) = admin.offsets_of(queue).await?;
    if let Some(time) = &arguments.begin {
        first = admin.offset_at(queue, parse_time_ms(time)?).await?;
    }
    if let Some(time) = &arguments.end {
        end = admin.offset_at(queue, parse_time_ms(time)?).await?;
    }
    Ok((first.max(arguments.offset.unwrap_or(0)), end))
}
