//! Every scenario passes all checks, and members detect a rolled-back disk.

use std::process::Command;

/// The output of the simulation with these arguments, and whether every check held.
fn printed(arguments: &[&str]) -> (String, bool) {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().unwrap();
    (String::from_utf8(output.stdout).unwrap(), output.status.success())
}

#[test]
fn every_built_in_scenario_passes() {
    let (list, listed) = printed(&["--scenario"]);
    assert!(listed, "{list}");
    let names: Vec<&str> = list.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(names.contains(&"leader-killed") && names.contains(&"older-copy"), "{list}");
    for name in names {
        let (story, well) = printed(&["--scenario", name]);
        assert!(well, "{name}: {story}");
        assert!(story.lines().last().unwrap().starts_with("trace "), "{name}: {story}");
    }
}

#[test]
fn a_member_restored_from_a_stale_backup_cannot_vote_until_caught_up() {
    let (story, well) = printed(&["--scenario", "older-copy"]);
    assert!(well, "{story}");
    let told = [
        "is put back from an older copy",
        "knows that it has forgotten, and asks",
        "has everything and may vote again",
        "goes back to its copy",
        "nobody leads",
        "has everything and may vote again",
        "and sends go on",
    ];
    let mut rest = story.as_str();
    for what in told {
        let Some((_, behind)) = rest.split_once(what) else {
            panic!("{what:?} is not told: {story}")
        };
        rest = behind;
    }
}

#[test]
fn the_injected_bug_of_trusting_a_stale_backup_is_detected() {
    let (story, well) = printed(&["--scenario", "older-copy", "--flaw", "believes-older-copies"]);
    assert!(!well, "{story}");
    assert!(story.contains("FOUND "), "{story}");
}

/// README says that a killed leader pauses sends for 0.1 s. Simulated time does not depend on the machine's load, so
/// here the claim needs no margin.
#[test]
fn a_killed_leader_pauses_sends_for_a_tenth_of_a_second_at_most() {
    const PAUSE_MS_MAX: u64 = 100;
    for seed in 0..8 {
        let (story, well) = printed(&["--scenario", "leader-killed", "--seed", &seed.to_string()]);
        assert!(well, "{story}");
        let (_, rest) = story.split_once("a new send is acknowledged ").unwrap();
        let pause_ms: u64 = rest.split(' ').next().unwrap().parse().unwrap();
        assert!(pause_ms <= PAUSE_MS_MAX, "seed {seed}: {story}");
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "these files belong to no run")]
fn the_documented_chaos_scenario_passes_but_fails_with_a_long_election_timeout() {
    let manual = include_str!("../../docs/applications/chaos.md");
    let text = manual.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    let path = |name: &str| format!("{}/{name}", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(path("my-outage.toml"), text).unwrap();
    for (settings, verdict) in
        [("fileReservedTime=48", "passed"), ("raftElectionTimeoutMs=15000", "failed")]
    {
        std::fs::write(path("broker.conf"), settings).unwrap();
        let (story, well) =
            printed(&["--file", &path("my-outage.toml"), "--report", &path("run.html")]);
        assert_eq!(
            (well, story.contains("FOUND the file's longest pause")),
            (verdict == "passed", !well),
            "{story}"
        );
        let page = std::fs::read_to_string(path("run.html")).unwrap();
        assert!(page.contains(&format!("<dd>{verdict}</dd>")) && page.contains(": silence, from "));
    }
}
