//! The examples of the Rust client run against a cluster. Each fails unless it gets its own message.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::support::cluster::Cluster;

#[test]
fn every_rust_client_example_runs_successfully() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    // With the whole workspace, cargo has nothing to do after it has built the tests.
    let mut build = Command::new(env!("CARGO"));
    build.args(["build", "--locked", "--workspace", "--examples", "--message-format=json"]);
    // Remove the package variables that cargo sets for tests. They would make it rerun dependencies' build scripts.
    let is_own = |name: &String| {
        name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name == "OUT_DIR"
    };
    for name in std::env::vars().map(|(name, _)| name).filter(is_own) {
        build.env_remove(name);
    }
    let built = build.current_dir(root).output().unwrap();
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    let messages = serde_json::Deserializer::from_slice(&built.stdout).into_iter::<Value>();
    let folder = root.join("src/client/examples");
    let is_example = |message: &Value| {
        message["target"]["src_path"]
            .as_str()
            .is_some_and(|path| Path::new(path).starts_with(&folder))
    };
    let examples: Vec<Value> = messages.flatten().filter(is_example).collect();
    assert_eq!(examples.len(), std::fs::read_dir(&folder).unwrap().count());

    let cluster = Cluster::start();
    for example in examples {
        let program = example["executable"].as_str().unwrap();
        let output = Command::new(program).arg(cluster.name_servers()).output().unwrap();
        assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
