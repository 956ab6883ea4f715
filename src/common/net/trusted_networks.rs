//! Decides by a client's address whether it is served without an account. Every port asks here.
//!
//! Invariant: an address is trusted only if it is this machine's, a member's, or listed in `trustedNetworks`. Refused
//! clients take bounded memory, and cause a bounded number of log lines.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_base::read_lock::RwLock;
use tokio::time::{Duration, Instant};

use crate::networks::Networks;

/// The most refused addresses that are remembered, and logged within [`REPEAT_LOG`].
const REFUSED_MAX: usize = 32;
/// How long a refused address is reported.
const REFUSED_KEPT: Duration = Duration::from_secs(3_600);
/// The shortest time between two log lines about one address.
const REPEAT_LOG: Duration = Duration::from_secs(60);
/// How long the list of this machine's addresses is used before it is read again.
const OWN_ADDRESSES_KEPT: Duration = Duration::from_secs(1);

/// The addresses from which one server takes requests that no account has authenticated.
#[derive(Debug, Default)]
pub struct TrustedNetworks {
    listed: Networks,
    members: RwLock<BTreeSet<IpAddr>>,
    own: Mutex<Option<(Instant, BTreeSet<IpAddr>)>>,
    refused: Mutex<Vec<Refusal>>,
}

#[derive(Debug)]
struct Refusal {
    address: IpAddr,
    at: Instant,
    logged_at: Instant,
}

/// The refusal of a client. Its text is sent to the client, and has to fit the 255 bytes of an AMQP error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} is not served without an account: use accounts (authenticationEnabled), or add its \
     network to the server's config file, as in trustedNetworks={0}"
)]
pub struct Untrusted(pub IpAddr);

impl TrustedNetworks {
    pub fn new(listed: Networks) -> Arc<TrustedNetworks> {
        Arc::new(TrustedNetworks { listed, ..TrustedNetworks::default() })
    }

    /// Admits a client by its address.
    ///
    /// # Errors
    /// When the address is not trusted. The refusal is logged, and listed by [`TrustedNetworks::refused_lately`].
    pub fn check(&self, client: IpAddr) -> Result<(), Untrusted> {
        if self.trusts(client) {
            return Ok(());
        }
        let refusal = Untrusted(client.to_canonical());
        if self.note(refusal.0) {
            tracing::warn!(reason = %refusal, "a client was refused");
        }
        Err(refusal)
    }

    /// Like [`TrustedNetworks::check`], but records nothing.
    pub fn trusts(&self, client: IpAddr) -> bool {
        raftmq_base::inject_bug!(TrustsEveryAddress => return true);
        let client = client.to_canonical();
        client.is_loopback()
            || self.listed.contains(client)
            || self.members.read().contains(&client)
            || self.is_own(client)
    }

    /// Replaces the addresses of the members and standbys of this server's broker group.
    pub fn set_members(&self, addresses: impl IntoIterator<Item = IpAddr>) {
        *self.members.write() = addresses.into_iter().map(|it| it.to_canonical()).collect();
    }

    /// Returns the addresses that were refused within the last hour, except members that have become known since.
    pub fn refused_lately(&self) -> Vec<IpAddr> {
        let refused = self.refused.lock();
        let recent = refused.iter().filter(|it| it.at.elapsed() < REFUSED_KEPT);
        recent.map(|it| it.address).filter(|it| !self.members.read().contains(it)).collect()
    }

    /// Returns whether a refusal was recorded after this time.
    pub fn has_refused_since(&self, since: Instant) -> bool {
        self.refused.lock().iter().any(|it| it.at > since)
    }

    fn is_own(&self, address: IpAddr) -> bool {
        let mut own = self.own.lock();
        own.take_if(|(at, _)| at.elapsed() >= OWN_ADDRESSES_KEPT);
        own.get_or_insert_with(|| (Instant::now(), own_addresses())).1.contains(&address)
    }

    /// Records a refusal, and returns whether to log it.
    fn note(&self, address: IpAddr) -> bool {
        let (now, mut refused) = (Instant::now(), self.refused.lock());
        let is_due = |it: &Refusal| now - it.logged_at >= REPEAT_LOG;
        if let Some(known) = refused.iter_mut().find(|it| it.address == address) {
            let logs = is_due(known);
            known.at = now;
            if logs {
                known.logged_at = now;
            }
            return logs;
        }
        if refused.len() == REFUSED_MAX {
            let Some(replaced) = refused.iter().position(is_due) else { return false };
            refused.remove(replaced);
        }
        refused.push(Refusal { address, at: now, logged_at: now });
        true
    }
}

/// Returns the addresses of this machine's interfaces, or none if they cannot be read.
#[cfg(not(madsim))]
fn own_addresses() -> BTreeSet<IpAddr> {
    let addresses = nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(|it| it.address);
    let ip = |address: nix::sys::socket::SockaddrStorage| match address.as_sockaddr_in() {
        Some(v4) => Some(v4.ip().into()),
        None => address.as_sockaddr_in6().map(|v6| v6.ip().into()),
    };
    addresses.filter_map(ip).collect()
}

/// A simulated machine has no interfaces.
#[cfg(madsim)]
fn own_addresses() -> BTreeSet<IpAddr> {
    BTreeSet::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn only_this_machine_the_members_and_the_listed_networks_are_trusted() {
        let networks = TrustedNetworks::new("198.51.100.0/24".parse().unwrap());
        networks.set_members([ip("::ffff:203.0.113.1")]);
        let named = ["127.0.0.2", "::1", "::ffff:198.51.100.9", "203.0.113.1"].map(ip);
        assert!(named.into_iter().chain(own_addresses()).all(|it| networks.trusts(it)));
        assert!(
            !["203.0.113.2", "2001:db8::1", "0.0.0.0"].iter().any(|it| networks.trusts(ip(it)))
        );
        networks.set_members([]);
        assert_eq!(networks.check(ip("::ffff:203.0.113.1")), Err(Untrusted(ip("203.0.113.1"))));
    }

    #[tokio::test(start_paused = true)]
    async fn refused_addresses_are_bounded_in_number_and_age_and_logged_once_a_minute() {
        let networks = TrustedNetworks::default();
        let logged = || (0..=255).filter(|last| networks.note([203, 0, 113, *last].into())).count();
        assert_eq!([logged(), logged()], [REFUSED_MAX, 0]);
        tokio::time::advance(REPEAT_LOG).await;
        assert_eq!([logged(), networks.refused_lately().len()], [REFUSED_MAX; 2]);
        tokio::time::advance(REFUSED_KEPT).await;
        assert!(networks.refused_lately().is_empty());
    }
}
