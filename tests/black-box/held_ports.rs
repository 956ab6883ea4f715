//! The ports that tests hold for their servers are free on every address.

use std::net::{Ipv4Addr, TcpListener};

use tokio::net::TcpSocket;

use crate::support::ports::HeldPorts;

/// Enough ports, out of about 14,000, that collisions occur unless they are prevented.
const COUNT: usize = 400;

/// Binds sockets like those of the authorization tests, whose clients use their own loopback address.
fn sockets_at_another_address() -> Vec<TcpSocket> {
    let bound = |_| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::new(127, 0, 0, 2), 0).into()).unwrap();
        socket
    };
    (0..COUNT / 2).map(bound).collect()
}

#[test]
fn a_reserved_test_port_stays_bindable_despite_client_sockets_on_another_ip() {
    let _before = sockets_at_another_address();
    let ports = HeldPorts::new(COUNT);
    let _after = sockets_at_another_address();
    let is_taken = |port: &u16| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_err();
    let taken: Vec<u16> = ports.numbers().into_iter().filter(is_taken).collect();
    assert!(taken.is_empty(), "{taken:?}");
}
