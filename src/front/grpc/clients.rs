//! The clients that this front end knows, and the streams on which it can ask them something.
//!
//! Invariant: the number of clients is bounded, and so is what is kept of each. A client that is not known here can
//! still use every call: after a failover it continues before it sends its settings again.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftmq_protocol::body::{ClientConnection, ConsumerConnection, FrontEndClients};
use raftmq_protocol::heartbeat::{ConsumeType, SubscriptionData};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Duration, Instant};

use super::wire::TelemetryCommand;

/// The most clients.
const CLIENTS_MAX: usize = 100_000;
/// A client without a stream that says nothing for this time is gone. The slowest one sends a heartbeat every 30 s.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// Operators see a client without a stream for this time after it was heard last. Some clients open no new stream after
/// a failover.
const PRESENT_MAX: Duration = Duration::from_secs(45);
/// The most topics of one client.
pub const TOPICS_MAX: usize = 1_000;
/// The most bytes in which brokers are told of the clients. Operators do not see those for which there is no room.
const TOLD_BYTES_MAX: usize = 960 << 10;
/// More than the JSON around the texts of one entry.
const TOLD_BYTES_AROUND: usize = 256;
/// Questions that wait until the client's connection takes them.
const QUESTIONS_MAX: usize = 64;

/// The known clients, by id.
#[derive(Default)]
pub struct Clients {
    table: Mutex<HashMap<String, Known>>,
    streams: AtomicU64,
    /// Notified when operators should see something else.
    changed: Notify,
}

/// What a client consumes.
#[derive(Debug, Clone, PartialEq)]
pub struct Consumer {
    /// The group, with its namespace.
    pub group: String,
    /// Whether the client's library or the application asks for messages.
    pub consume_type: ConsumeType,
    /// The topics with their filters.
    pub subscriptions: Vec<SubscriptionData>,
}

struct Known {
    /// The user who signs the client's calls.
    user: Option<String>,
    seen: Instant,
    stream: Option<Stream>,
    request_timeout: Option<Duration>,
    /// The topics to which the client sends, while it has a stream.
    topics: Vec<String>,
    /// Who the client is, as soon as that matters to operators.
    connection: Option<ClientConnection>,
    consumer: Option<Consumer>,
    /// Whether the client's stream has ended, and it was not heard since.
    has_left: bool,
}

struct Stream {
    number: u64,
    questions: mpsc::Sender<TelemetryCommand>,
}

/// The server's end of a client's stream.
pub struct OpenStream {
    client_id: String,
    number: u64,
    /// What the server wants to send.
    pub questions: mpsc::Receiver<TelemetryCommand>,
}

impl Clients {
    /// Notes a client's new stream, which replaces an older one. None if there are too many clients.
    pub fn connect(&self, client_id: &str) -> Option<OpenStream> {
        let number = self.streams.fetch_add(1, Ordering::Relaxed);
        let (ask, questions) = mpsc::channel(QUESTIONS_MAX);
        let mut table = self.table.lock();
        let known = entry(&mut table, client_id)?;
        known.stream = Some(Stream { number, questions: ask });
        Some(OpenStream { client_id: client_id.to_owned(), number, questions })
    }

    /// Notes that a stream has ended. Returns the topics to which its client sent.
    pub fn disconnect(&self, ended: &OpenStream) -> Vec<String> {
        let mut table = self.table.lock();
        let known = table.get_mut(&ended.client_id);
        let is_last = |known: &&mut Known| {
            known.stream.as_ref().is_some_and(|stream| stream.number == ended.number)
        };
        let Some(known) = known.filter(is_last) else { return Vec::new() };
        known.stream = None;
        known.seen = Instant::now();
        known.has_left = true;
        self.changed.notify_one();
        std::mem::take(&mut known.topics)
    }

    /// Notes the settings of a client with a stream. Returns the topics to which it sent before.
    pub fn configure(
        &self,
        client_id: &str,
        request_timeout: Option<Duration>,
        topics: Vec<String>,
    ) -> Vec<String> {
        let mut table = self.table.lock();
        let Some(known) = table.get_mut(client_id).filter(|known| known.stream.is_some()) else {
            return topics;
        };
        known.request_timeout = request_timeout;
        std::mem::replace(&mut known.topics, topics)
    }

    /// Notes who a client is, and what it consumes.
    pub fn introduce(&self, connection: ClientConnection, consumer: Option<Consumer>) {
        let mut table = self.table.lock();
        let Some(known) = table.get_mut(&connection.client_id) else { return };
        known.connection = Some(connection);
        known.consumer = consumer;
        self.changed.notify_one();
    }

