//! Finds the interface for a floating address, and adds and removes the address.

use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::address::{AddressAttribute, AddressMessage, CacheInfo};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::ifaddrs::getifaddrs;
use nix::libc::NETLINK_ROUTE;
use nix::net::if_::if_nametoindex;

use crate::netlink;

/// An address and the interface on which this machine can hold it.
#[derive(Debug, Clone)]
pub struct FloatingIp {
    pub ip: Ipv4Addr,
    /// A name outlasts the index, which changes when a bond or VLAN is made anew.
    pub interface: String,
}

/// An interface's name, with an address and its netmask.
type Assigned = (String, Ipv4Addr, Ipv4Addr);

fn assigned() -> io::Result<Vec<Assigned>> {
    let all = getifaddrs()?.filter_map(|it| {
        let name = it.interface_name.split(':').next()?.to_owned();
        Some((name, it.address?.as_sockaddr_in()?.ip(), it.netmask?.as_sockaddr_in()?.ip()))
    });
    Ok(all.collect())
}

/// Returns a test for whether an address is in none of this machine's subnets.
pub(crate) fn is_routed() -> io::Result<impl Fn(Ipv4Addr) -> bool> {
    let assigned = assigned()?;
    Ok(move |ip: Ipv4Addr| assigned.iter().all(|(_, own, mask)| own & mask != ip & mask))
}

fn interface_for(ip: Ipv4Addr, assigned: &[Assigned]) -> Result<String, String> {
    let subnets = assigned.iter().filter(|(_, own, mask)| *own != ip && own & mask == ip & mask);
    // The kernel takes the longest prefix too.
    let longest = subnets.clone().map(|it| it.2).max();
    let subnets = subnets.filter(|it| Some(it.2) == longest);
    if subnets.clone().any(|(_, _, mask)| ip == ip & mask || ip == ip | !mask) {
        return Err(format!("{ip} is the first or last address of its subnet: choose another"));
    }
    match Vec::from_iter(BTreeSet::from_iter(subnets.map(|it| it.0.as_str()))).as_slice() {
        [name] => Ok((*name).to_owned()),
        [] => Err(format!(
            "no interface of this machine is in the subnet of {ip}: choose an unused address of the members' subnet"
        )),
        names => Err(format!(
            "the interfaces {} are all in the subnet of {ip}: bond them, or leave only one there",
            names.join(", ")
        )),
    }
}

impl FloatingIp {
    /// Finds the interface by the subnet.
    pub fn locate(ip: Ipv4Addr) -> io::Result<FloatingIp> {
        Ok(FloatingIp { ip, interface: interface_for(ip, &assigned()?).map_err(io::Error::other)? })
    }

    /// Returns whether this machine has the address, from whichever process.
    pub fn is_assigned(&self) -> io::Result<bool> {
        Ok(assigned()?.iter().any(|it| it.1 == self.ip))
    }

    /// Adds the address, or renews its lifetime.
    pub fn lease(&self, lifetime_s: u32) -> io::Result<()> {
        let (mut message, mut lifetime) = (self.message()?, CacheInfo::default());
        (lifetime.ifa_valid, lifetime.ifa_preferred) = (lifetime_s, lifetime_s);
        message.attributes.push(AddressAttribute::CacheInfo(lifetime));
        netlink::ask(
            NETLINK_ROUTE,
            RouteNetlinkMessage::NewAddress(message),
            NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE,
        )
        .map(drop)
    }

    /// Removes the address, unless its lifetime has ended.
    pub fn remove(&self) -> io::Result<()> {
        match netlink::ask(
            NETLINK_ROUTE,
            RouteNetlinkMessage::DelAddress(self.message()?),
            NLM_F_ACK,
        ) {
            Err(error) if error.kind() != io::ErrorKind::AddrNotAvailable => Err(error),
            _ => Ok(()),
        }
    }

    pub(crate) fn index(&self) -> io::Result<u32> {
        Ok(if_nametoindex(self.interface.as_str())?)
    }

    fn message(&self) -> io::Result<AddressMessage> {
        let mut message = AddressMessage::default();
        message.header.family = AddressFamily::Inet;
        // Without a subnet, the address never becomes the source of this machine's own connections.
        message.header.prefix_len = 32;
        message.header.index = self.index()?;
        message.attributes = vec![
            AddressAttribute::Local(self.ip.into()),
            AddressAttribute::Address(self.ip.into()),
        ];
        Ok(message)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_interface_is_the_only_one_in_the_subnet() {
        let assigned =
            [("a", 0, 1), ("a", 0, 2), ("b", 1, 1), ("c", 1, 2)].map(|(name, subnet, host)| {
                (name.to_owned(), [10, 0, subnet, host].into(), [255, 255, 255, 0].into())
            });
        let find = |subnet, host| interface_for([10, 0, subnet, host].into(), &assigned);
        assert_eq!(find(0, 9).unwrap(), "a");
        assert!(find(1, 9).unwrap_err().contains("b, c"));
        assert!(find(2, 9).unwrap_err().contains("no interface"));
        assert!(find(0, 255).unwrap_err().contains("last address"));
    }

    #[test]
    fn the_longest_prefix_decides_between_nested_subnets() {
        let assigned = [("wide", [255, 0, 0, 0]), ("narrow", [255, 255, 255, 0])]
            .map(|(name, mask)| (name.to_owned(), [10, 0, 0, 1].into(), mask.into()));
        assert_eq!(interface_for([10, 0, 0, 9].into(), &assigned).unwrap(), "narrow");
    }
}
