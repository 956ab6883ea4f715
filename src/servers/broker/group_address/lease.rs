//! One period in which this member holds the group's address.
//!
//! Invariant: every renewal follows a fresh confirmation of this member's lead by a majority, or the leader's grant.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io;

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_protocol::group_address::ADDRESS;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::kernel::guard::Guard;
use super::kernel::{Arp, Connections, FloatingIp};
use super::{GroupAddress, grants, lifetime, offered};
use crate::member::Member;

/// The interval between renewals, and between updates of the list of connections.
pub(super) const PERIOD: Duration = Duration::from_millis(200);
/// Switches that inspect ARP allow a port few frames a second.
const ANNOUNCE_PERIOD: Duration = Duration::from_secs(2);
/// Linux answers one stray packet of a connection in half a second.
const TICKLE_PAUSE: Duration = Duration::from_millis(550);
const TICKLE_ROUNDS: u32 = 6;
/// The holder ends its lease so long before the kernel would, because its resets need the address.
const RESET_MARGIN: Duration = Duration::from_millis(200);
/// Listing connections takes at most this share of a core.
const LISTING_ONE_IN: u32 = 50;

/// Calls the kernel, which may wait for its lock on the network configuration.
// In a simulation `spawn_blocking` runs inline, and is marked as deprecated.
#[cfg_attr(madsim, allow(deprecated))]
pub(super) async fn blocking<T: Send + 'static>(
    address: &FloatingIp,
    call: impl FnOnce(&FloatingIp) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let address = address.clone();
    tokio::task::spawn_blocking(move || call(&address)).await?
}

/// Asks the leader whether this member may hold its address.
pub(super) async fn ask_leader(
    member: &Member,
    client: &RemotingClient,
    is_holder: bool,
) -> Option<RemotingCommand> {
    let leader = member.leader_elsewhere().filter(|_| grants::needs_grant(member))?;
    let question = RemotingCommand::request(request::LEASE_GROUP_ADDRESS)
        .with_ext(grants::MEMBER, member.config.raft_id())
        .with_ext(ADDRESS, offered(member))
        .with_ext(grants::IS_HOLDER, is_holder);
    client.invoke(&leader, question, lifetime(member) / 2).await.ok()
}

pub(super) fn is_granted(answer: &RemotingCommand) -> bool {
    answer.ext_fields.get(grants::IS_GRANTED) == Some("true")
}

/// Returns whether the address was added or renewed.
async fn renew(member: &Member, client: &RemotingClient, address: &FloatingIp) -> io::Result<bool> {
    let (asked, lifetime) = (Instant::now(), lifetime(member));
    let is_confirmed = match member.serving() {
        true => {
            timeout(lifetime / 2, member.replica.confirm_lead()).await == Ok(Ok(()))
                && member.serving()
        }
        false => ask_leader(member, client, true).await.is_some_and(|it| is_granted(&it)),
    };
    if !is_confirmed {
        return Ok(false);
    }
    // The process may have been frozen since the confirmation.
    blocking(address, move |it| match asked.elapsed() < lifetime / 2 {
        true => it.lease(lifetime.as_secs() as u32).map(|()| true),
        false => Ok(false),
    })
    .await
}

/// Provokes resets from whoever holds the address.
async fn tickle(address: FloatingIp, connections: Connections) {
    for _ in 0..TICKLE_ROUNDS {
        let connections = connections.clone();
        if let Err(error) = blocking(&address, move |it| connections.tickle(it.ip)).await {
            return tracing::warn!(%error, "waiting clients are not told that the group's address has moved");
        }
        sleep(TICKLE_PAUSE).await;
    }
}

pub(super) struct Lease<'a> {
    group_address: &'a GroupAddress,
    client: &'a RemotingClient,
    address: &'a FloatingIp,
    arp: Arp,
    taken: Instant,
    renewed: watch::Sender<Instant>,
}

