//! Delivers messages with a delivery time of their own when they are due.
//!
//! The leader holds the timers of the next seconds in memory ([`Timeline`]). The due ones become one entry, which also
//! moves the progress of timers on ([`raftmq_engine::TimersAdvance`]). An entry takes long on a busy machine. So while
//! it is in flight, the next one is proposed already and begins where the first one ends.
//!
//! Invariant: a timer leaves once, and never before its time by most members' clocks. If a message cannot be read or
//! stored now, its delivery is tried again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::stream::{FuturesOrdered, StreamExt as _};
use raft_log::{Position, Term};
use raftmq_engine::state::{TimerPlace, TimerProgress, level};
use raftmq_engine::store::StoreError;
use raftmq_engine::{Advance, FetchLimits, Timeline, TimersAdvance, TimersRead, WaitingTimer};
use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::record::RecordView;
use tokio::time::{Duration, sleep, timeout};

use super::due::{self, DueBatch, PAUSE_STUCK, destination, is_intact};
use crate::broker::core::Core;
use crate::broker::produce::admission::{Origin, WritePermit};
use crate::broker::repair_wait::pause_after;

/// The most timers in one entry.
const TIMERS_AT_ONCE: usize = 4_096;
/// The interval at which the leader looks for new timers.
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// A timer that is due may have to wait until an earlier one is applied. That takes about so long.
const APPLIED_SOON_MS: i64 = 5;
/// The most such entries in flight.
const IN_FLIGHT_MAX: usize = 4;
/// After so many entries retention has its turn, if it waits for one.
const DELIVERIES_A_TURN: usize = 64;
const ONE_MESSAGE: FetchLimits = FetchLimits { messages: 1, bytes: 1, scanned: 1 };

/// Delivers timers while this member leads in that term.
pub async fn deliver(core: Arc<Core>, term: Term) {
    let mut timeline = Timeline::default();
    while core.leads_in(term) {
        let pause = {
            let _turn = core.producing.timers_turn.lock().await;
            take_turn(&core, &mut timeline).await
        };
        sleep(pause).await;
    }
}

/// Whether there may be timers. Before the group has their feature level, a topic of that name is a client's.
pub fn may_wait(core: &Core) -> bool {
    core.view.topic(TIMER_TOPIC).is_some() && core.view.level() >= level::TIMERS
}

/// Delivers the timers that are due, until there are none or others should have their turn. Returns the pause before
/// the next turn.
async fn take_turn(core: &Core, timeline: &mut Timeline) -> Duration {
    let mut in_flight = FuturesOrdered::new();
    // Where the progress stands after all entries in flight.
    let mut progress = None;
    let mut deliveries = 0;
    loop {
        let mut pause = None;
        if in_flight.len() < IN_FLIGHT_MAX && deliveries < DELIVERIES_A_TURN {
            match poll(core, timeline, progress).await {
                Ok(due) => {
                    progress = Some(due.advance.until);
                    in_flight.push_back(deliver_due(core, due));
                    deliveries += 1;
                    continue;
                }
                Err(until_next) => pause = Some(until_next),
            }
        }
        if in_flight.is_empty() {
            return pause.unwrap_or_default();
        }
        let outcome = timeout(pause.unwrap_or(PAUSE_STUCK), in_flight.next()).await;
        if let Ok(Some(Err(pause))) = outcome {
            // Those behind it do not begin where the progress stands, and are refused too.
            while in_flight.next().await.is_some() {}
            return pause;
        }
        if in_flight.is_empty() {
            progress = None;
        }
    }
}

/// The timers that are due for the next entry, or else the pause before the next look. `progress` is where the entries
/// in flight bring the progress.
async fn poll(
    core: &Core,
    timeline: &mut Timeline,
    progress: Option<TimerProgress>,
) -> Result<Due, Duration> {
    if !may_wait(core) {
        return Err(POLL_PERIOD);
    }
    let permit = core.admit(Origin::Timer, None).map_err(|_| POLL_PERIOD)?;
    let now_ms = core.replica.wall_clock_ms();
    let due = timeline.read(&core.view, now_ms).await.and_then(|read| {
        let progress = progress.unwrap_or(read.progress);
        due(core, permit, timeline, &TimersRead { progress, ..read }, now_ms)
    });
    match due {
        Ok(Next::Due(due)) => Ok(due),
        Ok(Next::NotBefore(next_ms)) => {
            let left_ms = next_ms.saturating_sub(now_ms).cast_unsigned();
            Err(POLL_PERIOD.min(Duration::from_millis(left_ms)))
        }
        Err(error) => Err(pause_after(&error, "messages with a delivery time")),
    }
}

/// What the timeline says of the next entry.
enum Next {
    Due(Due),
    /// Nothing is due before this time.
    NotBefore(i64),
}