    /// Notes that a client receives from a topic. Some clients do not name their topics in their settings, or sent
    /// them only to another front end.
    pub fn receives(
        &self,
        client_id: &str,
        group: &str,
        subscription: &SubscriptionData,
        who: impl FnOnce() -> (ClientConnection, ConsumeType),
    ) {
        let mut table = self.table.lock();
        let Some(known) = table.get_mut(client_id) else { return };
        let consumer = known.consumer.as_mut().filter(|consumer| consumer.group == group);
        let subscriptions = match consumer {
            Some(consumer) => &mut consumer.subscriptions,
            None => {
                let (connection, consume_type) = who();
                known.connection = Some(connection);
                let (group, subscriptions) = (group.to_owned(), Vec::new());
                let consumer = Consumer { group, consume_type, subscriptions };
                &mut known.consumer.insert(consumer).subscriptions
            }
        };
        let earlier = subscriptions.iter().position(|one| one.topic == subscription.topic);
        match earlier {
            Some(at) if subscriptions[at] == *subscription => return,
            Some(at) => subscriptions[at] = subscription.clone(),
            None if subscriptions.len() < TOPICS_MAX => subscriptions.push(subscription.clone()),
            None => return,
        }
        self.changed.notify_one();
    }

    /// Waits until operators should see something else.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// The present clients, by group.
    pub fn by_group(&self) -> FrontEndClients {
        let mut room = TOLD_BYTES_MAX;
        let mut fits = |bytes: usize| {
            let rest = room.checked_sub(bytes + TOLD_BYTES_AROUND);
            room = rest.unwrap_or(room);
            rest.is_some()
        };
        let mut all = FrontEndClients::default();
        let table = self.table.lock();
        for known in table.values().filter(|known| known.is_present()) {
            let Some(connection) = &known.connection else { continue };
            let own_bytes = json_bytes(&connection.client_id) + json_bytes(&connection.client_addr);
            for topic in &known.topics {
                if fits(json_bytes(topic) + own_bytes) {
                    let group = all.producers.entry(topic.clone()).or_default();
                    group.connection_set.push(connection.clone());
                }
            }
            let Some(consumer) = &known.consumer else { continue };
            if !fits(json_bytes(&consumer.group) + own_bytes) {
                continue;
            }
            let new = || ConsumerConnection {
                consume_type: consumer.consume_type,
                ..ConsumerConnection::default()
            };
            let group = all.consumers.entry(consumer.group.clone()).or_insert_with(new);
            group.connection_set.push(connection.clone());
            for one in &consumer.subscriptions {
                let is_new = !group.subscription_table.contains_key(&one.topic);
                if is_new && fits(2 * json_bytes(&one.topic) + json_bytes(&one.sub_string)) {
                    group.subscription_table.insert(one.topic.clone(), one.clone());
                }
            }
        }
        all
    }

    /// Notes that a client sends to a topic. False if that is known, or the client is not.
    pub fn add_topic(&self, client_id: &str, topic: &str) -> bool {
        let mut table = self.table.lock();
        let Some(known) = table.get_mut(client_id).filter(|known| known.stream.is_some()) else {
            return false;
        };
        let is_new =
            known.topics.len() < TOPICS_MAX && !known.topics.iter().any(|one| one == topic);
        if is_new {
            known.topics.push(topic.to_owned());
        }
        is_new
    }

    /// Notes whose client has an id. False if it is another user's: whoever has the id gets the client's stream.
    pub fn claim(&self, client_id: &str, user: &str) -> bool {
        let mut table = self.table.lock();
        if let Some(owner) = table.get(client_id).and_then(|known| known.user.as_deref()) {
            return owner == user;
        }
        if let Some(known) = entry(&mut table, client_id) {
            known.user = Some(user.to_owned());
        }
        true
    }

    /// Notes a sign of life. A client that comes from another front end may begin with any call.
    pub fn heard(&self, client_id: &str) {
        if !client_id.is_empty() {
            entry(&mut self.table.lock(), client_id);
        }
    }

    /// How long this client waits for an answer, as far as its settings say.
    pub fn request_timeout(&self, client_id: &str) -> Option<Duration> {
        self.table.lock().get(client_id)?.request_timeout
    }

    /// Whether the client is connected, or was a moment ago.
    pub fn is_alive(&self, client_id: &str) -> bool {
        self.table.lock().get(client_id).is_some_and(Known::is_alive)
    }

    /// Forgets a client that ended. Returns the topics to which it sent.
    pub fn remove(&self, client_id: &str) -> Vec<String> {
        let known = self.table.lock().remove(client_id);
        self.changed.notify_one();
        known.map(|known| known.topics).unwrap_or_default()
    }

    /// Forgets the clients that are gone.
    pub fn remove_silent(&self) {
        self.table.lock().retain(|_, known| known.is_alive());
    }

    /// Sends a command to a client. False if the client did not take it.
    pub fn tell(&self, client_id: &str, command: TelemetryCommand) -> bool {
        let table = self.table.lock();
        let stream = table.get(client_id).and_then(|known| known.stream.as_ref());
        stream.is_some_and(|stream| stream.questions.try_send(command).is_ok())
    }

    /// Sends a question to one of the connected clients that send to a topic. False if nobody took it.
    pub fn ask_producer(&self, topic: &str, turn: usize, question: TelemetryCommand) -> bool {
        let table = self.table.lock();
        let sends = |known: &&Known| known.topics.iter().any(|known| known == topic);
        let streams: Vec<&Stream> =
            table.values().filter(sends).filter_map(|known| known.stream.as_ref()).collect();
        let mut question = question;
        for step in 0..streams.len() {
            let stream = streams[(turn + step) % streams.len()];
            match stream.questions.try_send(question) {
                Ok(()) => return true,
                Err(refused) => question = refused.into_inner(),
            }
        }
        false
    }
}

