//! Total power loss with `ASYNC_FLUSH`: all machines fail at once, and the groups continue from the surviving data.
//!
//! All page caches may be lost, including the latest acknowledged messages. The most up-to-date log on any disk must
//! survive: it holds at least everything that a majority had synced. Only that and liveness are checked. Consumers,
//! operators and lock clients are stopped first, because their acknowledged writes may be lost.
//!
//! Invariant: power is cut only when no member is recovering from data loss, so that no other fault removes copies.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_log::{LogError, LogIndex, Opened, Term};
use tokio::time::{Instant, sleep};

use super::World;
use super::inspect::Inspector;
use super::liveness::{self, RecoveryTimes};
use crate::cluster::{self, Running};
use crate::dice::Dice;
use crate::faults::{self, Kind};
use crate::invariants::equal_logs::Stored;
use crate::machine::segments;

const KEPT: &str = "what the furthest log left holds stays when all power goes";
const REMEMBERS: &str = "members come to remember everything";
/// The deadline for all members to recover from data loss, once all are running.
const REMEMBERS_WITHIN: Duration = Duration::from_secs(60);
/// The time after which power is cut on any machine whose scheduled power loss has not triggered.
const DARK_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// What is left after all machines lost power.
#[derive(Debug, Clone)]
pub(super) struct SurvivingLogs {
    /// The virtual time of the loss.
    at: Duration,
    /// The position up to which the log must survive, by group.
    kept_to: Vec<i64>,
}

impl World {
    /// Waits until the cluster is healthy, cuts all machines' power, and checks that the groups continue from the
    /// surviving data.
    pub(super) async fn total_power_loss(
        &mut self,
        inspector: &Inspector,
        took: &mut RecoveryTimes,
    ) -> Option<SurvivingLogs> {
        faults::heal(&self.cluster, &self.consumers, &self.parameters);
        let members = self.cluster.members.len();
        (0..members).for_each(|number| self.cluster.start_again(number));
        self.until_all_recovered().await?;
        liveness::recovers(self, took).await?;
        self.consumers.end();
        madsim::runtime::Handle::current().kill(self.cluster.operator);
        let mut dice = Dice::of(self.parameters.seed, "dark");
        sleep(Duration::from_millis(dice.between(0, 500))).await;
        self.power_goes(&mut dice).await;
        let left = inspector.what_is_left(self);
        for number in 0..members {
            sleep(Duration::from_millis(dice.between(0, 1_000))).await;
            self.cluster.start_again((number + members / 2) % members);
        }
        self.cluster.suspend_restarts(false);
        // A process that had exited on its own and was awaiting its automatic restart is still down.
        (0..members).for_each(|number| self.cluster.start_again(number));
        liveness::recovers(self, took).await?;
        self.stop_producers().await?;
        liveness::converges_all(self, took).await?;
        Some(left)
    }

    async fn until_all_recovered(&self) -> Option<()> {
        let began = Instant::now();
        let lacks = || self.cluster.members.iter().any(|member| !member.machine.has_all_data());
        while lacks() {
            if began.elapsed() > REMEMBERS_WITHIN {
                self.findings.report(REMEMBERS, liveness::describe(self));
            }
            if !self.findings.is_empty() {
                return None;
            }
            sleep(liveness::POLL_INTERVAL).await;
        }
        Some(())
    }

    /// All machines lose power at once, or each during a disk call.
    async fn power_goes(&self, dice: &mut Dice) {
        let (cluster, members) = (&self.cluster, self.cluster.members.len());
        cluster.suspend_restarts(true);
        if dice.one_in(2) {
            self.counts.struck(Kind::PowerAtCall);
            (0..members)
                .for_each(|number| cluster.schedule_power_loss(number, dice.between(1, 60)));
            let began = Instant::now();
            let any_up = || cluster.members.iter().any(|member| member.running() != Running::Down);
            while any_up() && began.elapsed() < DARK_WITHIN {
                sleep(POLL_INTERVAL).await;
            }
        } else {
            self.counts.struck(Kind::PowerAll);
        }
        let up = (0..members).filter(|number| cluster.members[*number].running() != Running::Down);
        up.for_each(|number| cluster.lose_power(number));
    }

    /// Reports lost acknowledged messages that had to survive, and counts the other lost messages.
    pub(super) fn judge_left(
        &self,
        left: &SurvivingLogs,
        group: usize,
        stored: &[Stored],
        given_up: i64,
    ) {
        let there: BTreeSet<i64> = stored.iter().map(|stored| stored.position).collect();
        let mut lost = 0;
        for send in self.history.sends(self.trace.elapsed()) {
            let Some((of, position)) = send.acknowledged() else { continue };
            if of != group || position < given_up || there.contains(&position) {
                continue;
            }
            if send.called > left.at || position < left.kept_to[group] {
                let (message, outcome) = (send.message, &send.outcome);
                self.findings.report(KEPT, format!("message {message} is lost: {outcome:?}"));
            }
            lost += 1;
        }
        let name = cluster::group_name(group);
        self.trace.tell(format_args!("{lost} acknowledged messages of {name} went with the power"));
    }
}

impl Inspector {
    /// Determines how much of the committed log the most up-to-date disk holds, and truncates the checkers' state to
    /// that point.
    fn what_is_left(&self, world: &World) -> SurvivingLogs {
        let mut seen = self.seen();
        seen.look(&world.cluster, &world.findings);
        let mut left = SurvivingLogs { at: world.trace.elapsed(), kept_to: Vec::new() };
        for (number, group) in seen.groups.iter_mut().enumerate() {
            let ends = (0..world.cluster.members.len()).map(|member| {
                end_of_log(world, member, number).unwrap_or_else(|error| {
                    world.findings.report(KEPT, format!("n{member}'s log does not open: {error}"));
                    LogEnd::default()
                })
            });
            let ends = Vec::from_iter(ends);
            let (term, last) = ends.iter().map(|it| (it.term, it.index)).max().unwrap_or_default();
            let committed = group.equal_logs.committed();
            let held = group.equal_logs.held_by(term, last);
            let kept_to = match ends.iter().any(|end| end.is_damaged) {
                true => group.equal_logs.doubt_after(held),
                false => group.equal_logs.truncate_after(held),
            };
            group.equal_state.truncate_after(held);
            let name = cluster::group_name(number);
            world.trace.tell(format_args!(
                "the furthest log of {name} ends with entry {last} of term {term}; {committed} were committed"
            ));
            left.kept_to.push(kept_to);
        }
        left
    }
}

/// The last entry of a log. In a damaged log only the entries before the damage count, because the others may or may
/// not be repaired.
#[derive(Default)]
struct LogEnd {
    term: Term,
    index: LogIndex,
    is_damaged: bool,
}

/// The end of a group's log on a machine's disk.
fn end_of_log(world: &World, number: usize, group: usize) -> Result<LogEnd, LogError> {
    let member = &world.cluster.members[number];
    let options = world.cluster.log_options(number, group);
    Ok(match segments::examine(&member.machine.disk, &member.log_dirs[group], options)? {
        Opened::Whole(log) => {
            LogEnd { term: log.last_term(), index: log.last_index(), is_damaged: false }
        }
        Opened::Damaged(log) => {
            let before = &log.damage().before;
            LogEnd { term: before.term, index: before.index, is_damaged: true }
        }
        Opened::Headless(_) => LogEnd { is_damaged: true, ..LogEnd::default() },
    })
}
