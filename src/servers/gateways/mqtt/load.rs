//! Rebuilds MQTT sessions from the replicated rows when a member becomes leader.
//!
//! Invariant: loading writes no rows, so it cannot exceed the size limit of a write batch.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use raftmq_gateway::{BadRow, Deliveries, Host, Protocol, Rotation, Rows};
use raftmq_protocol::gateway::{self, Gateway, Routes};

use crate::retained::Retained;
use crate::rows::{self, ProgressRow, SessionRow, ShareRow, SubscriptionRow};
use crate::session::{FAILOVER_GRACE_MS, Feed, Session, Share};
use crate::{Mqtt, RunQueue, Settings, Work};

/// Builds the MQTT gateway from its persisted rows.
///
/// # Errors
/// When a row is malformed or refers to a missing row.
pub fn load(rows: &Rows, host: &dyn Host, settings: Settings) -> Result<Box<dyn Protocol>, BadRow> {
    let now_ms = host.now_ms();
    let mut mqtt = Mqtt {
        settings,
        connections: BTreeMap::new(),
        sessions: BTreeMap::new(),
        by_client_id: BTreeMap::new(),
        feeds: BTreeMap::new(),
        by_filter: BTreeMap::new(),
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
        mqtt.add_feed(id, filter, host.end(id));
        mqtt.unconfirmed.1.push(id);
    }
    for (topic, row) in rows.below(rows::RETAINED) {
        mqtt.retained.insert(topic.to_owned(), row.clone(), 0);
    }
    mqtt.load_shares(rows)?;
    for (id, row) in rows.numbered(rows::SESSIONS, |row| SessionRow::decode(row))? {
        let mut session = Session { is_stored: true, ..Session::new(row) };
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
    Ok(Box::new(mqtt))
}

fn bad(prefix: &str, id: u64) -> BadRow {
    BadRow(format!("{prefix}{id}"))
}

impl Mqtt {
    pub(crate) fn add_feed(&mut self, id: u64, filter: &str, announced_end: i64) {
        let (subscribers, shares) = (BTreeSet::new(), BTreeMap::new());
        self.feeds
            .insert(id, Feed { filter: filter.to_owned(), announced_end, subscribers, shares });
        self.by_filter.insert(filter.to_owned(), id);
        self.routes.insert(filter, id);
    }

    fn load_shares(&mut self, rows: &Rows) -> Result<(), BadRow> {
        for (id, row) in rows.numbered(rows::SHARES, |row| ShareRow::decode(row))? {
            let bad = || bad(rows::SHARES, id);
            let mut deliveries = Deliveries::decode(&row.deliveries).map_err(|_| bad())?;
            deliveries.replay(rows, id, BTreeMap::new())?;
            self.feeds.get_mut(&row.feed).ok_or_else(bad)?.shares.insert(row.group.clone(), id);
            let (group, feed, members) = (row.group, row.feed, Rotation::default());
            self.run_queue.add(Work::Share(id));
            self.shares.insert(id, Share { group, feed, deliveries, members });
        }
        Ok(())
    }

    fn load_subscriptions(&mut self, rows: &Rows) -> Result<(), BadRow> {
        for (id, row) in rows.numbered(rows::SUBSCRIPTIONS, |row| SubscriptionRow::decode(row))? {
            let (bad, member) = (|| bad(rows::SUBSCRIPTIONS, id), (row.session, id));
            match row.share {
                0 => {
                    _ = self.feeds.get_mut(&row.feed).ok_or_else(bad)?.subscribers.insert((
                        false,
                        row.session,
                        id,
                    ))
                }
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
