//! Whom the chart's NetworkPolicy admits, and the refusal to shut the clients of a running release out unasked.

use std::process::Command;

use yaml_rust2::Yaml;

use super::Problems;
use super::chart::{PRODUCTION, helm, objects, render};
use super::yaml::{at, documents, list, text, texts};

/// What `--reuse-values` brings from a release of the chart 0.1.2.
const FORMER: &str = r#"--set-json networkPolicy={"enabled":false,"clients":[],"monitoring":[]}"#;
const SHOP: &str = "--set networkPolicy.clients[0].namespaceSelector.matchLabels.team=shop";
const ACCOUNTS: &str = "--set accounts.secretName=raftmq";
const NAMESPACE: &str = "{podSelector: {}}";

/// The peers that reach a port of the members. `None` if all do.
fn admitted(flags: &str, port: &str) -> Option<Yaml> {
    let objects = objects(flags);
    let rules = list(objects.at("NetworkPolicy", "raftmq-broker", "spec"), "ingress");
    assert_eq!(objects.names("NetworkPolicy").contains(&"raftmq-namesrv"), !rules.is_empty());
    let rule = rules.iter().find(|it| list(it, "ports").iter().any(|it| text(it, "port") == port));
    assert_eq!(rule.is_none(), rules.is_empty(), "no rule has {port}");
    Some(at(rule?, "from").clone()).filter(|it| !it.is_badvalue())
}

fn peers(listed: &str) -> Option<Yaml> {
    documents(&format!("[{listed}]"), &mut Problems::new()).pop()
}

#[test]
fn without_accounts_the_policy_admits_the_namespace_and_the_listed_clients() {
    let with_shop =
        peers(&format!("{NAMESPACE}, {{namespaceSelector: {{matchLabels: {{team: shop}}}}}}"));
    assert_eq!(admitted("", "remoting"), peers(NAMESPACE));
    assert_eq!(admitted(SHOP, "grpc"), with_shop);
    assert_eq!(admitted(SHOP, "metrics"), peers(NAMESPACE));
    assert_eq!(admitted(&format!("--is-upgrade {FORMER} {SHOP}"), "remoting"), with_shop);
    let not_yet = format!("{ACCOUNTS},broker.config.authenticationEnabled=false");
    assert_eq!(admitted(&not_yet, "remoting"), peers(NAMESPACE));
}

#[test]
fn without_accounts_a_service_monitor_and_external_services_work_without_a_list() {
    let scraped = admitted("--set serviceMonitor.enabled=true", "metrics").unwrap();
    assert!(texts(&scraped, "1/podSelector/matchExpressions/0/values").contains(&"prometheus"));
    let external =
        "--set external.enabled=true,external.hosts={a},external.allowWithoutAccounts=true";
    assert_eq!(admitted(external, "remoting"), None);
    assert_eq!(admitted(external, "metrics"), peers(NAMESPACE));
    assert!(admitted(external, "raft").is_some());
}

#[test]
fn the_policy_is_off_with_accounts_or_at_the_operators_word() {
    for flags in [
        ACCOUNTS,
        &format!("{FORMER} {ACCOUNTS}"),
        "--set broker.config.authenticationEnabled=true,nameServer.config.authenticationEnabled=true",
        "--set networkPolicy.enabled=false",
        &format!("--set networkPolicy.enabled=false {SHOP}"),
        &format!("{FORMER} --set networkPolicy.enabled=off"),
    ] {
        assert_eq!(admitted(&format!("--is-upgrade {flags}"), "raft"), None, "{flags}");
    }
    assert_eq!(admitted(PRODUCTION, "remoting"), None);
    assert!(admitted(PRODUCTION, "raft").is_some());
}

#[test]
fn an_upgrade_with_the_former_defaults_is_refused_and_one_with_the_present_ones_is_not() {
    let output = helm(&format!("template raftmq conf/helm --is-upgrade {FORMER}"));
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("networkPolicy.clients") && said.contains("enabled=off"), "{said}");
    assert!(!output.status.success());
    render("--is-upgrade");
}

/// Argo CD renders each sync as an install, without a cluster to ask.
#[test]
fn the_hook_refuses_only_a_running_release_of_the_former_chart_that_lists_no_clients() {
    let check_of = |flags| {
        let jobs = documents(&render(flags), &mut Problems::new());
        let mut checks = jobs.iter().flat_map(|it| list(it, "spec/template/spec/initContainers"));
        checks.next().cloned()
    };
    for flags in [SHOP, ACCOUNTS, "--set networkPolicy.enabled=false"] {
        assert_eq!(check_of(flags), None, "{flags}");
    }
    let (check, rendered) = (check_of("").unwrap(), objects(""));
    let refusal = |running_keys: &[&str]| {
        let words = texts(&check, "command");
        let mut command = Command::new(words[0]);
        for variable in list(&check, "env") {
            let from = at(variable, "valueFrom/configMapKeyRef");
            let (map, key) = (text(from, "name"), text(from, "key"));
            let value = match running_keys.contains(&key) {
                true => text(rendered.at("ConfigMap", map, "data"), key),
                false => text(variable, "value"),
            };
            command.env(text(variable, "name"), value);
        }
        let output = command.args(&words[1..]).output().unwrap();
        (!output.status.success()).then(|| String::from_utf8(output.stdout).unwrap())
    };
    assert_eq!(refusal(&[]), None, "the first sync");
    assert_eq!(refusal(&["namesrv.conf", "chart-version"]), None, "a later sync");
    assert!(refusal(&["namesrv.conf"]).unwrap().contains("networkPolicy.clients"));
}
