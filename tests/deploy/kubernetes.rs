//! Kubernetes objects, from the manifest or from the chart: names that resolve, ports that are open, files that are
//! mounted, and one member for each pod.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use yaml_rust2::Yaml;

use super::program::{self, InForce, client_ports, raft_port, store};
use super::yaml::{at, check_keys, documents, keys, list, number, text, texts};
use super::{Problems, STOP_SECONDS_MIN, expect, root};

const IMAGE: &str = concat!("raftmq:", env!("CARGO_PKG_VERSION"));
/// Where pods have the files of their Secrets.
const SECRETS: &str = "/etc/raftmq-secrets";
const ANTI_AFFINITY: &str =
    "affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution/0";
/// The kinds that the manifest may have.
const API_VERSIONS: &[(&str, &str)] = &[
    ("ConfigMap", "v1"),
    ("NetworkPolicy", "networking.k8s.io/v1"),
    ("Service", "v1"),
    ("PodDisruptionBudget", "policy/v1"),
    ("StatefulSet", "apps/v1"),
];
/// The keys that the manifest may have.
const KEYS: &str = "\
    accessModes affinity allowPrivilegeEscalation annotations apiVersion args \
    automountServiceAccountToken capabilities clusterIP configMap containerPort containers cpu \
    data drop enableServiceLinks env failureThreshold fieldPath fieldRef from fsGroup \
    fsGroupChangePolicy httpGet image imagePullPolicy ingress kind labelSelector labels limits \
    livenessProbe matchLabels maxUnavailable memory metadata minReadySeconds mountPath name \
    namespace path periodSeconds podAntiAffinity podManagementPolicy podSelector policyTypes port ports \
    publishNotReadyAddresses readOnly readOnlyRootFilesystem readinessProbe replicas requests \
    requiredDuringSchedulingIgnoredDuringExecution resources runAsGroup runAsNonRoot runAsUser \
    seccompProfile securityContext selector serviceName spec storage targetPort tcpSocket template \
    terminationGracePeriodSeconds terminationMessagePolicy timeoutSeconds topologyKey type \
    updateStrategy value valueFrom volumeClaimTemplates volumeMounts volumes";

/// Objects by kind and name.
pub struct Objects(pub BTreeMap<(String, String), Yaml>);

impl Objects {
    /// Leaves out Helm's hooks.
    pub fn of(file: &str, problems: &mut Problems) -> Objects {
        let all = documents(file, problems).into_iter().filter(|it| it.is_hash());
        let all = all.filter(|it| !keys(it, "metadata/annotations").contains(&"helm.sh/hook"));
        let name = |it: &Yaml| (text(it, "kind").to_owned(), text(it, "metadata/name").to_owned());
        Objects(all.map(|it| (name(&it), it)).collect())
    }

    /// The value at a path of an object.
    pub fn at(&self, kind: &str, name: &str, path: &str) -> &Yaml {
        self.0.get(&(kind.to_owned(), name.to_owned())).map_or(&Yaml::BadValue, |it| at(it, path))
    }

    pub fn names(&self, kind: &str) -> Vec<&str> {
        self.0.keys().filter(|it| it.0 == kind).map(|it| it.1.as_str()).collect()
    }
}

