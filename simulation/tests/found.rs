//! Seeds that once found a bug of the product or of the simulation. They must pass now.
//!
//! A seed's run changes when random choices are added. So each product bug also has a test next to its code, unless
//! only a whole cluster can reproduce it.

use std::num::NonZero;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Regression seeds without features, as (seed, bug found).
const FOUND: [(u64, &str); 62] = [
    (204, "a check of a transaction that was proposed twice counted twice"),
    (212, "the only voter of a group led before its term was durable"),
    (263, "a connection whose end the simulation hid did not end by its silence either"),
    (264, "a commit that came by a detour took a newer one back"),
    (698, "a durable file of members was read with the length of its successor"),
    (10_695, "a disk that nobody had used was taken for a foreign one"),
    (10_873, "a disk that nobody had used was taken for a foreign one"),
    (11_407, "a disk that nobody had used was taken for a foreign one"),
    (12_837, "a disk that failed while it was full was noticed by nobody"),
    (15_855, "an index that power had torn was made again without what the log still had to apply"),
    (16_421, "two stops of one process ended its next life too"),
    (30_090, "a member that caught up kept every committed entry in memory"),
    (30_942, "a member that caught up entry by entry was given too little time"),
    (31_032, "a member that caught up kept every committed entry in memory"),
    (31_363, "a member that caught up kept every committed entry in memory"),
    (32_210, "a member that caught up kept every committed entry in memory"),
    (32_544, "a member that caught up kept every committed entry in memory"),
    (33_443, "a member that caught up kept every committed entry in memory"),
    (50_903, "entries taken back before a newer term was durable"),
    (60_433, "a copy was put back when nobody alive knew that it was old"),
    (61_837, "a commit that was held up went over a newer one"),
    (71_197, "a disk that failed under a snapshot for a follower ended the leader"),
    (80_580, "a delayed send that its client had given up was taken for a missing one"),
    (81_049, "a log's end that nobody had any more ended its member at every start"),
    (85_063, "a pull stored an older offset than the commit that had overtaken it"),
    (
        90_273,
        "a member that a failed disk had cost its log's start was told that it had forgotten nothing",
    ),
    (90_494, "a note of a lost page behind an index's end ended its member at every start"),
    (100_281, "a lease waited for after an unlock that was never sent"),
    (100_387, "a member that had just met a lost page was judged before it could mend it"),
    (100_468, "a member that had just met a lost page was judged before it could mend it"),
    (100_663, "an election between a snapshot's installation and its application"),
    (201_541, "a member that a lost page had ended was not started again once power was back"),
    (201_795, "a peer was asked for ever for entries that its group had given up"),
    (202_449, "a peer was asked for ever for entries that its group had given up"),
    (202_659, "a peer was asked for ever for entries that its group had given up"),
    (300_895, "a log was judged before it was mended"),
    (302_073, "indexes were compared before their member had applied the log again"),
    (
        304_587,
        "an entry that its group had given up was asked for at a segment's end, which ended the member",
    ),
    (400_810, "entries of one lost page were asked for one after the other, a second each"),
    (502_086, "an extent closed by an entry that was lost with the power of all"),
    (511_636, "a commit that its client had given up with its connection took a newer one back"),
    (520_262, "an operator's reset that nobody answered was granted after a later one"),
    (520_476, "retention that nobody who ran knew of was taken for a gap"),
    (
        520_843,
        "commits that had been gathered undid an operator's reset once the group had taken it",
    ),
    (530_261, "retention that nobody who ran knew of was taken for a gap"),
    (
        531_575,
        "an operator's reset that one of two consumers had not heard of when the other took it",
    ),
    (607_073, "a commit was let go for a reset that stood only where nobody led any more"),
    (700_061, "indexes made by a wrong state were there again when power had failed"),
    (700_311, "bits flipped in the last copy that a group without room had left"),
    (700_503, "a wrong state was made again from a snapshot of its own that was wrong too"),
    (701_377, "power went during a disk call of who judged the run"),
    (701_765, "power went during a disk call of who judged the run"),
    (701_788, "power went during a disk call of who judged the run"),
    (
        720_552,
        "retention over a half message in flight let an entry end a transaction that was gone",
    ),
    (730_134, "a snapshot that was made from a wrong state was taken for a right one"),
    (800_193, "a queue's lock stayed with a consumer that had never begun to consume it"),
    (900_017, "retention removed a timer that the leader had not applied yet"),
    (
        1_000_009,
        "a group founded by mistake took a send after a start, before the name server refused it",
    ),
    (1_000_149, "raft did not start with a tail in memory that was smaller than an append"),
    (1_000_328, "a check took every lite topic to begin at zero, also after others were deleted"),
    (
        1_000_989,
        "emptied members founded a group before the running one had reached a new name server",
    ),
    (1_001_056, "a send had no answer, because a follower filled up while it was catching up"),
];

