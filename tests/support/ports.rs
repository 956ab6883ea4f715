//! Ports that a test's servers use, reserved until the test ends.
//!
//! Invariant: the system gives none of these ports to a program that asks for any free port, even while no
//! server listens on it. Without that, another program could take a port between two starts of a server.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// Broker settings that disable the ports which the test has not reserved. Such a port may belong to another test whose
/// server is briefly down.
pub const OWN_PORTS: &str = "vipChannelEnable=false\ngrpcServerPort=0\n";

/// Sockets that are bound but do not listen. A server that reuses addresses, as brokers do, can still listen on
/// the port.
pub struct HeldPorts(Vec<TcpSocket>);

impl HeldPorts {
    /// Reserves free ports.
    pub fn new(count: usize) -> HeldPorts {
        HeldPorts((0..count).map(|_| hold(0).unwrap()).collect())
    }

    /// Reserves a free port and the ports at these distances above it.
    pub fn with_steps(steps: &[u16]) -> HeldPorts {
        loop {
            let base = hold(0).unwrap();
            let number = base.local_addr().unwrap().port();
            let above = steps.iter().map(|step| hold(number.checked_add(*step)?).ok());
            if let Some(above) = above.collect::<Option<Vec<_>>>() {
                return HeldPorts([base].into_iter().chain(above).collect());
            }
        }
    }

    pub fn numbers(&self) -> Vec<u16> {
        self.0.iter().map(|socket| socket.local_addr().unwrap().port()).collect()
    }
}

/// Reserves a port. Binds before setting `SO_REUSEADDR`, so the port must be free now, and a server can bind it
/// explicitly later. Servers listen on all addresses, so the port must be free on all of them: a client socket at
/// 127.0.0.2 blocks a server, even for a minute after closing.
fn hold(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))?;
    socket.set_reuseaddr(true)?;
    Ok(socket)
}
