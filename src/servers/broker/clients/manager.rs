//! The connected clients, with their groups and subscriptions.
//!
//! Group membership is per connection, and heartbeats renew it. It ends when the client unregisters, the connection
//! closes, or two minutes pass without a heartbeat. When a consumer group's members or topics change, all its members
//! are notified (see `notify`), so that they do not wait for their periodic rebalance.
//!
//! Invariant: a connection is in a group's table exactly if the connection index lists that group for it. The client
//! ids of a consumer group are those of its members.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use raftmq_access::Caller;
use raftmq_net::remoting::{Connection, Language, RemotingCommand};
use raftmq_protocol::heartbeat::{
    ConsumeFromWhere, ConsumeType, ConsumerData, HeartbeatData, MessageModel, SUBSCRIBE_ALL,
    SubscriptionData,
};
use tokio::sync::Notify;
use tokio::time::{Duration, Instant};

use super::filter::{Filter, NoFilter};
use super::notify_pass::NotifyPass;

/// A client without a heartbeat for this long counts as dead.
pub const CLIENT_EXPIRY: Duration = Duration::from_secs(120);
/// The subscriptions of a group without members are remembered for this long.
pub(super) const SUBSCRIPTION_EXPIRY: Duration = Duration::from_secs(600);

/// Maximum number of groups reported as having inconsistent subscriptions.
const DISAGREEING_MAX: usize = 10;

/// The operations of a connection that the manager needs.
pub trait ClientChannel: Send + Sync + 'static {
    /// Unique among the connections of this process.
    fn id(&self) -> u64;
    /// Sends a one-way request.
    fn notify(&self, command: RemotingCommand);
    /// Closes the connection.
    fn close(&self);
}

impl ClientChannel for Connection {
    fn id(&self) -> u64 {
        Connection::id(self)
    }
    fn notify(&self, command: RemotingCommand) {
        self.send_oneway(command);
    }
    fn close(&self) {
        Connection::close(self);
    }
}

/// A client's membership in a group.
pub struct Client<C> {
    /// The client's connection.
    pub channel: Arc<C>,
    /// The id that the client chose.
    pub client_id: String,
    /// The client's programming language.
    pub language: Language,
    /// The client's version, as RocketMQ's ordinal.
    pub version: i32,
    last_heartbeat: Instant,
    /// Sequence number of the last group change of which the client was notified.
    pub(super) told: u64,
    /// A digest of the client's subscriptions; none until a heartbeat contained them.
    subscribed: Option<u64>,
    /// Whether this consumer has said that it begins at the end of a queue without an offset.
    begins_at_end: bool,
}

impl<C> Client<C> {
    /// The time since the last heartbeat.
    pub fn silence(&self) -> Duration {
        self.last_heartbeat.elapsed()
    }
}

impl<C> Clone for Client<C> {
    fn clone(&self) -> Self {
        Client {
            channel: self.channel.clone(),
            client_id: self.client_id.clone(),
            language: self.language,
            version: self.version,
            last_heartbeat: self.last_heartbeat,
            told: self.told,
            subscribed: self.subscribed,
            begins_at_end: self.begins_at_end,
        }
    }
}

/// Pull consumers send the default `LastOffset` too, whatever their application does.
pub(super) fn begins_at_end(consume_type: ConsumeType, from: ConsumeFromWhere) -> bool {
    consume_type == ConsumeType::Passively && from == ConsumeFromWhere::LastOffset
}

pub(super) struct ConsumerGroup<C> {
    pub(super) members: HashMap<u64, Client<C>>,
    /// The client ids, each with the number of connections on which it is a member.
    pub(super) client_ids: BTreeMap<String, usize>,
    /// The number of changes of members or topics.
    pub(super) changes: u64,
    /// Sequence number of the last group change of which any client was notified.
    pub(super) newest_told: u64,
    pub(super) turn: NotifyPass,
    /// Cached response with all client ids, and the sequence number of the last change it includes.
    pub(super) id_list: Option<(u64, Bytes)>,
    /// The subscriptions by topic; `None` until a heartbeat carries them. The first heartbeat after this member
    /// restarts may omit them.
    subscriptions: Option<BTreeMap<String, Arc<Subscription>>>,
    consume_type: ConsumeType,
    message_model: MessageModel,
    consume_from_where: ConsumeFromWhere,
    /// The fingerprint of the last full heartbeat that had one.
    fingerprint: i64,
    empty_since: Option<Instant>,
}

