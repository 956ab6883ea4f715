//! Handles sends: single messages, batches, and messages that clients send to retry topics.
//!
//! A send is checked and proposed on the task that reads the connection. The task that applies its entry answers it.
//! Message bodies stay slices of the received frame until the sequencer copies them into the entry.
//!
//! Invariant: success is answered only for messages that are committed and applied. If the outcome is unknown, the
//! response has a code on which clients send again.

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raftmq_access::Principal;
use raftmq_net::remoting::header::SendHeader;
use raftmq_net::remoting::{ExtFields, ExtValue, ExtWriter, RemotingCommand, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::{self, REGION};
use raftmq_protocol::properties::{self, ORIGIN_GROUP, POP_CK, PROPERTIES_BYTES_MAX};
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::{batch, exactly_once};
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::{
    DedupKeys, GroupView, Guard, MessageKey, NewMessage, Records, Stored, Write, WriteError,
    WriteOutcome, Written, deduplicates,
};
use smallvec::{SmallVec, smallvec};
use tokio::time::Instant;

use super::delayed::{self, TopicQueue};
use super::timers::{self, refuse_before_rewind};
use super::{
    Producing, forwarding, gateway_messages, light_queues, outputs, priority, recall, reply,
    transactions,
};
use crate::access::auth::{self, Admitted};
use crate::consume::retry_owner;
use crate::core::Core;
use crate::member::forward::{self, hand_over};
use crate::member::logical_queues::{LogicalQueue, logical_queue};
use crate::member::propose::WritePermit;
use crate::member::repair_wait;
use crate::member::topics::check_queue;
use crate::policy::admission::{Origin, Sent};
use crate::policy::message_size::check_body;
use crate::policy::topic_rules;
use crate::request::answer::{Failure, Outcome, refuse, success};
use crate::request::long_names::group_of_topic;

/// Maximum number of messages in one batch.
const BATCH_MESSAGES_MAX: usize = 65_536;
/// Space reserved for the unique key and region properties.
const ADDED_BYTES: usize = 80;
/// Size of the region property with its two separators.
const REGION_BYTES: usize = properties::MSG_REGION.len() + REGION.len() + 2;
/// Property space reserved for the real destination of a delayed or half message.
const DESTINATION_BYTES: usize = 1_024;

/// A send request after its header was parsed.
pub struct SendRequest<'a> {
    /// The fields of the request.
    pub header: SendHeader<'a>,
    /// One message, or an encoded batch.
    pub body: &'a Bytes,
    /// The address of the producer.
    pub born_host: SocketAddr,
    /// The queue as the producer knows it, if the topic is static.
    logical: Option<LogicalQueue>,
    is_oneway: bool,
}

impl<'a> SendRequest<'a> {
    fn read(
        core: &Core,
        command: &'a RemotingCommand,
        peer: SocketAddr,
    ) -> Result<SendRequest<'a>, Failure> {
        let header = SendHeader::decode(command.code, &command.ext_fields)?;
        let born_host = forward::born_host(command, peer);
        let logical = core.view.has_rules().then(|| logical_queue(command)).flatten();
        Ok(SendRequest {
            header,
            body: &command.body,
            born_host,
            logical,
            is_oneway: forward::was_oneway(command),
        })
    }
}

type Messages = SmallVec<[NewMessage; 1]>;

/// A send that has passed all checks.
pub struct CheckedSend {
    permit: WritePermit,
    write: Write,
    told: SendResponseFields,
}

/// The text of a unique key. Those of official clients need no allocation.
type UniqueKey = SmallVec<[u8; 64]>;

/// Send response fields that do not depend on where the message is stored.
#[derive(Default)]
struct SendResponseFields {
    /// The queue to which a delayed message will go.
    real_queue_id: Option<i32>,
    /// The unique key of the message. For a half message it is the id of its transaction.
    transaction_id: Option<UniqueKey>,
    /// The handle by which a timed message can be recalled.
    recall_handle: Option<String>,
    logical: Option<LogicalQueue>,
}

impl SendResponseFields {
    fn of(properties: &[u8], logical: Option<LogicalQueue>) -> SendResponseFields {
        let key = properties::get(properties, properties::UNIQ_KEY);
        SendResponseFields {
            transaction_id: key.map(|key| UniqueKey::from_slice(key.as_bytes())),
            logical,
            ..SendResponseFields::default()
        }
    }
}