/// Like [`check`], and also checks the keys, the API versions, and what follows from the chart's default values.
pub fn check_manifest(file: &str) -> Problems {
    let mut problems = check(file);
    let objects = Objects::of(file, &mut Problems::new());
    for ((kind, name), object) in &objects.0 {
        check_keys(object, KEYS, &mut problems);
        let is_right = API_VERSIONS.contains(&(kind, text(object, "apiVersion")))
            && text(object, "metadata/namespace") == "raftmq";
        expect(&mut problems, is_right, || format!("{kind} {name}: apiVersion or namespace"));
    }
    for name in objects.names("StatefulSet") {
        let pod = objects.at("StatefulSet", name, "spec/template/spec");
        let is_spread = text(at(pod, ANTI_AFFINITY), "topologyKey") == "kubernetes.io/hostname";
        expect(&mut problems, is_spread, || format!("{name}: topologyKey"));
        let policy = objects.at("NetworkPolicy", name, "spec");
        let guarded = list(policy, "ingress").iter().filter(|it| !list(it, "from").is_empty());
        let guarded =
            BTreeSet::from_iter(guarded.flat_map(|it| texts_at(list(it, "ports"), "port")));
        let is_closed = text(policy, "podSelector/matchLabels/app") == name
            && guarded.iter().eq(ports_of(at(pod, "containers/0")).keys());
        expect(&mut problems, is_closed, || format!("{name}: its NetworkPolicy has {guarded:?}"));
    }
    for (name, wanted) in [
        ("raftmq-group", &["grpc", "remoting", "vip"][..]),
        ("raftmq-broker", &["metrics", "raft"]),
    ] {
        let ports = texts_at(list(objects.at("Service", name, "spec"), "ports"), "targetPort");
        expect(&mut problems, ports == wanted, || format!("{name} has the ports {ports:?}"));
    }
    problems
}

pub fn check(file: &str) -> Problems {
    let mut problems = Problems::new();
    let objects = Objects::of(file, &mut problems);
    // Deleting a Namespace would delete the volumes, and a rendered Secret would change with each render.
    for kind in ["Namespace", "Secret", "PersistentVolumeClaim"] {
        expect(&mut problems, objects.names(kind).is_empty(), || format!("it has a {kind}"));
    }
    let sets = objects.names("StatefulSet");
    expect(&mut problems, sets.len() >= 2, || format!("the StatefulSets are {sets:?}"));
    let secrets = make_secrets();
    for name in sets {
        let mut own = Problems::new();
        check_set(&objects, name, &mut own);
        match in_force(&objects, name, secrets.path()) {
            Ok(in_force) => check_server(&objects, name, &in_force, &mut own),
            Err(problem) => own.push(problem),
        }
        problems.extend(own.into_iter().map(|problem| format!("{name}: {problem}")));
    }
    problems
}

/// Returns a folder with the files of the manual's command.
fn make_secrets() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::copy(root().join("conf/helm/secrets.properties"), folder.path().join("secrets.properties"))
        .unwrap();
    let mut secure = Command::new(program::PATH);
    let made =
        secure.args(["secure", "-c", "secrets.properties"]).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    folder
}

/// Checks a StatefulSet with its Services and its PodDisruptionBudget.
fn check_set(objects: &Objects, name: &str, problems: &mut Problems) {
    let spec = |kind| objects.at(kind, name, "spec");
    let (set, service, budget) =
        (spec("StatefulSet"), spec("Service"), spec("PodDisruptionBudget"));
    let (pod, container) = (at(set, "template/spec"), at(set, "template/spec/containers/0"));
    let apart = at(pod, ANTI_AFFINITY);
    let selectors = [
        at(set, "selector/matchLabels"),
        at(service, "selector"),
        at(budget, "selector/matchLabels"),
    ];
    let selects =
        |it: &Yaml| it.as_hash().is_some_and(|all| all.len() == 1) && text(it, "app") == name;
    let is_true = |value, path| at(value, path).as_bool() == Some(true);
    for (holds, what) in [
        (selectors.into_iter().all(selects), "selectors"),
        (apart.is_badvalue() || selects(at(apart, "labelSelector/matchLabels")), "podAntiAffinity"),
        (text(set, "template/metadata/labels/app") == name, "the pods' label"),
        (text(set, "serviceName") == name, "serviceName"),
        (text(set, "podManagementPolicy") == "Parallel", "podManagementPolicy"),
        (text(service, "clusterIP") == "None", "clusterIP"),
        (is_true(service, "publishNotReadyAddresses"), "publishNotReadyAddresses"),
        (number(budget, "maxUnavailable") == 1, "maxUnavailable"),
        (is_true(pod, "securityContext/runAsNonRoot"), "runAsNonRoot"),
        (
            number(pod, "terminationGracePeriodSeconds") >= STOP_SECONDS_MIN,
            "terminationGracePeriodSeconds",
        ),
        (text(container, "image") == IMAGE, "image"),
    ] {
        expect(problems, holds, || what.to_owned());
    }
    for probe in ["readinessProbe", "livenessProbe"] {
        let asked =
            ["httpGet/port", "tcpSocket/port"].map(|it| text(at(container, probe), it)).concat();
        expect(problems, ports_of(container).contains_key(&*asked), || {
            format!("{probe} asks {asked:?}")
        });
    }
    for service in objects.names("Service") {
        let spec = objects.at("Service", service, "spec");
        let pod = text(at(spec, "selector"), "app") == name
            || at(spec, "selector")["statefulset.kubernetes.io/pod-name"]
                .as_str()
                .is_some_and(|it| it.rsplit_once('-').is_some_and(|it| it.0 == name));
        for port in list(spec, "ports").iter().filter(|_| pod) {
            let (target, number) = (text(port, "targetPort"), number(port, "port").to_string());
            let leads = ports_of(container).get(target) == Some(&number);
            expect(problems, leads, || format!("the port {target} of {service} leads nowhere"));
        }
    }
}

