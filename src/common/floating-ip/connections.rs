//! The TCP connections at a floating address, and how they end when it moves.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use etherparse::PacketBuilder;
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{AF_INET, IPPROTO_TCP, SockDiagDestroy, SockDiagMessage};
use nix::libc::{IPPROTO_RAW, NETLINK_SOCK_DIAG};
use socket2::{Domain, Socket, Type};

use crate::netlink;

/// More than the default limits of a broker's four protocols together. Further clients notice at their next write.
const CONNECTIONS_MAX: usize = 1 << 17;
const HOPS_MAX: u8 = 64;

/// Each connection is the client's address, the client's port and the server's port, in network byte order.
#[derive(Debug, Clone, Default, Hash)]
pub struct Connections(Vec<[u8; 8]>);

fn request(socket_id: SocketId) -> SockDiagMessage {
    let states = StateFlags::ESTABLISHED
        | StateFlags::FIN_WAIT1
        | StateFlags::FIN_WAIT2
        | StateFlags::CLOSE_WAIT;
    SockDiagMessage::InetRequest(InetRequest {
        family: AF_INET,
        protocol: IPPROTO_TCP,
        extensions: ExtensionFlags::empty(),
        states,
        socket_id,
    })
}

fn sockets_at(ip: Ipv4Addr) -> io::Result<impl Iterator<Item = SocketId>> {
    let all = netlink::ask(NETLINK_SOCK_DIAG, request(SocketId::new_v4()), NLM_F_DUMP)?;
    Ok(all.into_iter().filter_map(move |message| match message {
        SockDiagMessage::InetResponse(it) if it.header.socket_id.source_address == ip => {
            Some(it.header.socket_id)
        }
        _ => None,
    }))
}

impl Connections {
    /// Lists this machine's connections at an address.
    pub fn at(ip: Ipv4Addr) -> io::Result<Connections> {
        let mut bytes = Vec::new();
        for socket in sockets_at(ip)? {
            let IpAddr::V4(client) = socket.destination_address else { continue };
            bytes.extend(client.octets());
            bytes.extend(
                [socket.destination_port, socket.source_port].map(u16::to_be_bytes).as_flattened(),
            );
        }
        Ok(Connections::decode(&bytes))
    }

    /// Resets this machine's connections at an address. The kernel needs `CONFIG_INET_DIAG_DESTROY`.
    pub fn reset_at(ip: Ipv4Addr) -> io::Result<()> {
        for socket in sockets_at(ip)? {
            match netlink::ask(NETLINK_SOCK_DIAG, SockDiagDestroy::new(request(socket)), NLM_F_ACK)
            {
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
