//! The replicated key-value rows of the MQTT and AMQP gateways; see [`raftmq_protocol::gateway`].
//!
//! The last write to a row wins. Only the gateway decodes its rows, so a disabled gateway loses nothing.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_protocol::gateway::{self, Gateway};

use super::State;
use super::cow_map::CowMap;
use super::snapshot::Key;

/// See [`super::Kind::ChangeRows`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChangeRows {
    /// The gateway's index in `Gateway::ALL`.
    #[prost(uint32, tag = "1")]
    pub gateway: u32,
    /// The rows that change.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<Row>,
}

/// A row that changes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Row {
    #[prost(string, tag = "1")]
    pub key: String,
    /// The new value, or `None` to delete the row.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
}

/// The rows of one gateway.
#[derive(Debug, Clone, Default)]
pub struct Rows {
    by_key: CowMap<Arc<str>, Bytes>,
    bytes: usize,
}

impl Rows {
    /// Returns the value of a row.
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        self.by_key.get(key)
    }

    /// Iterates over the rows with a key prefix, in key order.
    pub fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a Arc<str>, &'a Bytes)> {
        let from = self.by_key.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Returns the approximate memory use of the rows; zero if there are none.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Sets or deletes a row. The value is copied, so that a row does not keep a whole entry in memory.
    pub(super) fn set(&mut self, key: &Arc<str>, value: Option<&[u8]>) {
        let weight = |value: &[u8]| gateway::row_bytes(key, value.len());
        let before = match value {
            Some(value) => self.by_key.insert(Arc::clone(key), Bytes::copy_from_slice(value)),
            None => self.by_key.remove(key),
        };
        self.bytes = self.bytes + value.map_or(0, weight) - before.as_deref().map_or(0, weight);
    }
}

impl State {
    /// Returns the rows of a gateway.
    pub fn rows(&self, gateway: Gateway) -> &Rows {
        &self.gateways[gateway as usize]
    }

    /// Returns whether any gateway has stored anything.
    pub fn has_rows(&self) -> bool {
        self.gateways.iter().any(|rows| rows.bytes > 0)
    }

    /// Returns the gateway queues that protect their messages from retention, each with its oldest protected offset.
    pub fn held_queues(&self) -> Vec<(String, i64)> {
        let of_gateway = |gateway: Gateway| {
            self.rows(gateway).below(gateway::QUEUE_ROWS).filter_map(move |(key, row)| {
                let name = gateway.queue(key[gateway::QUEUE_ROWS.len()..].parse().ok()?);
                let offset = gateway::held_offset(row)?;
                (offset < self.light_queues.next_offset(&name)).then_some((name, offset))
            })
        };
        Gateway::ALL.into_iter().flat_map(of_gateway).collect()
    }

    /// Returns whether a gateway uses this light queue. If so, its offsets must be preserved however long it is idle.
    pub(crate) fn is_in_use(&self, queue: &str) -> bool {
        gateway::queue_of(queue)
            .is_some_and(|(gateway, id)| self.rows(gateway).get(&gateway::queue_key(id)).is_some())
    }

    pub(super) fn change_rows(&mut self, change: &ChangeRows) {
        let Some(&gateway) = Gateway::ALL.get(change.gateway as usize) else { return };
        for Row { key, value } in &change.rows {
            let key = Arc::from(key.as_str());
            self.gateways[gateway as usize].set(&key, value.as_deref());
            self.changed_row_bytes += value.as_ref().map_or(0, Bytes::len);
            self.changed.insert(Key::Row(gateway, key));
        }
    }

    pub(super) fn row_keys(&self) -> impl Iterator<Item = Key> + '_ {
        Gateway::ALL.into_iter().flat_map(|gateway| {
            self.rows(gateway).by_key.keys().map(move |key| Key::Row(gateway, Arc::clone(key)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_queues_index_overhead_counts_toward_state_size_until_it_is_deleted() {
        let (mut rows, key) = (Rows::default(), Arc::from(gateway::queue_key(7)));
        rows.set(&key, Some(b""));
        assert!(rows.bytes() > 256 + 300);
        rows.set(&key, None);
        assert_eq!(rows.bytes(), 0);
    }
}
