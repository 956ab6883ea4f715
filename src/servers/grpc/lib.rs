//! The protocol of RocketMQ's 5.x clients: gRPC, service `apache.rocketmq.v2.MessagingService`.
//!
//! Every broker embeds this front end, and `raftmq proxy` runs it standalone. Either way it acts as a proxy: it finds a
//! topic's brokers through the name servers and calls them over remoting. A client can therefore connect to any member,
//! and an election delays its calls but does not fail them.
//!
//! | module | what it does |
//! |---|---|
//! | [`wire`] | the messages, as clients encode them |
//! | [`security`], [`server`], [`service`], [`memory_budget`] | the port, its connections, HTTP/2, and its memory |
//! | [`methods`], `direct` | the methods by name, and calls without HTTP/2 for the simulation |
//! | [`limits`] | how large each request and its lists may be |
//! | [`access`], [`open_groups`] | whether a client may do what it asks for, and where it needs no account |
//! | [`call`], [`clients`], [`telemetry`], [`settings`] | who calls, and what is agreed with each client |
//! | [`registration`] | tells brokers who the clients are |
//! | [`route`], [`member_endpoints`] | routes, and the endpoints in them |
//! | [`produce`], [`consume`] | the calls of producers and consumers |
//! | [`message`], [`status`] | what both protocols share, translated |
//!
//! Invariant: any invalid input gets a status that describes the problem, and does not affect other clients.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

mod access;
#[cfg(test)]
mod access_tests;
mod call;
mod clients;
mod consume;
#[cfg(any(madsim, test))]
mod direct;
pub mod limits;
mod member_endpoints;
#[cfg(not(madsim))]
mod memory_budget;
mod message;
mod methods;
mod open_groups;
mod produce;
#[cfg(not(madsim))]
mod proxy;
mod registration;
mod route;
#[cfg(not(madsim))]
mod security;
#[cfg(not(madsim))]
mod server;
#[cfg(not(madsim))]
mod service;
mod settings;
mod status;
mod telemetry;
#[allow(missing_docs, reason = "the fields are RocketMQ's")]
pub mod wire;

pub use self::member_endpoints::VoterHost;
pub use self::message::{decompressed, plain_body};
pub use self::route::full_name;

use std::sync::{Arc, Weak};

#[cfg(not(madsim))]
use raftmq_net::remoting::AddressLimit;
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

#[cfg(any(madsim, test))]
pub use self::direct::Answers;
#[cfg(not(madsim))]
pub use self::proxy::{Proxy, ProxyError};
#[cfg(not(madsim))]
pub use self::security::{Security, serve};
#[cfg(not(madsim))]
pub use self::server::Server;
use raftmq_client::{ClientError, FrontEndClient};
use raftmq_protocol::credentials::Credentials;

use raftmq_net::tls::Dialer;
use raftmq_net::trusted_networks::TrustedNetworks;

/// Interval between sweeps for timed-out clients.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The settings of a front end.
#[derive(Debug, Clone)]
pub struct Options {
    /// The name servers, `host:port` each.
    pub name_servers: Vec<String>,
    /// Distinguishes this front end from others on the same machine.
    pub instance: String,
    /// Maximum size of a message body.
    pub body_bytes_max: usize,
    /// Maximum number of connections. Further connections wait to be accepted.
    pub connections_max: usize,
    /// The addresses from which clients without an account are served.
    pub trusted: Arc<TrustedNetworks>,
}

/// Request signing settings, for clients and for the front end itself. Signing is off by default.
#[derive(Debug, Clone, Default)]
pub struct Signatures {
    /// Whether clients have to sign all calls. Otherwise they have to sign those that reach a group with accounts.
    pub are_required: bool,
    /// The broker that verifies client signatures; any broker if unset.
    pub checked_by: Option<String>,
    /// The credentials that sign this front end's requests to brokers and name servers.
    pub own: Option<Credentials>,
}

impl Signatures {
    /// Returns whether the front end must find out which broker groups check accounts. It signs as a super user, so it
    /// would otherwise take a client without an account into them.
    fn depend_on_group(&self) -> bool {
        !self.are_required && self.own.is_some()
    }
}

