//! Stock clients notice neither an upgrade from the last release nor a rotation of the servers' secret.
//!
//! The Java client of the remoting protocol uses the name server and the brokers. That of gRPC uses two proxies.

use std::path::Path;

use super::site::Site;
use crate::rolling_upgrade::released;
use crate::support::cluster::{self, BOOT_LIMIT, Cluster, built};
use crate::support::deployment::shared_with_name_server;
use crate::support::process::Process;
use crate::support::steady_clients::{SHIPPED_DRAIN, STOCK_SEND_MS, SteadyClients};
use crate::support::{accounts, official};

const PROXY_FILES: [&str; 2] = ["proxy-0.conf", "proxy-1.conf"];

struct StockSite {
    grpc_clients: SteadyClients,
    proxies: [Process; 2],
    site: Site,
}

fn start_proxy(site: &Site, program: &Path, file: &str) -> Process {
    let proxy = cluster::run(program, site.cluster.directory(), "proxy", &[file.to_owned()]);
    proxy.await_line("boot success", BOOT_LIMIT);
    proxy
}

impl StockSite {
    fn open(program: &Path, settings: &str) -> StockSite {
        let cluster = Cluster::start_of(program, &format!("{SHIPPED_DRAIN}{settings}"));
        let mut site = Site::with_clients(cluster, &[]);
        let endpoints = PROXY_FILES.map(|file| {
            let address = site.free_address();
            let text = format!(
                "grpcServerPort={}\nnamesrvAddr={}\n{}\n",
                address.split_once(':').unwrap().1,
                site.cluster.name_servers(),
                shared_with_name_server(&settings.replace("authenticationWhitelist=106\n", ""))
            );
            std::fs::write(site.path(file), text).unwrap();
            address
        });
        let proxies = PROXY_FILES.map(|file| start_proxy(&site, program, file));

        let home = official::prepared("v5-java", &["java", "mvn"]);
        let mut java = official::jvm();
        java.arg(format!("-Duser.home={}", site.cluster.directory().display()));
        java.args(["-Xmx256m", "-cp", &format!("{0}/suite.jar:{0}/lib/*", home.display())]);
        java.args(["org.raftmq.official.V5Steady", &endpoints.join(";")]);
        java.envs(accounts::keys(site.cluster.operator().is_some()));
        let mut grpc_clients = SteadyClients::of(java, &site.cluster, "Proxied", &[]);
        grpc_clients.ask("start");
        StockSite { grpc_clients, proxies, site }
    }

    /// Restarts every server with this version and with more lines in its file. The proxies come first, because those
    /// of release 0.1.2 check no signature while the only name server is away.
    fn round(&mut self, lines: &str) {
        for (proxy, file) in self.proxies.iter_mut().zip(PROXY_FILES) {
            self.site.add(file, lines);
            proxy.terminate();
            assert!(proxy.wait().success(), "{}", proxy.tail());
            *proxy = start_proxy(&self.site, built(), file);
        }
        self.site.round_of_name_servers(lines);
        self.site.round_of_brokers(lines);
    }

    fn finish(mut self, procedure: &str) {
        let figures = self.site.finish(procedure);
        let proxied = self.grpc_clients.stop();
        official::say(&format!("{procedure}, gRPC: {}", proxied.0));
        assert_eq!((proxied.of("failed"), proxied.of("lost")), (0, 0), "{proxied:?}");
        for pause in ["send_pause_ms", "consume_wait_ms"] {
            assert!(figures.of(pause) < STOCK_SEND_MS, "{figures:?}");
        }
        assert!(proxied.of("send_pause_ms") < STOCK_SEND_MS, "{proxied:?}");
    }
}

fn upgrade(settings: &str, procedure: &str) {
    let mut stock = StockSite::open(&released(), settings);
    stock.round("");
    stock.site.run("raftmq admin raiseFeatureLevel -c RaftCluster");
    stock.finish(procedure);
}

#[test]
fn stock_clients_notice_no_upgrade_of_an_open_site() {
    upgrade("", "upgrade of an open site, stock clients");
}

#[test]
fn stock_clients_notice_no_upgrade_of_a_site_with_accounts() {
    upgrade(accounts::SETTINGS, "upgrade of a site with accounts, stock clients");
}

#[test]
fn stock_clients_notice_no_rotation_of_the_servers_secret() {
    let mut stock = StockSite::open(built(), accounts::SETTINGS);
    for round in 1..=3 {
        stock.round(&crate::rollout::servers_secret(round));
    }
    let old = "RAFTMQ_ACCESS_KEY=members RAFTMQ_SECRET_KEY=m-secret raftmq admin topicList";
    assert!(!stock.site.try_run(old).0);
    stock.finish("the servers' secret, stock clients");
}
