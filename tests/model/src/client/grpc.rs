//! Calls of the gRPC protocol, as a producer and a SimpleConsumer make them.

use super::{Client, Delivery, Outgoing, POLL_MS};
use crate::Cluster;
use crate::call::{Filter, Group, Kind, Pop, Send, Topic};
use crate::model::{CheckResult, Outcome, SendReceipt};
use crate::wire::proto::Proto;
use crate::wire::record::{Properties, Record};

/// The values of `MessageType` from 1 on.
const MESSAGE_TYPES: [&str; 4] = ["NORMAL", "FIFO", "DELAY", "TRANSACTION"];
/// Properties of remoting, and their fields in `SystemProperties`.
const SYSTEM_FIELDS: [(&str, u64); 4] =
    [("TAGS", 1), ("KEYS", 2), ("UNIQ_KEY", 3), ("__SHARDINGKEY", 17)];
const ENCODING_IDENTITY: i64 = 1;
const SIMPLE_CONSUMER: i64 = 3;
const SOURCE_CLIENT: i64 = 1;

fn filter_expression(filter: Filter) -> Proto {
    Proto::new()
        .with_number(1, if filter.is_sql() { 2 } else { 1 })
        .with_text(2, filter.expression())
}

fn delivery(message: &Proto) -> Delivery {
    let system = message.get(3);
    let mut properties =
        Properties::from_iter(message.all(2).map(|pair| (pair.text(1), pair.text(2))));
    properties.extend(SYSTEM_FIELDS.map(|(name, field)| (name.to_owned(), system.text(field))));
    properties.insert("message_type".to_owned(), system.number(6).to_string());
    properties.retain(|_, value| !value.is_empty());
    let record = Record {
        topic: message.get(1).text(2),
        queue: system.number(13) as usize,
        offset: system.number(14),
        position: -1,
        attempt: (system.number(16) as u32).saturating_sub(1),
        body: message.text(4),
        properties,
    };
    Delivery { record, handle: system.text(12) }
}