/// Special treatment that a message's properties ask for, and which of the usual properties it has.
#[derive(Default)]
struct Features {
    has_unique_key: bool,
    has_region: bool,
    /// Whether the message has properties from an earlier delivery, because a consumer is republishing it.
    was_delivered: bool,
    /// Whether the message has raftmq-specific properties.
    has_own: bool,
    /// Whether the message carries an MQTT topic.
    has_mqtt_topic: bool,
    half: bool,
    timed: bool,
    /// The delivery time, if the message has to wait for one.
    due_ms: Option<i64>,
    /// Whether the sender waits for a reply.
    request: bool,
    /// The delay level, or zero for none.
    delay_level: i32,
}

impl Features {
    fn waits(&self) -> bool {
        self.delay_level > 0 || self.half || self.due_ms.is_some()
    }
}

/// Handles a send request.
pub fn handle(core: &Arc<Core>, mut request: Request, admitted: &Admitted) {
    let read = SendRequest::read(core, &request.command, request.connection.peer_addr());
    if let Ok(sending) = &read
        && let Err(failure) =
            reply::note_requester(&core.clients, &sending.header, &request, &admitted.caller)
    {
        return refuse(request.responder, &failure);
    }
    let code = request.command.code;
    let principal = || admitted.principal(core, code);
    if !core.serving() || core.producing.forwarding.has_backlog() {
        auth::sent_by(&mut request.command, admitted);
        return forwarding::submit(core, request, principal());
    }
    let checked = read.and_then(|sending| check(core, &sending, principal));
    if checked.as_ref().is_err_and(|failure| failure.awaits_repair) {
        auth::sent_by(&mut request.command, admitted);
    }
    store(core, request, checked, principal, None);
}

/// Stores a send that has waited since `began` for this member to lead.
pub(super) fn store_late(core: &Arc<Core>, request: Request, principal: Principal, began: Instant) {
    let read = SendRequest::read(core, &request.command, request.connection.peer_addr());
    let checked = read.and_then(|sending| check(core, &sending, || principal.clone()));
    store(core, request, checked, || principal, Some(began));
}

fn store(
    core: &Arc<Core>,
    request: Request,
    checked: Result<CheckedSend, Failure>,
    principal: impl FnOnce() -> Principal,
    began: Option<Instant>,
) {
    let CheckedSend { permit, mut write, told } = match checked {
        Ok(checked) => checked,
        Err(failure) if failure.awaits_repair => {
            return send_after_repair(core, request, principal());
        }
        Err(failure) => {
            core.stats.put_failed.count(1, 0);
            return refuse(request.responder, &failure);
        }
    };
    let reply_core = core.clone();
    write.reply = Box::new(move |outcome| match stored(outcome) {
        Ok(stored) => {
            request.responder.respond_with(response::SUCCESS, |fields| {
                stored_fields(reply_core.identity.address, &stored, &told, fields);
            });
        }
        Err(WriteError::Stale | WriteError::Refused(Refusal::NotLeader { .. })) => {
            // The sender was already authorized, so the retry needs no permission checks.
            let began = began.unwrap_or_else(Instant::now);
            reply_core.producing.forwarding.retry(request, Principal::UNRESTRICTED, began);
        }
        Err(error) => {
            reply_core.stats.put_failed.count(1, 0);
            refuse(request.responder, &failure_of(&reply_core, error, &request.command));
        }
    });
    core.submit(permit, write);
}

/// Spawns a task that retries a send on the leader once the corrupt entry it needs is repaired.
fn send_after_repair(core: &Arc<Core>, request: Request, principal: Principal) {
    hand_over(core, request, Instant::now(), move |core, command, peer| {
        send_and_wait(core, command, peer, principal.clone())
    });
}

async fn send_and_wait(
    core: Arc<Core>,
    command: RemotingCommand,
    peer: SocketAddr,
    principal: Principal,
) -> Outcome {
    let sending = SendRequest::read(&core, &command, peer)?;
    let CheckedSend { permit, write, told } =
        repair_wait::retry(|| ready(check(&core, &sending, || principal.clone()))).await?;
    let stored = stored(core.write(permit, write).await)
        .map_err(|error| failure_of(&core, error, &command))?;
    let mut answer = success();
    stored_fields(core.identity.address, &stored, &told, &mut answer.ext_fields);
    Ok(answer)
}

fn stored(outcome: WriteOutcome) -> Result<Stored, WriteError> {
    match outcome? {
        Written::Stored(stored) => Ok(stored),
        Written::Applied { .. } => unreachable!("a send has at least one message"),
    }
}