impl<C> Default for ConsumerGroup<C> {
    fn default() -> Self {
        ConsumerGroup {
            members: HashMap::new(),
            client_ids: BTreeMap::new(),
            changes: 0,
            newest_told: 0,
            turn: NotifyPass::default(),
            id_list: None,
            subscriptions: None,
            consume_type: ConsumeType::default(),
            message_model: MessageModel::default(),
            consume_from_where: ConsumeFromWhere::default(),
            fingerprint: 0,
            empty_since: None,
        }
    }
}

/// The description of a consumer group for tools.
pub struct GroupDescription<C> {
    /// The connected members.
    pub members: Vec<Client<C>>,
    pub subscriptions: BTreeMap<String, Arc<Subscription>>,
    /// Whether the group consumes by push, pull or pop.
    pub consume_type: ConsumeType,
    /// Whether each message goes to one member or to all.
    pub message_model: MessageModel,
    /// Where the group begins to consume a new queue.
    pub consume_from_where: ConsumeFromWhere,
}

/// A group's subscription to a topic.
pub struct Subscription {
    /// The subscription as the clients sent it, with the hashes of the tags.
    pub data: SubscriptionData,
    /// The filter of the subscription. It is made once and serves all pulls.
    pub filter: Result<Filter, NoFilter>,
}

/// The result of looking up a group's subscription to a topic.
pub enum SubscriptionLookup {
    /// No member of the group has sent its subscriptions to this broker.
    Unknown,
    /// The group's members do not subscribe to the topic.
    NotSubscribed,
    /// The group subscribes to the topic.
    Found {
        subscription: Arc<Subscription>,
        /// Whether every member consumes every message.
        broadcasting: bool,
    },
}

/// A client that is no longer a member of a group on any connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    /// The consumer group.
    pub group: String,
    pub client_id: String,
}

pub(super) struct Tables<C> {
    pub(super) consumers: BTreeMap<String, ConsumerGroup<C>>,
    /// Consumer groups with pending rebalance notifications.
    pub(super) untold: BTreeSet<String>,
    producers: BTreeMap<String, HashMap<u64, Client<C>>>,
    connections: HashMap<u64, Groups>,
    /// The most recent connection of each producer, by client id.
    channels: HashMap<String, Arc<C>>,
    /// The authenticated user of each connection, as it was when it last signed.
    users: HashMap<u64, Caller>,
}

#[derive(Default)]
struct Groups {
    /// The connection's client id, if the client is a producer.
    client_id: Option<String>,
    consumers: BTreeSet<String>,
    producers: BTreeSet<String>,
}

/// The connected clients of one broker.
pub struct ClientManager<C = Connection> {
    pub(super) tables: Mutex<Tables<C>>,
    pub(super) notify_ids_changed: bool,
    /// Notified when a group has changed.
    pub(super) changed: Notify,
}

impl<C: ClientChannel> ClientManager<C> {
    /// Creates an empty manager. If `notify_ids_changed` is false, it sends no rebalance notifications.
    pub fn new(notify_ids_changed: bool) -> Self {
        let tables = Tables {
            consumers: BTreeMap::new(),
            untold: BTreeSet::new(),
            producers: BTreeMap::new(),
            connections: HashMap::new(),
            channels: HashMap::new(),
            users: HashMap::new(),
        };
        ClientManager { tables: Mutex::new(tables), notify_ids_changed, changed: Notify::new() }
    }

