//! The privileges that holding an address needs.

use std::io;

use nix::libc::{AF_NETLINK, AF_PACKET};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use socket2::{Socket, Type};

const NEEDED: [(&str, CapabilitySet); 2] =
    [("CAP_NET_ADMIN", CapabilitySet::NET_ADMIN), ("CAP_NET_RAW", CapabilitySet::NET_RAW)];

/// Fails with the name of a missing capability or address family.
pub fn check() -> io::Result<()> {
    let own = capabilities(None)?.effective;
    let missing =
        Vec::from_iter(NEEDED.iter().filter(|it| !own.contains(it.1)).map(|it| it.0)).join(" and ");
    if !missing.is_empty() {
        return Err(io::Error::other(format!(
            "this process lacks {missing}: see AmbientCapabilities in raftmq-broker@.service"
        )));
    }
    for (name, family) in [("AF_NETLINK", AF_NETLINK), ("AF_PACKET", AF_PACKET)] {
        Socket::new(family.into(), Type::RAW, None).map_err(|error| {
            io::Error::other(format!(
                "{name}: {error}: see RestrictAddressFamilies in raftmq-broker@.service"
            ))
        })?;
    }
    Ok(())
}

/// Drops the capabilities for this thread and those that it starts.
pub fn give_up() -> io::Result<()> {
    let mut own = capabilities(None)?;
    let needed = CapabilitySet::from_iter(NEEDED.map(|it| it.1));
    if own.permitted.intersects(needed) {
        [&mut own.effective, &mut own.permitted, &mut own.inheritable]
            .into_iter()
            .for_each(|set| set.remove(needed));
        set_capabilities(None, own)?;
    }
    Ok(())
}