fn failure_of(core: &Core, error: WriteError, command: &RemotingCommand) -> Failure {
    match (error, SendHeader::decode(command.code, &command.ext_fields)) {
        (WriteError::TopicNotFound, Ok(header)) => Failure::no_topic(header.topic),
        (error, _) => core.why_failed(error),
    }
}

/// A target for the fields of a response: the connection's buffer, or a command.
trait Fields {
    fn set(&mut self, key: &str, value: impl ExtValue);
}

impl Fields for ExtWriter<'_> {
    #[inline(always)]
    fn set(&mut self, key: &str, value: impl ExtValue) {
        self.put(key, value);
    }
}

impl Fields for ExtFields {
    fn set(&mut self, key: &str, value: impl ExtValue) {
        self.insert(key, value);
    }
}

fn stored_fields(
    store_host: SocketAddr,
    stored: &Stored,
    told: &SendResponseFields,
    fields: &mut impl Fields,
) {
    let id = |position: raft_log::Position| OffsetMessageId {
        store_host,
        offset: position.0.cast_signed(),
    };
    if stored.more_positions.is_empty() {
        fields.set("msgId", id(stored.first_position).text().as_str());
    } else {
        let ids: Vec<String> =
            stored.positions().map(|position| id(position).to_string()).collect();
        fields.set("msgId", ids.join(","));
    }
    // A duplicate may have been sent to a different queue than the original.
    let told_queue_id = told.real_queue_id.filter(|_| !stored.is_copy);
    let (queue_id, offset) = match (told.logical, stored.first_queue_offset) {
        (None, offset) => (told_queue_id.unwrap_or(stored.queue_id), offset),
        (Some(LogicalQueue { queue_id, logic_offset: first @ 0.. }), offset @ 0..) => {
            (queue_id, first.saturating_add(offset))
        }
        (Some(LogicalQueue { queue_id, .. }), _) => (queue_id, -1),
    };
    fields.set("queueId", queue_id);
    fields.set("queueOffset", offset);
    if let Some(Ok(transaction_id)) = told.transaction_id.as_deref().map(str::from_utf8) {
        fields.set("transactionId", transaction_id);
    }
    if let Some(recall_handle) = &told.recall_handle {
        fields.set("recallHandle", recall_handle.as_str());
    }
    fields.set(properties::MSG_REGION, REGION);
    fields.set(properties::TRACE_ON, true);
}

/// Validates a send and prepares its messages. `principal` is lazy, because few messages need the principal.
pub fn check(
    core: &Core,
    sending: &SendRequest<'_>,
    principal: impl Fn() -> Principal,
) -> Result<CheckedSend, Failure> {
    let header = &sending.header;
    names::validate_topic(header.topic).map_err(|error| Failure::invalid(error.to_string()))?;
    if names::is_closed_to_clients(header.topic) {
        let remark = format!("Sending message to topic[{}] is forbidden.", header.topic);
        return Err(Failure::new(response::NO_PERMISSION, remark));
    }
    light_queues::refuse(&core.view, header.topic)?;
    let exhausted = out_of_retries(&core.view, header)?;
    let topic = exhausted.as_deref().unwrap_or(header.topic);
    let (topic, config, create_topics) = topic_or_template(core, topic, header)?;
    let mut queue_id = if exhausted.is_some() { 0 } else { header.queue_id };
    let rules = core.view.rules(&topic);
    if let Some(mapping) = rules.as_ref().and_then(|rules| rules.mapping.as_ref()) {
        queue_id = topic_rules::led_queue(mapping, queue_id, sending.logical.is_some())?;
    }
    if queue_id >= 0 {
        check_queue(queue_id, config.queue_nums(), &topic)?;
    } else if config.write_queue_nums == 0 {
        return Err(Failure::invalid(format!("the topic[{topic}] has no queue to write to")));
    }
    let is_compacted = rules.as_ref().is_some_and(|it| it.is_compacted);
    // Earlier releases stored messages without a body, and a consumer may give one back.
    let may_be_empty = names::is_retry_topic(header.topic) || is_compacted;
    let (mut messages, features) = match header.batch {
        true => batch_messages(core, sending)?,
        false => single_message(core, sending, exhausted.is_some())?,
    };
    let Features { half, has_own, .. } = features;
    let origin = if has_own && messages.iter().all(outputs::is_output) {
        Origin::Output
    } else if is_compacted
        && topic_rules::free_space(&core.kept_topics, (&topic, queue_id), &messages)
    {
        Origin::Tombstone
    } else {
        Origin::Producer
    };
    let sent = Sent {
        topic: &config,
        queue_id,
        messages: &messages,
        waits: features.waits(),
        is_oneway: sending.is_oneway,
    };
    let permit = core.admit(origin, Some(sent))?;
    if !may_be_empty && messages.iter().any(|message| message.body.is_empty()) {
        // Java consumers would get such a message with a body that is null.
        return Err(Failure::new(response::MESSAGE_ILLEGAL, "the message has no body"));
    }
    if features.has_mqtt_topic {
        gateway_messages::check(core, &principal(), &topic, &messages)?;
    }

    let inputs = if has_own {
        outputs::take(core, &principal(), &config, &mut messages)?
    } else {
        Vec::new()
    };
    let (guard, dedup) = match inputs.is_empty() {
        true => (Guard::None, dedup_keys(&topic, &config, &messages, half)),
        // An exactly-once output is deduplicated by its input, because each attempt has a new unique key.
        false => (Guard::Outputs(inputs), None),
    };
    let records = SmallVec::from_buf([Records { topic, queue_id, messages }]);
    let mut write =
        Write { guard, commands: Vec::new(), records, create_topics, dedup, reply: Box::new(drop) };
    let told = route(core, sending, &config, &features, &mut write)?;
    Ok(CheckedSend { permit, write, told })
}