    /// Records a heartbeat. `accepts` decides whether a consumer group may exist here. Returns whether the client
    /// should send its subscriptions in full next time.
    pub fn heartbeat(
        &self,
        channel: &Arc<C>,
        language: Language,
        version: i32,
        data: &HeartbeatData,
        accepts: impl Fn(&str) -> bool,
    ) -> bool {
        let fingerprint = data.heartbeat_fingerprint;
        // A heartbeat without a fingerprint is always a full one.
        let mut wants_full = fingerprint == 0;
        let member = Client {
            channel: channel.clone(),
            client_id: data.client_id.clone(),
            language,
            version,
            last_heartbeat: Instant::now(),
            told: 0,
            subscribed: None,
            begins_at_end: false,
        };
        let mut tables = self.tables.lock();
        for consumer in &data.consumer_data_set {
            if !accepts(&consumer.group_name) {
                continue;
            }
            let (group, mut changed) = tables.join_consumer(&consumer.group_name, &member);
            group.consume_as(consumer);
            if let Some(member) = group.members.get_mut(&channel.id()) {
                member.begins_at_end =
                    begins_at_end(consumer.consume_type, consumer.consume_from_where);
            }
            if data.without_sub {
                wants_full |= group.fingerprint != fingerprint;
            } else {
                group.fingerprint = fingerprint;
                changed |= group.subscribe(consumer);
                if let Some(member) = group.members.get_mut(&channel.id()) {
                    member.subscribed = Some(digest(consumer));
                }
            }
            if changed {
                self.note_change(&mut tables, &consumer.group_name);
            }
        }
        for producer in &data.producer_data_set {
            tables.join_producer(&producer.group_name, &member);
        }
        wants_full
    }

    /// Removes a client from one or both groups. Returns whether it is no longer a member of the consumer group on
    /// any connection.
    pub fn unregister(
        &self,
        channel_id: u64,
        producer_group: Option<&str>,
        consumer_group: Option<&str>,
    ) -> Option<Departure> {
        let mut tables = self.tables.lock();
        if let Some(group) = producer_group {
            tables.leave_producer(group, channel_id);
        }
        self.leave_consumer(&mut tables, consumer_group?, channel_id)
    }

    /// Removes a closed connection. Returns the groups of which its client is no longer a member.
    pub fn connection_closed(&self, channel_id: u64) -> Vec<Departure> {
        let mut tables = self.tables.lock();
        tables.users.remove(&channel_id);
        let Some(groups) = tables.connections.remove(&channel_id) else { return Vec::new() };
        if let Some(client_id) = &groups.client_id {
            tables.forget_channel(client_id, channel_id);
        }
        for group in &groups.producers {
            tables.leave_producer(group, channel_id);
        }
        let groups = groups.consumers.iter();
        groups.filter_map(|group| self.leave_consumer(&mut tables, group, channel_id)).collect()
    }

    fn leave_consumer(
        &self,
        tables: &mut Tables<C>,
        group: &str,
        channel_id: u64,
    ) -> Option<Departure> {
        let member = tables.leave_consumer(group, channel_id)?;
        self.note_change(tables, group);
        let departed = !tables.consumers.get(group)?.has(&member.client_id);
        departed.then(|| Departure { group: group.to_owned(), client_id: member.client_id })
    }

    /// Records a connection's authenticated user, whose permissions decide what the broker may push to it.
    pub fn signed_by(&self, channel_id: u64, caller: &Caller) {
        if caller.name.is_some() {
            self.tables.lock().users.insert(channel_id, caller.clone());
        }
    }

    /// The user of a connection, as it was when it last signed.
    pub fn user_of(&self, channel_id: u64) -> Option<Caller> {
        self.tables.lock().users.get(&channel_id).cloned()
    }

    /// Records the connection on which a producer can be reached. Returns false if another user's connected client has
    /// this id.
    pub fn bind_producer_channel(&self, client_id: &str, channel: &Arc<C>) -> bool {
        self.tables.lock().bind_producer_channel(client_id, channel)
    }

    /// The newest connection of a producer.
    pub fn channel_of(&self, client_id: &str) -> Option<Arc<C>> {
        self.tables.lock().channels.get(client_id).cloned()
    }

    /// Returns whether a client is connected as a member of a group.
    pub fn is_member(&self, group: &str, client_id: &str) -> bool {
        let tables = self.tables.lock();
        let group = tables.consumers.get(group);
        group.is_some_and(|group| group.has(client_id))
    }

    /// Returns the number of connections that have sent heartbeats and satisfy `counts`.
    pub fn connected(&self, counts: impl Fn(u64) -> bool) -> usize {
        self.tables.lock().connections.keys().filter(|id| counts(**id)).count()
    }

