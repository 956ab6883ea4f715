//! The name server's request handling, without sockets, clock or files.
//!
//! Invariant: every request gets exactly one response. Changes that must be persisted are returned with the response,
//! which is sent only after they are stored.

use std::collections::BTreeSet;

use raft_log::History;
use raftmq_config::NamesrvConfig;
use raftmq_net::remoting::{FieldError, RemotingCommand};
use raftmq_protocol::alias;
use raftmq_protocol::body::{KvTable, RegisterBrokerBody};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::ended::ExitReport;
use raftmq_protocol::fastjson::{BodyError, JsonBody};
use raftmq_protocol::front_end::{ACCOUNTS_ELSEWHERE, HAS_ACCOUNTS};
use raftmq_protocol::gateway::{GATEWAY_GROUP, SERVES_GATEWAYS};
use raftmq_protocol::history::{
    GROUP_EXISTS, HIGHEST_TERM, HISTORY, MEMBERS, MEMBERS_VERSION, SET_BACK_FROM, UNSURE_MS,
};
use raftmq_protocol::hosted::{HOSTED, HostedNameServers};
use raftmq_protocol::liveness::{IS_UNKNOWN, NAME_SERVERS, TAKES_HEARTBEATS};
use raftmq_protocol::names;
use raftmq_protocol::route::MASTER_ID;
use tracing::{info, warn};

use super::auth::{Admission, CREDENTIALS_LINE};
use super::exited_brokers::ExitedBrokers;
use super::histories::{Histories, HistoryClaim};
use super::known_groups::{KnownGroup, KnownGroups, Standing};
use super::kv::{KvConfig, ORDER_TOPIC_CONFIG};
use super::readiness::Readiness;
use super::record::Change;
use super::registration::Registration;
use super::route_table::{ConnectionId, Departure, Outcome, RouteTable};
use super::static_topics::ListedMappings;

/// The field of a registration that carries the Raft term.
pub const RAFT_TERM: &str = "raftTerm";
/// The shortest time between two log lines about refused groups with accounts. Brokers try again every second.
const REPEAT_LOG_MS: i64 = 60_000;

/// Why a request is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error(transparent)]
    Field(#[from] FieldError),
    #[error(transparent)]
    Body(#[from] BodyError),
    #[error("{remark}")]
    Coded { code: i32, remark: String },
}

impl RequestError {
    pub(super) fn new(code: i32, remark: impl Into<String>) -> RequestError {
        RequestError::Coded { code, remark: remark.into() }
    }

    pub(super) fn into_response(self) -> RemotingCommand {
        let code = match &self {
            RequestError::Coded { code, .. } => *code,
            _ => response::SYSTEM_ERROR,
        };
        RemotingCommand::error(code, self.to_string())
    }
}

/// Changes that must be on disk before the response is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingWrite {
    /// The key-value settings.
    Kv(KvConfig),
    /// The known groups, after an operator has removed one.
    Groups(KnownGroups),
    /// Changed lines of the configuration file.
    ConfigLines(Vec<(String, String)>),
}

/// A response, with the changes to persist before it is sent.
#[derive(Debug)]
pub struct Answer {
    pub response: RemotingCommand,
    /// The changes to store first.
    pub keep: Option<PendingWrite>,
    /// The admin change to record in the audit log.
    pub changed: Option<Change>,
}

impl From<RemotingCommand> for Answer {
    fn from(response: RemotingCommand) -> Answer {
        Answer { response, keep: None, changed: None }
    }
}

pub(super) type Result = std::result::Result<Answer, RequestError>;

/// The whole state of a name server.
#[derive(Debug)]
pub struct Service {
    pub(super) config: NamesrvConfig,
    pub(super) table: RouteTable,
    pub(super) histories: Histories,
    pub(super) known: KnownGroups,
    /// Whether a registration has changed `known` since it was last stored.
    has_unsaved_groups: bool,
    /// The open connections whose last registration was admitted only by its address.
    unsigned: BTreeSet<ConnectionId>,
    /// When the refusal of a group with accounts was last logged.
    refusal_logged_ms: Option<i64>,
    pub(super) ended: ExitedBrokers,
    /// The time of the last request or scan.
    now_ms: i64,
    was_cut_off: bool,
    pub(super) readiness: Readiness,
    pub(super) kv: KvConfig,
    pub(super) hosted: Option<HostedNameServers>,
}

