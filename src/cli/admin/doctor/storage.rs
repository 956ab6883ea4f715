//! Findings about a group's directories, its archive and its encryption.

use super::examine::{Finding, Group, error, information, warning};

/// Archive lag, in intervals and seconds, at which the archive is reported as falling behind.
const BEHIND_INTERVALS: u64 = 3;
const BEHIND_SECONDS: u64 = 30;
/// Number of intervals after which a member has missed two archive checks.
const UNSEEN_INTERVALS: u64 = 60;
/// How much later than a run's begin a member must have listed the archive. Members are not asked at the same moment.
const LISTED_SECONDS: u64 = 2;

impl Group<'_> {
    pub(super) fn storage(&self, findings: &mut Vec<Finding>) {
        for (member, (_, said)) in &self.said {
            let place = || self.place(*member);
            let fact = |key: &str| said.runtime.get(key);
            let number = |key: &str| fact(key).and_then(|text| text.parse::<u64>().ok());
            if let Some(directories) = fact("unusedDirectories") {
                let what = format!("it cannot write to {directories}");
                let advice = "mount the disk or correct its permissions, and restart the member";
                findings.push(warning(place(), what, advice));
            }
            if let Some(holding) = fact("retentionHeldBy") {
                let what =
                    format!("its disk fills, because the oldest segment stays for {holding}");
                findings.push(warning(place(), what, "do that, or enlarge the disk"));
            }
            if fact("lacksArchive").is_some_and(|it| it == "true") {
                let what =
                    "its file names no archive, so the backup stops while it leads".to_owned();
                let advice = "give it the tieredStoreFilePath or objectStoreBucket of the others, and restart it";
                findings.push(warning(place(), what, advice));
            }
            if let Some(run) = self.reported("archiveRun").next()
                && let Some(run_s) =
                    self.reported("archiveRunSeconds").find_map(|it| it.parse::<u64>().ok())
                && number("archiveUnseenSeconds").is_some_and(|it| it + LISTED_SECONDS < run_s)
                && fact("archiveFailure").or(fact("archiveRun")).is_none()
                && fact("archiveRuns").is_none_or(|runs| !runs.contains(run))
            {
                let what =
                    format!("it has another archive than the leader: run {run} is not there");
                let advice = "give all members the same tieredStoreFilePath or objectStoreBucket, and check their mounts";
                findings.push(warning(place(), what, advice));
            }
            if fact("rehearsal").is_some() {
                let what = "it is a rehearsal of a restore, so nothing that it takes is archived"
                    .to_owned();
                findings.push(warning(
                    place(),
                    what,
                    "for real use, restore again without --rehearse",
                ));
            }
            let limit_s = |intervals: u64| {
                intervals * number("archiveIntervalMs").unwrap_or(0) / 1_000 + BEHIND_SECONDS
            };
            let behind_s = number("archiveBehindSeconds");
            if let Some(failure) = fact("archiveFailure") {
                let advice = "mend the store or the keys objectStore* and tieredStoreFilePath: until then a restore \
                              lacks the newest entries";
                findings.push(warning(
                    place(),
                    format!("it cannot use the archive: {failure}"),
                    advice,
                ));
            }
            if let Some(behind_s) =
                behind_s.filter(|behind_s| *behind_s > limit_s(BEHIND_INTERVALS))
            {
                let behind_mib = number("archiveBehindBytes").unwrap_or(0) >> 20;
                let what = format!("the archive is {behind_s} s and {behind_mib} MiB behind");
                let advice = "see that the store takes data as fast as it is sent: segments stay on the disks meanwhile";
                findings.push(warning(place(), what, advice));
            }
            if let Some(unseen_s) =
                number("archiveUnseenSeconds").filter(|it| *it > limit_s(UNSEEN_INTERVALS))
            {
                let what = format!("it has not read from the archive for {unseen_s} s");
                findings.push(warning(place(), what, "see whether the store or its mount hangs"));
            }
            if let Some(flaw) = fact("archiveDamage") {
                let what =
                    format!("an archived object is lost, and the log no longer has it: {flaw}");
                findings.push(error(
                    place(),
                    what,
                    "raftmq backup verify names all such objects and their messages",
                ));
            }
            if let Some(failure) = fact("archiveReadFailure") {
                let what = format!("it cannot read archived messages: {failure}");
                let advice =
                    "mend the store or this member's settings: consumers of those messages wait";
                findings.push(error(place(), what, advice));
            } else if let Some(bytes) = number("tieredUnindexedBytes") {
                let what =
                    format!("it still has to index {} MiB of the archive", bytes.div_ceil(1 << 20));
                let advice =
                    "let another member lead until then: this one cannot serve those messages";
                findings.push(information(place(), what, advice));
            }
            if let Some(obstacle) = fact("tieredObstacle") {
                let what = format!("archived segments stay on the disks: {obstacle}");
                let advice = "give all members the same archive and the newest feature level, before the disks fill";
                findings.push(warning(place(), what, advice));
            }
            if let Some(key) = fact("encryptionExposedTo") {
                let what = format!("the retired key {key} opens the key in use");
                findings.push(error(
                    place(),
                    what,
                    "upgrade all members, then replace the master key",
                ));
            }
            if let Some(failure) = fact("encryptionFileFailure") {
                let what = format!("it cannot renew its keys: {failure}");
                findings.push(warning(
                    place(),
                    what,
                    "correct the file: the member will not start with it",
                ));
            }
            if let Some(obstacle) = fact("encryptionObstacle") {
                let what =
                    format!("the group does not encrypt as its leader is configured: {obstacle}");
                let advice = "give all members the same key file and the newest feature level";
                findings.push(warning(place(), what, advice));
            } else if let Some(key) =
                fact("encryptionFileKey").filter(|key| fact("encryptionKey") != Some(key))
            {
                let what =
                    format!("its key file begins with key {key}, which the group does not use");
                let advice = "give all members the same key file and the newest feature level";
                findings.push(warning(place(), what, advice).doctor_only());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::examine::Severity;
    use super::super::examine::tests::with;

    #[test]
    fn doctor_reports_each_storage_problem_with_its_cause_and_severity() {
        for (key, value, severity) in [
            ("unusedDirectories", "/b/dledger-g-n0", Severity::Warning),
            ("archiveFailure", "connection refused", Severity::Warning),
            ("archiveBehindSeconds", "31", Severity::Warning),
            ("archiveUnseenSeconds", "31", Severity::Warning),
            ("archiveDamage", "the archive lacks a block", Severity::Error),
            ("archiveReadFailure", "connection refused", Severity::Error),
            ("tieredUnindexedBytes", "1", Severity::Information),
            ("tieredObstacle", "n1 does not see it", Severity::Warning),
            ("encryptionFileFailure", "line 1 is no key", Severity::Warning),
            ("encryptionObstacle", "n1 lacks key 00ab", Severity::Warning),
            ("encryptionExposedTo", "00ab", Severity::Error),
            ("encryptionFileKey", "00ab", Severity::Warning),
        ] {
            let finding = with(|said| drop(said.runtime.insert(key.into(), value.into())));
            assert!(finding.severity == severity && finding.what.contains(value), "{finding:?}");
        }
    }
}
