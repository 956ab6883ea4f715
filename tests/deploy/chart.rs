//! The Helm chart: what it renders fits the program, and wrong values are refused.

use std::fs;
use std::process::{Command, Output};

use super::kubernetes::{self, Objects};
use super::yaml::{at, documents, list, text, texts};
use super::{Problems, program, read, root};

pub const PRODUCTION: &str = "-f conf/helm/values-production.yaml";

pub fn helm(line: &str) -> Output {
    let output = Command::new("helm").args(line.split_whitespace()).current_dir(root()).output();
    output.expect("this test needs helm: `.ci/run` installs it")
}

pub fn render(flags: &str) -> String {
    let output = helm(&format!("template raftmq conf/helm --namespace raftmq {flags}"));
    assert!(output.status.success(), "{flags}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

pub fn objects(flags: &str) -> Objects {
    Objects::of(&render(flags), &mut Problems::new())
}

#[test]
fn the_chart_passes_helms_lint_and_renders_what_the_program_accepts() {
    let external = "--set external.enabled=true";
    for flags in [
        "--set members=1,spread=none,grpc.enabled=false,podSecurityContext.runAsUser=null",
        "--set members=5,groups=3,mqtt.enabled=true,amqp.enabled=true,nameServer.replicas=3",
        &format!("{PRODUCTION} {external},groups=2,external.hosts={{a.example,b.example}}"),
        &format!(
            "{PRODUCTION} {external},groups=2,external.type=NodePort,external.hosts={{a.example}}"
        ),
        "--set-json broker.config={\"mappedFileSizeCommitLog\":1073741824,\"groupAddressOnly\":false}",
    ] {
        let linted = helm(&format!("lint --strict conf/helm {flags}"));
        assert!(linted.status.success(), "{flags}: {linted:?}");
        let problems = kubernetes::check(&render(flags));
        assert!(problems.is_empty(), "{flags}:\n{}", problems.join("\n"));
    }
}

#[test]
fn the_generated_files_are_up_to_date() {
    let manifest = Objects::of(&read("kubernetes.yaml"), &mut Problems::new());
    assert!(manifest.0 == objects("").0, "run conf/helm/generate");
    let [rules, copy] = ["conf/alerts.yml", "conf/helm/files/alerts.yml"]
        .map(|it| fs::read(root().join(it)).unwrap());
    assert!(rules == copy, "run conf/helm/generate");
    let rules = documents(&String::from_utf8(rules).unwrap(), &mut Problems::new()).remove(0);
    let rendered = objects(PRODUCTION);
    let rendered = list(rendered.at("PrometheusRule", "raftmq", "spec"), "groups/0/rules");
    assert_eq!(rendered.len(), list(&rules, "groups/0/rules").len());
}

/// Kubernetes refuses a change of these fields, and a pod with another name would get an empty volume.
#[test]
fn the_stateful_sets_have_the_names_selectors_and_volumes_of_the_releases() {
    let objects = objects("");
    for (name, size) in [("raftmq-broker", "100Gi"), ("raftmq-namesrv", "1Gi")] {
        let released = format!(
            "serviceName: {name}\npodManagementPolicy: Parallel\nselector: {{matchLabels: {{app: {name}}}}}\n\
             volumeClaimTemplates: [{{metadata: {{name: store}}, \
             spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: {size}}}}}}}}}]"
        );
        for (key, value) in documents(&released, &mut Problems::new())[0].as_hash().unwrap() {
            assert_eq!(at(objects.at("StatefulSet", name, "spec"), key.as_str().unwrap()), value);
        }
    }
}

#[test]
fn a_changed_key_restarts_the_members_and_more_members_or_groups_do_not() {
    let pod = |flags| objects(flags).at("StatefulSet", "raftmq-broker", "spec/template").clone();
    assert_eq!(pod("--set members=5,groups=2"), pod(""));
    assert_ne!(pod("--set broker.config.fileReservedTime=100"), pod(""));
}

/// Servers read the file only at their start, and the hook must judge the one that they will read.
#[test]
fn another_key_for_the_servers_secret_restarts_all_servers_and_reaches_the_hooks() {
    let rendered = render(&format!("{PRODUCTION} --set groups=2,accounts.cluster=round-2.json"));
    let all = documents(&rendered, &mut Problems::new());
    let with_pods = all.iter().filter(|it| ["StatefulSet", "Job"].contains(&text(it, "kind")));
    let keys = with_pods.map(|object| {
        let volumes = list(object, "spec/template/spec/volumes").iter();
        let sources = volumes.flat_map(|it| list(it, "projected/sources"));
        let mut items = sources.flat_map(|it| list(it, "secret/items"));
        items.find(|it| text(it, "path") == "cluster.json").map(|it| text(it, "key"))
    });
    assert_eq!(Vec::from_iter(keys), [Some("round-2.json"); 5]);
}

#[test]
fn the_name_of_a_further_member_resolves_before_the_group_grows() {
    assert_eq!(objects("--set members=7").names("Service"), objects("").names("Service"));
}

#[test]
fn the_program_knows_the_command_of_each_job_and_only_a_stopped_group_has_those_of_a_recovery() {
    assert!(objects("").names("CronJob").is_empty());
    for (flags, path, count) in
        [("", "spec", 2), ("--set stopped.broker-a=true", "spec/jobTemplate/spec", 12)]
    {
        let all = documents(&render(flags), &mut Problems::new());
        let jobs = Vec::from_iter(all.iter().filter(|it| text(it, "kind").ends_with("Job")));
        assert_eq!(jobs.len(), count);
        for job in jobs {
            let is_asked_for =
                text(job, "kind") == "Job" || at(job, "spec/suspend").as_bool() == Some(true);
            let words = texts(at(job, path), "template/spec/containers/0/args");
            let parsed = Command::new(program::PATH).args(&words).arg("--help").output().unwrap();
            assert!(
                is_asked_for && parsed.status.success() && words.len() > 2,
                "{words:?}: {parsed:?}"
            );
        }
    }
}

#[test]
fn wrong_values_are_refused() {
    for (values, why) in [
        ("members=2", "members"),
        ("member=5", "member"),
        ("broker.config.listenPort=1", "listenPort"),
        ("external.enabled=true,external.hosts={a}", "set accounts.secretName"),
        (
            "external.enabled=true,external.hosts={a},groups=2,accounts.secretName=s",
            "reach broker-b",
        ),
        (
            "external.enabled=true,external.hosts={a},external.allowWithoutAccounts=true,\
             networkPolicy.clients[0].podSelector.matchLabels.a=b",
            "add their ipBlock",
        ),
        ("networkPolicy.enabled=no", "enabled"),
        ("archive.claimName=a,archive.s3.bucket=b", "set either"),
        ("stopped.broker-b=true", "broker-a to broker-a"),
    ] {
        let output = helm(&format!("template raftmq conf/helm --set {values}"));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(why), "{values}: {said}");
    }
}
