//! The leader sets the log's time back when clocks that had jumped ahead are corrected.
//!
//! Invariant: without an operator's word, a rewind only undoes a jump that the log shows. Clocks that fall behind a log
//! without one may be the wrong ones, and following them would make stored messages seem older than they are.

use raft_log::Position;
use raftmq_state_machine::state::{Command, RewindTime};
use raftmq_state_machine::{Guard, Write};

use super::{Delivery, timer_rewrite};
use crate::member::Member;

/// Sets the log's time back to the clocks, whether or not the log shows a jump.
///
/// # Errors
/// Why that has to be tried again.
pub async fn on_request(delivery: &Delivery, to_ms: i64) -> Result<(), String> {
    let _turn = delivery.timers_turn.lock().await;
    rewind(&delivery.member, to_ms, |member| member.replica.confirmed_clock_ms()).await
}

/// Sets the log's time back. `target_ms` gives `to_ms` anew after the preparations. The caller holds the timer lock.
///
/// # Errors
/// Why that has to be tried again.
pub async fn rewind(
    member: &Member,
    to_ms: i64,
    target_ms: fn(&Member) -> Option<i64>,
) -> Result<(), String> {
    // A barrier, after which no delivery is in flight.
    member.propose(Command::retain(Position(0))).await.map_err(|error| error.to_string())?;
    let progress = || member.view.with_state(|state| state.timers().progress());
    let (delivered, end) = (progress().delivered, member.view.max_position());
    // The cursor can go back only if no delivered timer lies among the pending ones.
    if delivered.due_ms > to_ms {
        timer_rewrite::rewrite_below(member, end, u64::MAX).await?;
    }
    let (timers, from_ms) = (progress(), member.replica.now_ms());
    let to_ms =
        target_ms(member).filter(|now_ms| *now_ms >= to_ms && timers.delivered == delivered);
    let rewind = RewindTime {
        to_ms: to_ms.ok_or("the clocks have changed again")?,
        timers_rolled_to: end.0,
    };
    member
        .change(Write::new(Guard::Rewind { rewind, timers }, []))
        .await
        .map_err(|error| error.to_string())?;
    let by_ms = from_ms - rewind.to_ms;
    tracing::warn!(by_ms, "the clocks were ahead and are corrected: the group's time is set back");
    Ok(())
}
