//! Adds and removes subscriptions.
//!
//! Invariant: the filter's route is committed before the SUBACK is sent, so the subscription gets every message stored
//! after its SUBACK.

use bytes::Bytes;
use raftmq_gateway::{ConnectionId, Context, Deliveries, Permission, Pool, Rotation};
use raftmq_protocol::gateway::{self, QUEUES_MAX, TOPIC_BYTES_MAX};
use rmqtt_codec::v5::{
    DisconnectReasonCode, Packet, QoS, RetainHandling, Subscribe, SubscribeAck,
    SubscribeAckReason as Reason, SubscriptionOptions, Unsubscribe, UnsubscribeAck,
    UnsubscribeAckReason,
};

use crate::codec::ConnectionError;
use crate::publish::{is_supported, target_of};
use crate::rows::SubscriptionRow;
use crate::session::{STATE_ITEM_BYTES, Share};
use crate::{Mqtt, Work};

/// Maximum number of subscriptions per session.
const SUBSCRIPTIONS_MAX: usize = 1_000;
/// Maximum number of levels in a topic filter.
const LEVELS_MAX: usize = 128;
pub const SHARED_PREFIX: &str = "$share/";

/// Parses a subscription into its share group, if any, and its topic filter. Returns `None` if it is invalid.
pub fn parts(text: &str) -> Option<(Option<&str>, &str)> {
    let (group, filter) = match text.strip_prefix(SHARED_PREFIX) {
        Some(rest) => rest.split_once('/').map(|(group, filter)| (Some(group), filter))?,
        None => (None, text),
    };
    let levels = filter.split('/').count();
    let is_level = |(number, level): (usize, &str)| match level {
        "#" => number + 1 == levels,
        _ => level.is_empty() || level == "+" || gateway::is_topic_name(level),
    };
    let is_valid = !filter.is_empty()
        && text.len() <= TOPIC_BYTES_MAX
        && levels <= LEVELS_MAX
        && group.is_none_or(gateway::is_topic_name)
        && filter.split('/').enumerate().all(is_level);
    is_valid.then_some((group, filter))
}

impl Mqtt {
    pub(crate) fn subscribe(
        &mut self,
        context: &mut Context,
        (id, session): (ConnectionId, u64),
        subscribe: Subscribe,
    ) -> Result<(), ConnectionError> {
        let filters = &subscribe.topic_filters;
        if filters.iter().any(|(text, options)| options.no_local && text.starts_with(SHARED_PREFIX))
        {
            let text = "a shared subscription cannot have the option No Local";
            return Err(ConnectionError::new(DisconnectReasonCode::ProtocolError, text));
        }
        let identifier = subscribe.id.map_or(0, |id| id.get());
        let add = |(text, options): &(_, SubscriptionOptions)| {
            let asked = parts(AsRef::<str>::as_ref(text))
                .filter(|(_, filter)| is_supported(filter))
                .ok_or(Reason::TopicFilterInvalid)?;
            self.check_subscription(context, session, asked)?;
            self.add_subscription(context, session, asked, (options, identifier));
            Ok(match options.qos {
                QoS::AtMostOnce => Reason::GrantedQos0,
                QoS::AtLeastOnce => Reason::GrantedQos1,
                QoS::ExactlyOnce => Reason::GrantedQos2,
            })
        };
        let status =
            filters.iter().map(add).map(|it: Result<_, _>| it.unwrap_or_else(|why| why)).collect();
        let (packet_id, properties) = (subscribe.packet_id, Vec::new());
        let ack = SubscribeAck { packet_id, properties, reason_string: None, status };
        self.send(context, id, Packet::SubscribeAck(ack));
        Ok(())
    }

    pub(crate) fn unsubscribe(
        &mut self,
        context: &mut Context,
        (id, session): (ConnectionId, u64),
        unsubscribe: &Unsubscribe,
    ) {
        let mut status = Vec::new();
        for text in &unsubscribe.topic_filters {
            let found = parts(text).and_then(|asked| self.find_subscription(session, asked));
            status.push(match found {
                Some(_) => UnsubscribeAckReason::Success,
                None => UnsubscribeAckReason::NoSubscriptionExisted,
            });
            found.into_iter().for_each(|found| self.remove_subscription(context, session, found));
        }
        let (packet_id, properties) = (unsubscribe.packet_id, Vec::new());
        let ack = UnsubscribeAck { packet_id, properties, reason_string: None, status };
        self.send(context, id, Packet::UnsubscribeAck(ack));
    }

    fn find_subscription(
        &self,
        session: u64,
        (group, filter): (Option<&str>, &str),
    ) -> Option<u64> {
        let feed = *self.by_filter.get(filter)?;
        let Some(group) = group else {
            let mut own =
                self.subscribers.range((feed, true, session, 0)..(feed, true, session + 1, 0));
            return own.next().map(|(.., id)| *id);
        };
        let share = *self.feeds[&feed].shares.get(group)?;
        let mut own = self.sessions[&session].subscriptions.iter();
        own.find(|(_, it)| (it.feed, it.share) == (feed, share)).map(|(id, _)| *id)
    }

