//! rocketmq-streams 1.1.1 counts words in windows, while the leader dies and the job is restarted.
//!
//! The library drops a message whose send fails, and stops loading its state after 50 ms without a message. So the
//! leader dies in an open window while the job has nothing to send, and the job is killed between two windows.

use super::*;
use crate::support::official;
use crate::support::process::Process;

const WORDS: [&str; 5] = ["raft", "log", "term", "vote", "leader"];
const HOUR_MS: usize = 3_600_000;
/// Longer than the library's allowed lateness.
const MINUTE_MS: usize = 60_000;

fn say(wire: &mut Wire, word: &str, hour: usize) {
    send(wire, "Words", &[], &format!("{word} {}", hour * HOUR_MS + MINUTE_MS))
        .succeeded()
        .unwrap();
}

/// Sends the nth word n * `times` times.
fn say_words(cluster: &Cluster, hour: usize, times: usize) {
    let mut wire = leader(cluster);
    for (nth, word) in (1..).zip(WORDS) {
        (0..nth * times).for_each(|_| say(&mut wire, word, hour));
    }
}

/// A new job begins at the end of its topic, some time after its start.
fn await_counting(cluster: &Cluster, mut hours: std::ops::Range<usize>) {
    let (mut wire, word) = (leader(cluster), format!("probe{}", hours.start));
    poll::until("the job counts", LIMIT, || {
        say(&mut wire, &word, hours.next()?);
        bodies(&mut wire, "Counts", 1).contains(&format!("{word} 1")).then_some(())
    });
}

#[test]
fn rocketmq_streams_window_counts_stay_correct_across_failover_and_job_restart() {
    let mut cluster = start("");
    let home = official::prepared("streams", &["java", "mvn"]);
    for topic in ["Words", "Counts"] {
        order(&cluster, &format!("updateTopic -t {topic} -r 1 -w 1"));
    }
    let job = format!("count{}", std::process::id());
    let group = format!("{job}___source_shuffle_group");
    for run in [1, 2] {
        let mut java =
            official::java(&home, "WindowedCount", cluster.directory(), &cluster.name_servers());
        java.arg(&job);
        let _job = Process::spawn("the job", java, &cluster.directory().join("job.log"));
        let hour = run * 100_000;
        await_counting(&cluster, hour - 90_000..hour);
        say_words(&cluster, hour, 10 * run);
        if run == 1 {
            await_no_lag(&cluster, &group, "Words");
            fail_over(&mut cluster);
        }
        say_words(&cluster, hour, 3);
        // In this library, a later timestamp in any queue closes the windows of all queues.
        await_no_lag(&cluster, &group, "Words");
        let mut wire = leader(&cluster);
        let before = bodies(&mut wire, "Counts", 1).len();
        say(&mut wire, "later", hour + 1);
        let mut counts = poll::until("the window is counted", LIMIT, || {
            let mut counts = bodies(&mut wire, "Counts", 1).split_off(before);
            counts.retain(|count| !count.starts_with("probe"));
            (counts.len() >= WORDS.len()).then_some(counts)
        });
        counts.sort_by_key(|count| WORDS.iter().position(|word| count.starts_with(word)));
        let expected =
            (1..).zip(WORDS).map(|(nth, word)| format!("{word} {}", nth * (10 * run + 3)));
        assert_eq!(counts, Vec::from_iter(expected));
    }
    // The library has a fixed place for its files.
    std::fs::remove_dir_all(format!("/tmp/rocksdb/ROCKETMQ_STREAMS_{job}_0")).unwrap();
}
