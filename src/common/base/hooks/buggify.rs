//! Buggify points: places where a simulation randomly perturbs the broker's batch sizes and timing.
//!
//! Invariant: every perturbation can also occur in production, caused by load, settings or the scheduler.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use madsim::rand::{Rng as _, thread_rng};
use tokio::time::{Duration, sleep};

/// A point in the code where a simulation may perturb sizes or timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Point {
    /// Applying a committed batch is delayed.
    LateApply,
    /// An entry is closed before it is full.
    SmallEntry,
    /// An entry is proposed before the minimum batch size is reached.
    EarlyEntry,
    /// The Raft tick is delayed.
    LateTick,
    /// A state checkpoint is saved before it is due.
    EarlyCheckpoint,
    /// A member sends small append messages and keeps few of them in flight.
    SmallAppends,
    /// Writing a snapshot takes long, while entries are applied.
    SlowSnapshot,
}

impl Point {
    /// All buggify points.
    pub const ALL: &'static [Point] = &[
        Point::LateApply,
        Point::SmallEntry,
        Point::EarlyEntry,
        Point::LateTick,
        Point::EarlyCheckpoint,
        Point::SmallAppends,
        Point::SlowSnapshot,
    ];

    /// Returns the name used in simulation output.
    pub fn name(self) -> &'static str {
        match self {
            Point::LateApply => "late-apply",
            Point::SmallEntry => "small-entry",
            Point::EarlyEntry => "early-entry",
            Point::LateTick => "late-tick",
            Point::EarlyCheckpoint => "early-checkpoint",
            Point::SmallAppends => "small-appends",
            Point::SlowSnapshot => "slow-snapshot",
        }
    }

    /// Returns N such that this point fires with probability 1/N.
    fn one_in(self) -> u32 {
        match self {
            Point::SmallAppends | Point::SlowSnapshot => 2,
            Point::LateApply | Point::SmallEntry | Point::EarlyEntry => 8,
            Point::LateTick | Point::EarlyCheckpoint => 32,
        }
    }
}

thread_local! {
    /// Thread-local because a simulation runs on a single thread.
    static APPLY_LAG_MS: Cell<u64> = const { Cell::new(0) };
    static CHOOSES: Cell<bool> = const { Cell::new(false) };
    static SLOWS_SNAPSHOTS: Cell<bool> = const { Cell::new(false) };
    static CHOSEN: RefCell<BTreeMap<Point, u64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Sets the maximum apply delay and whether the other buggify points are enabled, and resets the counters.
pub fn begin(longest_ms: u64, chooses: bool) {
    APPLY_LAG_MS.set(longest_ms);
    CHOOSES.set(chooses);
    SLOWS_SNAPSHOTS.set(chooses);
    drop(CHOSEN.take());
}

/// Returns how often each point has fired in this run.
pub fn chosen() -> BTreeMap<Point, u64> {
    CHOSEN.with_borrow(Clone::clone)
}

/// Randomly decides whether the point fires, and counts it if so.
fn choose(point: Point) -> bool {
    let chosen = thread_rng().gen_ratio(1, point.one_in());
    if chosen {
        CHOSEN.with_borrow_mut(|all| *all.entry(point).or_default() += 1);
    }
    chosen
}

/// Occasionally sleeps for a random time. Called before a batch is applied.
pub async fn apply_lag() {
    let longest_ms = APPLY_LAG_MS.get();
    if longest_ms > 0 && choose(Point::LateApply) {
        sleep(Duration::from_millis(thread_rng().gen_range(0..=longest_ms))).await;
    }
}

/// The time that a state of some hundred MiB takes to write.
const SNAPSHOT_LAG_MS: u64 = 2_000;

/// Often sleeps for a random time. Called before a snapshot is written.
pub async fn snapshot_lag() {
    if SLOWS_SNAPSHOTS.get() && choose(Point::SlowSnapshot) {
        sleep(Duration::from_millis(thread_rng().gen_range(0..=SNAPSHOT_LAG_MS))).await;
    }
}

/// Slow snapshots end with the faults. A simulated state is small, so a replay of the log waits for each snapshot.
pub fn end_snapshot_lag() {
    SLOWS_SNAPSHOTS.set(false);
}

/// Returns the size limit of the next entry, occasionally lowered at random.
pub fn entry_bytes(usual: usize) -> usize {
    let smaller = CHOOSES.get() && choose(Point::SmallEntry);
    if smaller { thread_rng().gen_range(1..=usual) } else { usual }
}

/// Returns the minimum batch size of the next entry, occasionally lowered to one byte.
pub fn gathered_bytes(usual: usize) -> usize {
    if usual > 1 && CHOOSES.get() && choose(Point::EarlyEntry) { 1 } else { usual }
}

/// Returns the time until the next Raft tick, occasionally extended at random.
pub fn tick_ms(usual: u64) -> u64 {
    let late = CHOOSES.get() && choose(Point::LateTick);
    if late { thread_rng().gen_range(usual..=usual * 4) } else { usual }
}

/// Randomly decides whether to save a checkpoint before it is due.
pub fn early_checkpoint() -> bool {
    CHOOSES.get() && choose(Point::EarlyCheckpoint)
}

/// Lower bound on the randomized in-flight window. A leader commits two entries per round trip, so a follower that
/// receives no more than that never catches up under load.
const APPENDS_IN_FLIGHT_MIN: usize = 4;

/// Returns the limits on append message size and in-flight appends, occasionally lowered at random.
pub fn appends((bytes, in_flight): (u64, usize)) -> (u64, usize) {
    if CHOOSES.get() && choose(Point::SmallAppends) {
        let mut random = thread_rng();
        let (bytes, in_flight) =
            (random.gen_range(1..=bytes.min(4 << 10)), random.gen_range(1..=in_flight));
        tracing::debug!(bytes, in_flight, "small appends are drawn");
        return (bytes, in_flight.max(APPENDS_IN_FLIGHT_MIN));
    }
    (bytes, in_flight)
}
