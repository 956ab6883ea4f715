//! Exchanges, queues and bindings, and message routing through them.
//!
//! Invariant: every binding's source and destination exist, and both list the binding.

use std::collections::{BTreeMap, BTreeSet};

use amq_protocol::types::FieldTable;
use prost::Message as _;
use raftmq_gateway::{Charge, Context, Host};
use raftmq_protocol::gateway::{self, Gateway, Routes, SHARED_EXCHANGE};

use crate::lane::Lane;
use crate::queue::Queue;
use crate::rows::{self, BindingRow, Declarer, ExchangeRow};
use crate::{Amqp, arguments, frames, memory};

/// The virtual host whose `amq.topic` the other protocols share.
pub const SHARED_HOST: &str = "/";
/// The exchanges that every virtual host has, with their kinds.
const STANDARD: [(&str, &str); 6] = [
    ("", "direct"),
    ("amq.direct", "direct"),
    ("amq.fanout", "fanout"),
    (SHARED_EXCHANGE, "topic"),
    ("amq.headers", "headers"),
    ("amq.match", "headers"),
];

pub struct VirtualHost {
    pub exchanges: BTreeMap<String, Exchange>,
    pub queues: BTreeMap<String, u64>,
}

impl VirtualHost {
    fn new(virtual_host: &str) -> VirtualHost {
        let standard = STANDARD.map(|(name, kind)| {
            let (virtual_host, name, kind) =
                (virtual_host.to_owned(), name.to_owned(), kind.to_owned());
            let row =
                ExchangeRow { virtual_host, name, kind, is_durable: true, ..Default::default() };
            (row.name.clone(), Exchange::new(0, row, Charge::default()))
        });
        VirtualHost { exchanges: standard.into(), queues: BTreeMap::new() }
    }
}

pub struct Exchange {
    /// The id of the exchange's row; zero for built-in exchanges, which are not stored.
    pub id: u64,
    pub row: ExchangeRow,
    /// Outgoing bindings, by binding key.
    pub bindings: BTreeMap<String, BTreeSet<u64>>,
    /// Outgoing bindings indexed by wildcard pattern. Topic exchanges only.
    patterns: Routes,
    /// The arguments of each outgoing binding. Headers exchanges only.
    tables: BTreeMap<u64, FieldTable>,
    /// Bindings whose destination is this exchange.
    pub incoming: BTreeSet<u64>,
    _charge: Charge,
}

impl Exchange {
    pub fn new(id: u64, row: ExchangeRow, user: Charge) -> Exchange {
        let (bindings, tables, incoming) = Default::default();
        Exchange {
            id,
            _charge: memory::of_exchange(user, &row),
            row,
            bindings,
            patterns: Routes::new(Gateway::Amqp),
            tables,
            incoming,
        }
    }

    pub fn save(&self, context: &mut Context) {
        context.put(format!("{}{}", rows::EXCHANGES, self.id), self.row.encode_to_vec());
    }

    /// Returns the bindings that match a message.
    fn follow(&self, keys: &[&str], headers: Option<&FieldTable>) -> BTreeSet<u64> {
        match &*self.row.kind {
            "direct" => {
                keys.iter().filter_map(|key| self.bindings.get(*key)).flatten().copied().collect()
            }
            "fanout" => self.bindings.values().flatten().copied().collect(),
            "topic" => keys.iter().fold(BTreeSet::new(), |mut found, key| {
                self.patterns.find(key, &mut found);
                found
            }),
            _ => {
                let matching =
                    self.tables.iter().filter(|it| arguments::match_headers(it.1, headers));
                matching.map(|(id, _)| *id).collect()
            }
        }
    }
}

impl BindingRow {
    /// Whether this binding also routes messages published through other protocols.
    pub fn is_shared(&self) -> bool {
        self.queue > 0 && self.source == SHARED_EXCHANGE && self.virtual_host == SHARED_HOST
    }
}

impl Amqp {
    pub(crate) fn host_mut(&mut self, name: &str) -> &mut VirtualHost {
        self.hosts.entry(name.to_owned()).or_insert_with(|| VirtualHost::new(name))
    }

    /// Routes a message from an exchange, and returns the destination queues, and the user of a denied route, if any.
    pub(crate) fn route(
        &self,
        broker: &dyn Host,
        (virtual_host, exchange): (&str, &str),
        keys: &[&str],
        headers: Option<&FieldTable>,
    ) -> (Vec<u64>, Option<String>) {
        let (host, mut queues) = (&self.hosts[virtual_host], BTreeSet::new());
        let (mut seen, mut ahead) = (BTreeSet::new(), vec![exchange]);
        let mut denied = None;
        let mut may_enter = |name: &str, declarer: Option<&Declarer>| {
            let refused =
                declarer.filter(|it| !self.may_forward(broker, it, (virtual_host, name), keys));
            refused.inspect(|it| denied = Some(it.user.clone())).is_none()
        };
        while let Some(name) = ahead.pop() {
            let Some(exchange) = host.exchanges.get(name).filter(|_| seen.insert(name)) else {
                continue;
            };
            if name.is_empty() {
                queues.extend(keys.iter().filter_map(|key| host.queues.get(*key)));
            }
            let followed = exchange.follow(keys, headers);
            let alternate = exchange.row.alternate.as_deref().filter(|_| followed.is_empty());
            ahead.extend(alternate.filter(|it| may_enter(it, exchange.row.declarer.as_ref())));
            for binding in followed.iter().map(|id| &self.bindings[id]) {
                match binding.queue {
                    0 if may_enter(&binding.exchange, binding.declarer.as_ref()) => {
                        ahead.push(&binding.exchange)
                    }
                    0 => {}
                    queue => _ = queues.insert(queue),
                }
            }
        }
        (queues.into_iter().collect(), denied)
    }

