//! Rebuilds MQTT sessions from the replicated rows when a member becomes leader.
//!
//! Invariant: loading writes no rows, so it cannot exceed the size limit of a write batch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use raftmq_gateway::{BadRow, Charge, Deliveries, Host, Protocol, Rotation, Rows};
use raftmq_protocol::gateway::{self, Gateway, Routes};

use crate::retained::Retained;
use crate::rows::{self, Message, ProgressRow, SessionRow, ShareRow, SubscriptionRow};
use crate::session::{FAILOVER_GRACE_MS, Feed, Session, Share};
use crate::{Mqtt, RunQueue, Settings, Work, memory};

/// Builds the MQTT gateway from its persisted rows.
///
/// # Errors
/// When a row is malformed or refers to a missing row.
pub fn load(rows: &Rows, host: &dyn Host, settings: Settings) -> Result<Box<dyn Protocol>, BadRow> {
    let (now_ms, pools) = (host.now_ms(), host.pools());
    let mut mqtt = Mqtt {
        settings,
        connections: BTreeMap::new(),
        sessions: BTreeMap::new(),
        by_client_id: BTreeMap::new(),
        feeds: BTreeMap::new(),
        by_filter: BTreeMap::new(),
        subscribers: BTreeSet::new(),
        flights_by_feed: BTreeMap::new(),
        routes: Routes::new(Gateway::Mqtt),
        shares: BTreeMap::new(),
        retained: Retained::default(),
        timers: BTreeSet::new(),
        unconfirmed: (now_ms + FAILOVER_GRACE_MS, Vec::new()),
        spared_wills: BTreeSet::new(),
        run_queue: RunQueue::default(),
        changed: BTreeSet::new(),
        joined: Vec::new(),
        swept_ms: 0,
        accounts_version: host.accounts_version(),
    };
    for (id, filter) in rows.0.iter().filter_map(|(key, _)| gateway::route_of(key)) {
        mqtt.add_feed(id, filter, host.end(id), pools.charge(""));
        mqtt.unconfirmed.1.push(id);
    }
    for (topic, row) in rows.below(rows::RETAINED) {
        let user = Message::decode(row.clone()).unwrap_or_default().user;
        mqtt.retained.insert(topic.to_owned(), row.clone(), 0, pools.charge(&user));
    }
    mqtt.load_shares(rows)?;
    for (id, row) in rows.numbered(rows::SESSIONS, |row| SessionRow::decode(row))? {
        let charge = pools.charge(&row.user);
        let mut session = Session { is_stored: true, ..Session::new(row, charge) };
        if session.row.left_ms.is_none() {
            mqtt.spared_wills.extend(session.row.will_key().map(|key| (key, id)));
            (session.row.left_ms, session.spared_until_ms) =
                (Some(now_ms), Some(now_ms + FAILOVER_GRACE_MS));
        }
        mqtt.by_client_id.insert(session.row.client_id.clone(), id);
        mqtt.sessions.insert(id, session);
        mqtt.schedule(id, 0);
    }
    mqtt.load_subscriptions(rows)?;
    mqtt.load_progress(rows)?;
    mqtt.sessions.values_mut().for_each(Session::update_charge);
    mqtt.shares.values_mut().for_each(Share::update_charge);
    Ok(Box::new(mqtt))
}

fn bad(prefix: &str, id: u64) -> BadRow {
    BadRow(format!("{prefix}{id}"))
}

impl Mqtt {
    pub(crate) fn add_feed(&mut self, id: u64, filter: &str, announced_end: i64, user: Charge) {
        self.routes.insert(filter, id);
        let (charge, filter) = (memory::of_feed(user, filter), Arc::from(filter));
        self.by_filter.insert(Arc::clone(&filter), id);
        self.feeds
            .insert(id, Box::new(Feed { filter, announced_end, shares: BTreeMap::new(), charge }));
    }

    /// Charges a feed and a shared subscription to a session's user, if they have no subscriber yet. Their rows name no
    /// user.
    pub(crate) fn adopt(&mut self, session: u64, feed: u64, share: u64) {
        let Some(session) = self.sessions.get(&session) else { return };
        if !self.has_subscriber(feed)
            && let Some(feed) = self.feeds.get_mut(&feed)
        {
            feed.charge.transfer_to(&session.charge);
        }
        if let Some(share) = self.shares.get_mut(&share).filter(|it| it.members.is_empty()) {
            share.charge.transfer_to(&session.charge);
        }
    }

    fn load_shares(&mut self, rows: &Rows) -> Result<(), BadRow> {
        for (id, row) in rows.numbered(rows::SHARES, |row| ShareRow::decode(row))? {
            let bad = || bad(rows::SHARES, id);
            let mut deliveries = Deliveries::decode(&row.deliveries).map_err(|_| bad())?;
            deliveries.replay(rows, id, BTreeMap::new())?;
            self.feeds.get_mut(&row.feed).ok_or_else(bad)?.shares.insert(row.group.clone(), id);
            let (group, feed, members) = (row.group, row.feed, Rotation::default());
            self.run_queue.add(Work::Share(id));
            self.shares.insert(
                id,
                Share {
                    group,
                    feed,
                    deliveries,
                    members,
                    charge: self.feeds[&feed].charge.sibling(),
                },
            );
        }
        Ok(())
    }

    fn load_subscriptions(&mut self, rows: &Rows) -> Result<(), BadRow> {
        for (id, row) in rows.numbered(rows::SUBSCRIPTIONS, |row| SubscriptionRow::decode(row))? {
            let (bad, member) = (|| bad(rows::SUBSCRIPTIONS, id), (row.session, id));
            self.adopt(row.session, row.feed, row.share);
            self.feeds.get(&row.feed).ok_or_else(bad)?;
            match row.share {
                0 => _ = self.subscribers.insert((row.feed, false, row.session, id)),
                share => self.shares.get_mut(&share).ok_or_else(bad)?.members.push_back(member, 0),
            }
            self.sessions.get_mut(&row.session).ok_or_else(bad)?.subscriptions.insert(id, row);
        }
        Ok(())
    }

    fn load_progress(&mut self, rows: &Rows) -> Result<(), BadRow> {
        for (id, mut row) in rows.numbered(rows::PROGRESS, |row| ProgressRow::decode(row))? {
            let session = self.sessions.get_mut(&id).ok_or_else(|| bad(rows::PROGRESS, id))?;
            // The progress row is stale if the session has since become non-persistent.
            if !session.is_persistent() {
                continue;
            }
            // Requeue an offline subscriber's shared deliveries with QoS 1 for the other subscribers.
            row.flights.retain(|flight| flight.share == 0 || flight.qos == 2);
            for flight in row.flights.iter().filter(|flight| !flight.is_released) {
                if let Some(share) = self.shares.get_mut(&flight.share) {
                    share.deliveries.keep(flight.offset);
                }
            }
            row.flights
                .iter()
                .for_each(|flight| *self.flights_by_feed.entry(flight.feed).or_default() += 1);
            session.flights = row.flights.into();
            session.last_packet_id = row.last_packet_id;
            session.received = row.received.into_iter().collect();
        }
        Ok(())
    }
}
