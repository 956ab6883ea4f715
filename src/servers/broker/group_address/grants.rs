//! The leader decides who holds the addresses that are not its own: that of a standby site, and the group's former one.
//! Such a holder forwards to the leader, so clients that keep their address go on.
//!
//! Invariant: a leader grants an address to one member at a time, and no voter gets an address that the log lacks.

use std::collections::BTreeMap;

use raft_log::Term;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::group_address::ADDRESS;
use tokio::time::{Duration, Instant};

use super::{GroupAddress, HELD_KEY, agreed, agreement, lifetime, offered};
use crate::member::Member;
use crate::policy::settings::store_settings;
use crate::request::answer::{Failure, Outcome, success};

/// Fields of `LEASE_GROUP_ADDRESS`: the Raft id of the sender, and whether it holds the address already.
pub const MEMBER: &str = "member";
pub const IS_HOLDER: &str = "isHolder";
/// Fields of its response: whether the sender may hold the address, or else the client address of the member that does.
pub const IS_GRANTED: &str = "isGranted";
pub const HOLDER: &str = "holder";

/// What a leader has been asked in its term.
#[derive(Default)]
pub(super) struct Grants {
    term: Term,
    /// The address for which each member asked last, and when.
    offers: BTreeMap<u64, (String, Instant)>,
    /// Each address's holder and its last renewal. Without a holder, the time of the first request.
    holders: BTreeMap<String, (Option<u64>, Instant)>,
}

impl Grants {
    /// Returns who may hold an address now. A new leader leaves its former holder a lease's time to ask.
    fn holder(
        &mut self,
        address: &str,
        asker: u64,
        is_holder: bool,
        lease: Duration,
    ) -> Option<u64> {
        let now = Instant::now();
        self.holders.retain(|known, _| self.offers.values().any(|it| it.0 == *known));
        let (holder, at) = self.holders.entry(address.to_owned()).or_insert((None, now));
        if holder.map_or(is_holder, |it| it == asker) || now - *at > lease {
            (*holder, *at) = (Some(asker), now);
        }
        *holder
    }
}

/// Returns whether this member needs the leader's grant to hold its address.
pub fn needs_grant(member: &Member) -> bool {
    member.is_member()
        && (!stays_voter(member, member.config.raft_id()) || super::is_lacking(member))
}

fn stays_voter(member: &Member, id: u64) -> bool {
    let members = member.members();
    members.voters.contains(&id) && !members.standbys.contains(&id)
}

/// Answers `LEASE_GROUP_ADDRESS`.
pub async fn answer(group_address: &GroupAddress, question: &RemotingCommand) -> Outcome {
    let (member, fields) = (&group_address.member, &question.ext_fields);
    let asker = fields.get(MEMBER).and_then(|it| it.parse().ok());
    let asker = asker.filter(|id| member.members().is_member(*id));
    let address = fields.get(ADDRESS).filter(|it| it.parse::<std::net::SocketAddrV4>().is_ok());
    let Some((asker, address)) = asker.zip(address) else {
        return Err(Failure::invalid(
            "name a member of this group, and an IPv4 address with its port",
        ));
    };
    let (term, lease) = (member.status.borrow().term, lifetime(member));
    let is_former =
        member.stored_settings().get(HELD_KEY).is_some_and(|it| it.file_value == address);
    let (holder, is_majoritys) = {
        let mut grants = group_address.grants.lock();
        if grants.term != term {
            *grants = Grants { term, ..Grants::default() };
        }
        grants.offers.insert(asker, (address.to_owned(), Instant::now()));
        let offers = |id| match id == member.config.raft_id() {
            true => offered(member) == address,
            false => {
                grants.offers.get(&id).is_some_and(|it| it.0 == address && it.1.elapsed() < lease)
            }
        };
        let is_majoritys = member.members().is_quorum(offers);
        let holder = if address == offered(member) {
            Some(member.config.raft_id())
        } else if is_former || !stays_voter(member, asker) {
            grants.holder(address, asker, fields.get(IS_HOLDER) == Some("true"), lease)
        } else {
            None
        };
        (holder, is_majoritys)
    };
    if is_majoritys {
        change_address(member, address).await?;
    }
    let mut answer = success().with_ext(IS_GRANTED, holder == Some(asker));
    let status = member.status.borrow();
    let of_peer =
        status.peers.iter().find(|it| Some(it.id) == holder).and_then(|it| it.client_addr.as_ref());
    of_peer.inspect(|it| answer.ext_fields.insert(HOLDER, it.as_str()));
    Ok(answer)
}

/// Makes an address that a majority of the voters offers the group's. Its first address needs all voters, because one
/// of them may be unable to hold any.
async fn change_address(member: &Member, address: &str) -> Result<(), Failure> {
    let _turn = member.live.turn.lock().await;
    if !["", address].contains(&agreed(member).as_str()) {
        store_settings(member, [agreement(member, address)].into()).await?;
        tracing::warn!(address, "the group's address has changed");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(2);

    fn ask(grants: &mut Grants, asker: u64, is_holder: bool) -> Option<u64> {
        grants.offers.insert(asker, ("a".to_owned(), Instant::now()));
        grants.holder("a", asker, is_holder, LEASE)
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_stays_with_its_holder_until_a_lease_passes_without_a_renewal() {
        let grants = &mut Grants::default();
        assert_eq!([ask(grants, 4, false), ask(grants, 5, true)], [None, Some(5)]);
        tokio::time::advance(LEASE).await;
        assert_eq!([ask(grants, 4, true), ask(grants, 5, true)], [Some(5); 2]);
        tokio::time::advance(LEASE * 2).await;
        assert_eq!([ask(grants, 4, false), ask(grants, 5, true)], [Some(4); 2]);
    }
}