/// Regression seeds with features, as (seed, features, bug found).
const FOUND_WITH_FEATURES: &[(u64, &str, &str)] = &[
    (0, "accounts", "the client did not sign its answer to the check of a transaction"),
    (42, "disks", "a member took directories into use on another member's disk"),
    (
        19,
        "turnover,encryption,key-change,disks,drain,tuning,group-settings,short-time,long-time,dedup-keys,outputs,mqtt,\
         bystander",
        "a member with a replaced disk did not start once the others began at a segment of that disk",
    ),
    (
        2_000_095,
        "turnover,archive,tiers,pruning,tuning,differing-files,group-settings,compaction,short-time,dedup-keys,\
         bystander,restore",
        "a consumer of lite topics that left while it waited for its turn to read caused a panic",
    ),
    (
        2_000_100,
        "turnover,archive,tiers,pruning,disks,differing-files,group-settings,retirement,grpc,bystander,restore",
        "a damaged index of archived messages ended every start of a member with a deduplicating topic",
    ),
    (
        2_000_336,
        "turnover,aliases,tuning,differing-files,raised-level,retirement,static-topic,mqtt,bystander",
        "a flipped bit was cut as a torn write, because the trailer that knew better was unreadable",
    ),
    (
        3_001_267,
        "encryption,archive,accounts,differing-files,group-settings,raised-level,retirement,added-group,compaction,\
         short-time,mqtt,amqp,bystander",
        "a deposed leader went on serving while its disk stalled",
    ),
    (
        3_001_705,
        "turnover,encryption,key-change,archive,tiers,pruning,accounts,aliases,drain,group-settings,raised-level,\
         added-group,compaction,dedup-keys,deferred-writes,mqtt,grpc,bystander",
        "no reader followed a topic that a producer had created anew in another group",
    ),
    (
        3_002_329,
        "aliases,tuning,differing-files,group-settings,dedup-keys,amqp,grpc,bystander",
        "an index that was damaged while its file was closed passed as verified",
    ),
    (
        5_000_169,
        "encryption,disks,accounts,aliases,tuning,group-settings,raised-level,long-time,bystander",
        "the note of an unreadable page on a further disk was never read",
    ),
    (
        5_000_264,
        "encryption,archive,lost-objects,tiers,pruning,disks,accounts,aliases,group-settings,compaction,short-time,\
         dedup-keys,outputs,mqtt,amqp,bystander",
        "a quiet queue came from the archive one message at a time",
    ),
    (
        98,
        "turnover,encryption,key-change,archive,lost-objects,tiers,pruning,drain,differing-files,retirement,\
         compaction,short-time,long-time,static-topic,deferred-writes,bystander",
        "with asynchronous flush, segments were removed before the entries that replaced them were synced",
    ),
    (
        4_001_229,
        "encryption,key-change,archive,lost-objects,tiers,pruning,restore",
        "a restore refused a whole tier, because its run had lost the newest piece of its tail",
    ),
    (
        8_000_008,
        "archive,lost-objects,accounts,group-settings,long-time,mqtt,bystander,cleanup",
        "retention stood still at segments that a full disk had left without snapshots",
    ),
    (
        8_000_399,
        "turnover,accounts,tuning,retirement,added-group,long-time,dedup-keys,outputs,deferred-writes,bystander",
        "a member whose first snapshot and first entry were both damaged ended after the first repair",
    ),
    (
        8_003_192,
        "archive,lost-objects,pruning,accounts,drain,group-settings,raised-level,compaction,short-time,long-time,\
         deferred-writes,bystander,cleanup",
        "a member did not start with damage in a sealed segment that retention had removed from all others",
    ),
    (
        8_006_175,
        "turnover,tuning,compaction,dedup-keys,deferred-writes,amqp,bystander",
        "a peer's connection kept a repaired log locked, and the checks did not expect that log to be discarded",
    ),
    (
        8_007_037,
        "turnover,accounts,tuning,differing-files,added-group,short-time,long-time,amqp,grpc,bystander",
        "a subscriber skipped a lite topic's recent messages, because retention had removed its first one",
    ),
    (
        8_008_962,
        "disks,group-settings,retirement,added-group,compaction,static-topic,outputs,mqtt,amqp,grpc,bystander",
        "a preferred member with a full disk became leader, and refused sends although a majority had room",
    ),
    (
        8_010_785,
        "encryption,archive,lost-objects,differing-files,compaction,long-time,dedup-keys,bystander,restore",
        "two wrong clocks of five moved the time of a leader that had sampled only three",
    ),
    (
        8_010_806,
        "disks,differing-files,group-settings,long-time,dedup-keys,outputs,amqp,bystander",
        "a member that had skipped a snapshot on a full disk could not replace its unreadable first one",
    ),
    (
        8_011_136,
        "turnover,archive,lost-objects,pruning,tuning,short-time,long-time,dedup-keys,mqtt,amqp,bystander,cleanup",
        "a check rejected the original of a delayed message from a member that had not applied its rewrite",
    ),
    (
        8_011_154,
        "encryption,key-change,archive,lost-objects,accounts,differing-files,retirement,added-group,compaction,\
         amqp,grpc,bystander",
        "a check expected a lite topic to begin at zero after a gateway had deleted a light queue",
    ),
    (
        8_011_364,
        "turnover,group-settings,short-time,long-time,outputs,grpc,bystander",
        "a check expected an expired message to be unreadable while it was still in flight",
    ),
    (
        8_011_832,
        "turnover,aliases,tuning,retirement,amqp,bystander",
        "retention in the same entry as a new lite topic's first message made that entry void",
    ),
    (
        8_013_363,
        "encryption,key-change,disks,accounts,aliases,group-settings,added-group,mqtt,amqp,grpc,bystander",
        "a check expected the repair of an unreadable page to be durable although its sync had failed",
    ),
];

#[test]
fn regression_seeds_of_fixed_bugs_pass() {
    let all = [&FOUND.map(|(seed, what)| (seed, "none", what)), FOUND_WITH_FEATURES].concat();
    let next = AtomicUsize::new(0);
    let play = || {
        while let Some((seed, features, what)) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
            let mut command = Command::new(env!("CARGO_BIN_EXE_simulation"));
            let output = command
                .args(["--seed", &seed.to_string(), "--features", features])
                .output()
                .expect("it can be run");
            let printed = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success(), "seed {seed} ({what}): {printed}");
        }
    };
    let jobs = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(play))));
}
