//! Serves consumers: pulls, pops, offsets, and the locks of queues that are consumed in order.

use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::host::Host;
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};

use self::backlog::Pulled;
use self::catch_up::CatchUp;
use self::commits::OffsetCommits;
use self::long_polling::LongPolling;
use self::parked_pull::Pull;
use self::pop::Popping;
use self::pop::lite::subscriptions::LiteSubscriptions;
use self::pop::waiting::WaitingPops;
use self::recent_resets::RecentResets;
use self::reset_notices::ResetNotices;
use crate::access::AccessControl;
use crate::clients::Clients;
use crate::group_address::GroupAddress;
use crate::member::Member;

pub mod assignment;
pub mod backlog;
pub mod catch_up;
mod commit_times;
pub mod commits;
pub mod flush;
pub mod long_polling;
pub mod offsets;
pub(super) mod paced_fetch;
pub mod parked_pull;
pub mod pop;
pub mod pull;
mod pull_filter;
pub mod queue_locks;
pub mod recent_resets;
pub mod reset_notices;
pub mod retry_owner;
pub mod stuck;
mod transfer_limit;

/// Maximum number of offset commits that wait to be written to the log.
const COMMITS_MAX: usize = 100_000;
/// Maximum number of backward offset commits that are held to see whether their connection closes.
const COMMITS_BACK_MAX: usize = 10_000;
/// Default catch-up read rate for lagging consumers, per second and core.
const CATCH_UP_BYTES_PER_CORE: u64 = 40 << 20;

/// The requests that wait for messages. They exist before the state machine, which wakes them.
#[derive(Clone)]
pub struct Waiters {
    pub pulls: Arc<LongPolling<Pull>>,
    pub pops: Arc<WaitingPops>,
    /// The clients that wait for messages of lite topics.
    pub lite: Arc<LiteSubscriptions>,
}

impl Waiters {
    pub fn new(config: &BrokerConfig) -> Waiters {
        Waiters {
            pulls: Arc::new(LongPolling::new(config.long_polling_requests_max)),
            lite: Arc::default(),
            pops: Arc::new(WaitingPops::new(config.max_pop_polling_size, config.pop_polling_size)),
        }
    }
}

/// Shared state used only for serving consumers.
pub struct Consuming {
    pub member: Arc<Member>,
    access: Arc<AccessControl>,
    clients: Arc<Clients>,
    group_address: Arc<GroupAddress>,

    /// Pulls that wait for messages.
    pub long_polling: Arc<LongPolling<Pull>>,
    /// Offset commits that wait to be written to the log.
    pub commits: OffsetCommits,
    /// Shared state for POP.
    pub popping: Popping,
    /// Tracks which consumers have seen an operator's offset resets.
    pub reset_notices: ResetNotices,
    /// Deduplicates the resets that come through aliases.
    pub recent_resets: RecentResets,
    /// How far groups have pulled.
    pub pulled: Pulled,
    /// Tracks ordered-consumption queues whose offset is not advancing.
    pub stalled_queues: stuck::StalledQueues,
    /// Limits the reads of consumers that are far behind.
    pub catch_up: Arc<CatchUp>,
    /// Permits for commits that move an offset backwards, which are held briefly.
    commits_back: Arc<Semaphore>,
    /// A message within this distance of the log's end counts as recent, because memory is assumed to hold it.
    memory_reach_bytes: u64,
}

impl Consuming {
    /// Creates the consumer-side state, sized for this configuration and host.
    pub fn new<H: Host>(
        member: Arc<Member>,
        access: Arc<AccessControl>,
        clients: Arc<Clients>,
        group_address: Arc<GroupAddress>,
        host: &H,
        waiters: Waiters,
    ) -> Consuming {
        let (config, Waiters { pulls, pops, lite }) = (&member.config, waiters);
        let period = Duration::from_millis(config.consumer_offset_propose_interval_ms);
        let catch_up_bytes_per_second = match config.catch_up_bytes_per_second {
            0 => CATCH_UP_BYTES_PER_CORE * host.cores(),
            bytes_per_second => bytes_per_second,
        };
        Consuming {
            long_polling: pulls,
            commits: OffsetCommits::new(period, COMMITS_MAX),
            popping: Popping::new(pops, lite),
            reset_notices: ResetNotices::default(),
            recent_resets: RecentResets::default(),
            pulled: Pulled::default(),
            stalled_queues: stuck::StalledQueues::default(),
            catch_up: Arc::new(CatchUp::new(catch_up_bytes_per_second, Instant::now())),
            commits_back: Arc::new(Semaphore::new(COMMITS_BACK_MAX)),
            memory_reach_bytes: host.memory_bytes() / 100
                * config.access_message_in_memory_max_ratio.clamp(0, 100).unsigned_abs(),
            member,
            access,
            clients,
            group_address,
        }
    }

    /// Handles a step-down: rejects buffered commits, which must go to the next leader, and releases parked pulls.
    pub fn on_step_down(&self, refusal: &Refusal) {
        self.commits.abandon(refusal);
        self.commits.times.sample(false, tokio::time::Instant::now());
        self.reset_notices.clear();
        self.pulled.clear();
        self.release_waiting();
    }

    /// Releases all long-polling pulls and POPs, so that they return whatever is available.
    pub fn release_waiting(&self) {
        self.long_polling.release_all();
        self.popping.waiting.release_all();
        self.popping.lite.release_all();
    }
}
