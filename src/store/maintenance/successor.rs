//! Begins a successor: a new history of a group, from the log of a survivor, a standby, a copy or an archive.
//!
//! Invariants: a successor ranks above every history that its command has learned of. Its first entry rewinds running
//! consumers, and shortens no retention.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raft_log::{Disk, Fork, History, Log};
use raftmq_config::BrokerConfig;
use raftmq_config::group::{ARCHIVE_SEEN_AT, BrokerGroupSettings, KEPT_FROM_MS};
use raftmq_config::preflight::{Preflight, Profile};
use raftmq_encryption::{KeyError, Keys};
use raftmq_net::tls::{Members, TlsError};
use raftmq_replication::forced::{self, RunningPeer};
use raftmq_replication::history::random_id;
use raftmq_replication::{Listen, MemberName, ReplicaOptions};
use raftmq_state_machine::state::audit::AuditRecord;
use raftmq_state_machine::state::level::MEMBER_PROOFS;
use raftmq_state_machine::state::{
    Command, CommandBatch, Kind, LEVEL_FLOOR, MarkRestored, SetSettings, State, StoredSetting,
    StoredSettings, payload,
};

use crate::MemberOptions as _;
use crate::restore::{Cut, RestoreError};
use crate::survey::{RunningMember, Survey};
use crate::undone_accounts;

/// A log that ended longer ago than this is an old restore point, which retention must not remove at once.
const OLD_RESTORE_POINT_MS: i64 = 3_600_000;

/// What a successor is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The successor replaces the group, and fences the former members.
    Replace,
    /// A drill: the member only reads the archive, ignores `groupAddress`, and fences nobody.
    Rehearse,
}

/// The plan for a successor. Nothing is written until [`Successor::begin`].
pub struct Successor {
    pub config: BrokerConfig,
    pub purpose: Purpose,
    /// Where the log ends.
    pub cut: Arc<Cut>,
    /// The history of the log.
    pub former: Option<History>,
    /// The other histories that the successor replaces.
    pub known: Vec<History>,
    pub fork: Fork,
    /// The running standbys that become voters, with their addresses.
    pub joining: BTreeMap<u64, String>,
    /// The findings of the check.
    pub found: Preflight,
    /// The settings that the group had last. They may keep more than those at the cut.
    pub(crate) settings: BrokerGroupSettings,
    /// Whether retention counts from now on.
    pub is_old_restore_point: bool,
    /// Whether an empty location is still refused where the group has seen its archive.
    pub(crate) expects_archive: bool,
    /// Further commands of the first entry.
    pub(crate) commands: Vec<Command>,
    /// The start time, by which a later restore tells which history was active.
    pub(crate) begun_ms: i64,
}

/// Returns the settings of a state. Those that it lacks come from the file.
fn settings_in(state: &State, config: &BrokerConfig) -> BrokerGroupSettings {
    BrokerGroupSettings::of(config).with(|key| Some(&state.settings().get(key)?.value))
}

/// Returns the options with which a command asks the peers in a stopped member's name.
pub(crate) fn offline_options(config: &BrokerConfig) -> Result<ReplicaOptions, TlsError> {
    let mut options = config.replica_options(Listen::Address(config.own_peer().address()));
    options.tls = Members::of_rules(config.member_tls_rules())?;
    Ok(options)
}

impl Successor {
    pub(crate) fn new(
        config: &BrokerConfig,
        purpose: Purpose,
        cut: Arc<Cut>,
        former: Option<History>,
    ) -> Successor {
        let (now_ms, stored_ms) = (raftmq_base::clock::now_ms(), cut.point_in_time().stored_ms);
        let is_rehearsal = former.as_ref().is_some_and(History::is_rehearsal);
        Successor {
            config: config.clone(),
            purpose: if is_rehearsal { Purpose::Rehearse } else { purpose },
            former,
            known: Vec::new(),
            fork: Fork { parent: 0, term: cut.of_group.term, index: cut.of_group.index },
            joining: BTreeMap::new(),
            found: Preflight::default(),
            settings: settings_in(&cut.state, config),
            is_old_restore_point: now_ms - stored_ms > OLD_RESTORE_POINT_MS,
            expects_archive: true,
            commands: Vec::new(),
            begun_ms: now_ms.max(stored_ms.saturating_add(1)),
            cut,
        }
    }