    /// Closes the connections of clients without a recent heartbeat, and forgets groups that have had no members for
    /// long.
    pub fn expire(&self, now: Instant) {
        let mut silent = Vec::new();
        {
            let mut tables = self.tables.lock();
            let expired =
                |member: &&Client<C>| now.duration_since(member.last_heartbeat) > CLIENT_EXPIRY;
            for group in tables.consumers.values() {
                silent.extend(group.members.values().filter(expired).map(|m| m.channel.clone()));
            }
            for members in tables.producers.values() {
                silent.extend(members.values().filter(expired).map(|m| m.channel.clone()));
            }
            tables.consumers.retain(|_, group| {
                group.empty_since.is_none_or(|since| now - since <= SUBSCRIPTION_EXPIRY)
            });
        }
        for channel in silent {
            // The locks of a client that was silent for this long have expired already.
            self.connection_closed(channel.id());
            channel.close();
        }
    }

    /// The client ids of a consumer group, sorted and without duplicates.
    pub fn consumer_ids(&self, group: &str) -> BTreeSet<String> {
        let tables = self.tables.lock();
        let ids =
            tables.consumers.get(group).map(|group| group.client_ids.keys().cloned().collect());
        ids.unwrap_or_default()
    }

    /// A group's subscription to a topic.
    pub fn subscription(&self, group: &str, topic: &str) -> SubscriptionLookup {
        let tables = self.tables.lock();
        let group = tables.consumers.get(group);
        let Some((group, subscriptions)) = group.and_then(|g| Some((g, g.subscriptions.as_ref()?)))
        else {
            return SubscriptionLookup::Unknown;
        };
        match subscriptions.get(topic) {
            Some(subscription) => SubscriptionLookup::Found {
                subscription: subscription.clone(),
                broadcasting: group.message_model == MessageModel::Broadcasting,
            },
            None => SubscriptionLookup::NotSubscribed,
        }
    }

