//! Transaction check-back: asks producers for the outcome of open transactions, and abandons those that stay unknown.
//!
//! The leader logs each check before sending it, so the check count survives a failover. Any producer of the group with
//! permission to send to the topic may respond. The leader prefers a producer connected to itself, then one connected
//! to another member.
//!
//! Invariant: a transaction is checked at most `transactionCheckMax` times, whether or not a producer was reachable, so
//! none stays open forever. Its message is never dropped, but moves to the topic for abandoned transactions.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;

use bytes::BytesMut;
use futures_util::future::join_all;
use raft_log::{Position, Term};
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::CheckTransactionHeader;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::TRANSACTION_GIVEN_UP_TOPIC;
use raftmq_protocol::properties::{self, UNIQ_KEY};
use raftmq_protocol::record::RecordView;
use raftmq_state_machine::{GroupView, Guard, TransactionChange, Write, WriteError};
use tokio::time::{Duration, sleep};

use crate::clients::Clients;
use crate::clients::manager::Client;
use crate::member::forward::{HOP, is_forwarded};
use crate::member::{Member, repair_wait};
use crate::produce::transactions::{self, Half, first_position};
use crate::request::answer::{Failure, Outcome, success};
use crate::request::fields::header;
use crate::request::long_names::whole_topic;

/// Maximum number of transactions that one entry marks as checked.
const AT_ONCE: usize = 256;
/// The interval at which the leader looks for due transactions.
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// Backoff after a transaction could neither be checked nor ended.
const PAUSE_STUCK: Duration = Duration::from_secs(5);
/// Timeout for another member to ask a producer.
const PEER_LIMIT: Duration = Duration::from_millis(500);
/// Number of half messages that are rewritten concurrently.
const KEPT_AT_ONCE: usize = 64;

/// Per-round cache for each (group, topic) with no local producer: the address of a member that has one, if any.
type RemoteProducers = BTreeMap<(Arc<str>, String), Option<String>>;

/// Checks open transactions while this member leads in that term.
pub async fn check(clients: Arc<Clients>, term: Term) {
    let member = &clients.member;
    let mut turn = 0;
    while member.leads_in(term) {
        let now_ms = member.replica.now_ms();
        inject_bug!(ChecksByOwnClock => let now_ms = raftmq_base::clock::now_ms());
        let (due, _) = member.view.with_state(|state| state.transactions().due(now_ms, AT_ONCE));
        let pause = match due.is_empty() {
            true => POLL_PERIOD,
            false => poll(&clients, due, &mut turn).await,
        };
        sleep(pause).await;
    }
}

/// Checks due transactions with their producers, or abandons them. Returns the delay before the next round.
async fn poll(clients: &Clients, due: Vec<i64>, turn: &mut usize) -> Duration {
    let member = &clients.member;
    let checks_max = member.config.transaction_check_max;
    // Skip corrupt half messages: their check cannot be sent, so it must not count.
    let (damaged, due): (Vec<i64>, Vec<i64>) = due.into_iter().partition(|transaction| {
        transactions::half(&member.view, *transaction).is_err_and(|failure| failure.awaits_repair)
    });
    let (exhausted, due): (Vec<i64>, Vec<i64>) = member.view.with_state(|state| {
        let checks = |transaction: &i64| {
            state.transactions().get(*transaction).map_or(0, |open| open.checks)
        };
        due.into_iter().partition(|transaction| checks(transaction) >= checks_max)
    });
    let ended =
        join_all(exhausted.into_iter().map(|transaction| give_up(member, transaction))).await;
    let mut pause = if ended.contains(&false) { PAUSE_STUCK } else { Duration::ZERO };
    if !damaged.is_empty() {
        pause = pause.max(POLL_PERIOD);
    }
    if due.is_empty() {
        return pause;
    }
    let change = TransactionChange::Check {
        transactions: due.clone(),
        check_after_ms: member.config.transaction_check_interval_ms,
    };
    match member.change(Write::new(Guard::Transaction(change), [])).await {
        Ok(_) => {}
        // All of these transactions have ended or were checked meanwhile.
        Err(WriteError::Stale) => return pause,
        outcome => {
            tracing::debug!(?outcome, "transactions are checked later");
            return pause.max(POLL_PERIOD);
        }
    }
    let mut elsewhere = RemoteProducers::new();
    for transaction in due {
        let asked = match read_half(&member.view, transaction).await {
            Ok(Some(half)) => ask(clients, &half, turn, &mut elsewhere).await,
            Ok(None) => Ok(()),
            Err(failure) => Err(failure),
        };
        if let Err(failure) = asked {
            tracing::warn!(transaction, reason = failure.remark, "a transaction was not checked");
            pause = pause.max(POLL_PERIOD);
        }
    }
    pause
}