fn ports_of(container: &Yaml) -> BTreeMap<&str, String> {
    let ports = list(container, "ports").iter();
    ports.map(|port| (text(port, "name"), number(port, "containerPort").to_string())).collect()
}

/// Returns the effective configuration of a StatefulSet's first pod, with the files that this pod has mounted.
fn in_force(objects: &Objects, name: &str, secrets: &Path) -> Result<InForce, String> {
    let pod = objects.at("StatefulSet", name, "spec/template/spec");
    let volume_at = |path: &str| {
        let mounts = list(pod, "containers/0/volumeMounts").iter();
        let mut names =
            mounts.filter(|it| text(it, "mountPath") == path).map(|it| text(it, "name"));
        let name = names.next();
        list(pod, "volumes")
            .iter()
            .find(|it| Some(text(it, "name")) == name)
            .unwrap_or(&Yaml::BadValue)
    };
    let mounted = tempfile::tempdir().unwrap();
    let sources = list(volume_at(SECRETS), "projected/sources").iter();
    for item in sources.flat_map(|it| list(it, "secret/items")) {
        let (key, path) = (text(item, "key"), text(item, "path"));
        fs::copy(secrets.join(key), mounted.path().join(path))
            .map_err(|_| format!("no Secret has {key}"))?;
    }
    let words = texts(pod, "containers/0/args").into_iter();
    let mut words = Vec::from_iter(words.map(|it| it.replace("$(POD_NAME)", &format!("{name}-0"))));
    let (folder, file) = words.get(2).and_then(|it| it.rsplit_once('/')).ok_or("no file")?;
    let files = objects.at("ConfigMap", text(volume_at(folder), "configMap/name"), "data");
    let content = files[file].as_str().ok_or_else(|| format!("no ConfigMap has {file}"))?;
    let content = content.replace(SECRETS, mounted.path().to_str().unwrap());
    let mut named = content.lines().filter_map(|it| it.split_once('=')).map(|it| Path::new(it.1));
    if let Some(missing) = named.find(|it| it.starts_with(&mounted) && !it.exists()) {
        return Err(format!("{:?} is not mounted", missing.file_name()));
    }
    // A pod finds this by its host name.
    words.extend((words[0] == "broker").then(|| "dLegerSelfId=n0".to_owned()));
    program::text_in_force(&Vec::from_iter(words.iter().map(String::as_str)), &content)
}