impl Service {
    /// A name server that starts now and knows no brokers.
    pub fn new(config: NamesrvConfig, kv: KvConfig, known: KnownGroups, now_ms: i64) -> Service {
        let expired_timeout_ms = i64::try_from(config.broker_expired_timeout_ms);
        let table = RouteTable::new(expired_timeout_ms.unwrap_or(i64::MAX));
        let awaited = known.absent(|_| false).filter(|it| !it.is_decommissioned());
        let readiness = Readiness::new(now_ms).awaiting(awaited.map(|it| it.broker_name));
        Service {
            config,
            table,
            histories: Histories::remembered(&known, now_ms),
            known,
            has_unsaved_groups: false,
            unsigned: BTreeSet::new(),
            refusal_logged_ms: None,
            ended: ExitedBrokers::default(),
            now_ms,
            was_cut_off: false,
            readiness,
            kv,
            hosted: None,
        }
    }

    /// Returns the known groups if registrations have changed them since the last call.
    pub fn take_unsaved_groups(&mut self) -> Option<KnownGroups> {
        std::mem::take(&mut self.has_unsaved_groups).then(|| self.known.clone())
    }

    /// Answers one request.
    pub fn answer(
        &mut self,
        now_ms: i64,
        connection: ConnectionId,
        command: &RemotingCommand,
    ) -> Answer {
        self.now_ms = now_ms;
        let answer = self.dispatch(now_ms, connection, command);
        let mut answer = answer.unwrap_or_else(|refusal| refusal.into_response().into());
        if let (request::REGISTER_BROKER | request::BROKER_HEARTBEAT, Some(hosted)) =
            (command.code, &self.hosted)
        {
            answer
                .response
                .ext_fields
                .insert(HOSTED, serde_json::json!(hosted).to_string().as_str());
        }
        answer
    }

    /// Returns whether a registered or remembered group checks accounts.
    pub(super) fn knows_accounts(&self) -> bool {
        self.known.checking_accounts().is_some()
            || self.table.groups.values().any(|group| group.checks_accounts)
    }

    /// Records why a registration was admitted. Once a group with accounts is known, brokers that did not sign leave
    /// the routes at once: they choose their own heartbeat timeout, so they might never expire.
    pub(super) fn note_admission(&mut self, connection: ConnectionId, admission: Admission) {
        match admission {
            Admission::Address => self.unsigned.insert(connection),
            Admission::Account | Admission::Whitelist => self.unsigned.remove(&connection),
        };
        if !self.unsigned.is_empty() && self.knows_accounts() {
            for connection in std::mem::take(&mut self.unsigned) {
                let departures = self.table.connection_closed(connection);
                log_departures("it has not signed, and a group has accounts", &departures);
            }
        }
    }

    /// Refuses a broker with accounts if this name server cannot tell it from a stranger.
    fn refuse_unchecked_accounts(
        &mut self,
        command: &RemotingCommand,
    ) -> std::result::Result<(), RequestError> {
        if command.ext_fields.get(HAS_ACCOUNTS).is_none()
            || self.config.inner_client_authentication_credentials.is_some()
        {
            return Ok(());
        }
        let remark = format!(
            "this name server cannot check who registers for a group with accounts: add this line to its config \
             file, as in the brokers' files, and restart it: {CREDENTIALS_LINE}"
        );
        if self.refusal_logged_ms.is_none_or(|at_ms| self.now_ms - at_ms >= REPEAT_LOG_MS) {
            self.refusal_logged_ms = Some(self.now_ms);
            let broker_name = command.ext_fields.get("brokerName");
            warn!(broker_name, reason = %remark, "a broker with accounts is refused");
        }
        Err(RequestError::new(response::NO_PERMISSION, remark))
    }

