//! The identity that this member presents in a handshake.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use raft_log::Claim;
use raftmq_base::clock;
use raftmq_net::tls::Members;

use super::admission::{Admission, Evidence, instance_digest};
use super::roster::Roster;
use crate::base::options::ReplicaOptions;
use crate::history;
use crate::machine::FormerKeys;
use crate::wire::{Hello, HistoryReport, MAGIC, PROTOCOL_VERSION, Purpose, Welcome};

/// The identity of this process in the handshake.
#[derive(Clone)]
pub(crate) struct Identity {
    pub cluster: String,
    pub group: String,
    pub member: u64,
    pub client_addr: String,
    /// Where this process accepts its peers. `None` while the log is being repaired.
    pub listen_addr: Option<SocketAddr>,
    /// Random id of this process, generated at startup.
    pub instance: u64,
    /// The highest supported feature level. Zero while the process has no state machine.
    pub level: u32,
    /// TLS for peer connections, or `None` for plaintext.
    pub tls: Option<Members>,
    pub roster: Arc<Roster>,
    pub admission: Arc<Admission>,
    /// Retired encryption keys. `None` without encryption, and while the log is being repaired.
    pub former_keys: Option<Arc<dyn FormerKeys>>,
}

impl Identity {
    /// Refuses a peer that has dialled from an address which is not trusted, unless it shows that it is a member.
    ///
    /// A member may dial from another address than the listed one, or be newer than this member's list. It is the
    /// process that answers at the listed address, or it has the group's history, whose id no refused peer is told.
    pub(super) fn check_address(
        &self,
        hello: &Hello,
        evidence: Evidence,
        from: IpAddr,
    ) -> Result<(), String> {
        self.admission.check_address(from, evidence, || {
            let listed = self.roster.table().get(&hello.member).map(|peer| peer.shown());
            listed.and_then(|it| it.instance_digest) == Some(instance_digest(hello.instance))
                || hello.history.as_ref().is_some_and(|it| self.roster.lineage.is_named_in(it))
        })
    }

    /// Returns a handshake that tells nothing of this member's state, so that it cannot fence or change the peer.
    pub(super) fn probe(&self, to: u64) -> Hello {
        Hello {
            magic: MAGIC,
            version: PROTOCOL_VERSION,
            cluster: self.cluster.clone(),
            group: self.group.clone(),
            member: self.member,
            to,
            instance: self.instance,
            purpose: Purpose::Repair as i32,
            level: self.level,
            history: Some(HistoryReport::default()),
            ..Hello::default()
        }
    }

    pub(super) fn hello(&self, to: u64, purpose: Purpose) -> Hello {
        Hello {
            client_addr: self.client_addr.clone(),
            purpose: purpose as i32,
            members: self.roster.text(),
            history: Some(self.roster.lineage.report_to(to)),
            former_keys: self.former_keys.as_ref().map(|keys| keys.wrapped()).unwrap_or_default(),
            listen_addr: self.listen_addr.map(|it| it.to_string()).unwrap_or_default(),
            proof_rule: self.admission.rule() as i32,
            ..self.probe(to)
        }
    }

    /// Returns the part of an answer that anybody may know.
    pub(super) fn bare_welcome(&self, refusal: Option<String>) -> Welcome {
        Welcome {
            magic: MAGIC,
            version: PROTOCOL_VERSION,
            refusal,
            proof_rule: self.admission.rule() as i32,
            instance_digest: instance_digest(self.instance),
            ..Welcome::default()
        }
    }

    pub(super) fn welcome(&self, refusal: Option<String>, heard: Claim) -> Welcome {
        Welcome {
            takes_snapshot_pieces: true,
            member: self.member,
            client_addr: self.client_addr.clone(),
            heard_term: heard.term,
            heard_index: heard.index,
            level: self.level,
            clock_ms: u64::try_from(clock::now_ms()).unwrap_or(0),
            has_accounts: self.admission.has_accounts,
            ..self.bare_welcome(refusal)
        }
    }
}

/// Returns the identity of a process that has neither a state machine nor a listener yet.
pub(crate) fn identity_of(
    options: &ReplicaOptions,
    roster: Arc<Roster>,
    admission: Admission,
) -> Identity {
    Identity {
        cluster: options.cluster.clone(),
        group: options.group.clone(),
        member: options.member,
        client_addr: options.client_addr.clone(),
        listen_addr: None,
        // The instance id only has to change with every restart.
        instance: history::random_id(),
        level: 0,
        tls: options.tls.clone(),
        roster,
        admission: Arc::new(admission),
        former_keys: None,
    }
}

#[cfg(test)]
mod tests {
    use raft_log::{GroupMembers, History, HistoryFile, HistoryRecord, HistoryState, RealDisk};
    use raftmq_net::trusted_networks::TrustedNetworks;

    use super::*;
    use crate::Listen;
    use crate::peers::proof::Proved;

    #[tokio::test]
    async fn without_accounts_only_trusted_addresses_and_recognized_members_may_dial() {
        let trusted = TrustedNetworks::new("198.51.100.0/24".parse().unwrap());
        let mut options = ReplicaOptions::new("c", "g", 1, Listen::Address(String::new()));
        options.peers.insert(2, String::new());
        options.trusted_networks = Some(Arc::clone(&trusted));
        let (dir, history) = (tempfile::tempdir().unwrap(), History::founded(7));
        let file = HistoryFile::new(RealDisk::new(), dir.path());
        file.store(&HistoryRecord::new(HistoryState::Committed, history.clone())).unwrap();
        let roster = Roster::open(&options, GroupMembers::default(), file, true).unwrap();
        roster.table()[&2].shown.lock().instance_digest = Some(instance_digest(4711));
        let own = identity_of(&options, roster, Admission::without_log(&options));

        let (elsewhere, nothing) = (IpAddr::from([203, 0, 113, 9]), Evidence::default());
        let hello = |member, instance, history: Option<History>| {
            let history = history.as_ref().map(History::encode).unwrap_or_default();
            let history = Some(HistoryReport { history, ..HistoryReport::default() });
            Hello { member, instance, history, ..Hello::default() }
        };
        let stranger = hello(2, 1, None);
        for (hello, evidence, from) in [
            (&stranger, nothing, [127, 0, 0, 1].into()),
            (&stranger, nothing, [198, 51, 100, 9].into()),
            (&stranger, Evidence { proved: Proved::AcceptedSecret, ..nothing }, elsewhere),
            (&stranger, Evidence { has_certificate: true, ..nothing }, elsewhere),
            (&hello(2, 4711, None), nothing, elsewhere),
            (&hello(5, 1, Some(history)), nothing, elsewhere),
        ] {
            assert_eq!(own.check_address(hello, evidence, from), Ok(()), "{hello:?}");
        }
        assert!(trusted.refused_lately().is_empty());
        for hello in [
            stranger,
            hello(2, instance_digest(4711), None),
            hello(3, 4711, None),
            hello(2, 1, Some(History::founded(8))),
        ] {
            let refusal = own.check_address(&hello, nothing, elsewhere).unwrap_err();
            assert!(refusal.ends_with("trustedNetworks=203.0.113.9"), "{refusal}");
        }
        assert_eq!(trusted.refused_lately(), [elsewhere]);
    }
}