/// An open transaction with its half message, after a repair if that is needed.
async fn read_half(view: &GroupView, transaction: i64) -> Result<Option<Half>, Failure> {
    repair_wait::retry(|| ready(transactions::half(view, transaction))).await
}

/// Abandons a transaction that has exhausted its checks. Returns whether it has ended.
async fn give_up(member: &Member, transaction: i64) -> bool {
    let given_up = match read_half(&member.view, transaction).await {
        Ok(Some(half)) => transactions::give_up(member, &half).await.map(|()| {
            let (group, checks) = (&half.open.producer_group, half.open.checks);
            tracing::warn!(
                %group, transaction, checks,
                "no producer reported the outcome of a transaction: its message is now in \
                 {TRANSACTION_GIVEN_UP_TOPIC}; raftmq admin resumeCheckHalfMessage lets the broker \
                 ask again"
            );
        }),
        Ok(None) => Ok(()),
        Err(failure) => Err(failure),
    };
    if let Err(failure) = &given_up {
        tracing::warn!(transaction, reason = failure.remark, "a transaction stays open for now");
    }
    given_up.is_ok()
}

/// Asks one producer of the group for the outcome of a transaction.
async fn ask(
    clients: &Clients,
    half: &Half,
    turn: &mut usize,
    elsewhere: &mut RemoteProducers,
) -> Result<(), Failure> {
    let question = question(&clients.member.config, half)?;
    let group = &half.open.producer_group;
    *turn = turn.wrapping_add(1);
    if ask_here(clients, group, &question, *turn) {
        return Ok(());
    }
    let key = (group.clone(), topic_of(&question).to_owned());
    let members = match elsewhere.get(&key) {
        Some(known) => known.iter().cloned().collect(),
        None => clients.member.members_elsewhere(),
    };
    let mut passed_on = question;
    passed_on.ext_fields.insert(HOP, 1);
    passed_on.ext_fields.insert("producerGroup", &**group);
    for member in members {
        let answer = clients.member.client.invoke(&member, passed_on.clone(), PEER_LIMIT).await;
        if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
            elsewhere.insert(key, Some(member));
            return Ok(());
        }
    }
    if elsewhere.insert(key, None) != Some(None) {
        tracing::debug!(
            %group,
            "no producer of the group is connected that could report the outcome of its \
             transactions"
        );
    }
    Ok(())
}

/// Asks a producer that is connected to this member, on behalf of the leader (39).
pub fn pass_on(clients: &Clients, command: &RemotingCommand) -> Outcome {
    if !is_forwarded(command) {
        let remark = format!(" request type {} not supported", command.code);
        return Err(Failure::new(response::REQUEST_CODE_NOT_SUPPORTED, remark));
    }
    let mut asked: CheckTransactionHeader = header(command)?;
    let group = asked.producer_group.take().unwrap_or_default();
    let question = RemotingCommand { body: command.body.clone(), ..asked.to_request() };
    // The round-robin index can be any number that differs between transactions.
    let turn = asked.transaction.unsigned_abs() as usize;
    if ask_here(clients, &group, &question, turn) {
        return Ok(success());
    }
    let remark = format!("no producer of group {group} is connected here");
    Err(Failure::new(response::SYSTEM_ERROR, remark))
}

