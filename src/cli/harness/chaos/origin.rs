//! Finds the process at the other end of a loopback connection.
//!
//! All members therefore have the same addresses in their files, and the requests that they forward are not taken for
//! the application's.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

/// Returns the index of the process that has connected from `peer` to `local`.
pub(super) fn among(pids: &[Option<u32>], peer: SocketAddr, local: SocketAddr) -> Option<usize> {
    let field = |address| match address {
        SocketAddr::V4(it) => {
            format!("{:08X}:{:04X}", u32::from_ne_bytes(it.ip().octets()), it.port())
        }
        SocketAddr::V6(_) => unreachable!("relays listen on IPv4"),
    };
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let (_, row) = table.split_once(&format!("{} {} ", field(peer), field(local)))?;
    let socket = format!("socket:[{}]", row.split_whitespace().nth(6)?);
    let has_socket = |pid: u32| {
        let mut files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files.any(|file| file.path().read_link().is_ok_and(|it| it == Path::new(&socket)))
    };
    pids.iter().position(|pid| pid.is_some_and(has_socket))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_connection_is_attributed_only_to_the_process_that_opened_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (peer, local) = (stream.local_addr().unwrap(), stream.peer_addr().unwrap());
        let pids = [None, Some(std::os::unix::process::parent_id()), Some(std::process::id())];
        assert_eq!(super::among(&pids, peer, local), Some(2));
        assert_eq!(super::among(&pids[..2], peer, local), None);
    }
}
