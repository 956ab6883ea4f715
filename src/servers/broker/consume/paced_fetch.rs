//! Fetches messages for a consumer, subject to the catch-up rate limit for lagging consumers.

use std::cell::Cell;

use raftmq_state_machine::store::StoreError;
use raftmq_state_machine::{FetchLimits, FetchResult};
use tokio::time::Instant;

use super::Consuming;
use super::catch_up::Reader;
use crate::clients::filter::Filter;

/// Fetches a queue's messages. If the disk read is throttled, starts read-ahead and returns the time to retry at.
///
/// # Errors
/// When an index or the log is damaged.
pub fn fetch(
    consuming: &Consuming,
    (topic, queue_id, offset): (&str, i32, i64),
    limits: FetchLimits,
    filter: &Filter,
    reader: Reader,
) -> Result<Result<FetchResult, Instant>, StoreError> {
    let turn = Cell::new(None);
    let may_read = |bytes| {
        if reader != Reader::HasWaited {
            let (now, sent) = (Instant::now(), consuming.member.view.traffic().put.totals());
            let waits = reader == Reader::Waits;
            turn.set(consuming.catch_up.turn(now, sent, bytes, waits));
        }
        turn.get().is_none()
    };
    let fetched = filter.select(|wanted| {
        consuming.member.view.fetch_in_turn(topic, queue_id, offset, limits, wanted, &may_read)
    })?;
    Ok(turn.get().map_or(Ok(fetched), Err))
}