/// Timers that are due.
struct Due {
    permit: WritePermit,
    batch: DueBatch,
    advance: TimersAdvance,
}

/// The due timers for one entry, in the order of delivery. They do not go past a timer that was stored and is not
/// applied yet.
fn due(
    core: &Core,
    permit: WritePermit,
    timeline: &Timeline,
    read: &TimersRead,
    now_ms: i64,
) -> Result<Next, StoreError> {
    mistake!(DeliversTimersEarly => let now_ms = now_ms + 2_000);
    let waiting = || timeline.timers_behind(read.progress.delivered);
    let until_ms = now_ms.min(core.view.may_deliver_until(read));
    let Some(first) = waiting().next() else { return Ok(Next::NotBefore(i64::MAX)) };
    let first_ms = first.place.due_ms;
    if first_ms > until_ms {
        let next_ms = if first_ms > now_ms { first_ms } else { now_ms + APPLIED_SOON_MS };
        return Ok(Next::NotBefore(next_ms));
    }
    let recalled = recalled_until(core, until_ms);
    let mut due = Due {
        permit,
        batch: DueBatch::default(),
        advance: TimersAdvance { read: *read, until: read.progress, left: 0, recalled: 0 },
    };
    let mut bytes = 0;
    let timers = waiting().take_while(|timer| timer.place.due_ms <= until_ms);
    for timer in timers.take(TIMERS_AT_ONCE) {
        if recalled.contains(&timer.place) {
            due.advance.recalled += 1;
        } else {
            match add(core, &mut due.batch, &mut bytes, &timer) {
                Ok(true) => {}
                Err(error) if due.advance.left == 0 => return Err(error),
                // The timers before a damaged one are delivered without waiting for its repair.
                Ok(false) | Err(_) => break,
            }
        }
        due.advance.left += 1;
        due.advance.until = TimerProgress { delivered: timer.place, ..read.progress };
    }
    Ok(Next::Due(due))
}

/// Recalled timers that are due up to a time.
pub fn recalled_until(core: &Core, due_ms: i64) -> BTreeSet<TimerPlace> {
    let last = TimerPlace { due_ms, position: Position(u64::MAX) };
    core.view.with_state(|state| state.timers().recalled().range(..=last).copied().collect())
}

/// Adds a timer to the messages of an entry. False if it does not fit beside them.
fn add(
    core: &Core,
    batch: &mut DueBatch,
    bytes: &mut usize,
    timer: &WaitingTimer,
) -> Result<bool, StoreError> {
    let stored = fetch(core, timer)?;
    let damaged = || StoreError::Damaged { position: timer.place.position };
    let record = RecordView::parse(&stored).map_err(|_| damaged())?;
    // The name of the destination may be longer than that of the timer topic.
    let more = stored.len() + destination(&record).map_or(0, |(topic, _)| topic.len());
    if *bytes > 0 && *bytes + more > core.config.raft_entry_bytes_max {
        return Ok(false);
    }
    *bytes += more;
    batch.add(core, &record, &stored);
    Ok(true)
}

/// The record of a waiting timer.
///
/// # Errors
/// When it is damaged. It is repaired meanwhile.
pub fn fetch(core: &Core, timer: &WaitingTimer) -> Result<Bytes, StoreError> {
    let WaitingTimer { place, queue_id, offset } = *timer;
    let stored = core.view.fetch(TIMER_TOPIC, queue_id, offset, ONE_MESSAGE, None)?.records;
    let record = RecordView::parse(&stored).ok();
    if record.is_some_and(|record| is_intact(&record, TIMER_TOPIC, offset)) {
        return Ok(stored);
    }
    Err(StoreError::Damaged { position: place.position })
}

/// Proposes a delivery at once. The future returns the pause before the next attempt if it was refused.
fn deliver_due(
    core: &Core,
    Due { permit, batch, advance }: Due,
) -> impl Future<Output = Result<(), Duration>> + '_ {
    let due_ms = advance.until.delivered.due_ms;
    let count = advance.left - advance.recalled as u64;
    mistake!(DeliversTimersEarly => let due_ms = 0);
    let by_queue = batch.messages.iter().map(|due| (Arc::clone(&due.topic), due.messages.len()));
    let by_queue: Vec<_> = by_queue.collect();
    let delivered = due::deliver(core, permit, batch.messages, Advance::Timers(advance), due_ms);
    async move {
        delivered.await?;
        core.stats.timers_delivered.count(count, 0);
        for (topic, count) in by_queue {
            if core.view.topic(&topic).is_some() {
                let traffic = core.view.traffic().of_topic(&topic);
                traffic.timers_delivered.fetch_add(count as u64, Ordering::Relaxed);
            }
        }
        Ok(())
    }
}
