//! Reads the blocks of commands and settings from the manual.

use std::path::Path;

/// Returns the `N` code blocks under a heading, unindented. A different count means that the page has changed and its
/// test needs updating.
pub fn blocks<const N: usize>(page: &str, heading: &str) -> [String; N] {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(page);
    let text = std::fs::read_to_string(file).unwrap();
    let is_heading = |line: &str| line.starts_with("##");
    let after =
        text.lines().skip_while(|line| !(is_heading(line) && line.ends_with(heading))).skip(1);
    let section =
        Vec::from_iter(after.take_while(|line| !is_heading(line)).map(str::trim_start)).join("\n");
    let blocks = section.split("```").skip(1).step_by(2).map(|block| format!("{}\n", block.trim()));
    Vec::from_iter(blocks)
        .try_into()
        .unwrap_or_else(|found| panic!("{page}, {heading}: {found:#?}"))
}
