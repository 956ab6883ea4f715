//! The folders of `src` depend on each other in one direction: that of the list in `lib.rs`.

use std::fs;
use std::path::{Path, PathBuf};

fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { rust_files(&path) } else { vec![path] });
    files.collect()
}

/// Returns the folders that a source file references through `crate::`, excluding its unit tests.
fn named<'a>(text: &'a str, folders: &'a [&str]) -> impl Iterator<Item = &'a str> {
    let code = text.split("\nmod tests {").next().unwrap();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let paths = lines.flat_map(|line| line.split("crate::").skip(1));
    paths.filter_map(|path| folders.iter().copied().find(|folder| is_first(path, folder)))
}

fn is_first(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.starts_with([':', ';']))
}

#[test]
fn module_dependencies_follow_the_layer_order_in_lib_rs() {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let map = fs::read_to_string(src.join("lib.rs")).unwrap();
    let listed = map.lines().filter_map(|line| line.strip_prefix("//! - `")?.split_once("/`"));
    let folders: Vec<&str> = listed.map(|(folder, _)| folder).collect();
    let there = fs::read_dir(&src).unwrap().filter(|entry| entry.as_ref().unwrap().path().is_dir());
    assert_eq!(folders.len(), there.count(), "the list in lib.rs names every folder: {folders:?}");

    let mut names = 0;
    for (nth, folder) in folders.iter().enumerate() {
        for file in rust_files(&src.join(folder)) {
            let text = fs::read_to_string(&file).unwrap();
            for other in named(&text, &folders) {
                let below = folders[nth + 1..].contains(&other);
                assert!(!below, "{} uses `{other}`, which is below `{folder}`", file.display());
                names += 1;
            }
        }
    }
    assert!(names > 100, "the files name other folders {names} times");
}
