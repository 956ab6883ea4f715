//! Fetches messages for a consumer, within the limit for consumers that are far behind.

use std::cell::Cell;

use raftmq_engine::store::StoreError;
use raftmq_engine::{FetchLimits, FetchResult};
use tokio::time::Instant;

use super::catch_up::Reader;
use super::filter::Filter;
use crate::broker::core::Core;

/// Fetches messages of a queue, or returns the time of the reader's turn to read them from files. Then they are being
/// read ahead meanwhile.
///
/// # Errors
/// When an index or the log is damaged.
pub fn fetch(
    core: &Core,
    (topic, queue_id, offset): (&str, i32, i64),
    limits: FetchLimits,
    filter: &Filter,
    reader: Reader,
) -> Result<Result<FetchResult, Instant>, StoreError> {
    let turn = Cell::new(None);
    let may_read = |bytes| {
        if reader != Reader::HasWaited {
            let (now, sent) = (Instant::now(), core.view.traffic().put.totals());
            let waits = reader == Reader::Waits;
            turn.set(core.consuming.catch_up.turn(now, sent, bytes, waits));
        }
        turn.get().is_none()
    };
    let fetched = filter.select(|wanted| {
        core.view.fetch_in_turn(topic, queue_id, offset, limits, wanted, &may_read)
    })?;
    Ok(turn.get().map_or(Ok(fetched), Err))
}
