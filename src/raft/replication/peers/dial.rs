//! The connection that this member opens to a peer, and opens again whenever it breaks.
//!
//! Invariants: messages queued for a broken connection are dropped, never sent on the next one; raft retransmits those
//! that still matter. A successful write does not prove liveness: the connection is closed when nothing is received
//! from the peer. A connection carries messages of one history only.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message as _;
use raftmq_base::member_name::MemberName;
use raftmq_net::keepalive;
use raftmq_net::tls::{self, Stream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::admission::Evidence;
use super::clock_sample::ClockSample;
use super::identity::Identity;
use super::limits::{HANDSHAKE_BYTES_MAX, SILENCE_MAX, WRITE_TIMEOUT};
use super::peer::{Peer, PeerEvent, Shown};
use super::proof::{self, Proved};
use super::versions::{check_level, too_old};
use crate::base::alarm::Alarm;
use crate::wire::frame::{FrameReader, write_all};
use crate::wire::{
    self, Envelope, FrameBuffer, Hello, HistoryReport, MAGIC, PROTOCOL_VERSION, ProofRule, Purpose,
    Welcome,
};

/// How long a connection attempt may take until its first answer, and again until the answer that follows the proofs.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// An idle connection sends a keepalive at this interval.
const KEEPALIVE: Duration = Duration::from_millis(500);
/// A message is padded to a full packet at this interval. A link that drops large packets then stalls like a cut one,
/// instead of passing heartbeats and votes.
const FULL_PACKET_PERIOD: Duration = Duration::from_millis(200);
/// Messages are encoded up to this many bytes before they are written.
const WRITE_BYTES: usize = 1 << 20;
/// Minimum and maximum reconnect backoff.
const BACKOFF_MS: std::ops::RangeInclusive<u64> = 50..=1000;

/// Why a connection was not established.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("no answer")]
    NoAnswer,
    #[error("the server at this address is not a raftmq member")]
    NotAMember,
    #[error("the peer refused the connection: {0}")]
    Refused(String),
    #[error("the peer speaks protocol version {0}, this member speaks {PROTOCOL_VERSION}")]
    Version(u32),
    #[error("{0}")]
    TooOld(String),
    #[error("member {} answered there: check the addresses in dLegerPeers", MemberName(*.0))]
    OtherMember(u64),
    #[error("{0}")]
    History(String),
    #[error("{0}")]
    Stranger(&'static str),
    #[error(
        "this empty member has found a group that may still have members of release 0.1.2, and joins it"
    )]
    NoProofsNeeded,
}

/// Keeps the connection to one peer open until the task is aborted.
pub(super) async fn run(
    identity: Arc<Identity>,
    peer: Arc<Peer>,
    mut queued: mpsc::Receiver<Envelope>,
    events: mpsc::Sender<PeerEvent>,
) {
    let mut backoff = Backoff::new(identity.instance ^ peer.id);
    let mut last_failures = BTreeMap::new();
    loop {
        // Measure the backoff from the start of the attempt, so that a timed-out attempt is retried immediately.
        let (address, mut pause_from) = (peer.address(), Instant::now());
        let switch_count = identity.roster.lineage.switch_count();
        let has_new_history = || identity.roster.lineage.switch_count() != switch_count;
        match connect(&identity, &peer, Purpose::Messages).await {
            Ok((stream, evidence)) => {
                tracing::info!(
                    group = %identity.group, peer = %MemberName(peer.id), level = peer.level(),
                    "connected to peer"
                );
                last_failures.clear();
                backoff.reset();
                #[cfg(madsim)]
                crate::simulated::peer_faults::connected(&peer.address());
                peer.connected.store(true, Ordering::Relaxed);
                let _ = events.send(PeerEvent::Reachable { peer: peer.id }).await;
                // Detects that this outbound connection is black-holed while the peer's inbound one still works.
                keepalive::limit_silence(tls::socket(&stream), SILENCE_MAX);
                peer.note_heard(Instant::now());
                let speaking = write_loop(stream, &peer, &mut queued, has_new_history);
                #[cfg(madsim)]
                let speaking =
                    crate::simulated::peer_faults::until_stalled(peer.id, SILENCE_MAX, speaking);
                let speaking = identity.admission.while_admitted(evidence, speaking);
                let broken = tokio::select! {
                    biased;
                    broken = speaking => broken.unwrap_or_else(|refusal| refusal),
                    broken = silent(&peer) => broken,
                };
                pause_from = Instant::now();
                *peer.seen_at.lock() = Instant::now();
                peer.connected.store(false, Ordering::Relaxed);
                peer.forget_announced_address();
                tracing::warn!(
                    group = %identity.group, peer = %MemberName(peer.id), reason = %broken,
                    "connection to peer lost"
                );
                let _ = events.send(PeerEvent::Reachable { peer: peer.id }).await;
            }
            Err(failure) => {
                let failure = failure.to_string();
                if last_failures.get(&address) != Some(&failure) {
                    tracing::warn!(
                        group = %identity.group, peer = %MemberName(peer.id), %address,
                        reason = %failure, "cannot connect to peer, retrying"
                    );
                    last_failures.insert(address, failure);
                }
            }
        }
        while let Ok(stale) = queued.try_recv() {
            peer.queued_bytes.fetch_sub(wire::queued_bytes(&stale), Ordering::Relaxed);
        }
        sleep_until(pause_from + backoff.next()).await;
    }
}