/// Routes a send to its light queues, its priority queue, or the system topic in which it waits.
fn route(
    core: &Core,
    sending: &SendRequest<'_>,
    config: &TopicConfig,
    features: &Features,
    write: &mut Write,
) -> Result<SendResponseFields, Failure> {
    let (header, Records { topic, queue_id, messages }) = (&sending.header, &mut write.records[0]);
    // A batch goes to one queue, so its most urgent message decides.
    let priorities = messages.iter().filter_map(|it| priority::queue(config, &it.properties));
    *queue_id = priorities.max().unwrap_or(*queue_id);
    if header.batch {
        for message in messages {
            light_queues::prepare(core, topic, config, &mut message.properties)?;
        }
        return Ok(SendResponseFields::of(header.properties.as_bytes(), sending.logical));
    }
    let message = &mut messages[0];
    if let Some(group) = names::group_of_retry_topic(topic).filter(|_| !names::is_shortened(topic))
        && core.view.group(group).is_some()
    {
        retry_owner::mark(&mut message.properties, topic, group);
    }
    let mut told = SendResponseFields::of(&message.properties, sending.logical);
    if !features.waits() {
        light_queues::prepare(core, topic, config, &mut message.properties)?;
        return Ok(told);
    }
    if *queue_id < 0 {
        *queue_id = delayed::any_queue(&core.producing, config.write_queue_nums);
    }
    let destination = TopicQueue { topic: topic.clone(), queue_id: *queue_id };
    let create = &mut write.create_topics;
    told.real_queue_id = Some(*queue_id);
    TopicQueue { topic: *topic, queue_id: *queue_id } = if features.half {
        let group = header.producer_group;
        let (opens, place) = transactions::park(core, &destination, group, message, create)?;
        write.guard = Guard::Transaction(opens);
        place
    } else if let Some(due_ms) = features.due_ms {
        let place = timers::park(&core.view, &destination, due_ms, message, create);
        told.recall_handle = recall::handle(&core.config, &message.properties);
        place
    } else {
        delayed::park(core, &destination, features.delay_level, message, create)
    };
    check_properties(&message.properties)?;
    // Validating now suffices: a waiting message has at least the properties that it will have on delivery.
    light_queues::prepare(core, &destination.topic, config, &mut message.properties)?;
    Ok(told)
}

/// Returns the messages' deduplication keys, if their topic deduplicates.
pub(super) fn dedup_keys(
    topic: &Arc<str>,
    config: &TopicConfig,
    messages: &[NewMessage],
    is_half: bool,
) -> Option<DedupKeys> {
    if !deduplicates(topic, config) {
        return None;
    }
    let key_of = if is_half { MessageKey::of_half } else { MessageKey::of };
    let keys = messages.iter().map(|message| key_of(topic, &message.properties));
    Some(DedupKeys { topic: topic.clone(), keys: keys.collect::<Option<_>>()? })
}

/// The topic, its settings, and the topics to create for it.
type Destination = (Arc<str>, Arc<TopicConfig>, Vec<Arc<TopicConfig>>);

