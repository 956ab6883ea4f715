//! Connection draining: a stopping member keeps serving its clients until they have refreshed their routes.
//!
//! A stock client refreshes its routes every 30 s, and no response makes it do so earlier. It keeps its connection
//! afterwards, so the member cannot detect the refresh and waits the full time.
//!
//! Invariant: a drain lasts at most `drainTimeoutMs`. It ends early if no other member leads, or if no such clients
//! remain, a balancer has had time to notice, and no gRPC route names this member.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use raftmq_config::MetricsExporterType;
use raftmq_net::remoting::{Connection, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_protocol::requests::Purpose;
use tokio::time::{Duration, Instant, sleep};

use super::Clients;
use crate::member::forward;

const POLL_PERIOD: Duration = Duration::from_millis(50);
/// How long a drain continues without a known leader. Longer than an election.
const LEADERLESS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a balancer or a Kubernetes Service may send new connections to a member that fails `/ready`.
const BALANCER_DELAY: Duration = Duration::from_secs(5);

/// The connections of clients that found this member through a route, and whether draining has begun.
#[derive(Default)]
pub struct Drain {
    connections: Mutex<BTreeMap<u64, Arc<Connection>>>,
    has_begun: AtomicBool,
}

impl Drain {
    /// Records a request that has arrived. With aliases, a producer that has only sent heartbeats may send here next.
    pub fn note(&self, command: &RemotingCommand, connection: &Arc<Connection>, has_aliases: bool) {
        let counts = Purpose::of(command.code) == Purpose::Traffic
            || has_aliases && command.code == request::HEART_BEAT;
        if counts && connection.note_first() && !forward::is_forwarded(command) {
            self.connections.lock().insert(connection.id(), Arc::clone(connection));
        }
    }

    /// Forgets a connection that has ended.
    pub fn connection_closed(&self, id: u64) {
        self.connections.lock().remove(&id);
    }

    /// Returns whether the member has left the routes, and stops soon.
    pub fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::Relaxed)
    }
}

/// The connections that keep this member from stopping. A front end finds the leader by itself.
pub fn connections(clients: &Clients, drain: &Drain) -> Vec<Arc<Connection>> {
    let all = drain.connections.lock().clone();
    all.into_values().filter(|connection| !clients.front_ends.has(connection.id())).collect()
}

/// Waits until this member, already removed from the routes, has drained its clients and may stop.
pub async fn wait(clients: &Clients) {
    let member = &clients.member;
    let timeout_ms = member.config.drain_timeout_ms;
    let (began, mut led_at) = (Instant::now(), Instant::now());
    let is_probed = member.config.metrics_exporter_type == MetricsExporterType::Prom;
    let is_balanced = is_probed
        && member.group_address().is_some()
        && !member.config.group_address_held_by_leader;
    let is_in_grpc_routes = !member.config.grpc_internal_hosts.is_empty();
    while began.elapsed() < Duration::from_millis(timeout_ms) {
        if member.leader_elsewhere().is_some() {
            led_at = Instant::now();
        }
        let connections = connections(clients, &clients.drain).len();
        let is_needed =
            connections > 0 || is_in_grpc_routes || is_balanced && began.elapsed() < BALANCER_DELAY;
        if !is_needed || member.serving() || led_at.elapsed() >= LEADERLESS_TIMEOUT {
            return;
        }
        if !clients.drain.has_begun.swap(true, Ordering::Relaxed) {
            tracing::info!(
                connections,
                timeout_ms,
                "serving clients until they have a new route; a further signal stops at once"
            );
        }
        sleep(POLL_PERIOD).await;
    }
}
