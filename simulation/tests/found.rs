//! The runs of `found.txt` once found a bug of the product or of the simulation. They must pass now.
//!
//! Their parameters are fixed, but their timing changes with the code. So each product bug also has a test next to its
//! code, unless only a whole cluster can reproduce it.

use std::process::Command;

use simulation::found;

/// Plays every `parts`th run, beginning with the one at index `part`.
fn assert_runs_pass(part: usize, parts: usize) {
    let runs = found::all().unwrap();
    assert!(runs.len() >= parts);
    for run in runs.iter().skip(part).step_by(parts) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_simulation"));
        let output = command.args(["--found", "--seed", &run.seed.to_string()]).output().unwrap();
        let printed = [output.stderr, output.stdout].concat();
        assert!(
            output.status.success(),
            "seed {}: {}",
            run.seed,
            String::from_utf8_lossy(&printed)
        );
    }
}

macro_rules! parts {
    ($($name:ident,)*) => {
        const PARTS: &[&str] = &[$(stringify!($name),)*];
        $(
            #[test]
            fn $name() {
                let part = PARTS.iter().position(|name| *name == stringify!($name)).unwrap();
                assert_runs_pass(part, PARTS.len());
            }
        )*
    };
}

// ./check plays one part, and has their number in `samples`.
parts! {
    regression_seeds_of_fixed_bugs_pass_part_1,
    regression_seeds_of_fixed_bugs_pass_part_2,
    regression_seeds_of_fixed_bugs_pass_part_3,
    regression_seeds_of_fixed_bugs_pass_part_4,
    regression_seeds_of_fixed_bugs_pass_part_5,
    regression_seeds_of_fixed_bugs_pass_part_6,
    regression_seeds_of_fixed_bugs_pass_part_7,
    regression_seeds_of_fixed_bugs_pass_part_8,
    regression_seeds_of_fixed_bugs_pass_part_9,
    regression_seeds_of_fixed_bugs_pass_part_10,
    regression_seeds_of_fixed_bugs_pass_part_11,
    regression_seeds_of_fixed_bugs_pass_part_12,
    regression_seeds_of_fixed_bugs_pass_part_13,
    regression_seeds_of_fixed_bugs_pass_part_14,
    regression_seeds_of_fixed_bugs_pass_part_15,
    regression_seeds_of_fixed_bugs_pass_part_16,
}
