//! The lite topics to which each client has subscribed.
//!
//! Clients resend their subscriptions periodically, and every member receives them. A new leader thus already knows
//! them, and nothing here must survive a restart.
//!
//! Invariant: in an exclusive group, each lite topic has one subscriber: the client that subscribed last.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clients::manager::{CLIENT_EXPIRY, ClientChannel};

/// Maximum number of subscriptions across all clients.
const SUBSCRIPTIONS_MAX: usize = 1_000_000;
/// Maximum number of subscribing clients.
const CLIENTS_MAX: usize = 100_000;

/// The in-memory table of lite topic subscriptions.
#[derive(Default)]
pub struct LiteSubscriptions {
    table: Mutex<Table>,
    /// The number of subscriptions. It is read without the lock, so that an arrival costs nothing without any.
    count: AtomicUsize,
}

#[derive(Default)]
struct Table {
    clients: BTreeMap<Arc<str>, Subscriber>,
    /// The subscribers of each light queue.
    queues: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    subscriptions: usize,
}

struct Subscriber {
    group: Arc<str>,
    /// The light queues of the client's lite topics.
    queues: BTreeSet<Arc<str>>,
    heard_at: Instant,
    /// Notified when one of the queues may have messages for the client.
    wakeup: Arc<Notify>,
    /// The connection over which the client subscribes.
    channel: Option<Arc<dyn ClientChannel>>,
}

/// The client that makes a subscription request, and its subscription mode.
pub struct SubscriberRef<'a> {
    pub client_id: &'a str,
    /// The client's consumer group.
    pub group: &'a str,
    /// The connection on which the client is notified if it loses a subscription.
    pub channel: &'a Arc<dyn ClientChannel>,
    /// Whether a lite topic has one subscriber in this group.
    pub is_exclusive: bool,
}

/// A client that has lost a subscription to another one of its group.
pub struct Evicted {
    pub client_id: Arc<str>,
    /// The light queue of the lite topic.
    pub queue: Arc<str>,
    /// The connection on which to notify the client.
    pub channel: Arc<dyn ClientChannel>,
}

/// The limit on subscriptions or clients is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Full;

impl LiteSubscriptions {
    /// Adds subscriptions. Returns the clients evicted from exclusive subscriptions.
    ///
    /// # Errors
    /// If the limit on subscriptions or clients would be exceeded. Nothing is changed then.
    pub fn add(&self, who: &SubscriberRef<'_>, queues: Vec<String>) -> Result<Vec<Evicted>, Full> {
        let mut table = self.table.lock();
        table.check_capacity(who.client_id, table.count_new(who.client_id, &queues))?;
        table.heard(who);
        let mut evicted = Vec::new();
        for queue in queues {
            let queue = table.name_of(queue);
            if who.is_exclusive {
                for other in table.others(who, &queue) {
                    evicted.extend(table.evicted(&other, &queue));
                    table.remove(&other, &queue);
                }
            }
            debug_assert!(
                !who.is_exclusive || table.others(who, &queue).is_empty(),
                "an exclusive topic has one subscriber"
            );
            table.insert(who.client_id, queue);
        }
        self.count(&table);
        table.notify(who.client_id);
        Ok(evicted)
    }

    /// Replaces all of a client's subscriptions. Returns those that another client has taken over, so that this client
    /// can be notified.
    ///
    /// # Errors
    /// If the limit on subscriptions or clients would be exceeded. Nothing is changed then.
    pub fn set(&self, who: &SubscriberRef<'_>, queues: Vec<String>) -> Result<Vec<Evicted>, Full> {
        let mut table = self.table.lock();
        table.check_capacity(
            who.client_id,
            queues.len().saturating_sub(table.count_of(who.client_id)),
        )?;
        table.heard(who);
        let queues: BTreeSet<Arc<str>> =
            queues.into_iter().map(|queue| table.name_of(queue)).collect();
        let (mut evicted, mut is_new) = (Vec::new(), false);
        for queue in table.queues_of(who.client_id) {
            if !queues.contains(&queue) {
                table.remove(who.client_id, &queue);
            }
        }
        for queue in queues {
            if who.is_exclusive && !table.others(who, &queue).is_empty() {
                evicted.extend(table.evicted(who.client_id, &queue));
            } else {
                is_new |= table.insert(who.client_id, queue);
            }
        }
        self.count(&table);
        if is_new {
            table.notify(who.client_id);
        }
        Ok(evicted)
    }

