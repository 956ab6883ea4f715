//! `sendMessage`: sends one test message.

use raftmq_client::{Admin, Message, Producer, ProducerOptions, SendResult, Tracer};
use serde_json::json;

use crate::arguments::SendMessageArgs;
use crate::common::table::{Column, left, render};
use crate::common::{AdminError, print};

const SENT: [Column; 4] = [
    left("#Broker Name", 32),
    left("#QID", 4),
    left("#Send Result", 20).then(4),
    left("#MsgId", 0),
];
/// Producer group used for the send.
const GROUP: &str = "CLIENT_INNER_PRODUCER";

pub async fn send(admin: &Admin, arguments: &SendMessageArgs) -> Result<(), AdminError> {
    if arguments.body == "-" {
        raftmq_base::output::diagnostic(
            "admin: the body is a dash; raftmq produce reads standard input",
        );
    }
    let mut message = Message::new(&*arguments.topic, arguments.body.clone().into_bytes());
    if let Some(tag) = &arguments.tag {
        message = message.with_tag(tag);
    }
    if let Some(keys) = &arguments.keys {
        message = message.with_key(keys);
    }
    let tracer = arguments.trace.then(|| Tracer::start(admin.client())).transpose()?;
    let mut producer = Producer::start(admin.client(), ProducerOptions::new(GROUP))?;
    if let Some(tracer) = &tracer {
        producer = producer.with_tracer(tracer);
    }
    let sent = match &arguments.broker_name {
        None => producer.send(&message).await,
        Some(name) => {
            let queues = producer.queues(&arguments.topic).await?;
            let wanted = queues.into_iter().find(|queue| {
                queue.broker_name == *name
                    && arguments.queue_id.is_none_or(|wanted| wanted == queue.queue_id)
            });
            let queue = wanted.ok_or_else(|| {
                AdminError::Impossible(format!(
                    "broker name {name} has no such writable queue of {}; see topicRoute",
                    arguments.topic
                ))
            })?;
            producer.send_to(&message, &queue).await
        }
    };
    let sent = sent?;
    let traced = match &tracer {
        Some(tracer) => tracer.flush().await,
        None => Ok(()),
    };
    producer.shutdown().await;
    let row = vec![
        sent.queue.broker_name.clone(),
        sent.queue.queue_id.to_string(),
        sent.status.as_str().to_owned(),
        sent.message_id.clone(),
    ];
    print(&arguments.common, || render(&SENT, &[row]), || json(&sent))?;
    Ok(traced?)
}

pub fn json(sent: &SendResult) -> serde_json::Value {
    json!({
        "brokerName": sent.queue.broker_name,
        "queueId": sent.queue.queue_id,
        "queueOffset": sent.queue_offset,
        "sendStatus": sent.status.as_str(),
        "msgId": sent.message_id,
        "offsetMsgId": sent.offset_message_id,
    })
}