    /// All subscriptions of a group.
    pub fn subscriptions_of(&self, group: &str) -> Vec<Arc<Subscription>> {
        let tables = self.tables.lock();
        let known = tables.consumers.get(group).and_then(|group| group.subscriptions.as_ref());
        known.into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    /// Consumer groups with at least one member.
    #[cfg(not(madsim))]
    pub fn consumer_groups(&self) -> Vec<String> {
        let tables = self.tables.lock();
        let present = tables.consumers.iter().filter(|(_, group)| !group.members.is_empty());
        present.map(|(name, _)| name.clone()).collect()
    }

    /// Returns whether the consumer on a connection is known to begin at the end of a queue without an offset. For a
    /// connection without a heartbeat, the last heartbeat and all members must have said so.
    pub fn begins_at_end(&self, group: &str, channel_id: u64) -> bool {
        let tables = self.tables.lock();
        let Some(group) = tables.consumers.get(group) else { return false };
        match group.members.get(&channel_id) {
            Some(own) => own.begins_at_end,
            None => {
                begins_at_end(group.consume_type, group.consume_from_where)
                    && group.members.values().all(|it| it.begins_at_end)
            }
        }
    }

    /// Describes a consumer group; none if it has no member.
    pub fn describe_consumers(&self, group: &str) -> Option<GroupDescription<C>> {
        let tables = self.tables.lock();
        let group = tables.consumers.get(group).filter(|group| !group.members.is_empty())?;
        Some(GroupDescription {
            members: sorted(&group.members),
            subscriptions: group.subscriptions.clone().unwrap_or_default(),
            consume_type: group.consume_type,
            message_model: group.message_model,
            consume_from_where: group.consume_from_where,
        })
    }

    /// Some groups whose members subscribe to different topics or tags. Such a group loses messages, because its
    /// members share the queues of all topics.
    pub fn groups_that_disagree(&self) -> Vec<String> {
        let tables = self.tables.lock();
        let disagrees = |(_, group): &(&String, &ConsumerGroup<C>)| {
            let mut known = group.members.values().filter_map(|member| member.subscribed);
            let first = known.next();
            known.any(|other| Some(other) != first)
        };
        let found = tables.consumers.iter().filter(disagrees).take(DISAGREEING_MAX);
        found.map(|(name, _)| name.clone()).collect()
    }

    /// The members of a producer group; empty if there are none.
    pub fn producers(&self, group: &str) -> Vec<Client<C>> {
        self.tables.lock().producers.get(group).map(sorted).unwrap_or_default()
    }

    /// All producer groups with their members.
    pub fn all_producers(&self) -> BTreeMap<String, Vec<Client<C>>> {
        let tables = self.tables.lock();
        tables.producers.iter().map(|(group, members)| (group.clone(), sorted(members))).collect()
    }

    /// The groups that subscribe to a topic.
    pub fn groups_of_topic(&self, topic: &str) -> BTreeSet<String> {
        let tables = self.tables.lock();
        let subscribed = |group: &ConsumerGroup<C>| {
            group.subscriptions.as_ref().is_some_and(|known| known.contains_key(topic))
        };
        let groups = tables.consumers.iter().filter(|(_, group)| subscribed(group));
        groups.map(|(name, _)| name.clone()).collect()
    }
}

impl<C: ClientChannel> Tables<C> {
    /// Adds a member to a group. Returns the group, and whether the member is new.
    fn join_consumer(&mut self, group: &str, member: &Client<C>) -> (&mut ConsumerGroup<C>, bool) {
        let id = member.channel.id();
        let groups = self.connections.entry(id).or_default();
        let was_listed = groups.consumers.contains(group);
        if !was_listed {
            groups.consumers.insert(group.to_owned());
        }
        if !self.consumers.contains_key(group) {
            self.consumers.insert(group.to_owned(), ConsumerGroup::default());
        }
        let consumers = self.consumers.get_mut(group).expect("it was inserted above");
        consumers.empty_since = None;
        let known = consumers.members.insert(id, member.clone());
        let new = known.is_none();
        debug_assert_eq!(
            was_listed, !new,
            "the connection index lists exactly the groups that were joined"
        );
        if known.as_ref().is_none_or(|known| known.client_id != member.client_id) {
            *consumers.client_ids.entry(member.client_id.clone()).or_default() += 1;
            if let Some(known) = &known {
                consumers.forget_id(&known.client_id);
            }
        }
        // A new member requests the client list on its own, and is notified in the next notification pass.
        let subscribed = known.as_ref().and_then(|known| known.subscribed);
        let told = known.map_or(consumers.turn.through, |known| known.told);
        if let Some(member) = consumers.members.get_mut(&id) {
            (member.told, member.subscribed) = (told, subscribed);
        }
        consumers.check_client_ids();
        (consumers, new)
    }

    fn join_producer(&mut self, group: &str, member: &Client<C>) {
        let id = member.channel.id();
        let groups = self.connections.entry(id).or_default();
        if !groups.producers.contains(group) {
            groups.producers.insert(group.to_owned());
        }
        self.producers.entry(group.to_owned()).or_default().insert(id, member.clone());
        self.bind_producer_channel(&member.client_id, &member.channel);
    }

    fn bind_producer_channel(&mut self, client_id: &str, channel: &Arc<C>) -> bool {
        let id = channel.id();
        let user = |id| self.users.get(&id).map(|caller| &caller.name);
        match self.channels.get(client_id) {
            Some(known) if known.id() == id => return true,
            // Otherwise another user could intercept the replies to that client's requests.
            Some(known) if user(known.id()) != user(id) => return false,
            _ => {}
        }
        let groups = self.connections.entry(id).or_default();
        // Each connection counts for one client only, so the number of clients is bounded like that of connections.
        if let Some(before) = groups.client_id.replace(client_id.to_owned()) {
            self.forget_channel(&before, id);
        }
        self.channels.insert(client_id.to_owned(), channel.clone());
        true
    }

    fn forget_channel(&mut self, client_id: &str, channel_id: u64) {
        if self.channels.get(client_id).is_some_and(|known| known.id() == channel_id) {
            self.channels.remove(client_id);
        }
    }

    fn leave_producer(&mut self, group: &str, channel_id: u64) {
        if let Some(members) = self.producers.get_mut(group) {
            members.remove(&channel_id);
            if members.is_empty() {
                self.producers.remove(group);
            }
        }
        if let Some(groups) = self.connections.get_mut(&channel_id) {
            groups.producers.remove(group);
        }
    }

