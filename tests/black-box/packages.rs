//! What Cargo puts into the packages, and what they depend on.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

const ADDED_BY_CARGO: &[&str] =
    &[".cargo_vcs_info.json", "Cargo.lock", "Cargo.toml", "Cargo.toml.orig"];

/// What a package lacks is noticed only on the machine where it is to be built.
#[test]
fn cargo_packages_contain_exactly_the_expected_files() {
    let cases = [
        (
            "raftmq",
            &["CHANGELOG.md", "LICENSE", "README.md", "build.rs", "conf", "docs", "src"][..],
        ),
        ("raftmq-log", &["LICENSE", "src"]),
        (
            "raftmq-net",
            &[
                "LICENSE",
                "access_question.rs",
                "balancers.rs",
                "http_server.rs",
                "keepalive.rs",
                "lib.rs",
                "networks.rs",
                "proxy_header.rs",
                "refusals.rs",
                "remoting",
                "request_limits.rs",
                "spare_port.rs",
                "tls",
                "tls_settings.rs",
                "trusted_networks.rs",
            ],
        ),
    ];
    for (package, expected) in cases {
        let mut list = Command::new(env!("CARGO"));
        list.args(["package", "--list", "--allow-dirty", "--offline", "--package", package]);
        let output = list.current_dir(root()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let files = String::from_utf8(output.stdout).unwrap();
        let tops: BTreeSet<&str> =
            files.lines().filter_map(|file| file.split('/').next()).collect();
        let own = tops.into_iter().filter(|top| !ADDED_BY_CARGO.contains(top));
        assert_eq!(own.collect::<Vec<_>>(), expected, "{package}");
    }
}

#[test]
fn the_client_crate_has_no_server_dependencies_and_the_simulator_only_the_admin_commands() {
    let dependencies = |folder: &str, package: &str| {
        let mut tree = Command::new(env!("CARGO"));
        tree.args([
            "tree",
            "--locked",
            "--edges",
            "normal",
            "--prefix",
            "none",
            "--package",
            package,
        ]);
        let output = tree.current_dir(root().join(folder)).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let lines = String::from_utf8(output.stdout).unwrap();
        BTreeSet::from_iter(
            lines.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned),
        )
    };
    let client = dependencies(".", "raftmq-client");
    assert!(client.contains("raftmq-net"), "{client:?}");
    for heavy in ["sled", "raft", "raftmq-log", "hyper", "tonic", "clap"] {
        assert!(!client.contains(heavy), "the client depends on {heavy}");
    }
    let simulation = dependencies("simulation", "simulation");
    assert!(simulation.contains("raftmq-broker"), "{simulation:?}");
    for tool in ["raftmq-bench", "raftmq-harness", "raftmq-mirror", "raftmq-offline", "rust-embed"]
    {
        assert!(!simulation.contains(tool), "the simulation depends on {tool}");
    }
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}
