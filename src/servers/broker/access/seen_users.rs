//! Records which connections sign as which user, and with which password, since this broker started.
//!
//! Invariants: memory is bounded. A connection takes the table's lock about once a second, not for each request.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raftmq_access::changes::USERS_MAX;
use raftmq_access::{Accounts, Caller, PasswordId};
use raftmq_protocol::gateway::Gateway;
use tokio::time::{Duration, Instant};

/// Maximum number of recorded connections.
const CONNECTIONS_MAX: usize = 200_000;
/// Maximum number of recorded users, with room for deleted ones.
const SEEN_USERS_MAX: usize = 2 * USERS_MAX;
/// How many passwords of a user are remembered: two of its account, and two of the servers if it has their name.
const PASSWORDS_MAX: usize = 4;
/// How long the connection of another server counts after its last request. Clients ask for routes every 30 s.
const ELSEWHERE_FOR: Duration = Duration::from_secs(300);
/// The number of words that remember what was recorded in this second.
const RECENT_SLOTS: usize = 1 << 14;

/// A client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A remoting connection to this member, by its id.
    Remoting(u64),
    /// A connection to a gateway of this leader, by its id. It uses its password for as long as it is open.
    Gateway(Gateway, u64),
    /// A connection to a gRPC front end, whose end this member does not see.
    Grpc(SocketAddr),
    /// Likewise to a name server. The port is zero if the name server does not tell it.
    NameServer(SocketAddr),
}

/// The last request of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Use {
    pub source: Source,
    pub address: SocketAddr,
    pub password: Option<PasswordId>,
    pub at: Instant,
}

/// What is known of one user.
#[derive(Debug, Default)]
pub struct Uses {
    /// The last use of each of its recent passwords.
    pub passwords: Vec<Use>,
    pub connections: Vec<Use>,
    /// Whether the table was full lately.
    pub is_partial: bool,
}

/// The users who have signed a request, and their connections.
pub struct SeenUsers {
    table: Mutex<Table>,
    /// Hashes of a connection, its user, its password and the second, each in the slot that the first three select.
    recent: Box<[AtomicU64]>,
    started_at: Instant,
}

#[derive(Default)]
struct Table {
    /// The last use of each password, newest first.
    users: BTreeMap<Arc<str>, Vec<Use>>,
    /// One connection may sign with several users and passwords.
    connections: BTreeMap<(Source, Arc<str>, Option<PasswordId>), Use>,
    swept_at: Option<Instant>,
    full_at: Option<Instant>,
}

impl Default for SeenUsers {
    fn default() -> SeenUsers {
        let recent = std::iter::repeat_with(AtomicU64::default).take(RECENT_SLOTS).collect();
        SeenUsers { table: Mutex::default(), recent, started_at: Instant::now() }
    }
}

impl SeenUsers {
    /// Records a request that a user has signed. `client` is `None` if another server records the connection.
    pub fn note(&self, caller: &Caller, client: Option<(Source, SocketAddr)>) {
        let Some(name) = &caller.name else { return };
        let at = Instant::now();
        let key = [client.map_or(0, |it| it.0.number()), caller.password.map_or(0, |it| it.0)];
        let key = key.into_iter().chain(name.bytes().map(u64::from)).fold(0, mix);
        let slot = &self.recent[key as usize % RECENT_SLOTS];
        let mark = mix(key, (at - self.started_at).as_secs());
        if slot.load(Ordering::Relaxed) == mark {
            return;
        }
        slot.store(mark, Ordering::Relaxed);
        let password = caller.password;
        self.table
            .lock()
            .note(name, client.map(|(source, address)| Use { source, address, password, at }));
    }

    /// Forgets a connection that has ended.
    pub fn closed(&self, source: Source) {
        let mut table = self.table.lock();
        let from = table.connections.range((source, Arc::default(), None)..);
        let keys =
            Vec::from_iter(from.map(|(key, _)| key).take_while(|it| it.0 == source).cloned());
        for key in keys {
            if let (Some(last), Source::Gateway(..)) = (table.connections.remove(&key), source) {
                table.note_password(&key.1, Some(Use { at: Instant::now(), ..last }));
            }
        }
    }

    /// Returns whether a user has signed a request. It may have been deleted since.
    pub fn has(&self, name: &str) -> bool {
        self.table.lock().users.contains_key(name)
    }

    /// Returns the users that have an account but have not signed any request.
    pub fn missing<'a>(&self, accounts: &'a Accounts) -> Vec<&'a str> {
        let table = self.table.lock();
        let names = accounts.iter().map(|(name, _)| &**name);
        names.filter(|name| !table.users.contains_key(*name)).collect()
    }

    /// Returns what is known of a user.
    pub fn of(&self, name: &str) -> Uses {
        let (table, now) = (self.table.lock(), Instant::now());
        let own = table.connections.iter().filter(|(key, it)| &*key.1 == name && it.counts(now));
        let connections = own.map(|(_, last)| match last.source {
            Source::Gateway(..) => Use { at: now, ..*last },
            _ => *last,
        });
        Uses {
            passwords: table.users.get(name).cloned().unwrap_or_default(),
            connections: connections.collect(),
            is_partial: table.full_at.is_some_and(|at| now - at < ELSEWHERE_FOR),
        }
    }
}

