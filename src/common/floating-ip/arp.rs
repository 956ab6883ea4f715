//! Probes and announcements of an address, as in RFC 5227.

use std::io::{self, Read as _};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;

use etherparse::{ArpEthIpv4Packet, ArpOperation, ArpPacket, EtherType, Ethernet2Header};
use nix::ifaddrs::getifaddrs;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::UdpSocket;

use crate::FloatingIp;

/// Holds an ARP frame with its padding.
const FRAME_BYTES: usize = 64;

/// A socket for the ARP frames of one interface.
pub struct Arp {
    /// A packet socket. Tokio has no type for one, and receives from any datagram socket alike.
    socket: UdpSocket,
    ip: Ipv4Addr,
    mac: [u8; 6],
}

impl Arp {
    pub fn open(address: &FloatingIp) -> io::Result<Arp> {
        let mut own = getifaddrs()?.filter(|it| it.interface_name == address.interface);
        let link = own
            .find_map(|it| it.address?.as_link_addr().copied())
            .filter(|it| it.hatype() == nix::libc::ARPHRD_ETHER);
        let Some((link, mac)) = link.zip(link.and_then(|it| it.addr())) else {
            return Err(io::Error::other(format!(
                "{} is no Ethernet interface: use a load balancer",
                address.interface
            )));
        };
        let protocol = i32::from(EtherType::ARP.0.to_be());
        let socket = Socket::new(Domain::PACKET, Type::RAW.nonblocking(), Some(protocol.into()))?;
        nix::sys::socket::bind(socket.as_raw_fd(), &link)?;
        Ok(Arp { socket: UdpSocket::from_std(socket.into())?, ip: address.ip, mac })
    }

    /// Asks who has the address, without changing any neighbour's cache.
    pub fn probe(&self) -> io::Result<()> {
        self.request(Ipv4Addr::UNSPECIFIED, self.ip, 0)
    }

    /// Tells all neighbours that the address is here.
    pub fn announce(&self) -> io::Result<()> {
        self.request(self.ip, self.ip, 0)
    }

    /// Sends a request that is padded to `bytes_min`.
    pub(crate) fn request(
        &self,
        sender: Ipv4Addr,
        target: Ipv4Addr,
        bytes_min: usize,
    ) -> io::Result<()> {
        let header = Ethernet2Header {
            source: self.mac,
            destination: [0xff; 6],
            ether_type: EtherType::ARP,
        };
        let packet = ArpEthIpv4Packet {
            operation: ArpOperation::REQUEST,
            sender_mac: self.mac,
            sender_ipv4: sender.octets(),
            target_mac: [0; 6],
            target_ipv4: target.octets(),
        };
        let mut frame = [&header.to_bytes()[..], &packet.to_bytes()].concat();
        frame.resize(frame.len().max(Ethernet2Header::LEN + bytes_min), 0);
        SockRef::from(&self.socket).send(&frame).map(drop)
    }

    /// Reads all waiting frames, and returns whether one is a reply of `ip`.
    pub(crate) fn has_reply_of(&self, ip: Ipv4Addr) -> bool {
        let (mut frame, mut is_found) = ([0; FRAME_BYTES], false);
        while let Ok(bytes) = (&*SockRef::from(&self.socket)).read(&mut frame) {
            is_found |= parse(&frame[..bytes]).is_some_and(|it| {
                it.operation == ArpOperation::REPLY && it.sender_ipv4 == ip.octets()
            });
        }
        is_found
    }

    /// Waits until another machine says that it has the address, and returns its MAC address. Cancel safe.
    pub async fn claim(&self) -> io::Result<String> {
        self.sender_of(|it| it.sender_ipv4 == self.ip.octets()).await
    }

    /// Like [`Arp::claim`], but also hears a machine that probes for the address at the same time. Of two such machines
    /// the one with the lower MAC address goes on.
    pub async fn rival(&self) -> io::Result<String> {
        let ip = self.ip.octets();
        self.sender_of(|it| {
            let probes = it.sender_ipv4 == [0; 4] && it.target_ipv4 == ip;
            it.sender_ipv4 == ip || probes && it.sender_mac < self.mac
        })
        .await
    }

    async fn sender_of(&self, matches: impl Fn(&ArpEthIpv4Packet) -> bool) -> io::Result<String> {
        let mut frame = [0; FRAME_BYTES];
        loop {
            let bytes = self.socket.recv(&mut frame).await?;
            if let Some(other) =
                parse(&frame[..bytes]).filter(|it| it.sender_mac != self.mac && matches(it))
            {
                return Ok(other.sender_mac.map(|byte| format!("{byte:02x}")).join(":"));
            }
        }
    }
}

fn parse(frame: &[u8]) -> Option<ArpEthIpv4Packet> {
    ArpPacket::from_slice(frame.get(Ethernet2Header::LEN..)?).ok()?.try_eth_ipv4().ok()
}
