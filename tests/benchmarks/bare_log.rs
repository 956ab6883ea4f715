//! `bare_log DIR PORT`: a replicated log without a broker, as a measure of what the machine allows.
//!
//! Three processes checksum each entry and write it with `O_DIRECT` and `O_DSYNC` over blocks that were written before.
//! A send is answered when the leader and one follower have it. The port also answers with a route, so
//! `raftmq bench produce -c 1` takes it for a name server. Nothing can be read back, and nothing is recovered.
//!
//! It needs only the standard library: `tests/benchmarks/bench` builds it with `rustc -O`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "no part of a broker")]

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

const O_DSYNC: i32 = 0o10_000;
const O_DIRECT: i32 = if cfg!(target_arch = "aarch64") { 0o200_000 } else { 0o40_000 };
const PAGE_BYTES: usize = 4096;
const FILE_BYTES: u64 = 1 << 30;
const READ_BYTES: usize = 8 << 20;
/// Length, number and checksum.
const ENTRY_HEADER_BYTES: usize = 24;
/// What a broker stores beside a body.
const RECORD_HEADER_BYTES: usize = 172;
const SEND_MESSAGE_V2: &str = "310";

/// One member's file, and its next entry.
struct Log {
    file: File,
    offset: u64,
    memory: Vec<u8>,
}

impl Log {
    fn create(dir: &Path) -> io::Result<Log> {
        let path = dir.join(format!("bare-log-{}", std::process::id()));
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).custom_flags(O_DIRECT | O_DSYNC);
        let (file, memory) = (options.open(&path)?, vec![1; 2 * READ_BYTES + PAGE_BYTES]);
        std::fs::remove_file(&path)?;
        let mut log = Log { file, offset: 0, memory };
        (0..FILE_BYTES / READ_BYTES as u64).try_for_each(|_| log.store(READ_BYTES))?;
        Ok(log)
    }

    fn begin(&self) -> usize {
        self.memory.as_ptr().align_offset(PAGE_BYTES)
    }

    fn entry(&mut self) -> &mut [u8] {
        let begin = self.begin();
        &mut self.memory[begin..]
    }

    fn store(&mut self, bytes: usize) -> io::Result<()> {
        let offset = if self.offset + bytes as u64 > FILE_BYTES { 0 } else { self.offset };
        self.offset = offset + bytes as u64;
        self.file.write_all_at(&self.memory[self.begin()..][..bytes], offset)
    }
}

fn checksum(bytes: &[u8]) -> u64 {
    bytes.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word)).fold(0, u64::wrapping_add)
}

fn word(bytes: &[u8], nth: usize) -> u64 {
    u64::from_le_bytes(bytes.as_chunks().0[nth])
}

/// Stores entries until the leader is gone.
fn follow(dir: &Path, leader: &str, acknowledged_to: &str) -> io::Result<()> {
    let (mut log, acknowledging) = (Log::create(dir)?, UdpSocket::bind("127.0.0.1:0")?);
    let mut entries = TcpStream::connect(leader)?;
    while entries.read_exact(&mut log.entry()[..PAGE_BYTES]).is_ok() {
        let (bytes, number) = (word(log.entry(), 0) as usize, word(log.entry(), 1));
        let entry = &mut log.entry()[..bytes];
        entries.read_exact(&mut entry[PAGE_BYTES..])?;
        assert_eq!(checksum(&entry[ENTRY_HEADER_BYTES..]), word(entry, 2));
        log.store(bytes)?;
        acknowledging.send_to(&number.to_le_bytes(), acknowledged_to)?;
    }
    Ok(())
}

struct Leader {
    log: Log,
    followers: Vec<TcpStream>,
    /// Both followers acknowledge here, so that one call waits for the faster.
    acknowledgements: UdpSocket,
    number: u64,
}

impl Leader {
    /// Returns when a majority has synced the bodies.
    fn commit(&mut self, bodies: &[&[u8]]) -> io::Result<()> {
        let (entry, mut end) = (self.log.entry(), ENTRY_HEADER_BYTES);
        for body in bodies {
            entry[end..][..8].copy_from_slice(&checksum(body).to_le_bytes());
            entry[end + RECORD_HEADER_BYTES..][..body.len()].copy_from_slice(body);
            end += RECORD_HEADER_BYTES + body.len();
        }
        let bytes = end.next_multiple_of(PAGE_BYTES);
        self.number += 1;
        let header = [bytes as u64, self.number, checksum(&entry[ENTRY_HEADER_BYTES..bytes])];
        entry[..ENTRY_HEADER_BYTES].copy_from_slice(header.map(u64::to_le_bytes).as_flattened());
        self.followers.iter_mut().try_for_each(|follower| follower.write_all(&entry[..bytes]))?;
        self.log.store(bytes)?;
        let mut acknowledged = [0; 8];
        while u64::from_le_bytes(acknowledged) < self.number {
            self.acknowledgements.recv(&mut acknowledged)?;
        }
        Ok(())
    }
}

