//! Pings the router of an interface with full packets.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddr};

use etherparse::{IcmpEchoHeader, Icmpv4Header, Icmpv4Type, SlicedPacket, TransportSlice};
use netlink_packet_core::NLM_F_DUMP;
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use nix::libc::NETLINK_ROUTE;
use socket2::{Domain, Protocol, Socket, Type};

use crate::{FloatingIp, netlink};

const PACKET_BYTES: usize = 1_500;
/// Fills a packet, after the headers of IP and ICMP.
const PAYLOAD: [u8; PACKET_BYTES - 28] = [0; _];

/// The router through which clients of other subnets come.
pub struct Gateway {
    pub ip: Ipv4Addr,
    socket: Socket,
    last: IcmpEchoHeader,
}

impl Gateway {
    /// Finds the gateway of the interface's widest route, if it has one.
    pub fn of(address: &FloatingIp) -> io::Result<Option<Gateway>> {
        let (mut all, interface) = (RouteMessage::default(), RouteAttribute::Oif(address.index()?));
        all.header.address_family = AddressFamily::Inet;
        let routes = netlink::ask(NETLINK_ROUTE, RouteNetlinkMessage::GetRoute(all), NLM_F_DUMP)?;
        let gateways = routes.iter().filter_map(|message| {
            let RouteNetlinkMessage::NewRoute(route) = message else { return None };
            let ip = route.attributes.iter().find_map(|it| match it {
                RouteAttribute::Gateway(RouteAddress::Inet(ip)) => Some(*ip),
                _ => None,
            })?;
            route
                .attributes
                .contains(&interface)
                .then_some((route.header.destination_prefix_length, ip))
        });
        let Some((_, ip)) = gateways.min_by_key(|(prefix, _)| *prefix) else { return Ok(None) };
        let socket = Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(Protocol::ICMPV4))?;
        socket.connect(&SocketAddr::from((ip, 0)).into())?;
        // A raw socket also gets the replies for the other groups of this machine.
        let id = address.ip.to_bits() as u16;
        Ok(Some(Gateway { ip, socket, last: IcmpEchoHeader { id, seq: 0 } }))
    }

    /// Sends a ping. One that cannot be sent counts as lost.
    pub fn ping(&mut self) {
        self.last.seq = self.last.seq.wrapping_add(1);
        let header = Icmpv4Header::with_checksum(Icmpv4Type::EchoRequest(self.last), &PAYLOAD);
        _ = self.socket.send(&[&header.to_bytes()[..], &PAYLOAD].concat());
    }

    /// Returns whether the last ping was answered.
    pub fn has_answered(&mut self) -> bool {
        let mut packet = [0; PACKET_BYTES];
        while let Ok(bytes) = self.socket.read(&mut packet) {
            if let Ok(SlicedPacket { transport: Some(TransportSlice::Icmpv4(icmp)), .. }) =
                SlicedPacket::from_ip(&packet[..bytes])
                && icmp.icmp_type() == Icmpv4Type::EchoReply(self.last)
            {
                return true;
            }
        }
        false
    }
}
