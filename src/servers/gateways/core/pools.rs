//! The resources that all users of a gateway share, and each user's part of them.
//!
//! Up to a pool's limit, anybody may take more. Beyond the limit is a reserve. A user may take from it only while it
//! holds less than what is left, as with the dynamic thresholds of a switch's shared buffer.
//!
//! Invariant: a sole user gets the whole limit, and no user takes more than half of the remaining reserve.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use raftmq_protocol::gateway::report::{PoolUse, UserUse};
use raftmq_protocol::gateway::{FanOut, QUEUES_MAX, RESERVED_QUEUES, Routes};

use crate::context::Context;

/// The limit of partial packets, and that of unsent output.
pub(crate) const BUFFER_BYTES_MAX: usize = 256 << 20;
/// Decoded forms may take this multiple of `gatewayStateBytesMax`, which is enough for a state of usual rows.
const DECODED_PER_STORED: usize = 4;
/// Further memory for what has no row: clean sessions, channels and consumers.
const TRANSIENT_BYTES: usize = 256 << 20;
/// Maximum number of bindings per group, so that one write batch can remove them all.
const BINDINGS_MAX: usize = 100_000;
/// Maximum size of the patterns that the fan-out checks of one step scan. One SUBSCRIBE may have many filters.
const SCANNED_BYTES_MAX: usize = 32 << 20;
/// A step's scan budget, as a multiple of its write budget.
const SCANNED_PER_STORED: usize = 4;
/// Maximum number of users that a report lists for a pool.
const LISTED_USERS_MAX: usize = 10;

/// A shared resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    /// The bytes of rows, which every member holds.
    State,
    /// The bytes that only the leader holds: decoded rows, indexes, and what has no row.
    Memory,
    /// The number of AMQP bindings.
    Bindings,
    /// The bytes of partial packets and open transactions.
    Uploads,
    /// The bytes that clients have not read.
    Output,
}

const POOLS: [(Pool, &str); 5] = [
    (Pool::State, "state"),
    (Pool::Memory, "memory"),
    (Pool::Bindings, "bindings"),
    (Pool::Uploads, "uploads"),
    (Pool::Output, "output"),
];

/// The fill level of a pool.
#[derive(Clone, Copy)]
pub(crate) struct Level {
    used: usize,
    limit: usize,
    reserve: usize,
}

impl Level {
    fn new(used: usize, limit: usize) -> Level {
        Level { used, limit, reserve: limit / 4 }
    }

    /// What is left of the limit and the reserve.
    pub fn left(self) -> usize {
        (self.limit + self.reserve).saturating_sub(self.used)
    }

    /// How much more a user who holds `own` may take.
    pub fn room(self, own: usize) -> usize {
        self.limit.saturating_sub(self.used).max(self.left().saturating_sub(own).div_ceil(2))
    }
}

type Counters = [AtomicUsize; POOLS.len()];

#[derive(Default)]
struct Account {
    own: Counters,
    all: Arc<Counters>,
}

/// What each user of one gateway holds.
#[derive(Default)]
pub struct Pools {
    all: Arc<Counters>,
    accounts: Mutex<BTreeMap<String, Arc<Account>>>,
}

impl Pools {
    /// Returns an empty charge on a user's account.
    pub fn charge(&self, user: &str) -> Charge {
        let mut accounts = self.accounts.lock();
        let account = accounts.get(user).cloned().unwrap_or_else(|| {
            let account =
                Arc::new(Account { own: Counters::default(), all: Arc::clone(&self.all) });
            accounts.insert(user.to_owned(), Arc::clone(&account));
            account
        });
        Charge { account, amounts: Default::default() }
    }
}

/// What one object holds, on its user's account. Dropping the charge releases it. The default belongs to no gateway.
#[derive(Default)]
pub struct Charge {
    account: Arc<Account>,
    amounts: [usize; POOLS.len()],
}

impl Charge {
    /// Sets what the object holds of a pool.
    pub fn set(&mut self, pool: Pool, amount: usize) {
        let change =
            amount.wrapping_sub(std::mem::replace(&mut self.amounts[pool as usize], amount));
        if change != 0 {
            self.account.own[pool as usize].fetch_add(change, Ordering::Relaxed);
            self.account.all[pool as usize].fetch_add(change, Ordering::Relaxed);
        }
    }

    /// Returns the charge with an amount set.
    #[must_use]
    pub fn with(mut self, pool: Pool, amount: usize) -> Charge {
        self.set(pool, amount);
        self
    }

    /// Returns an empty charge on the same account.
    #[must_use]
    pub fn sibling(&self) -> Charge {
        Charge { account: Arc::clone(&self.account), amounts: Default::default() }
    }

    /// Moves the amounts to the account of another charge.
    pub fn transfer_to(&mut self, other: &Charge) {
        *self = POOLS
            .iter()
            .fold(other.sibling(), |moved, (pool, _)| moved.with(*pool, self.get(*pool)));
    }