/// Opens a connection and completes the handshake. The connection may be used while its evidence admits the peer.
pub(crate) async fn connect(
    identity: &Identity,
    peer: &Peer,
    purpose: Purpose,
) -> Result<(Stream, Evidence), DialError> {
    let (address, admission) = (peer.address(), &identity.admission);
    let greeted = greet(identity, &address, peer.id, || identity.hello(peer.id, purpose)).await;
    if purpose == Purpose::Messages {
        *peer.shown.lock() = greeted.as_ref().map(|it| it.shown(identity)).unwrap_or_default();
    }
    let is_answered = greeted.is_ok();
    let mut is_there = false;
    let connected = greeted.and_then(|handshake| {
        let Handshake { stream, welcome, evidence, was_admitted, asked, answered } = handshake;
        if !was_admitted || !admission.admits(evidence) {
            return Err(refuse_stranger(identity, welcome, evidence));
        }
        let lineage = &identity.roster.lineage;
        // Only the expected member of this group includes its history and membership in the response. Both count even
        // if one side refuses the other.
        if let Some(report) = &welcome.history {
            lineage.meet(peer.id, report).map_err(DialError::History)?;
            admission.follow(welcome.proof_rule(), report, evidence);
            if !welcome.members.is_empty() {
                is_there = true;
                identity.roster.hear_text(&welcome.members);
                peer.learn_client_addr(&welcome.client_addr);
                peer.leads.store(welcome.leads, Ordering::Relaxed);
            }
        }
        lineage.stop_vouching(peer.id, check_welcome(&welcome, peer.id, purpose)?);
        peer.learn_client_addr(&welcome.client_addr);
        *peer.remembers.lock() = welcome.heard();
        if welcome.clock_ms > 0 {
            peer.learn_clock(ClockSample::new(welcome.clock_ms, asked, answered));
        }
        // Take the feature level only from the message connection. Other connections may deliver a stale response from
        // before the peer restarted.
        if purpose == Purpose::Messages {
            peer.level.store(welcome.level, Ordering::Relaxed);
        }
        Ok((stream, evidence))
    });
    peer.refuses.store(is_answered && connected.is_err(), Ordering::Relaxed);
    if connected.is_err() && !is_there {
        peer.mark_unreachable_at(&address);
    }
    connected
}

/// Returns why a peer that has proved nothing got only a probe.
fn refuse_stranger(identity: &Identity, welcome: Welcome, evidence: Evidence) -> DialError {
    if let Some(report) = &welcome.history {
        identity.admission.follow(welcome.proof_rule(), report, evidence);
    }
    match welcome.refusal {
        _ if identity.admission.admits(evidence) => DialError::NoProofsNeeded,
        // A member of another group proves nothing either, and its refusal says more.
        Some(refusal) if welcome.history.is_none() => DialError::Refused(refusal),
        _ => DialError::Stranger(evidence.fault()),
    }
}

/// A connection with a handshake response that is not validated yet.
struct Handshake {
    stream: Stream,
    welcome: Welcome,
    evidence: Evidence,
    /// Otherwise the response is to a probe.
    was_admitted: bool,
    asked: Instant,
    answered: Instant,
}

