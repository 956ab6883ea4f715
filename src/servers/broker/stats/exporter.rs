//! The port for monitoring: `/metrics` for Prometheus, `/live`, `/ready` and `/leader` for orchestrators and balancers.
//!
//! The port is open from the very beginning of startup until the end of shutdown, so that a long recovery does not look
//! like a dead process.
//!
//! Every process that can answer is live. Only a member that takes part in the group, knows the leader
//! and makes progress is ready. Behind a balancer it stays ready during a short election.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use http::StatusCode;
use raftmq_base::metrics::series_limit::SeriesLimit;
use raftmq_base::metrics::text;
use raftmq_config::{BrokerConfig, MetricsExporterType};
use raftmq_net::spare_port;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_replication::{ReplicaStatus, Role};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::metrics;
use crate::clients::Clients;
use crate::clients::shedding::stays_ready_during_election;
use crate::error::BrokerError;
use crate::monitoring::{self, Answer, Site};
use crate::parts::Parts;

const UNAVAILABLE: StatusCode = StatusCode::SERVICE_UNAVAILABLE;

/// The open port. It is closed when this is dropped.
pub struct Exporter {
    address: SocketAddr,
    pages: Arc<Pages>,
    serving: JoinHandle<()>,
}

/// The content of the pages, once the broker has started.
struct Pages {
    parts: OnceLock<Arc<Parts>>,
    series_limit: Option<Arc<SeriesLimit>>,
}

impl Exporter {
    /// Opens the port, if metrics are to be exported.
    pub async fn start(
        config: &BrokerConfig,
        trusted_networks: &Arc<TrustedNetworks>,
    ) -> Result<Option<Exporter>, BrokerError> {
        if config.metrics_exporter_type != MetricsExporterType::Prom {
            return Ok(None);
        }
        let host = match config.metrics_prom_exporter_host.trim() {
            "" => config.bind_address.to_string(),
            host => host.to_owned(),
        };
        let port = config.metrics_prom_exporter_port;
        let failed = |source| BrokerError::System {
            action: format!(
                "listen for metrics on {host}:{port} (metricsPromExporterHost, \
                 metricsPromExporterPort; is another broker running?)"
            ),
            source,
        };
        let bound = spare_port::listen(port, || TcpListener::bind((host.as_str(), port))).await;
        let listener = bound.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        tracing::info!(broker = config.broker_name, %address, "metrics at /metrics");
        let series_max = Some(config.metrics_series_max).filter(|max| *max > 0);
        let series_limit = series_max.map(|max| Arc::new(SeriesLimit::new(max)));
        let pages = Arc::new(Pages { parts: OnceLock::new(), series_limit });
        let serving =
            tokio::spawn(monitoring::serve(listener, pages.clone(), Arc::clone(trusted_networks)));
        Ok(Some(Exporter { address, pages, serving }))
    }

    /// The address of the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Attaches the broker whose metrics are exported.
    pub fn attach_broker(&self, parts: &Arc<Parts>) {
        let set = self.pages.parts.set(Arc::clone(parts));
        assert!(set.is_ok(), "an exporter serves one broker");
    }
}

impl Drop for Exporter {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

impl Site for Pages {
    fn get(&self, path: &str) -> Option<Answer> {
        let parts = self.parts.get();
        match (path, parts) {
            ("/live", _) => Some(Answer::text(StatusCode::OK, "alive")),
            ("/metrics" | "/ready" | "/leader", None) => {
                Some(Answer::text(UNAVAILABLE, "the broker is starting"))
            }
            ("/ready", Some(parts)) => {
                Some(match unready(&parts.member.status.borrow(), &parts.clients) {
                    None => Answer::text(StatusCode::OK, "ready"),
                    Some(why) => Answer::text(UNAVAILABLE, why),
                })
            }
            ("/leader", Some(parts)) => {
                Some(match parts.member.serving() && !parts.member.is_stopping() {
                    true => Answer::text(StatusCode::OK, "leader"),
                    false => Answer::text(UNAVAILABLE, "this member does not lead"),
                })
            }
            ("/metrics", Some(parts)) => Some(Answer {
                status: StatusCode::OK,
                content_type: text::CONTENT_TYPE,
                body: metrics::page(parts, self.series_limit.clone()),
            }),
            _ => None,
        }
    }

    fn is_probe(&self, path: &str) -> bool {
        matches!(path, "/live" | "/ready" | "/leader")
    }

    fn paths(&self) -> &'static str {
        "/metrics, /live, /ready and /leader"
    }
}

/// Why clients should not be sent to this member; none if it is ready.
fn unready(status: &ReplicaStatus, clients: &Clients) -> Option<&'static str> {
    let member = &clients.member;
    if member.is_stopping() || clients.drain.has_begun() {
        return Some("the broker is stopping");
    }
    if !member.members().votes(status.member) {
        return Some("this broker is not a voter of its group: see raftmq admin raftStatus");
    }
    let has_caught_up = member.progress.has_caught_up.load(Ordering::Relaxed);
    match (status.role, status.leader) {
        (Role::Recovering, _) => {
            Some("this member may have lost votes or entries and is recovering")
        }
        _ if !status.serving && member.progress.is_stalled() => {
            Some("this member applies nothing while its group commits")
        }
        // A supervisor stops the next member as soon as this one is ready.
        (_, Some(_)) if !status.serving && !has_caught_up => {
            Some("this member is catching up after its start")
        }
        _ if has_caught_up && stays_ready_during_election(clients) => None,
        (_, None) => Some("no leader is known"),
        (Role::Leader, _) if !status.serving => {
            Some("this member was elected and does not serve yet")
        }
        _ => None,
    }
}