/// Checks a configuration against its pod: the ports are open, and the store is on the pod's own volume.
fn check_server(objects: &Objects, name: &str, in_force: &InForce, problems: &mut Problems) {
    let set = objects.at("StatefulSet", name, "spec");
    let container = at(set, "template/spec/containers/0");
    let mut open = BTreeMap::from([("remoting", in_force["listenPort"].clone())]);
    if in_force.contains_key("dLegerPeers") {
        let [_, vip, grpc] = client_ports(in_force);
        open.extend([("raft", raft_port(in_force)), ("vip", vip), ("grpc", grpc)]);
        let others =
            [("metrics", "metricsPromExporterPort"), ("mqtt", "mqttPort"), ("amqp", "amqpPort")];
        let others = others.into_iter().chain([("console", "consolePort")]);
        open.extend(others.map(|(port, key)| (port, in_force[key].clone())));
        open.retain(|_, port| port != "0");
        check_group(objects, name, in_force, problems);
    }
    // The pods' addresses may be of any range. With accounts, only the metrics port asks for the key.
    let needs_key = in_force["authenticationEnabled"] != "true" || open.contains_key("metrics");
    let trusts_pods = in_force["trustedNetworks"].replace(';', ",") == "0.0.0.0/0,::/0";
    expect(problems, trusts_pods == needs_key, || "trustedNetworks".to_owned());
    let declared = ports_of(container);
    expect(problems, open == declared, || format!("{open:?} open, {declared:?} declared"));
    let claims = texts_at(list(set, "volumeClaimTemplates"), "metadata/name");
    let kept = store(in_force);
    let on_own_disk = list(container, "volumeMounts").iter().any(|mount| {
        claims.contains(&text(mount, "name"))
            && kept.starts_with(&format!("{}/", text(mount, "mountPath")))
    });
    expect(problems, on_own_disk, || format!("{kept} is on no claimed volume"));
}

/// Checks that each address in a member's configuration has its Service.
fn check_group(objects: &Objects, name: &str, in_force: &InForce, problems: &mut Problems) {
    let set = objects.at("StatefulSet", name, "spec");
    let namespace =
        objects.at("StatefulSet", name, "metadata/namespace").as_str().unwrap_or_default();
    let domain = format!(".{namespace}.svc.cluster.local");
    let service_at = |address: &str| {
        let (host, port) = address.rsplit_once(':').unwrap_or_default();
        let spec = objects.at("Service", host.strip_suffix(&domain).unwrap_or(host), "spec");
        let has_port = list(spec, "ports").iter().any(|it| number(it, "port").to_string() == port);
        if has_port && at(spec, "clusterIP").is_badvalue() { spec } else { &Yaml::BadValue }
    };
    let peers =
        (0..number(set, "replicas")).map(|it| format!("n{it}-{name}-{it}:{}", raft_port(in_force)));
    let peers = Vec::from_iter(peers);
    expect(problems, in_force["dLegerPeers"] == peers.join(";"), || {
        format!("not the peers {peers:?}")
    });
    let own = format!("{}:{}", in_force["brokerIP1"], in_force["listenPort"]);
    let of_peers = peers.iter().filter_map(|it| Some(it.split_once('-')?.1));
    for address in of_peers.chain(in_force["namesrvAddr"].split(';')).chain([&*own]) {
        let service = service_at(address);
        let pod = at(service, "selector")["statefulset.kubernetes.io/pod-name"].as_str();
        let is_found = pod == address.split(['.', ':']).next()
            && at(service, "publishNotReadyAddresses").as_bool() == Some(true);
        expect(problems, is_found, || {
            format!("{address} does not lead to its pod before that is ready")
        });
    }
    let address = &in_force["groupAddress"];
    if !objects.names("Service").iter().any(|it| it.ends_with("-external")) {
        let service = service_at(address);
        let is_right = text(service, "selector/app") == name
            && at(service, "publishNotReadyAddresses").is_badvalue();
        expect(problems, is_right, || format!("{address} does not lead to the ready members"));
    }
    for (probe, path) in [("readinessProbe", "/ready"), ("livenessProbe", "/live")] {
        let asked = at(set, &format!("template/spec/containers/0/{probe}/httpGet"));
        let right = text(asked, "path") == path && text(asked, "port") == "metrics";
        expect(problems, right, || format!("{probe} asks {asked:?}"));
    }
}

fn texts_at<'a>(items: &'a [Yaml], path: &str) -> Vec<&'a str> {
    items.iter().map(|item| text(item, path)).filter(|text| !text.is_empty()).collect()
}

/// Every port that a container of the manifest opens.
pub fn container_ports(file: &str) -> BTreeSet<i64> {
    let documents = documents(file, &mut Problems::new());
    let containers = documents.iter().map(|object| at(object, "spec/template/spec/containers/0"));
    containers
        .flat_map(|container| list(container, "ports"))
        .map(|port| number(port, "containerPort"))
        .collect()
}
