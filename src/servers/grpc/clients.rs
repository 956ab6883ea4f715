//! The registry of this front end's clients, and the telemetry streams used to send them commands.
//!
//! Invariant: the number of clients and the state per client are bounded. An unregistered client can still make every
//! call, because after a failover clients resume before they resend their settings.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftmq_protocol::body::{ClientConnection, ConsumerConnection, FrontEndClients};
use raftmq_protocol::heartbeat::{ConsumeType, SubscriptionData};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Duration, Instant};

use super::wire::TelemetryCommand;

/// Maximum number of registered clients.
const CLIENTS_MAX: usize = 100_000;
/// Idle timeout for a client without a telemetry stream. The slowest client sends a heartbeat every 30 s.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// How long a client without a stream stays in admin listings after its last call. Some clients open no new stream
/// after a failover.
const LISTING_TIMEOUT: Duration = Duration::from_secs(45);
/// Maximum number of topics tracked per client.
pub const TOPICS_MAX: usize = 1_000;
/// Maximum size of the client list reported to brokers. Clients that do not fit are missing from admin listings.
const REPORT_BYTES_MAX: usize = 960 << 10;
/// Upper bound on the JSON overhead per entry of the client list.
const ENTRY_OVERHEAD_BYTES: usize = 256;
/// Maximum number of commands queued for one client's stream.
const QUEUED_COMMANDS_MAX: usize = 64;

/// The known clients, by id.
#[derive(Default)]
pub struct Clients {
    table: Mutex<HashMap<String, ClientState>>,
    streams: AtomicU64,
    /// Notified when the client list shown to operators changes.
    changed: Notify,
}

/// A client's consumer group and subscriptions.
#[derive(Debug, Clone, PartialEq)]
pub struct Consumer {
    /// The group, with its namespace.
    pub group: String,
    /// Whether the client library (push consumer) or the application (simple consumer) polls for messages.
    pub consume_type: ConsumeType,
    /// The topics with their filters.
    pub subscriptions: Vec<SubscriptionData>,
}

struct ClientState {
    /// The user who signs the client's calls.
    user: Option<String>,
    seen: Instant,
    stream: Option<Stream>,
    request_timeout: Option<Duration>,
    /// The topics to which the client sends, while it has a stream.
    topics: Vec<String>,
    /// The client's details for admin listings, once it acts as a producer or consumer.
    connection: Option<ClientConnection>,
    consumer: Option<Consumer>,
    /// Whether the client's stream has ended and it has made no call since.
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
    /// Commands queued for the client.
    pub questions: mpsc::Receiver<TelemetryCommand>,
}

impl Clients {
    /// Registers a client's new stream, replacing any older one. Returns `None` if there are too many clients.
    pub fn connect(&self, client_id: &str) -> Option<OpenStream> {
        let number = self.streams.fetch_add(1, Ordering::Relaxed);
        let (ask, questions) = mpsc::channel(QUEUED_COMMANDS_MAX);
        let mut table = self.table.lock();
        let known = entry(&mut table, client_id)?;
        known.stream = Some(Stream { number, questions: ask });
        Some(OpenStream { client_id: client_id.to_owned(), number, questions })
    }

    /// Unregisters a stream that has ended. Returns the topics that its client produced to.
    pub fn disconnect(&self, ended: &OpenStream) -> Vec<String> {
        let mut table = self.table.lock();
        let known = table.get_mut(&ended.client_id);
        let is_last = |known: &&mut ClientState| {
            known.stream.as_ref().is_some_and(|stream| stream.number == ended.number)
        };
        let Some(known) = known.filter(is_last) else { return Vec::new() };
        known.stream = None;
        known.seen = Instant::now();
        known.has_left = true;
        self.changed.notify_one();
        std::mem::take(&mut known.topics)
    }

    /// Stores the settings of a client that has a stream. Returns its previous producer topics.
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

    /// Records a client's connection details and subscriptions.
    pub fn introduce(&self, connection: ClientConnection, consumer: Option<Consumer>) {
        let mut table = self.table.lock();
        let Some(known) = table.get_mut(&connection.client_id) else { return };
        known.connection = Some(connection);
        known.consumer = consumer;
        self.changed.notify_one();
    }

    /// Records that a client consumes a topic. Some clients do not list their topics in their settings, or sent the
    /// settings only to another front end.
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

