//! Connections that peers open to this member: the handshake, then their messages.
//!
//! Invariant: no message is accepted before the handshake succeeds. A rejected member is sent the reason, and the log
//! line about it is rate-limited. However many connections arrive, the log keeps enough file descriptors.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message as _;
use raft::eraftpb::MessageType;
use raft_log::{Claim, GroupMembers};
use raftmq_base::log_throttle::LogThrottle;
use raftmq_base::member_name::MemberName;
use raftmq_base::open_files::{self, OpenFiles};
use raftmq_net::tls::Stream;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::admission::Evidence;
use super::identity::Identity;
use super::limits::{HANDSHAKE_BYTES_MAX, HANDSHAKE_TIMEOUT, SILENCE_MAX};
use super::peer::{Inbound, Peer, PeerBounds, PeerEvent};
use super::pending_handshakes::{PendingHandshake, PendingHandshakes};
use super::proof::{self, send};
use super::snapshot;
use super::source::{self, EntrySource};
use super::tasks::Tasks;
use super::versions::{check_level, too_old};
use crate::wire::frame::FrameReader;
use crate::wire::{
    self, Envelope, Hello, HistoryReport, MAGIC, PROTOCOL_VERSION, Purpose, Welcome,
};

/// A peer heard from this recently is alive. Another process with the same id is then refused.
const ALIVE: Duration = Duration::from_millis(1500);
/// Pause after the operating system refuses to accept, usually because no file descriptor is free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// State shared by all incoming connections.
pub(super) struct Acceptor {
    pub identity: Arc<Identity>,
    /// The source of entries for peers that lost some.
    pub source: Arc<dyn EntrySource>,
    /// Where messages go; `None` while this member's log is being repaired.
    pub member: Option<(mpsc::Sender<PeerEvent>, PeerBounds)>,
    pub last_refusal: Mutex<LogThrottle>,
}

