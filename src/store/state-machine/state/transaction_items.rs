//! The encoding of open transactions in snapshots and checkpoints: one state item per range of transactions.
//!
//! Invariant: an item depends only on its transactions. An item with an incomplete transaction is rejected.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::{DecodeError, Message as _};
use raft_log::Position;

use super::transactions::{Transaction, Transactions};

/// Transactions as columns. The name of a producer group is written once.
#[derive(Clone, PartialEq, prost::Message)]
struct ItemValue {
    #[prost(int64, repeated, tag = "1")]
    transactions: Vec<i64>,
    #[prost(uint64, repeated, tag = "2")]
    positions: Vec<u64>,
    #[prost(int64, repeated, tag = "3")]
    half_offsets: Vec<i64>,
    #[prost(uint32, repeated, tag = "4")]
    checks: Vec<u32>,
    #[prost(int64, repeated, tag = "5")]
    check_at_ms: Vec<i64>,
    #[prost(string, repeated, tag = "6")]
    producer_groups: Vec<String>,
    /// For each transaction, the index of its group in `producer_groups`.
    #[prost(uint32, repeated, tag = "7")]
    groups: Vec<u32>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResumedValue {
    #[prost(int64, repeated, tag = "1")]
    offsets: Vec<i64>,
    #[prost(uint64, repeated, tag = "2")]
    positions: Vec<u64>,
}

/// A state item that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ItemError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error("transaction {0} is incomplete")]
    Short(i64),
}

impl ItemValue {
    fn push(&mut self, offset: i64, transaction: &Transaction, group: u32) {
        self.transactions.push(offset);
        self.positions.push(transaction.position.0);
        self.half_offsets.push(transaction.half_offset);
        self.checks.push(transaction.checks);
        self.check_at_ms.push(transaction.check_at_ms);
        self.groups.push(group);
    }

    fn get(&self, i: usize) -> Option<Transaction> {
        let group = usize::try_from(*self.groups.get(i)?).ok()?;
        Some(Transaction {
            producer_group: Arc::from(&**self.producer_groups.get(group)?),
            position: Position(*self.positions.get(i)?),
            half_offset: *self.half_offsets.get(i)?,
            checks: *self.checks.get(i)?,
            check_at_ms: *self.check_at_ms.get(i)?,
        })
    }
}

impl Transactions {
    /// Encodes one range of transactions, or returns `None` if it is empty.
    pub(super) fn encode_item(&self, item: i64) -> Option<Vec<u8>> {
        let mut value = ItemValue::default();
        let mut groups: BTreeMap<&str, u32> = BTreeMap::new();
        for (offset, transaction) in self.of_item(item) {
            let next = u32::try_from(groups.len()).expect("an item has few transactions");
            let group = *groups.entry(&transaction.producer_group).or_insert(next);
            if group == next {
                value.producer_groups.push(transaction.producer_group.to_string());
            }
            value.push(offset, transaction, group);
        }
        (!value.transactions.is_empty()).then(|| value.encode_to_vec())
    }

    pub(super) fn read_item(&mut self, bytes: &[u8]) -> Result<(), ItemError> {
        let value = ItemValue::decode(bytes)?;
        for (i, offset) in value.transactions.iter().enumerate() {
            self.insert(*offset, value.get(i).ok_or(ItemError::Short(*offset))?);
        }
        Ok(())
    }

    /// Encodes the resumed transactions, if there are any.
    pub(super) fn encode_resumed(&self) -> Option<Vec<u8>> {
        let offsets: Vec<i64> = self.resumed.keys().copied().collect();
        let positions = self.resumed.values().map(|position| position.0).collect();
        (!offsets.is_empty()).then(|| ResumedValue { offsets, positions }.encode_to_vec())
    }

    pub(super) fn read_resumed(&mut self, bytes: &[u8]) -> Result<(), ItemError> {
        let value = ResumedValue::decode(bytes)?;
        let positions = value.positions.into_iter().map(Position);
        self.resumed = value.offsets.into_iter().zip(positions).collect();
        Ok(())
    }
}