/// The gRPC front end's state, shared by all calls.
pub struct FrontEnd {
    options: Options,
    signatures: Signatures,
    cluster: FrontEndClient,
    clients: Arc<clients::Clients>,
    producers: produce::Producers,
    renewals: consume::Renewals,
    #[cfg(not(madsim))]
    memory_budget: Arc<memory_budget::MemoryBudget>,
    approvals: access::ApprovalCache,
    /// The brokers that a name server listed last, which check access while no name server answers.
    listed_brokers: parking_lot::Mutex<Vec<String>>,
    open_groups: open_groups::OpenGroups,
    #[cfg(not(madsim))]
    limit_per_address: Arc<AddressLimit>,
    #[cfg(not(madsim))]
    balancers: parking_lot::Mutex<raftmq_net::balancers::Balancers>,
    member_endpoints: parking_lot::Mutex<member_endpoints::MemberEndpoints>,
    /// Becomes true when this front end stops.
    stopping: watch::Sender<bool>,
    /// Each pop or release in flight holds a receiver, so that shutdown can wait for it.
    unfinished: watch::Sender<()>,
    /// True while clients should use another front end.
    shedding: watch::Sender<bool>,
}

impl FrontEnd {
    /// Starts without opening a port or a connection. `tls` is for its connections to the cluster.
    ///
    /// # Errors
    /// When no name server is given.
    pub async fn start(
        options: Options,
        tls: Option<Dialer>,
        signatures: Signatures,
        #[cfg_attr(madsim, expect(unused_variables, reason = "the simulation opens no port"))]
        connections_per_address_max: usize,
    ) -> Result<Arc<FrontEnd>, ClientError> {
        let credentials = signatures.own.clone();
        let cluster =
            FrontEndClient::start(&options.name_servers, &options.instance, credentials, tls)
                .await?;
        let losses = cluster.lite_losses();
        let front_end = Arc::new(FrontEnd {
            options,
            signatures,
            cluster,
            clients: Arc::default(),
            producers: produce::Producers::default(),
            renewals: consume::Renewals::default(),
            #[cfg(not(madsim))]
            memory_budget: Arc::default(),
            approvals: access::ApprovalCache::default(),
            listed_brokers: parking_lot::Mutex::default(),
            open_groups: open_groups::OpenGroups::default(),
            #[cfg(not(madsim))]
            limit_per_address: AddressLimit::new(connections_per_address_max),
            #[cfg(not(madsim))]
            balancers: parking_lot::Mutex::default(),
            member_endpoints: parking_lot::Mutex::default(),
            stopping: watch::Sender::new(false),
            unfinished: watch::Sender::new(()),
            shedding: watch::Sender::new(false),
        });
        tokio::spawn(evict_idle_clients(Arc::downgrade(&front_end)));
        tokio::spawn(registration::report_clients(Arc::downgrade(&front_end)));
        tokio::spawn(consume::renew_leases(Arc::downgrade(&front_end)));
        tokio::spawn(consume::notify_lost_subscriptions(Arc::downgrade(&front_end), losses));
        if front_end.signatures.depend_on_group() {
            tokio::spawn(open_groups::keep_current(Arc::downgrade(&front_end)));
        }
        Ok(front_end)
    }

    /// Returns the client that this front end uses to reach the cluster.
    pub fn cluster(&self) -> &FrontEndClient {
        &self.cluster
    }

    /// Turns connection shedding on or off. While it is on, client connections are closed and new ones rejected.
    pub fn set_shedding(&self, sheds: bool) {
        self.shedding.send_if_modified(|known| std::mem::replace(known, sheds) != sheds);
    }

    /// Sets the hosts of the group's other voters, which go into the routes of clients that use one of
    /// `balancer_hosts`, or this member's `own_host`.
    pub fn set_member_endpoints(
        &self,
        balancer_hosts: &[String],
        own_host: &str,
        voters: &[VoterHost],
    ) {
        let now_ms = raftmq_base::clock::now_ms();
        self.member_endpoints.lock().set(balancer_hosts, own_host, voters, now_ms);
    }

    /// Spawns a task that shutdown briefly waits for, because messages would stay invisible if it did not finish.
    fn finish_before_stop(&self, work: impl Future<Output = ()> + Send + 'static) {
        let unfinished = self.unfinished.subscribe();
        tokio::spawn(async move {
            work.await;
            drop(unfinished);
        });
    }

    /// Waits until this front end stops.
    async fn stopped(&self) {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.stopping.subscribe().wait_for(|stopping| *stopping).await;
    }
}

async fn evict_idle_clients(front_end: Weak<FrontEnd>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(front_end) = front_end.upgrade() else { return };
        front_end.clients.evict_idle();
    }
}