/// Accepts connections until it is dropped.
pub(super) async fn run(acceptor: Arc<Acceptor>, listener: &TcpListener, tasks: &Tasks) {
    let mut strangers = PendingHandshakes::default();
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                if !OpenFiles::now().has_room_for_peer(open_files::number_of(&stream)) {
                    acceptor.log_refusal(from, "too many files are open");
                    continue;
                }
                let (acceptor, pending) = (Arc::clone(&acceptor), strangers.let_in());
                tasks.spawn(async move { acceptor.serve(stream, from, pending).await });
            }
            Err(error) => {
                tracing::warn!(reason = %error, "cannot accept a peer's connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

impl Acceptor {
    async fn serve(&self, stream: TcpStream, from: SocketAddr, pending: PendingHandshake) {
        // Without `TCP_NODELAY`, responses on this socket would wait for the peer's delayed ACK.
        let _ = stream.set_nodelay(true);
        let introduced = tokio::select! {
            biased;
            introduced = self.read_hello(stream) => introduced,
            () = pending.evicted() => return,
        };
        // No handshake arrived: a port scan, or a peer that disconnected.
        let Some((mut reader, hello, evidence)) = introduced else { return };
        drop(pending);
        if let Some(hello) = hello.as_ref().filter(|hello| is_readable(hello))
            && let Err(reason) = self.check_evidence(hello, evidence, from)
        {
            let _ = send(&mut reader, &self.turn_away(hello, reason)).await;
            return;
        }
        let of_group = self.check_group(hello.as_ref());
        let admitted = of_group.clone().and_then(|hello| self.check_hello(hello));
        let refusal = admitted.as_ref().err().cloned();
        if let Some(reason) = &refusal {
            self.log_refusal(from, reason);
        }
        let heard = match (&admitted, &hello) {
            (Ok(peer), Some(hello)) => peer.heard().before_that_of(hello.instance),
            _ => Claim::default(),
        };
        let mut welcome = self.identity.welcome(refusal, heard);
        if let Ok(hello) = of_group {
            // Read in this order, the membership cannot belong to a later history than the reported one.
            welcome.members = self.identity.roster.text();
            welcome.history = Some(self.identity.roster.lineage.report_to(hello.member));
            welcome.leads = self.identity.roster.leads();
        }
        if send(&mut reader, &welcome).await.is_err() {
            return;
        }
        let (Ok(peer), Some(hello)) = (admitted, hello) else { return };
        let admission = &self.identity.admission;
        if let Some(report) = &hello.history {
            admission.follow(hello.proof_rule(), report, evidence);
        }
        peer.learn_client_addr(&hello.client_addr);
        if let Some(keys) = &self.identity.former_keys {
            keys.hear(&hello.former_keys);
        }
        if hello.purpose == Purpose::Repair as i32 {
            let serving = source::serve(&*self.source, &mut reader);
            if let Err(error) = admission.while_admitted(evidence, serving).await.flatten() {
                tracing::debug!(peer = %MemberName(peer.id), reason = %error, "a repair's connection ended");
            }
            return;
        }
        let Some((events, bounds)) = &self.member else { return };
        if hello.purpose == Purpose::Snapshot as i32 {
            let receiving = snapshot::receive(&mut reader, &peer, self.source.snapshots(), events);
            if admission.while_admitted(evidence, receiving).await.unwrap_or(false) {
                let _ = send(&mut reader, &welcome).await;
            }
        } else {
            reader.set_frame_bytes_max(bounds.frame_bytes_max);
            peer.heard.lock().note(hello.instance, Claim::default());
            self.listen(events, &mut reader, &peer, &hello, from, evidence).await;
        }
    }

    /// Reads the handshake, after the proofs if both members have a secret. The inner `Option` is `None` if the frame
    /// is not a valid handshake.
    async fn read_hello(
        &self,
        stream: TcpStream,
    ) -> Option<(FrameReader<Stream>, Option<Hello>, Evidence)> {
        let stream = match &self.identity.tls {
            Some(tls) => timeout(HANDSHAKE_TIMEOUT, tls.open(stream)).await.ok()?.ok()?,
            None => stream.into(),
        };
        let (mut evidence, secrets) = (Evidence::of(&stream), &self.identity.admission.secrets);
        let mut reader = FrameReader::new(stream, HANDSHAKE_BYTES_MAX);
        let first = match Hello::decode(reader.next_within(HANDSHAKE_TIMEOUT).await.ok()??) {
            Ok(it) if is_readable(&it) && !it.nonce.is_empty() && !secrets.is_empty() => it,
            without_proofs => return Some((reader, without_proofs.ok(), evidence)),
        };
        let is_addressee = self.check_group(Some(&first)).is_ok();
        evidence.proved =
            proof::as_listener(&mut reader, secrets, &first, is_addressee).await.ok()?;
        let second = Hello::decode(reader.next_within(HANDSHAKE_TIMEOUT).await.ok()??).ok();
        let is_proved = |it: &Hello| {
            (&it.cluster, &it.group, it.member, it.to)
                == (&first.cluster, &first.group, first.member, first.to)
        };
        Some((reader, second.filter(is_proved), evidence))
    }

    /// Refuses a stranger before anything in its handshake takes effect, and logs that.
    fn check_evidence(
        &self,
        hello: &Hello,
        evidence: Evidence,
        from: SocketAddr,
    ) -> Result<(), String> {
        let Identity { admission, group, .. } = &*self.identity;
        if !admission.admits(evidence) {
            let reason = evidence.fault();
            // The address is no part of the key, because strangers can have many.
            if self.last_refusal.lock().is_due(reason.to_owned()) {
                let peer = MemberName(hello.member);
                tracing::warn!(%group, %from, %peer, reason, "refused a peer's connection");
            }
            return Err(reason.to_owned());
        }
        self.identity.check_address(hello, evidence, from.ip())
    }

    /// Returns the answer to a stranger. A recovery that probes must still find out that this member has a log.
    fn turn_away(&self, hello: &Hello, reason: String) -> Welcome {
        let has_entries = self.identity.roster.lineage.has_entries();
        let history = (hello.is_probe() && self.check_group(Some(hello)).is_ok())
            .then(|| HistoryReport { has_entries, ..HistoryReport::default() });
        Welcome { history, ..self.identity.bare_welcome(Some(reason)) }
    }

    /// Refuses a handshake that is not meant for this member of this group.
    fn check_group<'a>(&self, hello: Option<&'a Hello>) -> Result<&'a Hello, String> {
        let own = &self.identity;
        let Some(hello) = hello.filter(|hello| hello.magic == MAGIC) else {
            return Err("this port is for raftmq members only".to_owned());
        };
        if hello.version != PROTOCOL_VERSION {
            let theirs = hello.version;
            return Err(format!(
                "this member speaks protocol version {PROTOCOL_VERSION}, not {theirs}"
            ));
        }
        if hello.cluster != own.cluster {
            return Err(format!("this is cluster {}, not {}", own.cluster, hello.cluster));
        }
        if hello.group != own.group {
            return Err(format!("this is group {}, not {}", own.group, hello.group));
        }
        if hello.to != own.member {
            return Err(format!(
                "this is member {}, not {}",
                MemberName(own.member),
                MemberName(hello.to)
            ));
        }
        if hello.member == own.member {
            return Err(format!(
                "the member at this address is {} too: check dLegerSelfId of both members",
                MemberName(own.member)
            ));
        }
        Ok(hello)
    }

    /// Returns the peer that sent the handshake, or the reason why it is refused.
    fn check_hello(&self, hello: &Hello) -> Result<Arc<Peer>, String> {
        let roster = &self.identity.roster;
        let report = hello.history.as_ref().ok_or_else(|| too_old(hello.member))?;
        // A removed member may outlive its group, and must not change a later group of the same name.
        let told = GroupMembers::decode(hello.members.as_bytes());
        let is_removed = told.as_ref().is_some_and(|told| !told.is_member(hello.member));
        if !is_removed || roster.table().contains_key(&hello.member) {
            roster.lineage.meet(hello.member, report)?;
        }
        if let Some(told) = told.filter(|_| !is_removed) {
            roster.hear(told);
        }
        let table = roster.table();
        let Some(peer) = table.get(&hello.member) else {
            return Err(format!("member {} is not one of this group's", MemberName(hello.member)));
        };
        // Checked after the history: an old program's entries forbid a bootstrap, and its recovery fences this member.
        check_level(peer.id, hello.level, hello.purpose())?;
        if self.member.is_none() && hello.purpose != Purpose::Repair as i32 {
            return Err("its log is being repaired".to_owned());
        }
        let alive_elsewhere = peer.inbound.lock().as_ref().is_some_and(|inbound| {
            inbound.instance != hello.instance && inbound.heard.elapsed() < ALIVE
        });
        if alive_elsewhere {
            return Err(format!(
                "another process is connected as member {}: only one may run",
                MemberName(hello.member)
            ));
        }
        roster.lineage.stop_vouching(peer.id, report);
        Ok(Arc::clone(peer))
    }

    fn log_refusal(&self, from: SocketAddr, reason: &str) {
        if self.last_refusal.lock().is_due(format!("{}: {reason}", from.ip())) {
            tracing::warn!(
                group = %self.identity.group, %from, reason, "refused a peer's connection"
            );
        }
    }

    /// Reads messages until the connection breaks, then notifies the Raft task unless the peer has a newer connection.
    async fn listen(
        &self,
        events: &mpsc::Sender<PeerEvent>,
        reader: &mut FrameReader<Stream>,
        peer: &Arc<Peer>,
        hello: &Hello,
        from: SocketAddr,
        evidence: Evidence,
    ) {
        let instance = hello.instance;
        // Behind NAT or a relay, the peer's own address may be that of another host here.
        let listen_addr =
            hello.listen_addr.parse().ok().filter(|it: &SocketAddr| it.ip() == from.ip());
        let sequence = peer.inbound_count.fetch_add(1, Ordering::Relaxed);
        *peer.inbound.lock() =
            Some(Inbound { sequence, instance, listen_addr, heard: Instant::now() });
        let _mute = InboundGuard { peer, sequence };
        let pumping = self.pump(events, reader, peer, sequence, hello);
        let reason = match self.identity.admission.while_admitted(evidence, pumping).await.flatten()
        {
            Ok(()) => "closed".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::debug!(peer = %MemberName(peer.id), %reason, "a peer's connection ended");
        if peer.is_current(sequence) {
            let _ = events.send(PeerEvent::Closed(peer.id)).await;
        }
    }

    async fn pump(
        &self,
        events: &mpsc::Sender<PeerEvent>,
        reader: &mut FrameReader<Stream>,
        peer: &Peer,
        sequence: u64,
        hello: &Hello,
    ) -> io::Result<()> {
        let lineage = &self.identity.roster.lineage;
        let (mut history, reported) = (lineage.watch(), hello.history.clone().unwrap_or_default());
        // The history may have changed since the handshake was validated.
        history.mark_changed();
        while let Some(frame) = reader.next_counting_reads(SILENCE_MAX, &peer.reads).await? {
            if history.has_changed().unwrap_or(false) {
                history.mark_unchanged();
                if !lineage.is_still_compatible(peer.id, &reported) {
                    return Err(io::Error::other("the two members have different histories now"));
                }
            }
            if frame.is_empty() {
                peer.is_heard(sequence, || ())?;
                continue;
            }
            let parcel = wire::decode(frame).map_err(io::Error::other)?;
            if parcel.from() != peer.id || parcel.to() != self.identity.member {
                return Err(io::Error::other("message has the wrong sender or recipient"));
            }
            if let Envelope::Raft(message) = &parcel
                && message.get_msg_type() == MessageType::MsgHeartbeat
            {
                // Noted here, because a hung disk can block the Raft task.
                *self.identity.roster.leader_commit.lock() = Some(message.index);
            }
            let Ok(place) = events.reserve().await else {
                break; // The member stops.
            };
            // Nothing is passed on once a newer connection of the peer exists: messages of the
            // peer's earlier process must not arrive after those of its later one.
            peer.is_heard(sequence, || {
                if let Envelope::Report { report, .. } = &parcel {
                    peer.heard.lock().note(hello.instance, report.claim());
                }
                place.send(PeerEvent::Envelope(parcel));
            })?;
        }
        Ok(())
    }
}

fn is_readable(hello: &Hello) -> bool {
    hello.magic == MAGIC && hello.version == PROTOCOL_VERSION
}

impl Peer {
    /// Records that a frame arrived and runs `then`, unless a newer connection of the peer exists.
    fn is_heard(&self, sequence: u64, then: impl FnOnce()) -> io::Result<()> {
        let mut current = self.inbound.lock();
        let Some(inbound) = current.as_mut().filter(|inbound| inbound.sequence == sequence) else {
            return Err(io::Error::other("replaced by a newer connection"));
        };
        inbound.heard = Instant::now();
        then();
        Ok(())
    }

    /// Returns whether a frame of the peer has arrived a moment ago.
    pub fn is_alive(&self) -> bool {
        self.inbound.lock().as_ref().is_some_and(|inbound| inbound.heard.elapsed() < ALIVE)
    }

    fn is_current(&self, sequence: u64) -> bool {
        self.inbound.lock().as_ref().is_some_and(|inbound| inbound.sequence == sequence)
    }
}

/// Guard that unregisters an inbound connection on drop, unless a newer one has replaced it.
struct InboundGuard<'a> {
    peer: &'a Peer,
    sequence: u64,
}

impl Drop for InboundGuard<'_> {
    fn drop(&mut self) {
        let mut inbound = self.peer.inbound.lock();
        if let Some(ended) = inbound.take_if(|inbound| inbound.sequence == self.sequence) {
            self.peer.note_heard(ended.heard);
        }
    }
}