impl Table {
    fn note(&mut self, name: &Arc<str>, used: Option<Use>) {
        self.note_password(name, used);
        let Some(used) = used else { return };
        if self.swept_at.is_none_or(|at| used.at - at >= ELSEWHERE_FOR) {
            self.swept_at = Some(used.at);
            self.connections.retain(|_, last| last.counts(used.at));
        }
        let key = (used.source, Arc::clone(name), used.password);
        if self.connections.len() < CONNECTIONS_MAX || self.connections.contains_key(&key) {
            self.connections.insert(key, used);
        } else {
            self.full_at = Some(used.at);
        }
    }

    fn note_password(&mut self, name: &Arc<str>, used: Option<Use>) {
        if self.users.len() >= SEEN_USERS_MAX && !self.users.contains_key(name) {
            let idlest = self.users.iter().min_by_key(|(_, uses)| uses.first().map(|it| it.at));
            if let Some(idlest) = idlest.map(|(name, _)| Arc::clone(name)) {
                self.users.remove(&idlest);
            }
        }
        let uses = self.users.entry(Arc::clone(name)).or_default();
        if let Some(used) = used.filter(|it| it.password.is_some()) {
            uses.retain(|it| it.password != used.password);
            uses.truncate(PASSWORDS_MAX - 1);
            uses.insert(0, used);
        }
    }
}

impl Use {
    /// Returns whether the connection counts as open.
    fn counts(&self, now: Instant) -> bool {
        matches!(self.source, Source::Remoting(_) | Source::Gateway(..))
            || now - self.at < ELSEWHERE_FOR
    }
}

impl Source {
    /// Returns the protocol's name in reports.
    pub fn protocol(self) -> &'static str {
        match self {
            Source::Remoting(_) => "remoting",
            Source::Gateway(Gateway::Mqtt, _) => "mqtt",
            Source::Gateway(Gateway::Amqp, _) => "amqp",
            Source::Grpc(_) => "grpc",
            Source::NameServer(_) => "nameServer",
        }
    }

    fn number(self) -> u64 {
        let of_address = |kind, address: SocketAddr| {
            let bits = match address {
                SocketAddr::V4(it) => it.ip().to_bits().into(),
                SocketAddr::V6(it) => it.ip().to_bits(),
            };
            [kind, (bits >> 64) as u64, bits as u64, address.port().into()]
        };
        let words = match self {
            Source::Remoting(id) => [1, id, 0, 0],
            Source::Gateway(gateway, id) => [2, id, gateway as u64, 0],
            Source::Grpc(address) => of_address(3, address),
            Source::NameServer(address) => of_address(4, address),
        };
        words.into_iter().fold(0, mix)
    }
}

/// Adds a word to a hash. A send pays for this, and a collision only takes the lock, so it is one multiplication.
fn mix(hash: u64, word: u64) -> u64 {
    (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32)
}

#[cfg(test)]
mod tests {
    use raftmq_access::Account;
    use raftmq_protocol::credentials::Secret;

    use super::*;

    fn ann(secret: &str) -> Caller {
        Caller::user("ann", &Arc::new(Account::new(Secret::new(secret), false)))
    }

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    #[tokio::test(start_paused = true)]
    async fn connections_are_forgotten_when_they_end_and_the_last_use_of_a_password_stays() {
        let (seen, began) = (SeenUsers::default(), Instant::now());
        let device = Source::Gateway(Gateway::Mqtt, 1);
        seen.note(&ann("old"), Some((device, address(1))));
        seen.note(&ann("new"), Some((Source::Remoting(1), address(2))));
        seen.note(&ann("new"), Some((Source::Grpc(address(3)), address(3))));
        seen.note(&ann("new"), None);
        let ports =
            || Vec::from_iter(seen.of("ann").connections.iter().map(|it| it.address.port()));
        assert_eq!(ports(), [2, 1, 3]);
        tokio::time::advance(ELSEWHERE_FOR).await;
        assert_eq!(ports(), [2, 1]);
        seen.closed(Source::Remoting(1));
        assert_eq!(ports(), [1]);
        seen.closed(device);
        let last =
            Vec::from_iter(seen.of("ann").passwords.iter().map(|it| (it.password, it.at - began)));
        assert_eq!(
            last,
            [(ann("old").password, ELSEWHERE_FOR), (ann("new").password, Duration::ZERO)]
        );
        assert!(ports().is_empty() && seen.has("ann") && !seen.has("bob"));
    }

    #[tokio::test(start_paused = true)]
    async fn further_requests_of_a_connection_take_no_lock_within_a_second() {
        let (seen, client) = (SeenUsers::default(), Some((Source::Remoting(1), address(1))));
        seen.note(&ann("a"), client);
        let locked = seen.table.lock();
        seen.note(&ann("a"), client);
        drop(locked);
        tokio::time::advance(Duration::from_secs(1)).await;
        seen.note(&ann("a"), client);
        assert_eq!(seen.of("ann").passwords[0].at, Instant::now());
    }
}
