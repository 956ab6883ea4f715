//! Keeps the name servers informed. Each has a loop of its own, so that a name server that is down does not delay
//! the others.
//!
//! A name server is informed (see `registration`) as soon as anything has changed, after it closed the connection
//! (because it then forgets this broker), and in every period. In between, heartbeats show each side that the other
//! is there.
//!
//! Invariant: this member claims broker id 0 only while it serves as leader, and together with its term. A name
//! server gives id 0 to the highest term.

use std::sync::Arc;

use futures_util::future::{join_all, join3};
use raftmq_net::remoting::RemotingClient;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::liveness::{HEARTBEAT_PERIOD, IS_UNKNOWN};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Notify, broadcast};
use tokio::time::{Duration, sleep};

use super::Registration;
use super::register::{RegistrationError, RegistrationState, broker_id, identified, tell};
use crate::member::Member;
use crate::member::registrar::{NameServer, NameServerState};
use crate::other_groups::gateway_discovery;

/// Backoff after the first failed registration. It doubles up to `RETRY_MAX`, which is less than the time that a new
/// name server gives running brokers to register (`routeSettleMillis`).
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// Timeout for unregistering.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(1);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Keeps this broker registered until it stops. Heartbeats use a separate client, because a timeout resets the
/// connection, and a name server drops a broker whose registration connection closes.
pub async fn run(registration: Arc<Registration>, heartbeats: RemotingClient) {
    let (mut list, mut before) =
        (registration.member.registrar.name_servers.subscribe(), Vec::new());
    loop {
        let all = list.borrow_and_update().clone();
        before.retain(|address| all.iter().all(|(listed, _)| listed != address));
        let leaving = Vec::from_iter(
            before.iter().map(|address: &String| unregister_at(&registration.member, address)),
        );
        let informing =
            Vec::from_iter(all.iter().map(|it| keep_informed(&registration, &heartbeats, it)));
        let changed = async {
            join_all(leaving).await;
            _ = list.changed().await;
        };
        tokio::select! {
            biased;
            () = changed => {}
            _ = join_all(informing), if !all.is_empty() => {}
        }
        before = all.into_iter().map(|(address, _)| address).collect();
    }
}

async fn keep_informed(
    registration: &Arc<Registration>,
    heartbeats: &RemotingClient,
    name_server: &NameServer,
) {
    let forgotten = Notify::new();
    let beating = send_heartbeats(&registration.member, heartbeats, &name_server.0, &forgotten);
    let registering = keep_registered(registration.clone(), name_server, &forgotten);
    join3(registering, beating, gateway_discovery::discover(&registration.other_groups)).await;
}

async fn send_heartbeats(
    member: &Member,
    client: &RemotingClient,
    address: &str,
    forgotten: &Notify,
) {
    inject_bug!(RegistersAfterPausesOnly => return);
    loop {
        sleep(HEARTBEAT_PERIOD).await;
        if !member.registrar.heartbeats.lock().contains_key(address) || !is_routed(member) {
            continue;
        }
        let heartbeat = identified(
            &member.config,
            &member.identity,
            request::BROKER_HEARTBEAT,
            broker_id(member),
        );
        let answer = client.invoke(address, heartbeat, HEARTBEAT_TIMEOUT).await;
        if let Some(is_answered) = member.registrar.heartbeats.lock().get_mut(address) {
            *is_answered = answer.is_ok();
        }
        answer.iter().for_each(|answer| member.registrar.learn_hosted(address, answer));
        // After a refused heartbeat, the failed registration logs the reason.
        if answer.is_ok_and(|answer| {
            answer.code == response::NO_PERMISSION || answer.ext_fields.get(IS_UNKNOWN).is_some()
        }) {
            forgotten.notify_waiters();
        }
    }
}

/// Unregisters this broker from every name server.
pub async fn unregister(member: &Member) {
    let addresses = member.registrar.addresses();
    join_all(addresses.iter().map(|address| unregister_at(member, address))).await;
}