impl<C: Cluster> Client<'_, C> {
    fn topic(&self, topic: Topic) -> Proto {
        Proto::named(&self.names.topic(topic))
    }

    async fn produce(
        &mut self,
        method: &'static str,
        request: Proto,
    ) -> CheckResult<Outcome<Vec<Proto>>> {
        self.call(&format!("{}p", self.names.prefix), method, request).await
    }

    pub async fn grpc_send(
        &mut self,
        send: &Send,
        outgoing: &Outgoing,
    ) -> CheckResult<Outcome<SendReceipt>> {
        let kind = MESSAGE_TYPES.iter().position(|kind| *kind == send.kind.message_type());
        let mut system = Proto::new()
            .with_number(5, ENCODING_IDENTITY)
            .with_number(6, kind.map_or(0, |kind| kind as i64 + 1))
            .with(7, Proto::time(self.cluster.now_ms()))
            .with_text(8, "model");
        let mut message = Proto::new().with(1, self.topic(send.topic));
        let pair = |name, value| Proto::new().with_text(1, name).with_text(2, value);
        for (name, value) in &outgoing.properties {
            match SYSTEM_FIELDS.iter().find(|(known, _)| known == name) {
                Some((_, field)) => system = system.with_text(*field, value),
                None if name == "WAIT" => {}
                None if name == "TIMER_DELIVER_MS" => {
                    system = system.with(11, Proto::time(value.parse().unwrap_or(0)));
                }
                None => message = message.with(2, pair(name, value)),
            }
        }
        if send.kind == Kind::Reserved {
            message = message.with(2, pair("DELAY", "1"));
        }
        let message = message.with(3, system).with_text(4, &outgoing.body);
        let outcome = self.produce("SendMessage", Proto::new().with(1, message)).await?;
        Ok(outcome.map(|responses| {
            let entry = responses[0].get(2);
            let (transaction_id, recall_handle) = (entry.text(3), entry.text(5));
            SendReceipt {
                offset: entry.number(4),
                transaction_id,
                recall_handle,
                ..SendReceipt::default()
            }
        }))
    }

    pub async fn grpc_end(
        &mut self,
        send: &Send,
        half: &SendReceipt,
        commits: bool,
    ) -> CheckResult<Outcome<()>> {
        let request = Proto::new()
            .with(1, self.topic(send.topic))
            .with_text(2, &self.names.unique_key(send.message))
            .with_text(3, &half.transaction_id)
            .with_number(4, if commits { 1 } else { 2 })
            .with_number(5, SOURCE_CLIENT);
        Ok(self.produce("EndTransaction", request).await?.map(drop))
    }

    pub async fn grpc_recall(
        &mut self,
        topic: Topic,
        timer: &SendReceipt,
    ) -> CheckResult<Outcome<()>> {
        let request = Proto::new().with(1, self.topic(topic)).with_text(2, &timer.recall_handle);
        Ok(self.produce("RecallMessage", request).await?.map(drop))
    }

    /// Starts building a consumer request, whose first field is the group.
    fn of_group(&self, group: Group) -> Proto {
        Proto::new().with(1, Proto::named(&self.names.group(group)))
    }

    /// Sends a consumer's settings to the front end. RocketMQ's proxy does not serve a consumer without them.
    pub async fn grpc_start(&self, pop: &Pop) {
        let entry =
            Proto::new().with(1, self.topic(pop.topic)).with(2, filter_expression(Filter::All));
        let settings = Proto::new()
            .with_number(1, SIMPLE_CONSUMER)
            .with(4, Proto::time(3_000))
            .with(6, self.of_group(pop.group).with(2, entry));
        // If this fails, the receive that follows shows it.
        self.grpc_attempt(
            &self.names.group(pop.group),
            "Telemetry",
            Proto::new().with(2, settings),
        )
        .await;
    }

    pub async fn grpc_stop(&self, group: Group) {
        // If this notification is lost, the front end eventually expires the client.
        self.grpc_attempt(
            &self.names.group(group),
            "NotifyClientTermination",
            self.of_group(group),
        )
        .await;
    }

    pub async fn grpc_receive(&mut self, pop: &Pop) -> CheckResult<Outcome<Vec<Delivery>>> {
        self.find_members().await?;
        let broker = Proto::new().with_text(1, &self.broker_name);
        let request = self
            .of_group(pop.group)
            .with(2, Proto::new().with(1, self.topic(pop.topic)).with(4, broker))
            .with(3, filter_expression(pop.filter))
            .with_number(4, if pop.takes_one { 1 } else { 32 })
            .with(5, Proto::time(pop.invisible_ms))
            .with(7, Proto::time(POLL_MS));
        let outcome = self.call(&self.names.group(pop.group), "ReceiveMessage", request).await?;
        Ok(outcome.map(|parts| {
            parts.iter().flat_map(|part| part.all(2)).map(|one| delivery(&one)).collect()
        }))
    }

    fn about_received(&self, pop: &Pop) -> Proto {
        self.of_group(pop.group).with(2, self.topic(pop.topic))
    }

    pub async fn grpc_ack(&mut self, pop: &Pop, held: &Delivery) -> CheckResult<Outcome<()>> {
        let entry = Proto::new().with_text(1, message_id(held)).with_text(2, &held.handle);
        let request = self.about_received(pop).with(3, entry);
        Ok(self.call(&self.names.group(pop.group), "AckMessage", request).await?.map(drop))
    }

    /// Changes a message's visibility timeout. Returns the new receipt handle.
    pub async fn grpc_change(
        &mut self,
        pop: &Pop,
        held: &Delivery,
        invisible_ms: i64,
    ) -> CheckResult<Outcome<String>> {
        let request = self
            .about_received(pop)
            .with_text(3, &held.handle)
            .with(4, Proto::time(invisible_ms))
            .with_text(5, message_id(held));
        let outcome =
            self.call(&self.names.group(pop.group), "ChangeInvisibleDuration", request).await?;
        Ok(outcome.map(|responses| responses[0].text(2)))
    }

    pub async fn grpc_dead_letter(
        &mut self,
        pop: &Pop,
        held: &Delivery,
    ) -> CheckResult<Outcome<()>> {
        let attempt = i64::from(held.record.attempt) + 1;
        let request = self
            .about_received(pop)
            .with_text(3, &held.handle)
            .with_text(4, message_id(held))
            .with_number(5, attempt)
            .with_number(6, attempt);
        let method = "ForwardMessageToDeadLetterQueue";
        Ok(self.call(&self.names.group(pop.group), method, request).await?.map(drop))
    }
}

fn message_id(held: &Delivery) -> &str {
    held.record.property("UNIQ_KEY").unwrap_or_default()
}
