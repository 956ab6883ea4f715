//! Tests of `raftmq layout` on the samples' files.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use clap::{Command, FromArgMatches as _};
use raftmq_config::{BrokerConfig, Configuration as _};
use tempfile::TempDir;

use super::*;

const GROW: &str = "--groups 12 --machines 10.77.0.13,10.77.0.14,10.77.0.15";

fn with_sample(more: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../conf/cluster/broker-a.conf");
    let path = directory.path().join("broker-a.conf");
    fs::write(&path, fs::read_to_string(sample).unwrap() + more).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o640)).unwrap();
    directory
}

fn layout(directory: &TempDir, line: &str) -> Result<Vec<GroupFile>, String> {
    let words =
        ["layout", "-c", directory.path().to_str().unwrap()].into_iter().chain(line.split(' '));
    let matches = LayoutArgs::augment_args(Command::new("layout")).try_get_matches_from(words);
    let arguments = LayoutArgs::from_arg_matches(&matches.map_err(|it| it.to_string())?).unwrap();
    change(&arguments).map_err(|it| it.to_string())?;
    Ok(directory::read(directory.path()).unwrap())
}

fn texts(files: &[GroupFile]) -> Vec<&String> {
    files.iter().map(|it| &it.text).collect()
}

#[test]
fn twelve_groups_are_spread_evenly_and_the_members_of_each_machine_fit_one_process() {
    let directory = with_sample("storePathRootDir=/data/broker-a\n");
    let files = layout(&directory, GROW).unwrap();
    let mut by_machine = BTreeMap::<_, Vec<_>>::new();
    for file in &files {
        assert_eq!(fs::metadata(&file.path).unwrap().mode() & 0o777, 0o640);
        for peer in &file.values.dleger_peers {
            let config =
                BrokerConfig::from_text(&format!("{}\ndLegerSelfId={}", file.text, peer.name))
                    .unwrap();
            assert_eq!(
                config.namesrv_addr.join(";"),
                "10.77.0.10:9876;10.77.0.11:9876;10.77.0.12:9876"
            );
            by_machine.entry(&peer.host).or_default().push((String::new(), config));
        }
    }
    assert_eq!(Vec::from_iter(by_machine.values().map(Vec::len)), [6; 6]);
    by_machine.values().for_each(|members| raftmq_config::check_together(members).unwrap());
    assert_eq!(
        (files[11].broker_name(), &*files[11].values.group_address.render()),
        ("broker-l", "10.77.0.211:11021")
    );
    assert_eq!(
        texts(&layout(&directory, GROW).unwrap()),
        texts(&files),
        "a repeated command changes nothing"
    );
}

#[test]
fn a_replacement_gets_a_new_name_in_each_group_of_the_machine_and_its_name_server() {
    let directory = with_sample("");
    let before = layout(&directory, GROW).unwrap();
    let line = "--replace 10.77.0.12 --with 10.77.0.16";
    let after = layout(&directory, line).unwrap();
    for (before, after) in before.iter().zip(&after) {
        let [old, new] = [before, after].map(|it| it.values.dleger_peers.render());
        assert_eq!(new, old.replace("n2-10.77.0.12", "n6-10.77.0.16"));
        assert_eq!(after.values.raft_joins_group, new != old);
        assert!(!after.text.contains("10.77.0.12"), "{}", after.text);
    }
    assert_eq!(texts(&layout(&directory, line).unwrap()), texts(&after));
}

#[test]
fn a_replacement_keeps_the_bytes_of_a_comment_in_another_encoding() {
    let (directory, comment) = (with_sample(""), b"# \xc9\xbe\xb3\xfd\n");
    let path = directory.path().join("broker-a.conf");
    fs::write(&path, [&comment[..], &fs::read(&path).unwrap()].concat()).unwrap();
    let after = layout(&directory, "--replace 10.77.0.12 --with 10.77.0.16").unwrap();
    assert!(after[0].text.contains("10.77.0.16") && after[0].bytes.starts_with(comment));
}

#[test]
fn the_name_of_a_removed_group_is_not_used_again() {
    let directory = with_sample("");
    layout(&directory, "--groups 3").unwrap();
    for _repeated in 0..2 {
        assert_eq!(layout(&directory, "--remove broker-c").unwrap().len(), 2);
    }
    assert_eq!(layout(&directory, "--groups 3").unwrap()[2].broker_name(), "broker-d");
}

#[test]
fn a_refused_change_writes_nothing() {
    for (more, line, words) in [
        ("dLegerSelfId=n0", "--groups 2", "remove dLegerSelfId"),
        ("storePathRootDir=/data", "--groups 2", "would share storePathRootDir"),
        ("groupAddress=10.77.0.253:10911", "--groups 3", "no port or address is left"),
        ("", "--groups 2 --machines a;b", "without a port"),
        ("", "--replace 10.77.0.12 --with 10.77.0.11", "has a member of broker-a already"),
        ("", "--replace 10.77.0.99 --with other", "the machines are 10.77.0.10, "),
        ("", "--groups 2 --machines 10.77.1.13", "would refuse 10.77.1.13"),
        ("trustedNetworks=", "--groups 2", "would refuse 10.77.0.10"),
        ("", "--remove broker-x", "no file has the group"),
        ("", "--remove broker-a", "no group would be left"),
    ] {
        let directory = with_sample(more);
        let before = directory::read(directory.path()).unwrap();
        let refusal = layout(&directory, line).unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
        assert_eq!(texts(&directory::read(directory.path()).unwrap()), texts(&before));
    }
    let directory = with_sample("");
    layout(&directory, "--groups 2").unwrap();
    assert!(
        layout(&directory, "--remove broker-a").unwrap_err().contains("hosts the name servers")
    );
}
