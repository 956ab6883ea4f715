//! Every sample config file is one that the program starts with, and trusts no more than its own example network.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{program, root};

/// Each sample below conf/, with its `trustedNetworks`.
const SAMPLES: &[(&str, &str)] = &[
    ("balancer/n0.conf", "10.77.0.0/24"),
    ("balancer/n1.conf", "10.77.0.0/24"),
    ("balancer/n2.conf", "10.77.0.0/24"),
    ("balancer/namesrv.conf", "10.77.0.0/24"),
    ("cluster/broker-a.conf", "10.77.0.0/24"),
    ("cluster/broker-b.conf", "10.77.0.0/24"),
    ("cluster/broker-c.conf", "10.77.0.0/24"),
    ("container.conf", ""),
    ("dledger/broker-n0.conf", ""),
    ("dledger/broker-n1.conf", ""),
    ("dledger/broker-n2.conf", ""),
    ("namesrv.conf", ""),
    ("secured/broker-a.conf", "10.77.0.5/32"),
];

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|it| if it.is_dir() { files_below(&it) } else { vec![it] }).collect()
}

#[test]
fn every_sample_is_accepted_and_trusts_at_most_its_example_network() {
    let conf = root().join("conf");
    let files = files_below(&conf);
    let names = files.iter().map(|it| it.strip_prefix(&conf).unwrap().to_str().unwrap());
    let is_other = |it: &str| it.ends_with("-reference.conf") || it.ends_with("keepalived.conf");
    let mut names = Vec::from_iter(names.filter(|it| it.ends_with(".conf") && !is_other(it)));
    names.sort_unstable();
    assert_eq!(
        names,
        Vec::from_iter(SAMPLES.iter().map(|it| it.0)),
        "a sample that nothing checks"
    );

    for (name, networks) in SAMPLES {
        let folder = tempfile::tempdir().unwrap();
        let (here, path) = (folder.path().to_str().unwrap(), folder.path().join("sample.conf"));
        let text = fs::read_to_string(conf.join(name)).unwrap();
        fs::write(&path, text.replace("/etc/raftmq", here).replace("/mnt/raftmq-archive", here))
            .unwrap();
        if name.starts_with("secured") {
            let mut secure = Command::new(program::PATH);
            let made = secure.args(["secure", "-c"]).arg(&path).current_dir(here).output().unwrap();
            assert!(made.status.success(), "{made:?}");
        }
        let words: &[&str] = match (name.ends_with("namesrv.conf"), text.contains("dLegerSelfId")) {
            (true, _) => &["namesrv", "-c", "FILE"],
            (false, true) => &["broker", "-c", "FILE"],
            (false, false) => &["broker", "-c", "FILE", "dLegerSelfId=n0"],
        };
        let in_force = program::in_force(words, &path).unwrap_or_else(|it| panic!("{name}: {it}"));
        assert_eq!(in_force["trustedNetworks"], *networks, "{name}");
    }
}