impl<'a> Lease<'a> {
    /// Adds the address, if this member may hold it.
    pub async fn take(
        group_address: &'a GroupAddress,
        client: &'a RemotingClient,
        address: &'a FloatingIp,
    ) -> io::Result<Option<Lease<'a>>> {
        let arp = Arp::open(address)?;
        let is_taken = renew(&group_address.member, client, address).await?;
        let taken = Instant::now();
        Ok(is_taken.then(|| Lease {
            group_address,
            client,
            address,
            arp,
            taken,
            renewed: watch::Sender::new(taken),
        }))
    }

    /// Keeps the address until a successor announces it or the lease ends. Returns the time of the last renewal.
    pub async fn keep(&self, inherited: Connections) -> io::Result<Instant> {
        tokio::select! {
            biased;
            () = self.expired() => {}
            () = self.announce(&inherited) => {}
            Err(error) = self.keep_renewing() => return Err(error),
            Err(error) = self.list_connections(&inherited) => return Err(error),
            claimed = self.claimed_by_successor() => claimed?,
        }
        Ok(*self.renewed.borrow())
    }

    fn age(&self) -> Duration {
        self.renewed.borrow().elapsed()
    }

    async fn expired(&self) {
        while let Some(left) =
            lifetime(&self.group_address.member).checked_sub(self.age() + RESET_MARGIN)
        {
            sleep(left).await;
        }
    }

    async fn keep_renewing(&self) -> io::Result<!> {
        let guard = blocking(self.address, Guard::start).await;
        if let Err(error) = &guard {
            tracing::warn!(%error, "after a crash, the group's address stays until its lease ends");
        }
        loop {
            sleep(PERIOD).await;
            if renew(&self.group_address.member, self.client, self.address).await? {
                self.renewed.send_replace(Instant::now());
            }
        }
    }

    async fn announce(&self, inherited: &Connections) {
        let (mut round, mut renewed) = (0, self.renewed.subscribe());
        loop {
            // A frame that cannot be sent is like a lost one.
            _ = self.arp.announce();
            if round == 0 {
                tokio::spawn(tickle(self.address.clone(), inherited.clone()));
            }
            if round < TICKLE_ROUNDS {
                round += 1;
                sleep(TICKLE_PAUSE).await;
            } else {
                // Another machine with the address answers a probe, but not an announcement.
                *self.group_address.obstacle.lock() = None;
                _ = self.arp.probe();
                sleep(ANNOUNCE_PERIOD).await;
            }
            // A deposed leader must not draw the clients back.
            renewed.mark_unchanged();
            _ = renewed.changed().await;
        }
    }

    async fn list_connections(&self, inherited: &Connections) -> io::Result<!> {
        loop {
            let (own, took) = blocking(self.address, |it| {
                let began = Instant::now();
                Ok((Connections::at(it.ip)?, began.elapsed()))
            })
            .await?;
            // A successor finishes the resets if this member fails before they are done.
            let is_tickling = self.taken.elapsed() < TICKLE_PAUSE * TICKLE_ROUNDS;
            let list =
                [own.as_bytes(), if is_tickling { inherited.as_bytes() } else { &[] }].concat();
            let version = BuildHasherDefault::<DefaultHasher>::new().hash_one(&list).to_string();
            self.group_address.held.send_replace(Some((version, list.into())));
            sleep((took * LISTING_ONE_IN).clamp(PERIOD, ANNOUNCE_PERIOD)).await;
        }
    }

    async fn claimed_by_successor(&self) -> io::Result<()> {
        loop {
            let mac = self.arp.claim().await?;
            if !self.group_address.member.serving()
                || self.age() > lifetime(&self.group_address.member) / 2
            {
                return Ok(());
            }
            // Until then it is the predecessor, whose lease has not ended.
            if self.taken.elapsed() > 2 * lifetime(&self.group_address.member) {
                *self.group_address.obstacle.lock() = Some(format!("the machine {mac} has it"));
            }
        }
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        let before = Connections::at(self.address.ip);
        // The resets come first, because they need the address as their source.
        if let Err(error) = Connections::reset_at(self.address.ip) {
            tracing::warn!(%error, "connections at the group's address stay open here until they time out");
        }
        if let Err(error) = self.address.remove() {
            tracing::warn!(%error, "the group's address stays until its lease ends");
        }
        self.group_address.held.send_replace(None);
        // A reset can be lost, a client can come just after it, and the successor may know of neither.
        let lists = [before, Connections::at(self.address.ip)].into_iter().flatten();
        for connections in lists.filter(|it| !it.as_bytes().is_empty()) {
            tokio::spawn(tickle(self.address.clone(), connections));
        }
        tracing::info!(ip = %self.address.ip, "released the group's address");
    }
}