    /// Checks a subscription's permissions and quotas. A filter that starts with a wildcard needs no topic permission,
    /// because each message is authorized on delivery.
    fn check_subscription(
        &self,
        context: &mut Context,
        id: u64,
        (group, filter): (Option<&str>, &str),
    ) -> Result<(), Reason> {
        let (host, session) = (&*context.host, &self.sessions[&id]);
        let target = (!filter.starts_with(['+', '#'])).then(|| target_of(host, filter));
        for right in
            target.as_ref().map(Permission::Consume).into_iter().chain(group.map(Permission::Join))
        {
            host.check(&session.user, right).map_err(|reason| {
                host.note_denied(&session.user, &reason);
                Reason::NotAuthorized
            })?;
        }
        let adds_row =
            session.is_persistent() || group.is_some() || !self.by_filter.contains_key(filter);
        let quota = if adds_row {
            context.check_state_quota(&session.charge, 0)
        } else {
            context.check_pool(Pool::Memory, &session.charge, 0)
        };
        let reason = if self.find_subscription(id, (group, filter)).is_some() {
            return Ok(());
        } else if session.subscriptions.len() >= SUBSCRIPTIONS_MAX {
            format!("a session has at most {SUBSCRIPTIONS_MAX} subscriptions")
        } else if !self.by_filter.contains_key(filter)
            && !context.has_fan_out_for(&self.routes, filter, |feed| {
                self.feeds[&feed].charge.has_user_of(&session.charge)
            })
        {
            format!("more than {QUEUES_MAX} distinct filters could match one topic")
        } else if let Err(reason) = quota {
            reason
        } else {
            return Ok(());
        };
        context.warn(&format!("rejected an MQTT subscription: {reason}"));
        Err(Reason::QuotaExceeded)
    }

    fn add_subscription(
        &mut self,
        context: &mut Context,
        session: u64,
        (group, filter): (Option<&str>, &str),
        (options, identifier): (&SubscriptionOptions, u32),
    ) {
        let known = self.find_subscription(session, (group, filter));
        let id = known.unwrap_or_else(|| self.join(context, session, (group, filter)));
        context.charge(STATE_ITEM_BYTES);
        let owner = self.dirty_session(context, session);
        let row = owner.subscriptions.get_mut(&id).expect("it was found or added");
        (row.qos, row.identifier) = (u8::from(options.qos).into(), identifier);
        (row.no_local, row.keeps_retain) = (options.no_local, options.retain_as_published);
        let gets_retained = match options.retain_handling {
            RetainHandling::AtSubscribe => true,
            RetainHandling::AtSubscribeNew => known.is_none(),
            RetainHandling::NoAtSubscribe => false,
        };
        if gets_retained && group.is_none() {
            row.retained_after = Some(String::new());
            owner.subscribed_in.insert(id, context.step_number());
        }
        let share = row.share;
        owner.moved.insert(id);
        owner.update_charge();
        owner.backlog.add(id);
        self.run_queue.add(if share > 0 { Work::Share(share) } else { Work::Session(session) });
    }

    /// Advances this step's new subscriptions past the messages of the previous step, which was still in flight when
    /// they were created.
    pub(crate) fn seek_new_subscriptions(&mut self, context: &Context) {
        for (session, id) in std::mem::take(&mut self.joined) {
            if let Some(row) =
                self.sessions.get_mut(&session).and_then(|it| it.subscriptions.get_mut(&id))
            {
                row.next = context.host.end(row.feed);
            }
        }
    }

    /// Adds a subscription to a session, starting at the end of the topic filter's queue.
    fn join(
        &mut self,
        context: &mut Context,
        session: u64,
        (group, filter): (Option<&str>, &str),
    ) -> u64 {
        let feed = self.by_filter.get(filter).copied().unwrap_or_else(|| {
            let feed = context.new_id();
            self.add_feed(feed, filter, 0, self.sessions[&session].charge.sibling());
            context.put(gateway::queue_key(feed), Bytes::new());
            context.put(gateway::route_key(feed, filter), Bytes::new());
            feed
        });
        let (id, next) = (context.new_id(), context.host.end(feed));
        let joined = self.feeds.get_mut(&feed).expect("it was found or added");
        let share = group.map_or(0, |group| {
            *joined.shares.entry(group.to_owned()).or_insert_with(|| context.new_id())
        });
        self.adopt(session, feed, share);
        if let Some(group) = group {
            let (group, deliveries, members) =
                (group.to_owned(), Deliveries::new(next), Rotation::default());
            let shared = self.shares.entry(share).or_insert(Share {
                group,
                feed,
                deliveries,
                members,
                charge: self.sessions[&session].charge.sibling(),
            });
            shared.members.push_back((session, id), 0);
            self.dirty_share(context, share);
        } else {
            self.subscribers.insert((feed, true, session, id));
            self.joined.push((session, id));
        }
        let row = SubscriptionRow { session, feed, share, next, ..SubscriptionRow::default() };
        self.dirty_session(context, session).subscriptions.insert(id, row);
        id
    }
}
