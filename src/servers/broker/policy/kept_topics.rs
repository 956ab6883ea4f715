//! The leader's key tables of compacted topics, and the lock on all topics' retention rules.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use raft_log::Term;
use raftmq_state_machine::KeyTable;

use crate::member::Member;
use crate::member::forward::no_leader;
use crate::request::answer::Failure;

/// Limit on values plus tombstones, as a multiple of the limit on values, because tombstones take memory too.
const WITH_TOMBSTONES_FACTOR: u64 = 4;

/// The leader's state for topics with compaction or per-topic retention.
#[derive(Default)]
pub struct KeptTopics {
    /// The keys of each compacted topic, and the term in which they were read.
    tables: Mutex<(Term, BTreeMap<Arc<str>, KeyTable>)>,
    /// Whether any key table is full. If none is, sends skip the lookup.
    is_any_full: AtomicBool,

    /// Held while a retention rule changes, and from any decision based on the rules until its entry is applied.
    pub turn: tokio::sync::Mutex<()>,
}

impl KeptTopics {
    /// Returns `None` unless the topic is at its live-bytes limit. Otherwise returns the length of the key's current
    /// body, if any.
    pub fn room_when_full(
        &self,
        member: &Member,
        topic: &str,
        queue_id: i32,
        properties: &[u8],
    ) -> Option<Option<usize>> {
        if !self.is_any_full.load(Ordering::Relaxed) {
            return None;
        }
        let tables = self.tables.lock();
        let table = tables.1.get(topic).filter(|table| is_full(member, table))?;
        Some(table.body_bytes(queue_id, properties))
    }

    /// Returns advice on freeing space in a compacted topic that is at its limit.
    pub fn remedy(&self, member: &Member, topic: &str) -> &'static str {
        let value_bytes = self.tables.lock().1.get(topic).map_or(0, KeyTable::value_bytes);
        match value_bytes >= member.settings().compaction_live_bytes_max {
            true => "delete keys",
            false => "wait until retention has removed the tombstones",
        }
    }

    /// The length of a key's value, as far as the leader has read the topic.
    pub fn value_bytes(&self, topic: &str, queue_id: i32, properties: &[u8]) -> Option<usize> {
        self.tables.lock().1.get(topic)?.body_bytes(queue_id, properties)
    }

    /// The number of keys and the live bytes of each compacted topic, while this member leads.
    pub fn sizes(&self) -> BTreeMap<Arc<str>, (usize, u64)> {
        let tables = self.tables.lock();
        tables
            .1
            .iter()
            .map(|(topic, it)| (Arc::clone(topic), (it.key_count(), it.live_bytes())))
            .collect()
    }

    /// Runs a query on a topic's key table. Tables from an earlier term are discarded, because another leader may have
    /// made them stale.
    pub fn with_table<T>(
        &self,
        member: &Member,
        (topic, term): (&Arc<str>, Term),
        query: impl FnOnce(&mut KeyTable) -> T,
    ) -> Result<T, Failure> {
        let created =
            member.view.topic(topic).ok_or_else(|| Failure::no_topic(topic))?.created_position;
        let mut tables = self.tables.lock();
        if !member.leads_in(term) {
            return Err(no_leader());
        }
        if tables.0 != term {
            *tables = (term, BTreeMap::new());
        }
        let table = tables.1.entry(Arc::clone(topic)).or_insert_with(|| KeyTable::new(created));
        if table.created_position() != created {
            *table = KeyTable::new(created);
        }
        let found = query(table);
        self.is_any_full.fetch_or(is_full(member, table), Ordering::Relaxed);
        Ok(found)
    }

    /// Drops the tables that are no longer needed.
    pub fn drop_unused_tables(&self, member: &Member) {
        let (term, tables) = &mut *self.tables.lock();
        let is_needed = |topic| {
            member.leads_in(*term) && member.view.rules(topic).is_some_and(|it| it.is_compacted)
        };
        let unneeded = Vec::from_iter(tables.keys().filter(|topic| !is_needed(topic)).cloned());
        for topic in unneeded {
            tables.remove(&topic);
        }
        self.is_any_full
            .store(tables.values().any(|table| is_full(member, table)), Ordering::Relaxed);
    }
}

fn is_full(member: &Member, table: &KeyTable) -> bool {
    let bytes_max = member.settings().compaction_live_bytes_max;
    table.value_bytes() >= bytes_max
        || table.live_bytes() >= bytes_max.saturating_mul(WITH_TOMBSTONES_FACTOR)
}