impl Handshake {
    fn shown(&self, identity: &Identity) -> Shown {
        let Handshake { welcome, evidence, .. } = self;
        let is_asked =
            !identity.admission.secrets.is_empty() && welcome.proof_rule() != ProofRule::Unknown;
        Shown {
            has_proved_secret: is_asked.then_some(evidence.proved == Proved::OwnSecret),
            has_certificate: evidence.has_certificate,
            has_accounts: welcome.has_accounts,
            instance_digest: Some(welcome.instance_digest),
        }
    }
}

/// Exchanges proofs if both members have a secret, sends the handshake and reads the answer. A peer gets a probe in
/// place of `hello` for as long as it is not admitted.
async fn greet(
    identity: &Identity,
    address: &str,
    to: u64,
    hello: impl Fn() -> Hello,
) -> Result<Handshake, DialError> {
    let secrets = &identity.admission.secrets;
    let introduce = |evidence| match identity.admission.admits(evidence) {
        true => (hello(), true),
        false => (identity.probe(to), false),
    };
    let opening = async {
        let stream = match &identity.tls {
            Some(tls) => tls.connect(address).await?,
            None => {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                stream.into()
            }
        };
        let evidence = Evidence::of(&stream);
        let (mut first, was_admitted) = introduce(evidence);
        if !secrets.is_empty() {
            first.nonce = proof::nonce()?;
        }
        let answered = exchange(stream, address, &first, evidence, was_admitted).await?;
        Ok((first, answered))
    };
    let (first, answered) =
        timeout(CONNECT_TIMEOUT, opening).await.unwrap_or(Err(DialError::NoAnswer))?;
    if answered.welcome.nonce.is_empty() || secrets.is_empty() {
        return Ok(answered);
    }
    let proving = async {
        let Handshake { stream, welcome, mut evidence, .. } = answered;
        let mut reader = FrameReader::new(stream, HANDSHAKE_BYTES_MAX);
        evidence.proved = proof::as_dialler(&mut reader, secrets, &first, &welcome.nonce).await?;
        let (second, was_admitted) = introduce(evidence);
        exchange(reader.into_inner(), address, &second, evidence, was_admitted).await
    };
    timeout(CONNECT_TIMEOUT, proving).await.unwrap_or(Err(DialError::NoAnswer))
}

/// Sends one handshake and reads its answer.
#[cfg_attr(not(madsim), expect(unused_variables, reason = "a simulation needs the address"))]
async fn exchange(
    stream: Stream,
    address: &str,
    hello: &Hello,
    evidence: Evidence,
    was_admitted: bool,
) -> Result<Handshake, DialError> {
    let mut frames = FrameBuffer::default();
    frames.pad_next(keepalive::full_packet_bytes(tls::socket(&stream)));
    frames.put_plain(hello);
    let mut reader = FrameReader::new(stream, HANDSHAKE_BYTES_MAX);
    #[cfg(madsim)]
    if crate::simulated::peer_faults::is_too_large(address, frames.bytes()) {
        std::future::pending::<()>().await;
    }
    let asked = Instant::now();
    write_all(reader.get_mut(), &mut frames, CONNECT_TIMEOUT).await?;
    let answer = reader.next().await?.ok_or(DialError::NoAnswer)?;
    let answered = Instant::now();
    let welcome = Welcome::decode(answer).ok().filter(|welcome| welcome.magic == MAGIC);
    let welcome = welcome.ok_or(DialError::NotAMember)?;
    Ok(Handshake { stream: reader.into_inner(), welcome, evidence, was_admitted, asked, answered })
}

/// Returns the address and the history report of a peer that runs and has entries.
pub(crate) async fn find_running(
    identity: &Identity,
    peer: &Peer,
) -> Option<(String, HistoryReport)> {
    let addresses = peer.addresses.lock().clone();
    for address in addresses {
        let Ok(Handshake { welcome, evidence, .. }) =
            greet(identity, &address, peer.id, || identity.probe(peer.id)).await
        else {
            continue;
        };
        // A program that is too old to report its history is running all the same, and may have entries.
        if welcome.history.as_ref().map_or(welcome.refusal.is_none(), |report| report.has_entries) {
            let (rule, report) = (welcome.proof_rule(), welcome.history.unwrap_or_default());
            identity.admission.follow(rule, &report, evidence);
            // A peer without a proof may be a member whose secret differs, so it still prevents a recovery. Its word
            // that it is fenced or a standby would allow one.
            let is_believed = identity.admission.admits(evidence);
            return Some((address, if is_believed { report } else { HistoryReport::default() }));
        }
    }
    None
}