    pub fn remove(&self, client_id: &str, queues: &[String]) {
        let mut table = self.table.lock();
        for queue in queues {
            table.remove(client_id, queue);
        }
        self.count(&table);
    }

    /// Forgets a client.
    pub fn forget(&self, client_id: &str) {
        let mut table = self.table.lock();
        table.forget(client_id);
        self.count(&table);
    }

    /// Removes clients that have been idle past the expiry time.
    pub fn expire(&self, now: Instant) {
        let mut table = self.table.lock();
        let is_silent = |client: &&Subscriber| now.duration_since(client.heard_at) > CLIENT_EXPIRY;
        let silent = table.clients.iter().filter(|(_, client)| is_silent(client));
        let silent: Vec<Arc<str>> = silent.map(|(client_id, _)| Arc::clone(client_id)).collect();
        silent.iter().for_each(|client_id| table.forget(client_id));
        self.count(&table);
    }

    /// Records a client's poll, and returns the notifier for new messages. The client need not have subscribed here
    /// yet.
    ///
    /// # Errors
    /// When there are too many clients.
    pub fn asks(&self, client_id: &str, group: &str) -> Result<Arc<Notify>, Full> {
        let mut table = self.table.lock();
        table.check_capacity(client_id, 0)?;
        let client = table.client(client_id, group);
        client.heard_at = Instant::now();
        Ok(Arc::clone(&client.wakeup))
    }

    /// The light queues to which a client has subscribed.
    pub fn queues(&self, client_id: &str) -> Vec<Arc<str>> {
        self.table.lock().queues_of(client_id)
    }

    /// Returns how many subscriptions a client would have after adding `queues`.
    pub fn count_with(&self, client_id: &str, queues: &[String]) -> usize {
        let table = self.table.lock();
        table.count_of(client_id) + table.count_new(client_id, queues)
    }

    /// Tells the subscribers of a light queue that it may have messages for them.
    pub fn arrived(&self, queue: &str) {
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let table = self.table.lock();
        let subscribers = table.queues.get(queue).into_iter().flatten();
        subscribers.for_each(|client_id| table.notify(client_id));
    }

    /// Wakes all long-polling requests.
    pub fn release_all(&self) {
        self.table.lock().clients.values().for_each(|client| client.wakeup.notify_waiters());
    }

    fn count(&self, table: &Table) {
        debug_assert!(
            table.queues.len() <= table.subscriptions,
            "each listed queue has a subscriber"
        );
        self.count.store(table.subscriptions, Ordering::Release);
    }
}

impl Table {
    fn check_capacity(&self, client_id: &str, more: usize) -> Result<(), Full> {
        let has_room = self.clients.len() < CLIENTS_MAX || self.clients.contains_key(client_id);
        let fits = more == 0 || self.subscriptions + more <= SUBSCRIPTIONS_MAX;
        if has_room && fits { Ok(()) } else { Err(Full) }
    }

    fn client(&mut self, client_id: &str, group: &str) -> &mut Subscriber {
        // A client that changes its group loses its subscriptions.
        if self.clients.get(client_id).is_some_and(|client| *client.group != *group) {
            self.forget(client_id);
        }
        self.clients.entry(Arc::from(client_id)).or_insert_with(|| Subscriber {
            group: Arc::from(group),
            queues: BTreeSet::new(),
            heard_at: Instant::now(),
            wakeup: Arc::default(),
            channel: None,
        })
    }

    fn heard(&mut self, who: &SubscriberRef<'_>) {
        let client = self.client(who.client_id, who.group);
        client.heard_at = Instant::now();
        client.channel = Some(Arc::clone(who.channel));
    }