/// The JSON header and the body of the first frame, and what follows it.
fn split_frame(bytes: &[u8]) -> Option<(&str, &[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (frame, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    let (header_bytes, frame) = frame.split_first_chunk()?;
    let (header, body) = frame.split_at_checked(u32::from_be_bytes(*header_bytes) as usize)?;
    Some((str::from_utf8(header).ok()?, body, rest))
}

fn digits_after<'a>(header: &'a str, key: &str) -> &'a str {
    let rest = header.split_once(key).unwrap_or_default().1;
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default()
}

fn answer(out: &mut Vec<u8>, opaque: &str, body: &str) {
    let fields = r#"{"queueId":"0","msgId":"7F00000100002A9F0000000000000000","queueOffset":"0"}"#;
    let header = [r#"{"code":0,"extFields":"#, fields, r#","flag":1,"opaque":"#, opaque, "}"];
    let header_bytes: usize = header.iter().map(|part| part.len()).sum();
    out.extend(((4 + header_bytes + body.len()) as u32).to_be_bytes());
    out.extend((header_bytes as u32).to_be_bytes());
    header.iter().chain([&body]).for_each(|part| out.extend_from_slice(part.as_bytes()));
}

/// All sends of one read make one entry. Every other request gets the route.
fn serve(mut client: TcpStream, leader: &Mutex<Leader>, route: &str) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (mut input, mut held, mut answers) = (vec![0; READ_BYTES], 0, Vec::new());
    while let read @ 1.. = client.read(&mut input[held..])? {
        let (mut rest, mut bodies) = (&input[..held + read], Vec::new());
        while let Some((header, body, behind)) = split_frame(rest) {
            let is_send = digits_after(header, r#""code":"#) == SEND_MESSAGE_V2;
            bodies.extend(is_send.then_some(body));
            let opaque = digits_after(header, r#""opaque":"#);
            answer(&mut answers, opaque, if is_send { "" } else { route });
            rest = behind;
        }
        if !bodies.is_empty() {
            leader.lock().unwrap_or_else(PoisonError::into_inner).commit(&bodies)?;
        }
        client.write_all(&answers)?;
        answers.clear();
        let unread = held + read - rest.len()..held + read;
        held = unread.len();
        input.copy_within(unread, 0);
    }
    Ok(())
}

fn lead(dir: &str, port: &str) -> io::Result<()> {
    let address = format!("127.0.0.1:{port}");
    let (listener, acknowledgements) =
        (TcpListener::bind(&address)?, UdpSocket::bind("127.0.0.1:0")?);
    let (acknowledged_to, mut followers) = (acknowledgements.local_addr()?.to_string(), Vec::new());
    for _ in 0..2 {
        // A follower ends with its connection.
        Command::new(std::env::current_exe()?).args([dir, &address, &acknowledged_to]).spawn()?;
        let (follower, _) = listener.accept()?;
        follower.set_nodelay(true)?;
        followers.push(follower);
    }
    let log = Log::create(Path::new(dir))?;
    let leader = Mutex::new(Leader { log, followers, acknowledgements, number: 0 });
    let broker = format!(r#"{{"brokerName":"b","cluster":"c","brokerAddrs":{{"0":"{address}"}}}}"#);
    let queues = r#"{"brokerName":"b","perm":6,"readQueueNums":8,"writeQueueNums":8}"#;
    let route = format!(r#"{{"brokerDatas":[{broker}],"queueDatas":[{queues}]}}"#);
    writeln!(io::stdout(), "ready")?;
    std::thread::scope(|scope| {
        loop {
            let ((client, _), leader, route) = (listener.accept()?, &leader, &route);
            scope.spawn(move || serve(client, leader, route));
        }
    })
}

fn main() -> io::Result<()> {
    match &std::env::args().skip(1).collect::<Vec<_>>()[..] {
        [dir, port] => lead(dir, port),
        [dir, leader, acknowledged_to] => follow(Path::new(dir), leader, acknowledged_to),
        _ => Err(io::Error::other("usage: bare_log DIR PORT")),
    }
}
