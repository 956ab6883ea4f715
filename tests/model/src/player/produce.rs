//! Producer calls: sends, transaction commits and rollbacks, and recalls.

use super::Player;
use crate::Cluster;
use crate::call::{Front, HandleRef, Kind, Message, Send, TIMER_MS, Topic};
use crate::client::Outgoing;
use crate::model::CheckResult;
use crate::wire::record::Properties;

/// A timer delay beyond the limits of brokers and proxies.
const TOO_LATE_MS: i64 = 30 * 86_400_000;
const NO_QUEUE: usize = 9;

impl<C: Cluster> Player<'_, C> {
    /// Sends a message with the `inherited` properties, which its own properties override.
    pub(super) async fn send(&mut self, mut send: Send, inherited: Properties) -> CheckResult {
        let queues = self.model.ends(send.topic).len().max(1);
        send.queue = if send.kind == Kind::NoQueue { NO_QUEUE } else { send.queue % queues };
        let began_ms = self.now_ms();
        let mut special = Vec::new();
        match send.kind {
            Kind::Fifo => special.push(("__SHARDINGKEY", "key".to_owned())),
            Kind::Level(level) => special.push(("DELAY", level.to_string())),
            Kind::Timer => special.push(("TIMER_DELIVER_MS", (began_ms + TIMER_MS).to_string())),
            Kind::TooLate => {
                special.push(("TIMER_DELIVER_MS", (began_ms + TOO_LATE_MS).to_string()))
            }
            Kind::EmptyFields => {
                special.extend(["TAGS", "KEYS", "color"].map(|name| (name, String::new())))
            }
            Kind::Cancel(timer) => {
                let Some((_, _, due_ms)) = self.receipts.get(&timer) else { return Ok(()) };
                // After the timer's due time, the cancellation would be stored as an ordinary message.
                if *due_ms < began_ms + TIMER_MS / 2 {
                    return Ok(());
                }
                special.push(("TIMER_DELIVER_MS", due_ms.to_string()));
                special.push(("TIMER_DEL_UNIQKEY", self.names.unique_key(timer)));
            }
            Kind::Output(group, input) => {
                let popped = self.holding(HandleRef { group, message: input, is_older: false });
                let popped = popped
                    .filter(|it| it.pop.front == Front::Remoting)
                    .map(|it| it.delivery.record);
                let Some(record) = popped.or_else(|| self.pulled.get(&(group, input)).cloned())
                else {
                    return Ok(());
                };
                let (group, id) = (self.names.group(group), self.names.unique_key(input));
                let name = format!("{group}:{}:{}:{id}", self.client.broker_name, record.position);
                special.push(("RAFTMQ_OUTPUT_OF", name));
            }
            _ => {}
        }
        let outgoing = |message| {
            let body = self.names.body(message);
            let usual = [
                ("UNIQ_KEY", Some(self.names.unique_key(message))),
                ("KEYS", Some(body.clone())),
                ("WAIT", Some("true".to_owned())),
                ("TAGS", send.labels.tag.map(str::to_owned)),
                ("color", send.labels.color.map(str::to_owned)),
            ];
            let own = usual.into_iter().filter_map(|(name, value)| Some((name, value?)));
            let mut properties = inherited.clone();
            properties
                .extend(own.chain(special.clone()).map(|(name, value)| (name.to_owned(), value)));
            Outgoing {
                body: if send.kind == Kind::NoBody { String::new() } else { body },
                properties,
            }
        };
        let messages = Vec::from_iter(send.messages().map(outgoing));
        let outcome = match send.front {
            Front::Remoting => self.client.send(&send, messages).await?,
            Front::Grpc => self.client.grpc_send(&send, &messages[0]).await?,
        };
        if let Some(stored) = outcome.success() {
            self.receipts.insert(send.message, (send, stored.clone(), began_ms + TIMER_MS));
        }
        self.model.send(send, began_ms, &outcome)
    }

    /// Republishes a popped message. Only a remoting consumer has all properties and can resend the received object as
    /// is.
    pub(super) async fn relay(
        &mut self,
        held: HandleRef,
        copy: Message,
        topic: Topic,
    ) -> CheckResult {
        let holding = self.holding(held).filter(|holding| holding.pop.front == Front::Remoting);
        let (Some(holding), Some((send, ..))) = (holding, self.receipts.get(&held.message)) else {
            return Ok(());
        };
        let send = Send { message: copy, topic, front: Front::Remoting, ..*send };
        self.send(send, holding.delivery.record.properties).await
    }

    pub(super) async fn end(&mut self, message: Message, commits: bool) -> CheckResult {
        let Some((send, half, _)) = self.receipts.get(&message) else { return Ok(()) };
        let outcome = match send.front {
            Front::Remoting => self.client.end(send, half, commits).await?,
            Front::Grpc => self.client.grpc_end(send, half, commits).await?,
        };
        self.model.end(message, commits, &outcome)
    }

    pub(super) async fn recall(&mut self, message: Message) -> CheckResult {
        let Some((send, timer, _)) = self.receipts.get(&message) else { return Ok(()) };
        let outcome = match send.front {
            Front::Remoting => self.client.recall(send.topic, timer).await?,
            Front::Grpc => self.client.grpc_recall(send.topic, timer).await?,
        };
        self.model.recall(message, &outcome)
    }
}