    /// Waits until the client list shown to operators changes.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns the active clients, by group.
    pub fn by_group(&self) -> FrontEndClients {
        let mut room = REPORT_BYTES_MAX;
        let mut fits = |bytes: usize| {
            let rest = room.checked_sub(bytes + ENTRY_OVERHEAD_BYTES);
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

    /// Records that a client produces to a topic. Returns false if that is already recorded, or the client is not
    /// registered.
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

    /// Binds a client id to a user. Returns false if another user owns the id. This prevents hijacking, because the id
    /// alone selects the client's stream.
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

    /// Returns whether a user owns a client id.
    pub fn is_claimed(&self, client_id: &str) -> bool {
        self.table.lock().get(client_id).is_some_and(|known| known.user.is_some())
    }

    /// Updates a client's last-seen time, registering it if needed. A client that fails over from another front end may
    /// begin with any call.
    pub fn heard(&self, client_id: &str) {
        if !client_id.is_empty() {
            entry(&mut self.table.lock(), client_id);
        }
    }

    /// Returns the request timeout from the client's settings.
    pub fn request_timeout(&self, client_id: &str) -> Option<Duration> {
        self.table.lock().get(client_id)?.request_timeout
    }

    /// Whether the client is connected or was recently active.
    pub fn is_alive(&self, client_id: &str) -> bool {
        self.table.lock().get(client_id).is_some_and(ClientState::is_alive)
    }

    /// Removes a client that has shut down. Returns the topics that it produced to.
    pub fn remove(&self, client_id: &str) -> Vec<String> {
        let known = self.table.lock().remove(client_id);
        self.changed.notify_one();
        known.map(|known| known.topics).unwrap_or_default()
    }

    /// Evicts clients that have exceeded the idle timeout.
    pub fn evict_idle(&self) {
        self.table.lock().retain(|_, known| known.is_alive());
    }

    /// Queues a command for a client. Returns false if the client has no stream or its queue is full.
    pub fn tell(&self, client_id: &str, command: TelemetryCommand) -> bool {
        let table = self.table.lock();
        let stream = table.get(client_id).and_then(|known| known.stream.as_ref());
        stream.is_some_and(|stream| stream.questions.try_send(command).is_ok())
    }

    /// Sends a command to one connected producer of a topic. Returns false if it could be queued for none.
    pub fn send_to_producer(&self, topic: &str, turn: usize, question: TelemetryCommand) -> bool {
        let table = self.table.lock();
        let sends = |known: &&ClientState| known.topics.iter().any(|known| known == topic);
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

impl ClientState {
    /// Whether the client appears in admin listings.
    fn is_present(&self) -> bool {
        self.stream.is_some() || (!self.has_left && self.seen.elapsed() < LISTING_TIMEOUT)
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

fn entry<'a>(
    table: &'a mut HashMap<String, ClientState>,
    client_id: &str,
) -> Option<&'a mut ClientState> {
    if table.len() >= CLIENTS_MAX && !table.contains_key(client_id) {
        return None;
    }
    let new = || ClientState {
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
    async fn telemetry_commands_go_only_to_a_connected_producer_of_the_topic() {
        let clients = Clients::default();
        let question = TelemetryCommand::default;
        let mut first = clients.connect("a").unwrap();
        clients.configure("a", None, vec!["T".to_owned()]);
        assert!(clients.send_to_producer("T", 7, question()));
        assert!(first.questions.recv().await.is_some());
        assert!(!clients.send_to_producer("U", 0, question()));
        // The client has reconnected before the end of its first stream was noticed.
        let mut second = clients.connect("a").unwrap();
        assert!(clients.disconnect(&first).is_empty());
        assert!(clients.send_to_producer("T", 0, question()));
        assert!(second.questions.recv().await.is_some());
        assert_eq!(clients.disconnect(&second), ["T"]);
        assert!(!clients.send_to_producer("T", 0, question()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_disconnected_client_is_evicted_after_the_idle_timeout() {
        let clients = Clients::default();
        let stream = clients.connect("a").unwrap();
        tokio::time::advance(SILENCE_MAX * 2).await;
        assert!(clients.is_alive("a"), "its stream is open");
        clients.disconnect(&stream);
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.heard("a");
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.evict_idle();
        assert!(clients.is_alive("a"));
        tokio::time::advance(SILENCE_MAX / 2).await;
        clients.evict_idle();
        assert!(clients.table.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_is_listed_until_it_disconnects_times_out_or_is_removed() {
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
        tokio::time::advance(LISTING_TIMEOUT).await;
        assert_eq!(clients.by_group(), FrontEndClients::default(), "it is silent");
        clients.heard("a");
        clients.remove("a");
        assert_eq!(clients.by_group(), FrontEndClients::default());
    }

    #[tokio::test]
    async fn the_list_of_grpc_clients_sent_to_brokers_is_truncated_to_its_size_limit() {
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
        assert!(raftmq_protocol::fastjson::JsonBody::encode(&told).len() < REPORT_BYTES_MAX);
    }
}
