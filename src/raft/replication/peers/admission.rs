//! Decides whether the other end of a connection counts as a member.
//!
//! A member with accounts admits only peers that prove the servers' secret or have a member certificate. The exception
//! is a group that may still have members of release 0.1.2, which can prove nothing: see [`ProofRule`]. A member
//! without accounts admits peers by their addresses.
//!
//! Invariants: once proofs are required they stay so, also after a restart and while the state is rebuilt. A peer that
//! is not admitted learns only whether this member has entries and requires proofs.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raft_log::{Disk, LogError, MembersFile};
use raftmq_net::tls::Stream;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_protocol::credentials::{Secret, ServerCredentials};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use super::proof::Proved;
use crate::base::options::ReplicaOptions;
use crate::wire::{HistoryReport, ProofRule};

/// How the other end of a connection has shown that it is a member.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Evidence {
    pub proved: Proved,
    pub has_certificate: bool,
}

impl Evidence {
    /// Returns what the transport shows. Both ends accept only certificates of the members' CA.
    pub fn of(stream: &Stream) -> Evidence {
        Evidence { proved: Proved::NotAsked, has_certificate: has_certificate(stream) }
    }

    pub fn is_valid(self) -> bool {
        self.has_certificate || matches!(self.proved, Proved::OwnSecret | Proved::AcceptedSecret)
    }

    /// Says why a member with accounts refuses this peer, and what to do. Both members log it.
    pub fn fault(self) -> &'static str {
        match self.proved {
            Proved::Nothing => {
                "the two members have different servers' secrets: give all members the same \
                 innerClientAuthenticationCredentials, and change it only in three rounds with acceptedSecretKey"
            }
            _ => {
                "a member with accounts admits only peers that prove the servers' secret: give all members the same \
                 innerClientAuthenticationCredentials, and a release after 0.1.2"
            }
        }
    }
}

#[cfg(not(madsim))]
fn has_certificate(stream: &Stream) -> bool {
    matches!(stream, Stream::Tls(tls) if tls.get_ref().1.peer_certificates().is_some())
}

#[cfg(madsim)]
fn has_certificate(_: &Stream) -> bool {
    false
}

/// Returns a value by which the instance id of a process can be recognized, but not found.
pub(super) fn instance_digest(instance: u64) -> u64 {
    let digest = Sha256::digest(instance.to_be_bytes());
    u64::from_be_bytes(std::array::from_fn(|at| digest[at]))
}

/// This member's rules for its peers.
pub(crate) struct Admission {
    /// The secret that signs comes first.
    pub secrets: Vec<Secret>,
    pub has_accounts: bool,
    trusted_networks: Option<Arc<TrustedNetworks>>,
    rule: watch::Sender<ProofRule>,
    /// Whether the log's directory records that proofs are required.
    is_stored: AtomicBool,
}

impl Admission {
    /// Returns the rules of a member with a log.
    pub fn open<D: Disk>(
        options: &ReplicaOptions,
        file: &MembersFile<D>,
        has_entries: bool,
    ) -> Result<Admission, LogError> {
        Ok(Admission::new(options, file.requires_proofs()?, has_entries))
    }

    /// Returns the rules of a process that has no log.
    pub fn without_log(options: &ReplicaOptions) -> Admission {
        Admission::new(options, false, false)
    }

    fn new(options: &ReplicaOptions, is_stored: bool, has_entries: bool) -> Admission {
        let rule = if is_stored || options.requires_proofs {
            ProofRule::Required
        } else if has_entries || !options.has_accounts {
            ProofRule::Optional
        } else {
            ProofRule::Undecided
        };
        let secrets = options.credentials.iter().flat_map(ServerCredentials::secrets);
        Admission {
            secrets: secrets.cloned().collect(),
            has_accounts: options.has_accounts,
            trusted_networks: options.trusted_networks.clone(),
            rule: watch::Sender::new(rule),
            is_stored: AtomicBool::new(is_stored),
        }
    }

    pub fn rule(&self) -> ProofRule {
        *self.rule.borrow()
    }

    /// Returns whether this member may talk with a peer, as far as accounts are concerned.
    pub fn admits(&self, evidence: Evidence) -> bool {
        self.always_admits(evidence) || self.rule() == ProofRule::Optional
    }

    fn always_admits(&self, evidence: Evidence) -> bool {
        inject_bug!(AdmitsStrangers => return true);
        !self.has_accounts || evidence.is_valid()
    }

    /// Runs the work of a connection, and ends it as soon as its peer is not admitted any more.
    pub async fn while_admitted<T>(
        &self,
        evidence: Evidence,
        work: impl Future<Output = T>,
    ) -> std::io::Result<T> {
        let refused = async {
            if self.always_admits(evidence) {
                std::future::pending::<()>().await;
            }
            let _ = self.rule.subscribe().wait_for(|rule| *rule != ProofRule::Optional).await;
        };
        tokio::select! {
            biased;
            () = refused => Err(std::io::Error::other(evidence.fault())),
            done = work => Ok(done),
        }
    }

    /// Checks the address of a peer that has dialled. `is_member` recognizes a member at an address that nobody has
    /// listed. A refusal is logged.
    pub fn check_address(
        &self,
        from: IpAddr,
        evidence: Evidence,
        is_member: impl FnOnce() -> bool,
    ) -> Result<(), String> {
        let Some(trusted) = &self.trusted_networks else { return Ok(()) };
        if evidence.is_valid() || trusted.trusts(from) || is_member() {
            return Ok(());
        }
        trusted.check(from).map_err(|refused| {
            format!(
                "{0} is not the address of a member: switch accounts on, or add its network to the config files of \
                 all members, as in trustedNetworks={0}",
                refused.0
            )
        })
    }

    /// Requires proofs from now on.
    pub fn require_proofs(&self) {
        self.rule.send_if_modified(|rule| {
            std::mem::replace(rule, ProofRule::Required) != ProofRule::Required
        });
    }

    /// Follows the rule of a peer that has entries. The caller has either dialled that peer or admitted it.
    ///
    /// An empty member takes a peer's word that the group needs no proofs, because it could not join a group of release
    /// 0.1.2 otherwise. Any member with valid evidence overrules that.
    pub fn follow(&self, theirs: ProofRule, report: &HistoryReport, evidence: Evidence) {
        match theirs {
            _ if !report.has_entries => {}
            ProofRule::Required if evidence.is_valid() => self.require_proofs(),
            ProofRule::Required | ProofRule::Undecided => {}
            ProofRule::Unknown | ProofRule::Optional => {
                self.rule.send_if_modified(|rule| {
                    let is_undecided = *rule == ProofRule::Undecided;
                    if is_undecided {
                        *rule = ProofRule::Optional;
                    }
                    is_undecided
                });
            }
        }
    }

    /// Records in the log's directory that proofs are required. A member that gets its first entries while it is
    /// undecided belongs to a new group, all of whose members have given proofs.
    ///
    /// Nothing is recorded for an empty log, because release 0.1.2 may still be started on it.
    pub fn store<D: Disk>(
        &self,
        file: &MembersFile<D>,
        has_entries: impl FnOnce() -> bool,
    ) -> Result<(), LogError> {
        let is_stored = self.is_stored.load(Ordering::Relaxed);
        if is_stored || self.rule() == ProofRule::Optional || !has_entries() {
            return Ok(());
        }
        self.require_proofs();
        file.require_proofs()?;
        self.is_stored.store(true, Ordering::Relaxed);
        Ok(())
    }
}