/// Sends the check to a locally connected producer, chosen round-robin by `turn`. Returns whether there is one.
fn ask_here(clients: &Clients, group: &str, question: &RemotingCommand, turn: usize) -> bool {
    let (topic, mut producers) =
        (whole_topic(&clients.member.view, topic_of(question)), clients.manager.producers(group));
    // Any client can claim a producer group, and the check contains the message, so authorize the producer. A front
    // end's groups are named after topics, for which it has already checked permissions.
    producers.retain(|Client { channel, .. }| match clients.front_ends.has(channel.id()) {
        true => topic == group,
        false => clients
            .principal_on(channel, request::END_TRANSACTION)
            .is_some_and(|principal| principal.may_send(&topic).is_ok()),
    });
    let Some(producer) = producers.get(turn % producers.len().max(1)) else { return false };
    producer.channel.send_oneway(question.clone())
}

/// Returns the topic of the half message in a check request.
fn topic_of(question: &RemotingCommand) -> &str {
    RecordView::parse(&question.body).map_or("", |record| record.topic)
}

/// The request to a producer for a transaction's outcome. It contains the half message as it was sent.
fn question(config: &BrokerConfig, half: &Half) -> Result<RemotingCommand, Failure> {
    let record = half.parse()?;
    let properties = half.checked(&record);
    let mut parts = record.parts();
    if let Some((topic, queue_id)) = properties::destination(record.properties) {
        (parts.topic, parts.queue_id) = (topic, queue_id);
    }
    parts.properties = &properties;
    let too_long = |error| Failure::new(response::SYSTEM_ERROR, format!("{error}"));
    parts.check().map_err(too_long)?;
    let mut body = BytesMut::with_capacity(parts.encoded_len());
    parts.encode(&mut body);
    let unique_key = record.property(UNIQ_KEY).map(str::to_owned);
    let offset = first_position(&record);
    let question = CheckTransactionHeader {
        transaction: half.transaction,
        commit_log_offset: offset,
        msg_id: unique_key.clone(),
        transaction_id: unique_key,
        offset_msg_id: Some(OffsetMessageId { store_host: record.store_host, offset }.to_string()),
        broker_name: Some(config.broker_name.clone()),
        producer_group: None,
    };
    Ok(RemotingCommand { body: body.freeze(), ..question.to_request() })
}

/// Rewrites the half messages of open transactions below `position`. Returns whether the log may now be deleted up to
/// there. Rewrites none if together they exceed `bytes_max`.
pub async fn keep_below(member: &Member, position: Position, bytes_max: u64) -> bool {
    let kept = keep_all_below(member, position, bytes_max).await;
    if let Err(Failure { remark: reason, .. }) = &kept {
        tracing::warn!(%position, reason, "retention is blocked by open transactions");
    }
    kept.is_ok()
}

async fn keep_all_below(
    member: &Member,
    position: Position,
    bytes_max: u64,
) -> Result<(), Failure> {
    let below: Vec<i64> =
        member.view.with_state(|state| state.transactions().below(position).collect());
    if below.is_empty() {
        return Ok(());
    }
    let mut bytes = 0;
    for some in below.chunks(KEPT_AT_ONCE) {
        bytes += read_halves(&member.view, some)
            .await?
            .iter()
            .map(|half| half.record.len() as u64)
            .sum::<u64>();
        if bytes > bytes_max {
            return Err(Failure::unavailable(
                "the disk is too full to rewrite half messages: free space, or roll them back",
            ));
        }
        tokio::task::yield_now().await;
    }
    for some in below.chunks(KEPT_AT_ONCE) {
        let halves = read_halves(&member.view, some).await?;
        let stored = join_all(halves.iter().map(|half| transactions::keep(member, half))).await;
        stored.into_iter().collect::<Result<(), Failure>>()?;
    }
    tracing::info!(count = below.len(), "half messages of open transactions were stored again");
    Ok(())
}

/// Reads the half messages of those transactions that are still open.
async fn read_halves(view: &GroupView, transactions: &[i64]) -> Result<Vec<Half>, Failure> {
    let mut halves = Vec::new();
    for transaction in transactions {
        halves.extend(read_half(view, *transaction).await?);
    }
    Ok(halves)
}