    /// Interns a queue name: returns the stored `Arc` if there is one.
    fn name_of(&self, queue: String) -> Arc<str> {
        let known = self.queues.get_key_value(queue.as_str());
        known.map_or_else(|| Arc::from(queue), |(name, _)| Arc::clone(name))
    }

    fn queues_of(&self, client_id: &str) -> Vec<Arc<str>> {
        let client = self.clients.get(client_id);
        client.into_iter().flat_map(|client| client.queues.iter().cloned()).collect()
    }

    fn count_of(&self, client_id: &str) -> usize {
        self.clients.get(client_id).map_or(0, |client| client.queues.len())
    }

    fn count_new(&self, client_id: &str, queues: &[String]) -> usize {
        let client = self.clients.get(client_id);
        queues
            .iter()
            .filter(|queue| client.is_none_or(|it| !it.queues.contains(queue.as_str())))
            .count()
    }

    /// The other subscribers of a queue in the same group.
    fn others(&self, who: &SubscriberRef<'_>, queue: &str) -> Vec<Arc<str>> {
        let subscribers = self.queues.get(queue).into_iter().flatten();
        let others = subscribers.filter(|id| {
            ***id != *who.client_id
                && self.clients.get(*id).is_some_and(|client| *client.group == *who.group)
        });
        others.cloned().collect()
    }

    fn evicted(&self, client_id: &str, queue: &Arc<str>) -> Option<Evicted> {
        let (client_id, client) = self.clients.get_key_value(client_id)?;
        let channel = client.channel.clone()?;
        Some(Evicted { client_id: Arc::clone(client_id), queue: Arc::clone(queue), channel })
    }

    /// Adds a subscription of a known client. Returns false if the client had it.
    fn insert(&mut self, client_id: &str, queue: Arc<str>) -> bool {
        let Some((client_id, _)) = self.clients.get_key_value(client_id) else { return false };
        let client_id = Arc::clone(client_id);
        let Some(client) = self.clients.get_mut(&client_id) else { return false };
        let is_new = client.queues.insert(Arc::clone(&queue));
        if is_new {
            self.queues.entry(queue).or_default().insert(client_id);
            self.subscriptions += 1;
        }
        is_new
    }

    fn remove(&mut self, client_id: &str, queue: &str) {
        let client = self.clients.get_mut(client_id);
        if !client.is_some_and(|client| client.queues.remove(queue)) {
            return;
        }
        self.subscriptions -= 1;
        if let Some(subscribers) = self.queues.get_mut(queue) {
            subscribers.remove(client_id);
            if subscribers.is_empty() {
                self.queues.remove(queue);
            }
        }
    }

    fn forget(&mut self, client_id: &str) {
        for queue in self.queues_of(client_id) {
            self.remove(client_id, &queue);
        }
        if let Some(client) = self.clients.remove(client_id) {
            client.wakeup.notify_waiters();
        }
    }