    /// Removes a connection from a group. Returns the member that it was, if any.
    fn leave_consumer(&mut self, group: &str, channel_id: u64) -> Option<Client<C>> {
        if let Some(groups) = self.connections.get_mut(&channel_id) {
            groups.consumers.remove(group);
        }
        let consumers = self.consumers.get_mut(group)?;
        let member = consumers.members.remove(&channel_id)?;
        consumers.forget_id(&member.client_id);
        consumers.check_client_ids();
        if consumers.members.is_empty() {
            consumers.empty_since = Some(Instant::now());
        }
        Some(member)
    }
}

impl<C: ClientChannel> ConsumerGroup<C> {
    fn has(&self, client_id: &str) -> bool {
        self.client_ids.contains_key(client_id)
    }

    fn check_client_ids(&self) {
        debug_assert!(
            self.client_ids.len() <= self.members.len(),
            "each client id has a connection"
        );
        debug_assert_eq!(
            self.client_ids.is_empty(),
            self.members.is_empty(),
            "each connection has a client id"
        );
    }

    /// Decrements a client id's connection count, and removes the id at zero.
    fn forget_id(&mut self, client_id: &str) {
        debug_assert!(self.has(client_id), "the client id of a member is counted");
        if let Some(connections) = self.client_ids.get_mut(client_id) {
            *connections -= 1;
            if *connections == 0 {
                self.client_ids.remove(client_id);
            }
        }
    }

    /// Adopts the consume type, message model and start offset, which every heartbeat contains.
    fn consume_as(&mut self, consumer: &ConsumerData) {
        self.consume_type = consumer.consume_type;
        self.message_model = consumer.message_model;
        self.consume_from_where = consumer.consume_from_where;
    }

    /// Adopts a member's subscriptions for the group. Returns whether the set of topics changed.
    fn subscribe(&mut self, consumer: &ConsumerData) -> bool {
        let subscriptions = self.subscriptions.get_or_insert_default();
        let mut changed = false;
        for data in &consumer.subscription_data_set {
            let known = subscriptions.get(data.topic.as_str());
            changed |= known.is_none();
            if known.is_none_or(|known| known.data.sub_version < data.sub_version) {
                subscriptions.insert(data.topic.clone(), Arc::new(Subscription::new(data)));
            }
        }
        let before = subscriptions.len();
        let topics =
            BTreeSet::from_iter(consumer.subscription_data_set.iter().map(|data| &data.topic));
        subscriptions.retain(|topic, _| topics.contains(topic));
        changed || subscriptions.len() != before
    }
}

/// Returns an order-independent hash of a consumer's subscriptions.
fn digest(consumer: &ConsumerData) -> u64 {
    let one = |data: &SubscriptionData| {
        let mut hasher = DefaultHasher::new();
        (&data.topic, &data.expression_type, data.sub_string.trim()).hash(&mut hasher);
        hasher.finish()
    };
    consumer.subscription_data_set.iter().map(one).fold(0, u64::wrapping_add)
}

fn sorted<C>(members: &HashMap<u64, Client<C>>) -> Vec<Client<C>> {
    let mut members: Vec<_> = members.values().cloned().collect();
    members.sort_by(|a, b| a.client_id.cmp(&b.client_id));
    members
}

impl Subscription {
    pub(super) fn new(data: &SubscriptionData) -> Subscription {
        let data = with_codes(data);
        Subscription { filter: Filter::of(&data), data }
    }
}

/// Adds the hashes of the tags to a subscription, because some clients leave them to the broker.
fn with_codes(data: &SubscriptionData) -> SubscriptionData {
    let text = data.sub_string.trim();
    let all = text.is_empty() || text == SUBSCRIBE_ALL;
    if all || !data.is_tag_expression() || !data.code_set.is_empty() {
        return data.clone();
    }
    // An expression without a tag selects nothing. A client would not have started with it.
    SubscriptionData::from_tags(data.topic.clone(), text, data.sub_version)
        .unwrap_or_else(|_| data.clone())
}