async fn unregister_at(member: &Member, address: &str) {
    let command =
        identified(&member.config, &member.identity, request::UNREGISTER_BROKER, broker_id(member));
    if let Err(error) = member.client.invoke(address, command, UNREGISTER_TIMEOUT).await {
        tracing::debug!(name_server = address, %error, "not unregistered");
    }
}

async fn keep_registered(
    registration: Arc<Registration>,
    (address, known): &NameServer,
    forgotten: &Notify,
) {
    let member = &registration.member;
    let mut wanted = member.registrar.wanted.subscribe();
    let mut closed = member.client.subscribe_closed();
    let mut retry = RETRY_MIN;
    let mut failing = false;
    let mut told = RegistrationState::default();
    let mut members = member.replica.group_members();
    let mut history = member.replica.lineage().watch();
    loop {
        if history.borrow_and_update().fenced_by.is_some() {
            return report_fenced(member, address).await;
        }
        members.mark_unchanged();
        if !is_routed(member) {
            unregister_at(member, address).await;
            told = RegistrationState::default();
            tokio::select! {
                biased;
                _ = members.changed() => {}
                _ = history.changed() => {}
            }
            continue;
        }
        let number = *wanted.borrow_and_update();
        let outcome = tell(&registration, address, &mut told, number).await;
        if let Err(RegistrationError { reason: error, .. }) = &outcome
            && !failing
        {
            tracing::warn!(name_server = address, error, "registration failed, and is tried again");
        } else if outcome.is_ok() && failing {
            tracing::info!(name_server = address, "registered again");
        }
        failing = outcome.is_err();
        let pause = if failing { retry } else { told.due_in(member) };
        retry = if failing { (retry * 2).min(RETRY_MAX) } else { RETRY_MIN };
        let (leader, rival) = match outcome {
            Ok(leader) => (leader, None),
            Err(untold) => (None, untold.rival),
        };
        known.send_replace(NameServerState { tried: number, answered: !failing, leader, rival });
        if let Some(rival) = member.registrar.rival() {
            member.replica.lineage().yield_to(rival);
        }
        tokio::select! {
            biased;
            // Polled first, so that a stream of changes cannot starve the disconnect event.
            () = closed_to(&mut closed, address), if !failing => told = RegistrationState::default(),
            () = forgotten.notified() => told = RegistrationState::default(),
            // The sender belongs to the member, so this does not fail.
            _ = wanted.changed() => {}
            _ = members.changed() => {}
            _ = history.changed() => told = RegistrationState::default(),
            () = sleep(pause) => {}
        }
    }
}

/// Unregisters this fenced broker permanently, and reports that periodically so that `doctor` can show it.
async fn report_fenced(member: &Member, address: &str) {
    unregister_at(member, address).await;
    loop {
        let command = identified(
            &member.config,
            &member.identity,
            request::REPORT_FENCED_BROKER,
            broker_id(member),
        );
        // RocketMQ's name server does not know the request, and nothing depends on it.
        if let Ok(answer) = member.client.invoke(address, command, UNREGISTER_TIMEOUT).await {
            super::history::learn_listed(&member.replica, &answer);
        }
        sleep(Duration::from_millis(member.config.register_name_server_period_ms)).await;
    }
}

/// Waits until the connection to a name server has ended.
async fn closed_to(closed: &mut broadcast::Receiver<String>, address: &str) {
    loop {
        match closed.recv().await {
            Ok(ended) if ended != address => {}
            // If the receiver lagged, it may have missed this connection's close event.
            Ok(_) | Err(RecvError::Lagged(_)) => return,
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}

/// Returns whether routes should list this broker. A non-member receives no messages, and a standby is at a remote
/// site.
fn is_routed(member: &Member) -> bool {
    member.is_member() && !member.members().is_standby(member.config.raft_id())
}
