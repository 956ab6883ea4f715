//! A journal of the changes to a queue's unacked set, so that an ack does not rewrite a large set.
//!
//! The owner's rows are a checkpoint. `j/ID/NUMBER` has the changes of one later step. The next checkpoint is written
//! when the journal has grown about as large as the set, so the amortized cost of a change is constant.
//!
//! Invariant: a checkpoint deletes the journal in the same step.

use std::collections::BTreeMap;

use prost::Message as _;

use crate::context::Context;
use crate::machine::{BadRow, Rows};

/// The cost of a row, in unacked messages. Simulated queues have few of those, and must get journals too.
pub(crate) const ROW_COST: usize = if cfg!(madsim) { 1 } else { 32 };

/// The changes of one step. This is a stored format.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Changes {
    #[prost(int64, tag = "1")]
    pub next: i64,
    /// The redelivery count of each message that was delivered.
    #[prost(btree_map = "int64, uint32", tag = "2")]
    pub delivered: BTreeMap<i64, u32>,
    #[prost(int64, repeated, tag = "3")]
    pub settled: Vec<i64>,
    /// The owner's own counters after these changes.
    #[prost(bytes = "vec", tag = "4")]
    pub counters: Vec<u8>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Journal {
    rows: usize,
    /// The cost that the journal may still add before a checkpoint is due.
    pub budget: usize,
}

fn key(id: u64, number: usize) -> String {
    format!("j/{id}/{number:06}")
}

impl Journal {
    pub fn load(rows: &Rows, id: u64) -> Result<(Journal, Vec<Changes>), BadRow> {
        let found = rows.numbered(&format!("j/{id}/"), |row| Changes::decode(row))?;
        if let Some(missing) = found.iter().zip(0..).position(|(row, number)| row.0 != number) {
            return Err(BadRow(key(id, missing)));
        }
        Ok((Journal { rows: found.len(), budget: 0 }, found.into_iter().map(|row| row.1).collect()))
    }

    pub fn append(&mut self, context: &mut Context, id: u64, changes: &Changes, cost: usize) {
        context.put(key(id, self.rows), changes.encode_to_vec());
        (self.rows, self.budget) = (self.rows + 1, self.budget.saturating_sub(ROW_COST + cost));
    }

    pub fn remove(&self, context: &mut Context, id: u64) {
        (0..self.rows).for_each(|number| context.remove(key(id, number)));
    }
}