    /// Compares this machine with the group, and takes in what others know. `used_percent` is its disk with the log.
    pub fn check(&mut self, survey: &Survey, used_percent: u8) {
        let (config, state) = (&self.config, &self.cut.state);
        let next = Profile { used_percent, ..Profile::of_file(config.member_id(), config) };
        let group = Profile {
            name: config.broker_name.clone(),
            settings: self.settings,
            has_accounts: state.accounts().iter().next().is_some(),
            has_key: self.cut.seal.is_some(),
            has_tiers: !state.tiers().is_empty(),
            ..next.clone()
        };
        self.found.compare(&group, &next);
        self.found.check_room(&group, &[next]);
        if config.authentication_enabled || state.accounts().changes() > 0 {
            self.found.warnings.push(undone_accounts::warning(self.cut.point_in_time().stored_ms));
        }
        if self.purpose == Purpose::Replace {
            self.check_others(survey);
        } else if !survey.histories.is_empty() {
            let warning =
                "a name server in namesrvAddr knows the real group, and will fence the rehearsal";
            self.found.warnings.push(warning.to_owned());
        }
    }

    /// Asks the configured peers before a restore. A member without a leader serves nothing and may be in no route, but
    /// its log can have more than the archive. `survey` adds the members that this machine's file omits.
    pub async fn check_survivors(&mut self, survey: &Survey) {
        if self.purpose == Purpose::Rehearse {
            return;
        }
        let mut peers = match offline_options(&self.config) {
            Ok(options) => forced::running_configured_peers(&options).await,
            Err(error) => {
                let warning =
                    format!("the peers cannot be asked with the keys tls.peer.*: {error}");
                self.found.warnings.push(warning);
                Vec::new()
            }
        };
        for RunningMember { address, status, .. } in &survey.members {
            if status.last_index > self.fork.index && peers.iter().all(|it| it.id != status.member)
            {
                let (id, is_fenced) = (status.member, status.role == "Fenced");
                peers.push(RunningPeer { id, address: address.clone(), is_fenced, standby: None });
            }
        }
        let former_id = self.former.as_ref().map_or(0, |former| former.id);
        let restored = Fork { parent: former_id, ..self.fork };
        for peer in peers.iter().filter(|peer| !peer.is_fenced) {
            if !peer.standby.as_ref().is_some_and(|(history, end)| restored.covers(history, *end)) {
                self.note_loss_of(peer);
            }
        }
    }

    /// Records that a running peer may have entries after the cut.
    pub(crate) fn note_loss_of(&mut self, RunningPeer { id, address, standby, .. }: &RunningPeer) {
        let peer = MemberName(*id);
        self.found.losses.push(match standby {
            Some((_, (term, index))) => format!(
                "the standby {peer} runs at {address}, and its log ends at {term}:{index}: stop it, and recover that \
                 one"
            ),
            None => format!(
                "member {peer} runs at {address} and has entries. If a majority of the members has its data, start \
                 those: the group needs no recovery. Otherwise stop that member, and compare it with raftmq recover \
                 --check"
            ),
        });
    }

    fn check_others(&mut self, survey: &Survey) {
        let Preflight { warnings, losses } = &mut self.found;
        self.known.extend(survey.histories.iter().cloned());
        let is_later = |it: &&History| it.succeeds(self.former.as_ref());
        let mut running =
            survey.registered.iter().chain(survey.members.iter().flat_map(|it| &it.history));
        if let Some(leader) = survey.leader() {
            losses.push(format!("the group serves at {}, and would be fenced with its newer messages: stop it first", leader.address));
        } else if let Some(later) = running.find(is_later) {
            losses.push(format!("members of the later history {later} run, and would be fenced: recover one of those instead"));
        } else if let Some(later) = self.known.iter().find(is_later) {
            warnings.push(format!(
                "the later history {later} does not answer; it is replaced, with all that it took"
            ));
        }
        if !survey.silent.is_empty() {
            warnings.push(format!(
                "no answer from {}: make sure that the former members take no sends",
                survey.silent.join(", ")
            ));
        }
        if let Some(address) = &self.config.group_address.0 {
            warnings.push(format!(
                "routes will name groupAddress {address}: make it lead here, or remove the key"
            ));
        }
    }