fn topic_or_template(
    core: &Core,
    topic: &str,
    header: &SendHeader<'_>,
) -> Result<Destination, Failure> {
    if let Some(known) = core.view.topic(topic) {
        return Ok((known.name.clone(), known.config.clone(), Vec::new()));
    }
    let config = if names::is_retry_topic(topic) || names::is_dead_letter_topic(topic) {
        TopicConfig::new(topic, 1, permission::READ_WRITE)
    } else {
        let template = template(core, header).ok_or_else(|| Failure::no_topic(topic))?;
        let queues = header.default_topic_queue_nums.min(template.write_queue_nums).max(1);
        TopicConfig::new(topic, queues, template.perm & !permission::INHERIT)
    };
    let config = Arc::new(config);
    Ok((Arc::from(topic), config.clone(), vec![config]))
}

/// The settings for a topic that this send creates; none if it may not create the topic.
fn template(core: &Core, header: &SendHeader<'_>) -> Option<Arc<TopicConfig>> {
    let automatic = header.default_topic == names::AUTO_CREATE_TOPIC;
    if automatic && !core.settings().auto_create_topic_enable {
        return None;
    }
    match core.view.topic(header.default_topic) {
        Some(known) => Some(known.config.clone()).filter(|c| permission::is_inherited(c.perm)),
        // The first leader of a new group has not created this topic yet.
        None if automatic => Some(Arc::new(TopicConfig::new(
            names::AUTO_CREATE_TOPIC,
            core.config.default_topic_queue_nums,
            permission::READ_WRITE | permission::INHERIT,
        ))),
        None => None,
    }
}

/// The dead letter topic, if a message that is sent to a retry topic has used up its attempts.
fn out_of_retries(view: &GroupView, header: &SendHeader<'_>) -> Result<Option<String>, Failure> {
    if !names::is_retry_topic(header.topic) {
        return Ok(None);
    }
    if header.batch {
        let remark = "a batch cannot be sent to a retry topic";
        return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    }
    let group = group_of_topic(view, header.topic);
    let group = group.ok_or_else(|| Failure::no_group(header.topic))?;
    let config = view.group(&group).ok_or_else(|| Failure::no_group(&group))?;
    let retries_max = header.max_reconsume_times.unwrap_or(config.retry_max_times);
    // Ordered consumers retry a message in place, and send it back only when they give up. Redelivery from the retry
    // topic would be out of order.
    let exhausted = header.reconsume_times > retries_max.max(0) || view.consumes_in_order(&group);
    Ok(exhausted.then(|| names::kept_topic(names::dead_letter_topic(&group))))
}

/// A single message, and the special treatment that it asks for.
fn single_message(
    core: &Core,
    sending: &SendRequest<'_>,
    dead_letter: bool,
) -> Result<(Messages, Features), Failure> {
    let header = &sending.header;
    check_body(&core.view, &core.config, sending.body.len())?;
    let given = header.properties.as_bytes();
    check_properties(given)?;
    let mut features = features(given)?;
    // A message of a transaction that is retried is an ordinary message.
    let comes_again = header.reconsume_times > 0 && features.delay_level > 0;
    features.half &= !comes_again && !dead_letter;
    // A delay level takes precedence, and a dead letter does not wait.
    if features.timed && features.delay_level == 0 && !dead_letter {
        features.due_ms =
            timers::waits_until(&core.view, &core.config, given, core.replica.wall_clock_ms())?;
        features.due_ms.map_or(Ok(()), |due_ms| refuse_before_rewind(core, due_ms))?;
    }
    let mut properties = completed(&core.producing, given, &features);
    if features.request {
        // The consumer's client derives the topic for the reply from the cluster's name.
        let cluster = &core.config.broker_cluster_name;
        properties = properties::with(&properties, properties::CLUSTER, cluster).freeze();
    }
    if dead_letter {
        features.delay_level = 0;
        properties = properties::without(&properties, &[properties::DELAY]).freeze();
    }
    check_properties(&properties)?;
    let content = (header.flag, sending.body.clone(), properties);
    Ok((smallvec![new_message(core, sending, content)], features))
}