    /// Removes the brokers that registered on a closed connection.
    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.unsigned.remove(&connection);
        self.histories.connection_closed(connection);
        let departures = self.table.connection_closed(connection);
        log_departures("connection closed", &departures);
        if !departures.is_empty() {
            self.ended.note_departures(self.now_ms, &departures);
        }
    }

    /// Returns whether this name server is partitioned from all leaders, so that clients should use another one: see
    /// [`super::silence`].
    pub fn is_cut_off(&mut self, now_ms: i64) -> bool {
        let is_cut_off = self.table.is_cut_off(now_ms, self.was_cut_off);
        match (std::mem::replace(&mut self.was_cut_off, is_cut_off), is_cut_off) {
            (false, true) => {
                warn!("no heartbeats from any leader; clients are sent to other name servers")
            }
            (true, false) => info!("heartbeats from a leader have resumed"),
            _ => {}
        }
        is_cut_off
    }

    /// Removes brokers that were silent for too long.
    pub fn scan(&mut self, now_ms: i64) {
        let departures = self.table.expire(now_ms);
        log_departures("silent for too long", &departures);
        self.now_ms = now_ms;
        self.ended.note_departures(now_ms, &departures);
        self.histories.expire(now_ms, &self.table);
    }

    pub(super) fn register_broker(
        &mut self,
        now_ms: i64,
        connection: ConnectionId,
        command: &RemotingCommand,
    ) -> Result {
        self.refuse_unchecked_accounts(command)?;
        let fields = &command.ext_fields;
        let crc32 = fields.get_i32("bodyCrc32")?.unwrap_or(0);
        let actual = (crc32fast::hash(&command.body) & 0x7fff_ffff).cast_signed();
        if crc32 != 0 && crc32 != actual {
            return Err(RequestError::new(response::SYSTEM_ERROR, "crc32 not match"));
        }
        let mut registration = Registration {
            cluster_name: required_field(command, "clusterName")?,
            broker_name: required_field(command, "brokerName")?,
            broker_addr: required_field(command, "brokerAddr")?,
            broker_id: fields
                .get_i64("brokerId")?
                .ok_or(FieldError::Missing { field: "brokerId" })?,
            ha_server_addr: fields.get("haServerAddr").unwrap_or_default().to_owned(),
            raft_term: fields.get_i64(RAFT_TERM)?,
            heartbeat_timeout_ms: fields.get_i64("heartbeatTimeoutMillis")?.filter(|ms| *ms > 0),
            enable_acting_master: fields.get_bool("enableActingMaster")?.unwrap_or(false),
            zone_name: fields.get("__ZONE_NAME").filter(|zone| !zone.is_empty()).map(str::to_owned),
            connection,
            delete_missing_topics: self.config.delete_topic_with_broker_registration,
            ..Registration::default()
        };
        if raftmq_config::split_host_port(&registration.broker_addr).is_none() {
            let remark = format!("brokerAddr `{}` is not host:port", registration.broker_addr);
            return Err(RequestError::new(response::SYSTEM_ERROR, remark));
        }
        let name_servers = fields.get_i64(NAME_SERVERS)?.unwrap_or(0);
        let (mut mappings, mut unaliased) = (ListedMappings::default(), None);
        if !command.body.is_empty() {
            let compressed = fields.get_bool("compressed")?.unwrap_or(false);
            let mut listed = RegisterBrokerBody::decode_any(&command.body, compressed)?
                .topic_config_serialize_wrapper;
            mappings = self.table.listed_mappings(&registration.broker_name, &mut listed);
            unaliased = super::aliases::ineligible_topics(&listed);
            registration = registration.with_topics(listed);
        }
        let name = registration.broker_name.clone();
        let address = registration.broker_addr.clone();
        let (id, term) = (registration.broker_id, registration.raft_term);
        let claim = claimed(command)?;
        let members_version = fields.get_i64(MEMBERS_VERSION)?.unwrap_or(0).unsigned_abs();
        match self.histories.check_registration(now_ms, &mut self.table, &registration, &claim) {
            Ok(departures) => {
                log_departures("its history was replaced or rolled back", &departures)
            }
            Err(listed) => {
                warn!(broker_name = name, address, %listed, "a broker of another history is refused");
                let remark = format!("{name} is listed with another history, {listed}");
                let mut refusal = RemotingCommand::error(response::SYSTEM_ERROR, remark);
                self.histories.describe(&self.table, &name, &mut refusal);
                return Ok(refusal.into());
            }
        }
        let exists = self.histories.group_exists(&self.table, &registration);
        let outcome = self.table.register(now_ms, registration);
        let mut answer = RemotingCommand::response(response::SUCCESS)
            .with_ext(GROUP_EXISTS, exists)
            .with_ext(UNSURE_MS, self.readiness.settle_remaining_ms(now_ms, &self.config));
        if let Some(known) = self.known.get(&name) {
            answer = answer.with_ext(MEMBERS, known.members.as_str());
        }
        if let Some(history) = claim.history.as_ref().filter(|it| !it.is_rehearsal()) {
            let members = fields.get(MEMBERS).unwrap_or_default().to_owned();
            let (history, standing) = (history.encode(), Standing::default());
            let group = KnownGroup { history, members_version, members, standing };
            self.has_unsaved_groups |= self.known.note(&name, group);
        }
        self.note_standing(&name);
        if name_servers > 0 {
            self.table.expect_heartbeats(&name, &address, name_servers);
            answer = answer.with_ext(TAKES_HEARTBEATS, true);
        }
        match outcome {
            Outcome::Accepted { new_member, leader_changed } => {
                self.ended.forget(&name, &address);
                if id == MASTER_ID {
                    let followers = fields.get(alias::ADDRESSES).unwrap_or_default();
                    self.table.set_aliases(&name, followers, unaliased);
                    self.table.set_group_address(&name, fields);
                    self.table.set_serves_gateways(&name, fields.get(SERVES_GATEWAYS).is_some());
                    self.table.set_mappings(&name, mappings);
                    let has_accounts = fields.get(HAS_ACCOUNTS).map(|it| it == "true");
                    if let Some(group) = self.table.groups.get_mut(&name) {
                        group.checks_accounts = has_accounts.is_some();
                    }
                    self.has_unsaved_groups |=
                        self.known.update(&name, |it| it.has_accounts = has_accounts);
                }
                if new_member {
                    self.readiness.member_joined(now_ms);
                }
                if new_member || leader_changed {
                    info!(
                        broker_name = name,
                        address, id, term, leader_changed, "broker registered"
                    );
                }
            }
            Outcome::Stale { known_term } => {
                warn!(
                    broker_name = name,
                    address, id, term, known_term, "stale registration ignored"
                );
                if let Some(known_term) = known_term {
                    let highest = self.table.highest_term(&name).unwrap_or(known_term);
                    answer = answer.with_ext(RAFT_TERM, known_term).with_ext(HIGHEST_TERM, highest);
                }
            }
        }
        if let Some((leader, ha_server_addr)) = self.table.leader(&name)
            && leader != address
        {
            answer = answer.with_ext("masterAddr", leader).with_ext("haServerAddr", ha_server_addr);
        }
        if self
            .known
            .clusters_with_accounts()
            .contains(fields.get("clusterName").unwrap_or_default())
        {
            answer = answer.with_ext(ACCOUNTS_ELSEWHERE, true);
        }
        if let Some(group) = self.table.other_gateway_group(&name) {
            answer = answer.with_ext(GATEWAY_GROUP, group);
        }
        if self.config.return_order_topic_config_to_broker
            && let Some(table) = self.kv.namespace(ORDER_TOPIC_CONFIG)
        {
            answer = answer.with_body(KvTable { table: table.clone() }.encode());
        }
        Ok(answer.into())
    }

    /// Remembers what the routes say of a registered group.
    pub(super) fn note_standing(&mut self, name: &str) {
        let Some(group) = self.table.groups.get(name) else { return };
        let is_closed = self.table.is_closed(name);
        self.has_unsaved_groups |= self.known.update(name, |standing| {
            standing.cluster.clone_from(&group.cluster);
            standing.is_closed = is_closed.unwrap_or(standing.is_closed);
            standing.has_stopped = false;
        });
        if is_closed.is_some() {
            self.readiness.group_is_back(self.now_ms, name);
        }
    }

    pub(super) fn unregister_broker(&mut self, command: &RemotingCommand) -> Result {
        let name = required_field(command, "brokerName")?;
        let address = required_field(command, "brokerAddr")?;
        let departure = self.table.unregister(&name, &address);
        log_departures("unregistered", departure.as_slice());
        self.ended.forget(&name, &address);
        if departure.is_some() && self.table.broker_data(&name).is_none() {
            self.ended.forget_group(&name);
            self.has_unsaved_groups |= self.known.update(&name, |it| it.has_stopped = true);
        }
        Ok(success())
    }

    pub(super) fn note_fenced(
        &mut self,
        now_ms: i64,
        connection: ConnectionId,
        command: &RemotingCommand,
    ) -> Result {
        let name = required_field(command, "brokerName")?;
        let address = required_field(command, "brokerAddr")?;
        self.histories.note_fenced(now_ms, &name, &address, connection);
        let mut answer = success();
        self.histories.describe(&self.table, &name, &mut answer.response);
        Ok(answer)
    }

    pub(super) fn note_successor(&mut self, now_ms: i64, command: &RemotingCommand) -> Result {
        let history = claimed(command)?.history.ok_or(FieldError::Missing { field: HISTORY })?;
        self.histories.announce(now_ms, required_field(command, "brokerName")?, history);
        Ok(success())
    }

    pub(super) fn note_ended(&mut self, now_ms: i64, command: &RemotingCommand) -> Result {
        let broker =
            (required_field(command, "brokerName")?, required_field(command, "brokerAddr")?);
        let fields = &command.ext_fields;
        let words = ExitReport {
            member: fields.get_i64("raftId")?.unwrap_or(0).unsigned_abs(),
            exit_code: fields.get_i32("exitCode")?.unwrap_or(1),
            reason: required_field(command, "reason")?,
        };
        warn!(broker_name = broker.0, address = broker.1, words.exit_code, "a broker is exiting");
        self.ended.record_exit_report(now_ms, broker, words);
        Ok(success())
    }

    pub(super) fn query_data_version(&mut self, now_ms: i64, command: &RemotingCommand) -> Result {
        let name = required_field(command, "brokerName")?;
        let address = required_field(command, "brokerAddr")?;
        let theirs = DataVersion::decode(&command.body)?;
        self.table.heard(now_ms, &name, &address);
        let known = self.table.data_version(&name, &address);
        let mut answer =
            RemotingCommand::response(response::SUCCESS).with_ext("changed", known != Some(theirs));
        if let Some(known) = known {
            answer = answer.with_body(known.encode());
        }
        Ok(answer.into())
    }

    pub(super) fn heartbeat(&mut self, now_ms: i64, command: &RemotingCommand) -> Result {
        let name = required_field(command, "brokerName")?;
        let address = required_field(command, "brokerAddr")?;
        Ok(match self.table.heard(now_ms, &name, &address) {
            true => success(),
            false => RemotingCommand::response(response::SUCCESS).with_ext(IS_UNKNOWN, true).into(),
        })
    }

    pub(super) fn route(&mut self, now_ms: i64, command: &RemotingCommand) -> Result {
        let topic = required_field(command, "topic")?;
        let not_ready = || RequestError::new(response::SYSTEM_ERROR, "name server not ready");
        // Brokers look up system topics to see whether their own registration has arrived.
        let is_partial =
            self.readiness.awaits_groups(now_ms, &self.config) && !names::is_system_topic(&topic);
        if is_partial || !self.readiness.serves(now_ms, &self.config) {
            return Err(not_ready());
        }
        let Some(mut route) = self.table.route(&topic) else {
            if !self.readiness.is_grace_over(now_ms, &self.config) {
                return Err(not_ready());
            }
            let remark = format!("No topic route info in name server for the topic: {topic}");
            return Err(RequestError::new(response::TOPIC_NOT_EXIST, remark));
        };
        self.table.omit_silent(now_ms, &mut route);
        self.table.use_group_addresses(&command.ext_fields, &mut route);
        if self.config.order_message_enable {
            // Go clients panic at a trailing separator.
            let order =
                self.kv.get(ORDER_TOPIC_CONFIG, &topic).map(|order| order.trim_matches(';'));
            route.order_topic_conf = order.filter(|order| !order.is_empty()).map(str::to_owned);
        }
        // Clients of a static topic send to the group that its mapping names, so aliases are of no use.
        if let Some(route) = self.table.static_route(&topic, &route) {
            return Ok(RemotingCommand::response(response::SUCCESS).with_body(route).into());
        }
        if command.ext_fields.get(alias::WITHOUT).is_none() {
            self.table.add_aliases(&topic, &mut route);
        }
        Ok(RemotingCommand::response(response::SUCCESS).with_body(route.encode()).into())
    }
}

/// Parses the history fields of a registration.
fn claimed(command: &RemotingCommand) -> std::result::Result<HistoryClaim, RequestError> {
    let unreadable =
        || RequestError::new(response::SYSTEM_ERROR, format!("{HISTORY} cannot be read"));
    let history = command.ext_fields.get(HISTORY).map(History::decode);
    Ok(HistoryClaim {
        history: history.map(|history| history.ok_or_else(unreadable)).transpose()?,
        set_back_from: command.ext_fields.get_i64(SET_BACK_FROM)?,
    })
}

/// The value of a field that must be present and not blank.
pub(super) fn required_field(
    command: &RemotingCommand,
    field: &'static str,
) -> std::result::Result<String, FieldError> {
    let value = command.ext_fields.require(field)?;
    let value = value.trim();
    if value.is_empty() { Err(FieldError::Missing { field }) } else { Ok(value.to_owned()) }
}

pub(super) fn success() -> Answer {
    RemotingCommand::response(response::SUCCESS).into()
}

fn log_departures(reason: &str, departures: &[Departure]) {
    for Departure { broker_name, broker_addr, broker_id } in departures {
        info!(broker_name, address = broker_addr, id = broker_id, reason, "broker left");
    }
}