    fn notify(&self, client_id: &str) {
        if let Some(client) = self.clients.get(client_id) {
            client.wakeup.notify_waiters();
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use futures_util::FutureExt as _;
    use raftmq_net::remoting::RemotingCommand;

    use super::*;

    struct Silent;

    impl ClientChannel for Silent {
        fn id(&self) -> u64 {
            0
        }
        fn notify(&self, _: RemotingCommand) {}
        fn close(&self) {}
    }

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn shown(subscriptions: &LiteSubscriptions, client_id: &str) -> String {
        subscriptions.queues(client_id).join(" ")
    }

    fn evicted(evicted: &[Evicted]) -> Vec<String> {
        evicted.iter().map(|one| format!("{} {}", one.client_id, one.queue)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn lite_topic_subscribers_are_woken_by_new_messages_and_expire_when_idle() {
        let (subscriptions, channel) = (LiteSubscriptions::default(), Arc::new(Silent) as _);
        let who = |client_id| SubscriberRef {
            client_id,
            group: "g",
            channel: &channel,
            is_exclusive: false,
        };
        let wakeup = subscriptions.asks("a", "g").unwrap();
        let mut woken = Box::pin(wakeup.notified());
        woken.as_mut().enable();
        assert!(subscriptions.add(&who("a"), names(&["x", "y"])).unwrap().is_empty());
        assert!(woken.as_mut().now_or_never().is_some(), "there may be messages already");
        assert!(subscriptions.add(&who("b"), names(&["x"])).unwrap().is_empty(), "they share it");
        let mut woken = Box::pin(wakeup.notified());
        woken.as_mut().enable();
        subscriptions.arrived("z");
        assert!(woken.as_mut().now_or_never().is_none());
        subscriptions.arrived("x");
        assert!(woken.as_mut().now_or_never().is_some());
        subscriptions.set(&who("a"), names(&["y", "z"])).unwrap();
        subscriptions.remove("a", &names(&["y"]));
        assert_eq!(
            (shown(&subscriptions, "a"), shown(&subscriptions, "b")),
            ("z".into(), "x".into())
        );
        tokio::time::advance(CLIENT_EXPIRY / 2).await;
        subscriptions.asks("b", "g").unwrap();
        tokio::time::advance(CLIENT_EXPIRY).await;
        subscriptions.expire(Instant::now());
        assert_eq!(shown(&subscriptions, "a") + &shown(&subscriptions, "b"), "x", "b was heard");
        tokio::time::advance(CLIENT_EXPIRY).await;
        subscriptions.expire(Instant::now());
        assert_eq!(subscriptions.table.lock().clients.len(), 0);
        assert!(subscriptions.table.lock().queues.is_empty());
        assert_eq!(subscriptions.count.load(Ordering::Acquire), 0);
    }

    #[tokio::test]
    async fn a_new_subscriber_evicts_the_previous_one_from_an_exclusive_lite_topic() {
        let (subscriptions, channel) = (LiteSubscriptions::default(), Arc::new(Silent) as _);
        let who = |client_id, group| SubscriberRef {
            client_id,
            group,
            channel: &channel,
            is_exclusive: true,
        };
        subscriptions.add(&who("a", "g"), names(&["x", "y"])).unwrap();
        subscriptions.add(&who("c", "other"), names(&["x"])).unwrap();
        let lost = subscriptions.add(&who("b", "g"), names(&["x"])).unwrap();
        assert_eq!(evicted(&lost), ["a x"]);
        assert_eq!(
            (shown(&subscriptions, "a"), shown(&subscriptions, "c")),
            ("y".into(), "x".into())
        );
        let lost = subscriptions.set(&who("a", "g"), names(&["x", "y"])).unwrap();
        assert_eq!(evicted(&lost), ["a x"], "it has not heard of it");
        assert_eq!(
            (shown(&subscriptions, "a"), shown(&subscriptions, "b")),
            ("y".into(), "x".into())
        );
    }

    #[tokio::test]
    async fn lite_topic_subscriptions_beyond_the_limit_are_rejected() {
        let (subscriptions, channel) = (LiteSubscriptions::default(), Arc::new(Silent) as _);
        let who =
            SubscriberRef { client_id: "a", group: "g", channel: &channel, is_exclusive: false };
        let many = (0..=SUBSCRIPTIONS_MAX).map(|number| number.to_string()).collect();
        assert_eq!(subscriptions.add(&who, many).err(), Some(Full));
        assert_eq!(shown(&subscriptions, "a"), "");
    }

    #[tokio::test]
    async fn resubscribing_to_a_lite_topic_succeeds_at_the_subscription_limit() {
        let (subscriptions, channel) = (LiteSubscriptions::default(), Arc::new(Silent) as _);
        let who =
            SubscriberRef { client_id: "a", group: "g", channel: &channel, is_exclusive: false };
        subscriptions.add(&who, names(&["x", "y"])).unwrap();
        assert_eq!(subscriptions.count_with("a", &names(&["y", "z"])), 3);
        subscriptions.table.lock().subscriptions = SUBSCRIPTIONS_MAX;
        subscriptions.add(&who, names(&["x"])).unwrap();
        subscriptions.set(&who, names(&["x", "z"])).unwrap();
        assert_eq!(subscriptions.add(&who, names(&["y"])).err(), Some(Full));
    }
}