/// A message from the common fields of its request, and its own flag, body and properties.
fn new_message(
    core: &Core,
    SendRequest { header, born_host, .. }: &SendRequest<'_>,
    (flag, body, properties): (i32, Bytes, Bytes),
) -> NewMessage {
    NewMessage {
        flag,
        sys_flag: header.sys_flag,
        born_timestamp_ms: header.born_timestamp_ms,
        born_host: *born_host,
        store_host: core.identity.address,
        reconsume_times: header.reconsume_times,
        prepared_transaction_offset: 0,
        body,
        properties,
    }
}

fn batch_messages(core: &Core, sending: &SendRequest<'_>) -> Result<(Messages, Features), Failure> {
    check_body(&core.view, &core.config, sending.body.len())?;
    let illegal = |remark: String| Failure::new(response::MESSAGE_ILLEGAL, remark);
    let elements = batch::decode(sending.body.clone(), BATCH_MESSAGES_MAX)
        .map_err(|error| illegal(error.to_string()))?;
    let mut of_any = Features::default();
    let message = |element: batch::BatchElement| {
        let features = features(&element.properties)?;
        of_any.has_own |= features.has_own;
        of_any.has_mqtt_topic |= features.has_mqtt_topic;
        if features.half {
            return Err(illegal("messages of a batch cannot be in a transaction".to_owned()));
        }
        if features.delay_level > 0 {
            return Err(illegal("messages of a batch cannot be delayed".to_owned()));
        }
        if features.timed {
            return Err(illegal("messages of a batch cannot have a delivery time".to_owned()));
        }
        let properties = completed(&core.producing, &element.properties, &features);
        check_properties(&properties)?;
        let content = (element.flag, element.body, properties);
        Ok(new_message(core, sending, content))
    };
    let messages = elements.into_iter().map(message).collect::<Result<_, _>>()?;
    Ok((messages, of_any))
}

fn check_properties(properties: &[u8]) -> Result<(), Failure> {
    let bytes = properties.len();
    if bytes > PROPERTIES_BYTES_MAX {
        let remark = format!("the properties of {bytes} bytes exceed {PROPERTIES_BYTES_MAX}");
        return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    }
    Ok(())
}

/// The special treatment that the properties ask for.
fn features(properties: &[u8]) -> Result<Features, Failure> {
    let mut features = Features::default();
    for (name, value) in properties::iter(properties) {
        match name {
            b"UNIQ_KEY" => features.has_unique_key = true,
            b"MSG_REGION" => features.has_region = true,
            b"TRAN_MSG" => features.half = value.eq_ignore_ascii_case(b"true"),
            b"REPLY_TO_CLIENT" => features.request = true,
            b"originMqttTopic" => features.has_mqtt_topic = true,
            b"DELAY" => features.delay_level = delayed::level(&String::from_utf8_lossy(value))?,
            b"TIMER_DELAY_SEC" | b"TIMER_DELAY_MS" | b"TIMER_DELIVER_MS" => features.timed = true,
            b"POP_CK" | b"ORIGIN_GROUP" => features.was_delivered = true,
            b"TIMER_DEL_UNIQKEY" => {
                let remark = "TIMER_DEL_UNIQKEY cancels no timer here: call recallMessage with the handle that the \
                              send returned";
                return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
            }
            _ => features.has_own |= name.starts_with(exactly_once::PREFIX.as_bytes()),
        }
    }
    Ok(features)
}

/// The properties to store: those of the client, a unique key, and the region.
///
/// Tools look messages up by the unique key. Consumer clients emit no trace data for a message without a region.
fn completed(producing: &Producing, given: &[u8], features: &Features) -> Bytes {
    let &Features { has_unique_key, has_region, was_delivered, .. } = features;
    // The exact size in the usual case, because freezing a buffer with spare capacity allocates again.
    let separator_bytes = usize::from(given.last() != Some(&properties::PROPERTY_SEPARATOR));
    let mut completed = BytesMut::with_capacity(given.len() + separator_bytes + REGION_BYTES);
    match was_delivered {
        // Strip the old receipt handle, or the next consumer would ack the message with it.
        true => completed.extend_from_slice(&properties::without(given, &[POP_CK, ORIGIN_GROUP])),
        false => completed.extend_from_slice(given),
    }
    if !has_unique_key {
        let unique_key = producing.unique_ids.next(raftmq_base::clock::now_ms());
        properties::append(&mut completed, properties::UNIQ_KEY, &unique_key);
    }
    if !has_region && completed.len() + ADDED_BYTES + DESTINATION_BYTES <= PROPERTIES_BYTES_MAX {
        properties::append(&mut completed, properties::MSG_REGION, REGION);
    }
    completed.freeze()
}