    /// Whether two charges are on one account.
    pub fn has_user_of(&self, other: &Charge) -> bool {
        Arc::ptr_eq(&self.account, &other.account)
    }

    pub(crate) fn get(&self, pool: Pool) -> usize {
        self.amounts[pool as usize]
    }

    /// What all objects of the user hold.
    pub(crate) fn of_user(&self, pool: Pool) -> usize {
        self.account.own[pool as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn level(&self, pool: Pool, limit: usize) -> Level {
        Level::new(self.account.all[pool as usize].load(Ordering::Relaxed), limit)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        POOLS.iter().for_each(|(pool, _)| self.set(*pool, 0));
    }
}

impl Context {
    fn level(&self, pool: Pool) -> Level {
        let (stored_bytes, stored_bytes_max) = self.host.state_bytes();
        let charged = self.host.pools().all[pool as usize].load(Ordering::Relaxed);
        match pool {
            // The applied rows lag by two steps, and the charges leave out the progress of deliveries.
            Pool::State => Level::new(charged.max(stored_bytes), stored_bytes_max),
            Pool::Memory => {
                let decoded_bytes =
                    stored_bytes_max.saturating_mul(DECODED_PER_STORED).min(usize::MAX / 2);
                Level::new(charged, decoded_bytes + TRANSIENT_BYTES)
            }
            Pool::Bindings => Level::new(charged, BINDINGS_MAX),
            Pool::Uploads => Level::new(charged, self.connections.upload_bytes_max()),
            Pool::Output => Level::new(charged, BUFFER_BYTES_MAX),
        }
    }

    /// Checks that a user may add an object to a pool. `amount` matters only if it could use up the reserve.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn check_pool(&self, pool: Pool, user: &Charge, amount: usize) -> Result<(), String> {
        let level = self.level(pool);
        let is_modest = amount <= level.left().saturating_sub(level.left().min(level.reserve) / 2);
        if level.room(user.of_user(pool)) > 0 && (is_modest || !self.host.has_accounts()) {
            return Ok(());
        }
        Err(match pool {
            Pool::State => {
                format!("the state has reached gatewayStateBytesMax, {} bytes", level.limit)
            }
            Pool::Bindings => format!("a broker group has at most {BINDINGS_MAX} bindings"),
            _ => format!(
                "the gateway's memory has reached {} bytes: raise gatewayStateBytesMax",
                level.limit
            ),
        })
    }

    /// Checks that a user may add rows, with a payload of `bytes`.
    ///
    /// # Errors
    /// The limit that is reached.
    pub fn check_state_quota(&self, user: &Charge, bytes: usize) -> Result<(), String> {
        self.host.check_group_state()?;
        [Pool::State, Pool::Memory]
            .into_iter()
            .try_for_each(|pool| self.check_pool(pool, user, bytes))
    }

    /// Whether a user may add a target to a pattern, given that a record must name all targets that it matches.
    pub fn has_fan_out_for(
        &mut self,
        routes: &Routes,
        pattern: &str,
        is_own: impl Fn(u64) -> bool,
    ) -> bool {
        if routes.fan_out_bound() < QUEUES_MAX {
            return true;
        }
        if self.step.scanned_bytes > SCANNED_BYTES_MAX {
            return false;
        }
        let FanOut { all, own, scanned_bytes } = routes.fan_out(pattern, is_own);
        self.step.scanned_bytes += scanned_bytes;
        self.charge(scanned_bytes / SCANNED_PER_STORED);
        Level { used: all, limit: QUEUES_MAX, reserve: RESERVED_QUEUES }.room(own) > 0
    }

    pub(crate) fn pool_uses(&self) -> [PoolUse; POOLS.len()] {
        let pools = self.host.pools();
        pools.accounts.lock().retain(|_, account| Arc::strong_count(account) > 1);
        POOLS.map(|(pool, name)| {
            let (level, accounts) = (self.level(pool), pools.accounts.lock());
            let held = accounts
                .iter()
                .map(|(user, it)| (Reverse(it.own[pool as usize].load(Ordering::Relaxed)), user));
            let mut held = Vec::from_iter(held.filter(|(used, _)| used.0 > 0));
            held.sort_unstable();
            let users = held.into_iter().take(LISTED_USERS_MAX).map(|(Reverse(used), user)| {
                UserUse { user: user.clone(), used, share: used + level.room(used) }
            });
            PoolUse {
                name: name.to_owned(),
                used: level.used,
                limit: level.limit,
                users: users.collect(),
            }
        })
    }
}

/// Reports the widest fan-out of a message. Far from the limit, a coarse bound saves the scan.
pub fn fan_out_use(routes: &Routes) -> PoolUse {
    let used = match routes.fan_out_bound() {
        bound if bound < QUEUES_MAX / 2 => bound,
        _ => routes.fan_out("#", |_| false).all,
    };
    PoolUse { name: "fanout".to_owned(), used, limit: QUEUES_MAX, users: Vec::new() }
}