    /// Makes `log`, which ends at the cut, the successor's. It can be repeated after a failure.
    pub(crate) async fn begin<D: Disk>(
        &self,
        log: &mut Log<D>,
        keys: &Keys,
    ) -> Result<History, RestoreError> {
        let (history, address) = (self.history(random_id()), self.config.own_peer().address());
        let payload = self.first_payload(&history, keys, log.last_index().0 + 1)?;
        let mut options = self.config.replica_options(Listen::Address(address.clone()));
        options.requires_proofs = self.cut.state.level() >= MEMBER_PROOFS;
        let mut addresses = self.joining.clone();
        addresses.insert(options.member, address);
        forced::begin(log, &options, &history, addresses, payload).await?;
        Ok(history)
    }

    fn history(&self, id: u64) -> History {
        if self.purpose == Purpose::Rehearse {
            return History::rehearsal(id).begun_at(self.begun_ms);
        }
        let known = self.known.iter().chain(&self.former).filter(|it| !it.is_rehearsal());
        inject_bug!(RestoresWithoutTime => return History::successor_of(self.former.as_ref(), id));
        let history =
            known.clone().fold(History::successor_of(self.former.as_ref(), id), History::replacing);
        let times = known.filter_map(History::begun_ms).map(|ms| ms.saturating_add(1));
        history.ranked(self.fork, self.config.raft_id(), times.fold(self.begun_ms, i64::max))
    }

    /// Returns the settings that the first entry stores.
    fn changed_settings(&self, history: &History) -> StoredSettings {
        let stored = self.cut.state.settings();
        let mut changed = StoredSettings::new();
        let mut set = |key: &str, value| {
            let before = stored.get(key).cloned().unwrap_or_default();
            changed.insert(key.to_owned(), StoredSetting { value, ..before });
        };
        for (key, kept, _) in self.settings.shortened_by(settings_in(&self.cut.state, &self.config))
        {
            set(key, kept);
        }
        if self.is_old_restore_point {
            set(KEPT_FROM_MS, self.begun_ms.to_string());
        }
        if self.expects_archive && stored.contains_key(ARCHIVE_SEEN_AT) {
            set(ARCHIVE_SEEN_AT, history.to_string());
        }
        changed
    }

    fn first_payload(&self, history: &History, keys: &Keys, index: u64) -> Result<Bytes, KeyError> {
        let record = AuditRecord {
            request: "BEGIN_SUCCESSOR".to_owned(),
            resource: format!("History:{}", self.config.broker_name),
            before: self.former.as_ref().map(History::to_string).unwrap_or_default(),
            after: format!("{history} --lost-after {}:{}", self.fork.term, self.fork.index),
            ..AuditRecord::default()
        };
        // Not the highest level, so that members of the last release can still join.
        let mut commands = vec![
            Command::raise_level(LEVEL_FLOOR),
            Kind::SetSettings(SetSettings { settings: self.changed_settings(history) }).into(),
            Kind::NoteChange(record).into(),
            Kind::MarkRestored(MarkRestored {}).into(),
        ];
        inject_bug!(RecoversStandbyUnmarked => if self.expects_archive { commands.pop(); });
        commands.extend(self.commands.iter().cloned());
        let store_timestamp_ms =
            Some(self.cut.point_in_time().stored_ms).filter(|ms| *ms > 0).unwrap_or(self.begun_ms);
        let mut bytes = BytesMut::new();
        payload::begin(&CommandBatch { commands, store_timestamp_ms }, 0, &mut bytes);
        let Some(seal) = self.cut.seal else { return Ok(bytes.freeze()) };
        // The newest key, so that one retired after the cut encrypts nothing new.
        keys.follow(seal, []);
        keys.encrypt(keys.newest().unwrap_or(seal), index, &bytes).map(Bytes::from)
    }
}
