//! The TCP connections at a floating address, and how they end when it moves.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use etherparse::PacketBuilder;
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use netlink_packet_sock_diag::inet::nlas::Nla;
use netlink_packet_sock_diag::inet::{
    ExtensionFlags, InetRequest, InetResponse, SocketId, StateFlags,
};
use netlink_packet_sock_diag::{AF_INET, IPPROTO_TCP, SockDiagDestroy, SockDiagMessage};
use nix::libc::{IPPROTO_RAW, NETLINK_SOCK_DIAG};
use socket2::{Domain, Socket, Type};

use crate::{interface, netlink};

/// More than the default limits of a broker's four protocols together. Further clients notice at their next write.
const CONNECTIONS_MAX: usize = 1 << 17;
const HOPS_MAX: u8 = 64;
/// So many clients stand for all that are beyond the router.
const WITNESSES: usize = 4;
/// Where the kernel's `tcp_info` has the milliseconds since the last data, and since the last acknowledgement.
const LAST_RECEIVED_AT: std::ops::Range<usize> = 52..60;

/// Each connection is the client's address, the client's port and the server's port, in network byte order.
#[derive(Debug, Clone, Default, Hash)]
pub struct Connections(Vec<[u8; 8]>);

fn request(socket_id: SocketId, extensions: ExtensionFlags) -> SockDiagMessage {
    let states = StateFlags::ESTABLISHED
        | StateFlags::FIN_WAIT1
        | StateFlags::FIN_WAIT2
        | StateFlags::CLOSE_WAIT;
    SockDiagMessage::InetRequest(InetRequest {
        family: AF_INET,
        protocol: IPPROTO_TCP,
        extensions,
        states,
        socket_id,
    })
}

fn sockets_at(
    ip: Ipv4Addr,
    with: ExtensionFlags,
) -> io::Result<impl Iterator<Item = Box<InetResponse>>> {
    let all = netlink::ask(NETLINK_SOCK_DIAG, request(SocketId::new_v4(), with), NLM_F_DUMP)?;
    Ok(all.into_iter().filter_map(move |message| match message {
        SockDiagMessage::InetResponse(it) if it.header.socket_id.source_address == ip => Some(it),
        _ => None,
    }))
}

fn connection_of(socket: &InetResponse) -> Option<[u8; 8]> {
    let id = &socket.header.socket_id;
    let IpAddr::V4(client) = id.destination_address else { return None };
    let ports = [id.destination_port, id.source_port].map(u16::to_be_bytes);
    [&client.octets(), ports.as_flattened()].concat().try_into().ok()
}

fn silence_ms(socket: &InetResponse) -> Option<u32> {
    socket.nlas.iter().find_map(|it| {
        let Nla::TcpInfo(info) = it else { return None };
        info.get(LAST_RECEIVED_AT)?.as_chunks().0.iter().copied().map(u32::from_ne_bytes).min()
    })
}

impl Connections {
    /// Lists this machine's connections at an address.
    pub fn at(ip: Ipv4Addr) -> io::Result<Connections> {
        let all = sockets_at(ip, ExtensionFlags::empty())?.filter_map(|it| connection_of(&it));
        Ok(Connections(all.take(CONNECTIONS_MAX).collect()))
    }

    /// Lists the clients beyond a router that were heard last, and for how long all of those have been silent.
    pub fn routed(ip: Ipv4Addr) -> io::Result<Option<(Connections, Duration)>> {
        let (is_routed, all) = (interface::is_routed()?, sockets_at(ip, ExtensionFlags::INFO)?);
        let mut heard =
            Vec::from_iter(all.filter_map(|it| silence_ms(&it).zip(connection_of(&it))));
        heard.retain(|&(_, [a, b, c, d, ..])| is_routed([a, b, c, d].into()));
        heard.sort_unstable();
        let last = Connections(heard.iter().take(WITNESSES).map(|it| it.1).collect());
        Ok(heard.first().map(|it| (last, Duration::from_millis(it.0.into()))))
    }

    /// Resets this machine's connections at an address. The kernel needs `CONFIG_INET_DIAG_DESTROY`.
    pub fn reset_at(ip: Ipv4Addr) -> io::Result<()> {
        for socket in sockets_at(ip, ExtensionFlags::empty())? {
            let socket = request(socket.header.socket_id, ExtensionFlags::empty());
            match netlink::ask(NETLINK_SOCK_DIAG, SockDiagDestroy::new(socket), NLM_F_ACK) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    pub fn decode(bytes: &[u8]) -> Connections {
        Connections(bytes.as_chunks().0.iter().copied().take(CONNECTIONS_MAX).collect())
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_flattened()
    }

    /// Sends each client a stray ACK, known as a tickle. The client answers with the sequence number for a reset,
    /// and this machine resets the connection that it does not have. Live connections take no harm.
    pub fn tickle(&self, from: Ipv4Addr) -> io::Result<()> {
        let socket = Socket::new(Domain::IPV4, Type::RAW, Some(IPPROTO_RAW.into()))?;
        for &[a, b, c, d, e, f, g, h] in &self.0 {
            let (client, [client_port, port]) =
                ([a, b, c, d], [[e, f], [g, h]].map(u16::from_be_bytes));
            let mut packet = Vec::new();
            let ack = PacketBuilder::ipv4(from.octets(), client, HOPS_MAX)
                .tcp(port, client_port, 0, u16::MAX)
                .ack(0);
            ack.write(&mut packet, &[]).map_err(io::Error::other)?;
            if let Err(error) = socket.send_to(&packet, &SocketAddr::from((client, 0)).into()) {
                tracing::debug!(%error, ?client, "a client of the former holder is not reached");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_the_connections_at_the_address_are_listed() {
        let ip = Ipv4Addr::new(127, 82, 0, 1);
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let _accepted = listener.accept().unwrap();
        let ports =
            [client.local_addr(), client.peer_addr()].map(|it| it.unwrap().port().to_be_bytes());
        assert_eq!(
            Connections::at(ip).unwrap().as_bytes(),
            [&[127, 0, 0, 1], ports.as_flattened()].concat()
        );
    }
}