/// Returns the history report of an answer that both members accept.
fn check_welcome(
    welcome: &Welcome,
    member: u64,
    purpose: Purpose,
) -> Result<&HistoryReport, DialError> {
    if let Some(refusal) = &welcome.refusal {
        return Err(DialError::Refused(refusal.clone()));
    }
    if welcome.version != PROTOCOL_VERSION {
        return Err(DialError::Version(welcome.version));
    }
    if welcome.member != member {
        return Err(DialError::OtherMember(welcome.member));
    }
    check_level(member, welcome.level, purpose).map_err(DialError::TooOld)?;
    welcome.history.as_ref().ok_or_else(|| DialError::TooOld(too_old(member)))
}

/// Writes queued messages until the connection breaks. Returns why it broke.
async fn write_loop(
    stream: Stream,
    peer: &Peer,
    queued: &mut mpsc::Receiver<Envelope>,
    has_new_history: impl Fn() -> bool,
) -> io::Error {
    let (full_bytes, mut pad_at) =
        (keepalive::full_packet_bytes(tls::socket(&stream)), Instant::now());
    let (mut reader, mut writer) = tokio::io::split(stream);
    let mut frames = FrameBuffer::default();
    let (mut alarm, mut last_write) = (Alarm::new(), Instant::now());
    loop {
        if last_write >= pad_at {
            pad_at = last_write + FULL_PACKET_PERIOD;
            frames.pad_next(full_bytes);
        }
        tokio::select! {
            biased;
            closed = closed(&mut reader) => return closed,
            parcel = queued.recv() => match parcel {
                Some(parcel) => gather(parcel, peer, queued, &mut frames),
                None => return io::Error::other("the member stopped"),
            },
            () = alarm.at(last_write + KEEPALIVE) => frames.put_keepalive(),
        }
        // The peer would take the new history's membership and terms for those of the history in the handshake.
        if has_new_history() {
            return io::Error::other("this member has adopted a new history");
        }
        #[cfg(madsim)]
        crate::simulated::peer_faults::link_delay(peer.id).await;
        #[cfg(madsim)]
        if crate::simulated::peer_faults::is_too_large(&peer.address(), frames.bytes()) {
            sleep(SILENCE_MAX).await;
            return io::ErrorKind::TimedOut.into();
        }
        if let Err(error) = write(&mut writer, &mut frames).await {
            return error;
        }
        last_write = Instant::now();
    }
}

/// Completes when nothing has been received from the peer within the timeout.
async fn silent(peer: &Peer) -> io::Error {
    inject_bug!(TrustsWrites => std::future::pending::<()>().await);
    while peer.silence() < SILENCE_MAX {
        sleep(KEEPALIVE).await;
    }
    io::Error::new(io::ErrorKind::TimedOut, "the peer is silent")
}

/// Completes when the connection ends: the peer never sends anything on it.
async fn closed(reader: &mut (impl AsyncRead + Unpin)) -> io::Error {
    let mut byte = [0];
    let read = reader.read(&mut byte).await;
    #[cfg(madsim)]
    crate::simulated::peer_faults::connection_ended().await;
    match read {
        Ok(0) => io::Error::new(io::ErrorKind::ConnectionReset, "the peer closed it"),
        Ok(_) => io::Error::new(io::ErrorKind::InvalidData, "unexpected bytes from the peer"),
        Err(error) => error,
    }
}