impl Known {
    /// Whether operators should see the client.
    fn is_present(&self) -> bool {
        self.stream.is_some() || (!self.has_left && self.seen.elapsed() < PRESENT_MAX)
    }

    fn is_alive(&self) -> bool {
        self.stream.is_some() || self.seen.elapsed() < SILENCE_MAX
    }
}

/// The length of a text in JSON, without its quotes.
fn json_bytes(text: &str) -> usize {
    let escaped = |byte: u8| match byte {
        0..0x20 => 6,
        b'"' | b'\\' => 2,
        _ => 1,
    };
    text.bytes().map(escaped).sum()
}

fn entry<'a>(table: &'a mut HashMap<String, Known>, client_id: &str) -> Option<&'a mut Known> {
    if table.len() >= CLIENTS_MAX && !table.contains_key(client_id) {
        return None;
    }
    let new = || Known {
        user: None,
        seen: Instant::now(),
        stream: None,
        request_timeout: None,
        topics: Vec::new(),
        connection: None,
        consumer: None,
        has_left: false,
    };
    let known = table.entry(client_id.to_owned()).or_insert_with(new);
    known.seen = Instant::now();
    known.has_left = false;
    Some(known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_connected_producer_of_the_topic_is_asked() {
        let clients = Clients::default();
        let question = TelemetryCommand::default;
        let mut first = clients.connect("a").unwrap();
        clients.configure("a", None, vec!["T".to_owned()]);
        assert!(clients.ask_producer("T", 7, question()));
        assert!(first.questions.recv().await.is_some());
        assert!(!clients.ask_producer("U", 0, question()));
        // The client has reconnected before the end of its first stream was noticed.
        let mut second = clients.connect("a").unwrap();
        assert!(clients.disconnect(&first).is_empty());
        assert!(clients.ask_producer("T", 0, question()));
        assert!(second.questions.recv().await.is_some());
        assert_eq!(clients.disconnect(&second), ["T"]);
        assert!(!clients.ask_producer("T", 0, question()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_is_forgotten_when_it_is_silent_for_long() {
        let clients = Clients::default();
        let stream = clients.connect("a").unwrap();
        tokio::time::advance(SILENCE_MAX * 2).await;
        assert!(clients.is_alive("a"), "its stream is open");
        clients.disconnect(&stream);
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.heard("a");
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.remove_silent();
        assert!(clients.is_alive("a"));
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.remove_silent();
        assert!(clients.table.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn operators_see_a_client_until_it_leaves() {
        let clients = Clients::default();
        let connection =
            || ClientConnection { client_id: "a".to_owned(), ..ClientConnection::default() };
        let to = |topic: &str, tags: &str| SubscriptionData {
            topic: topic.to_owned(),
            sub_string: tags.to_owned(),
            ..SubscriptionData::default()
        };
        let receives = |subscription: &SubscriptionData| {
            let who = || (connection(), ConsumeType::Actively);
            clients.receives("a", "g", subscription, who);
        };
        let stream = clients.connect("a").unwrap();
        assert_eq!(clients.by_group(), FrontEndClients::default(), "it does nothing yet");
        clients.configure("a", None, vec!["T".to_owned()]);
        clients.introduce(connection(), None);
        assert_eq!(clients.by_group().producers["T"].connection_set, [connection()]);
        receives(&to("T", "A"));
        receives(&to("T", "B"));
        receives(&to("U", "*"));
        let group = clients.by_group().consumers["g"].clone();
        assert_eq!((group.connection_set, group.subscription_table.len()), (vec![connection()], 2));
        assert_eq!(group.subscription_table["T"].sub_string, "B");
        clients.disconnect(&stream);
        assert_eq!(clients.by_group(), FrontEndClients::default());
        clients.heard("a");
        assert_eq!(clients.by_group().consumers.len(), 1, "it is alive without a stream");
        tokio::time::advance(PRESENT_MAX).await;
        assert_eq!(clients.by_group(), FrontEndClients::default(), "it is silent");
        clients.heard("a");
        clients.remove("a");
        assert_eq!(clients.by_group(), FrontEndClients::default());
    }

    #[tokio::test]
    async fn brokers_are_told_of_no_more_clients_than_they_take() {
        let clients = Clients::default();
        for number in 0..3_000 {
            let client_id = format!("client {number} {}", "\u{1}".repeat(100));
            let stream = clients.connect(&client_id);
            assert!(stream.is_some());
            clients.configure(&client_id, None, vec!["T".to_owned()]);
            clients.introduce(ClientConnection { client_id, ..Default::default() }, None);
        }
        let told = clients.by_group();
        let count = told.producers["T"].connection_set.len();
        assert!((100..3_000).contains(&count), "{count}");
        assert!(raftmq_protocol::fastjson::JsonBody::encode(&told).len() < TOLD_BYTES_MAX);
    }
}
