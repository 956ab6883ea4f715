//! Blocking requests to the kernel.

use std::io::{self, Read as _};

use netlink_packet_core::{
    NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
use socket2::{Socket, Type};

/// The kernel sends at most this much at once.
const DATAGRAM_BYTES: usize = 32 << 10;

/// Sends a request and returns its answers. `flags` must ask for a dump or an acknowledgement.
pub fn ask<M: NetlinkSerializable + NetlinkDeserializable>(
    protocol: i32,
    request: M,
    flags: u16,
) -> io::Result<Vec<M>> {
    let mut socket = Socket::new(nix::libc::AF_NETLINK.into(), Type::RAW, Some(protocol.into()))?;
    let mut message =
        NetlinkMessage::new(NetlinkHeader::default(), NetlinkPayload::InnerMessage(request));
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();
    let (mut buffer, mut answers) = (vec![0; DATAGRAM_BYTES], Vec::new());
    message.serialize(&mut buffer);
    socket.send(&buffer[..message.buffer_len()])?;
    loop {
        let (mut at, end) = (0, socket.read(&mut buffer)?);
        while at < end {
            let answer = NetlinkMessage::deserialize(&buffer[at..end]).map_err(io::Error::other)?;
            at += (answer.header.length as usize).next_multiple_of(4);
            match answer.payload {
                NetlinkPayload::InnerMessage(inner) => answers.push(inner),
                NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
                NetlinkPayload::Done(done) if done.code < 0 => {
                    return Err(io::Error::from_raw_os_error(-done.code));
                }
                _ => return Ok(answers),
            }
        }
    }
}