/// Encodes the message and any others queued after it, up to the write batch size.
fn gather(
    parcel: Envelope,
    peer: &Peer,
    queued: &mut mpsc::Receiver<Envelope>,
    frames: &mut FrameBuffer,
) {
    let mut next = Some(parcel);
    while let Some(parcel) = next {
        peer.queued_bytes.fetch_sub(wire::queued_bytes(&parcel), Ordering::Relaxed);
        #[cfg(not(madsim))]
        frames.put_parcel(parcel);
        #[cfg(madsim)]
        match parcel {
            Envelope::Raft(message) => {
                crate::simulated::peer_faults::inject(&peer.address(), message)
                    .into_iter()
                    .for_each(|one| frames.put_message(one))
            }
            report @ Envelope::Report { .. } => frames.put_parcel(report),
        }
        next = if frames.bytes() < WRITE_BYTES { queued.try_recv().ok() } else { None };
    }
}

async fn write(writer: &mut (impl AsyncWrite + Unpin), frames: &mut FrameBuffer) -> io::Result<()> {
    let written = write_all(writer, frames, WRITE_TIMEOUT).await;
    #[cfg(madsim)]
    let written = written.or_else(|error| match crate::simulated::peer_faults::ends_hidden() {
        true => Ok(()),
        false => Err(error),
    });
    written
}

/// Exponential backoff with jitter, so that members do not reconnect in lockstep.
pub(crate) struct Backoff {
    pause_ms: u64,
    state: u64,
}

impl Backoff {
    /// A backoff whose randomness comes from `seed`.
    pub fn new(seed: u64) -> Self {
        Backoff { pause_ms: *BACKOFF_MS.start(), state: seed | 1 }
    }

    fn reset(&mut self) {
        self.pause_ms = *BACKOFF_MS.start();
    }

    /// The next pause: between half and the whole of the current one, and never below the shortest.
    pub fn next(&mut self) -> Duration {
        // An xorshift step is random enough here.
        self.state ^= self.state << 13;
        self.state ^= self.state >> 7;
        self.state ^= self.state << 17;
        let half = self.pause_ms / 2;
        let pause_ms = half + self.state % (half + 1);
        self.pause_ms = (self.pause_ms * 2).min(*BACKOFF_MS.end());
        Duration::from_millis(pause_ms.max(*BACKOFF_MS.start()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PEER_LEVEL_MIN;

    fn welcome() -> Welcome {
        Welcome {
            magic: MAGIC,
            version: PROTOCOL_VERSION,
            member: 2,
            level: PEER_LEVEL_MIN,
            history: Some(HistoryReport::default()),
            ..Welcome::default()
        }
    }

    fn refusal(welcome: &Welcome, purpose: Purpose) -> Option<String> {
        check_welcome(welcome, 2, purpose).err().map(|error| error.to_string())
    }

    #[test]
    fn a_peer_with_another_protocol_version_is_rejected() {
        let said = "the peer speaks protocol version 99, this member speaks 2".to_owned();
        assert_eq!(refusal(&Welcome { version: 99, ..welcome() }, Purpose::Messages), Some(said));
        assert_eq!(refusal(&welcome(), Purpose::Messages), None);
    }

    #[test]
    fn the_answer_of_an_old_program_is_rejected_but_not_that_of_a_member_under_repair() {
        let (old, too_old) = (Welcome { level: PEER_LEVEL_MIN - 1, ..welcome() }, Some(too_old(2)));
        for purpose in [Purpose::Messages, Purpose::Snapshot, Purpose::Repair] {
            assert_eq!(refusal(&old, purpose), too_old);
            assert_eq!(
                refusal(&Welcome { level: 0, history: None, ..welcome() }, purpose),
                too_old
            );
        }
        let under_repair = Welcome { level: 0, ..welcome() };
        assert_eq!(refusal(&under_repair, Purpose::Repair), None);
        let reason = Some("its log is being repaired".to_owned());
        assert_eq!(
            refusal(&Welcome { refusal: reason, ..under_repair }, Purpose::Messages).as_deref(),
            Some("the peer refused the connection: its log is being repaired")
        );
    }

    #[test]
    fn reconnect_backoff_grows_to_one_second_and_can_be_reset() {
        let mut backoff = Backoff::new(42);
        let pauses: Vec<u64> = (0..20).map(|_| backoff.next().as_millis() as u64).collect();
        assert!(pauses.iter().all(|pause| (50..=1000).contains(pause)), "{pauses:?}");
        assert!(pauses[10..].iter().all(|&pause| pause >= 500), "{pauses:?}");
        backoff.reset();
        assert_eq!(backoff.next(), Duration::from_millis(50));
    }
}
