//! Rebuilds exchanges, queues and bindings from the replicated rows when a member becomes leader.
//!
//! Invariant: loading writes no rows, so it cannot exceed the size limit of a write batch.

use std::collections::BTreeMap;

use prost::Message as _;
use raftmq_gateway::{BadRow, Deliveries, Host, Protocol, Rows};
use raftmq_protocol::gateway::{self, Gateway, Routes};

use crate::lane::Lane;
use crate::queue::Queue;
use crate::rows::{self, BindingRow, Bridge, CountersRow, Declarer, ExchangeRow, QueueRow};
use crate::topology::Exchange;
use crate::{Amqp, Settings};

/// Grace period after a failover for consumers to reconnect before their auto-delete queue is deleted.
const FAILOVER_GRACE_MS: i64 = 30_000;

/// Builds the AMQP gateway from its persisted rows.
///
/// # Errors
/// When a row is malformed or refers to a missing row.
pub fn load(rows: &Rows, host: &dyn Host, settings: Settings) -> Result<Box<dyn Protocol>, BadRow> {
    let (connections, hosts, queues, bindings, consumers, run_queue, timers, changed) =
        Default::default();
    let mut amqp = Amqp {
        settings,
        connections,
        hosts,
        queues,
        bindings,
        binding_charges: BTreeMap::new(),
        crossing: Routes::new(Gateway::Amqp),
        consumers,
        last_consumer: 0,
        run_queue,
        timers,
        changed,
        swept_ms: 0,
        accounts_version: host.accounts_version(),
    };
    let charge = |user: Option<&Declarer>| host.pools().charge(user.map_or("", |it| &it.user));
    let owner =
        |bridge: &Option<Bridge>| charge(bridge.as_ref().and_then(|it| it.declarer.as_ref()));
    for (id, row) in rows.numbered(rows::EXCHANGES, |row| ExchangeRow::decode(row))? {
        let user = owner(&row.bridge);
        let virtual_host = amqp.host_mut(&row.virtual_host);
        virtual_host.exchanges.insert(row.name.clone(), Exchange::new(id, row, user));
    }
    let mut progress = BTreeMap::from_iter(rows.numbered(gateway::QUEUE_ROWS, Deliveries::decode)?);
    let mut counters =
        BTreeMap::from_iter(rows.numbered(rows::COUNTERS, |row| CountersRow::decode(row))?);
    for (id, row) in rows.numbered(rows::QUEUES, |row| QueueRow::decode(row))? {
        progress.get(&id).ok_or_else(|| BadRow(gateway::queue_key(id)))?;
        let own =
            progress.extract_if(id..=id.saturating_add(row.rules.priority_max.into()), |_, _| true);
        let lanes = own
            .map(|(lane, mut deliveries)| {
                let mut counted = counters.remove(&lane).unwrap_or_default();
                if let Some(newer) =
                    deliveries.replay(rows, lane, std::mem::take(&mut counted.redeliveries))?
                {
                    counted = CountersRow::decode(&newer[..])
                        .map_err(|_| BadRow(gateway::queue_key(lane)))?;
                }
                Ok(Lane::load(lane, &row, deliveries, &counted))
            })
            .collect::<Result<_, _>>()?;
        let (now_ms, was_consumed) = (host.now_ms(), row.was_consumed);
        let user = owner(&row.bridge);
        let mut queue = Queue::new(row, lanes, now_ms, user);
        queue.load_pending_dead_letters();
        if queue.row.is_exclusive {
            // The owning connection ended with the previous leader, so the queue expires immediately.
            queue.ends_ms = Some(i64::MIN);
        } else if was_consumed {
            queue.ends_ms = Some(queue.ends_ms.unwrap_or(i64::MAX).min(now_ms + FAILOVER_GRACE_MS));
        }
        amqp.add_queue(id, queue);
    }
    for (id, row) in rows.numbered(rows::BINDINGS, |row| BindingRow::decode(row))? {
        amqp.host_mut(&row.virtual_host);
        let user = amqp
            .queues
            .get(&row.queue)
            .map_or_else(|| charge(row.declarer.as_ref()), |it| it.charge.sibling());
        amqp.add_binding(id, row, user).ok_or_else(|| BadRow(format!("{}{id}", rows::BINDINGS)))?;
    }
    Ok(Box::new(amqp))
}