    /// The queue to which a lane belongs.
    pub(crate) fn queue_of(&self, lane: u64) -> Option<u64> {
        let (id, queue) = self.queues.range(..=lane).next_back()?;
        (lane - id <= queue.row.rules.priority_max.into()).then_some(*id)
    }

    /// Schedules a queue for delivery.
    pub(crate) fn wake(&mut self, id: u64) {
        if let Some(queue) = self.queues.get_mut(&id).filter(|queue| !queue.is_on_agenda) {
            queue.is_on_agenda = true;
            self.run_queue.push_back(id);
        }
    }

    /// Returns a queue for modification. Marks it dirty, so that it is saved in this step, and schedules it for
    /// delivery.
    pub(crate) fn dirty_queue(&mut self, context: &mut Context, id: u64) -> Option<&mut Queue> {
        self.wake(id);
        let queue = self.queues.get_mut(&id)?;
        if self.changed.insert(id) {
            context.charge(queue.lanes.iter().map(Lane::weight).sum());
        }
        Some(queue)
    }

    pub(crate) fn set_timer(&mut self, id: u64, due_ms: Option<i64>) {
        let Some(queue) = self.queues.get_mut(&id) else { return };
        if let Some(before_ms) = std::mem::replace(&mut queue.timer_ms, due_ms) {
            self.timers.remove(&(before_ms, id));
        }
        self.timers.extend(due_ms.map(|due_ms| (due_ms, id)));
    }

    pub(crate) fn add_queue(&mut self, id: u64, mut queue: Queue) {
        queue.update_charge();
        let host = self.host_mut(&queue.row.virtual_host);
        if queue.row.tombstone.is_none() {
            host.queues.insert(queue.row.name.clone(), id);
        }
        self.queues.insert(id, queue);
        self.wake(id);
    }

    /// Adds a binding in memory. Returns `None` if its source or destination is missing.
    pub(crate) fn add_binding(&mut self, id: u64, row: BindingRow, user: Charge) -> Option<()> {
        let exchanges = &mut self.hosts.get_mut(&row.virtual_host)?.exchanges;
        match row.queue {
            0 => exchanges.get_mut(&row.exchange)?.incoming.insert(id),
            queue => self.queues.get_mut(&queue)?.bindings.insert(id),
        };
        let source = exchanges.get_mut(&row.source)?;
        source.bindings.entry(row.key.clone()).or_default().insert(id);
        match &*source.row.kind {
            "topic" => source.patterns.insert(&row.key, id),
            "headers" => _ = source.tables.insert(id, frames::decode_table(&row.arguments)?),
            _ => {}
        }
        self.binding_charges.insert(id, memory::of_binding(user, &row, source.tables.get(&id)));
        if row.is_shared() {
            self.crossing.insert(&row.key, row.queue);
        }
        self.bindings.insert(id, row);
        Some(())
    }

    /// Returns the bindings with the same source, key and destination as `row`.
    pub(crate) fn bindings_like<'a>(
        &'a self,
        row: &'a BindingRow,
    ) -> impl Iterator<Item = u64> + 'a {
        let exchanges = &self.hosts[&row.virtual_host].exchanges;
        let from = exchanges.get(&row.source).and_then(|source| source.bindings.get(&row.key));
        let to = match row.queue {
            0 => exchanges.get(&row.exchange).map(|exchange| &exchange.incoming),
            queue => self.queues.get(&queue).map(|queue| &queue.bindings),
        };
        from.zip(to).into_iter().flat_map(|(from, to)| from.intersection(to).copied())
    }

    /// Removes bindings, and any auto-delete exchanges that lose their last binding.
    pub(crate) fn remove_bindings(&mut self, context: &mut Context, mut ids: Vec<u64>) {
        while let Some(id) = ids.pop() {
            let Some(row) = self.bindings.remove(&id) else { continue };
            context.remove(format!("{}{id}", rows::BINDINGS));
            self.binding_charges.remove(&id);
            if let Some(queue) = self.queues.get_mut(&row.queue) {
                queue.bindings.remove(&id);
            }
            let exchanges = &mut self.host_mut(&row.virtual_host).exchanges;
            if let Some(destination) = exchanges.get_mut(&row.exchange) {
                destination.incoming.remove(&id);
            }
            if let Some(source) = exchanges.get_mut(&row.source) {
                source.patterns.remove(&row.key, id);
                source.tables.remove(&id);
                if source
                    .bindings
                    .get_mut(&row.key)
                    .is_some_and(|same| same.remove(&id) && same.is_empty())
                {
                    source.bindings.remove(&row.key);
                }
                if source.row.is_auto_delete && source.bindings.is_empty() {
                    ids.extend(self.remove_exchange(context, &row.virtual_host, &row.source));
                }
            }
            if row.is_shared() && self.bindings_like(&row).next().is_none() {
                self.crossing.remove(&row.key, row.queue);
                context.remove(gateway::route_key(row.queue, &row.key));
            }
        }
    }

    /// Removes an exchange. Returns its bindings, which have to be removed next.
    pub(crate) fn remove_exchange(
        &mut self,
        context: &mut Context,
        virtual_host: &str,
        name: &str,
    ) -> Vec<u64> {
        let Some(exchange) = self.host_mut(virtual_host).exchanges.remove(name) else {
            return Vec::new();
        };
        context.remove(format!("{}{}", rows::EXCHANGES, exchange.id));
        exchange.bindings.into_values().flatten().chain(exchange.incoming).collect()
    }
}
