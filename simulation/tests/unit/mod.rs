//! Tests of single modules. They are outside the library, so that it is compiled only once.

mod bug_search;
mod coverage;
mod entropy;
mod failed_repairs;
mod feature_settings;
mod history;
mod invariants;
mod ledger;
mod message;
mod parameters;
mod record;
mod scenario_file;
mod sweep;
mod total_order;

#[test]
fn the_library_has_no_tests_that_would_never_run() {
    let mut paths = vec![std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            assert!(!text.contains("#[test]"), "move the tests of {path:?} to tests/unit");
        }
    }
}
