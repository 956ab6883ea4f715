//! Bugs that a simulation injects into the broker to show that its checks detect them. The `inject_bug!` macro marks
//! each injection site.

use std::cell::Cell;

macro_rules! bugs {
    ($($(#[$what:meta])* $bug:ident = $name:literal,)*) => {
        /// A bug that a simulation can inject.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Bug {
            $($(#[$what])* $bug,)*
        }

        impl Bug {
            /// All injectable bugs.
            pub const ALL: &'static [Bug] = &[$(Bug::$bug,)*];

            /// Returns the name used on the simulation's command line.
            pub fn name(self) -> &'static str {
                match self {
                    $(Bug::$bug => $name,)*
                }
            }
        }
    };
}

bugs! {
    /// A member reports entries as stored before it synced them.
    ReportsBeforeSync = "reports-before-sync",
    /// A member sends its vote before the vote is durable.
    VotesBeforeSync = "votes-before-sync",
    /// A leader acknowledges a send although another leader's entry replaced it at that log index.
    AnswersForAnother = "answers-for-another",
    /// A leader assigns offsets before it has applied the entries of earlier terms.
    ServesTooEarly = "serves-too-early",
    /// A re-elected leader reuses the stale offset counters of its earlier term.
    KeepsOldOffsets = "keeps-old-offsets",
    /// Applying an entry reads the clock.
    AppliesWithClock = "applies-with-clock",
    /// A checkpoint is loaded without validating it against the log.
    TrustsCheckpoint = "trusts-checkpoint",
    /// A checkpoint is loaded without verifying its chunks.
    BelievesCheckpoint = "believes-checkpoint",
    /// A leader serves requests before a quorum has confirmed its state.
    ServesUnconfirmed = "serves-unconfirmed",
    /// A member that lost its disk votes immediately, without recovering first.
    LostDiskVotesAtOnce = "lost-disk-votes-at-once",
    /// A member does not detect that its data directory was rolled back to an older copy.
    BelievesOlderCopies = "believes-older-copies",
    /// A member treats an unreadable log tail as a torn write, truncates it and keeps voting.
    CutsUnreadableTail = "cuts-unreadable-tail",
    /// A member exits if it cannot read the snapshot at the start of its log.
    EndsWithoutSnapshot = "ends-without-snapshot",
    /// Indexes that are missing at startup are created empty instead of being rebuilt.
    LeavesIndexesEmpty = "leaves-indexes-empty",
    /// Read failures in derived files, recorded by the previous process when it exited, are ignored.
    PassesOverNotes = "passes-over-notes",
    /// A checkpoint or snapshot is restored without the consumer offsets.
    RestoresHalf = "restores-half",
    /// A record is occasionally omitted from the consume queue.
    LosesUnits = "loses-units",
    /// A message is occasionally omitted from one of its target light queues.
    LosesLightUnits = "loses-light-units",
    /// The name server accepts any registration, regardless of its term.
    RegistersWithoutTerm = "registers-without-term",
    /// A leader timestamps messages with its clock even after the clock went backwards.
    TimeGoesBack = "time-goes-back",
    /// A leader uses only its own clock and ignores the other members' clocks.
    GoesByOwnClock = "goes-by-own-clock",
    /// A consumer offset commit is acknowledged before it is in the log.
    AnswersCommitEarly = "answers-commit-early",
    /// Delayed messages are delivered in one entry, but their delay level's offset only advances in a later one.
    DeliversBeforeAdvance = "delivers-before-advance",
    /// Delayed messages are due when half their delay has passed.
    DeliversEarly = "delivers-early",
    /// A leader schedules transaction checks by its local clock.
    ChecksByOwnClock = "checks-by-own-clock",
    /// Timer messages are delivered a few seconds early.
    DeliversTimersEarly = "delivers-timers-early",
    /// Popped messages are redelivered a few seconds before their visibility timeout expires.
    RevivesEarly = "revives-early",
    /// The ack of a popped message is confirmed before it is in the log.
    AnswersAckEarly = "answers-ack-early",
    /// Sending a message back for retry counts as successful although the outcome is unknown.
    TakesBackUnknown = "takes-back-unknown",
    /// A transaction's message is committed in one entry, but the transaction is only closed in a later one.
    CommitsBeforeEnding = "commits-before-ending",
    /// A transaction that its producer rolls back is committed.
    CommitsRollbacks = "commits-rollbacks",
    /// A topic with deduplication stores duplicates.
    StoresCopies = "stores-copies",
    /// A queue lock is granted although another client holds it.
    LocksHeldQueues = "locks-held-queues",
    /// Queue lock leases are measured with wall clocks.
    LeasesByWallClock = "leases-by-wall-clock",
    /// A leader treats a lock holder that it has not heard from yet as dead.
    FreesUnseenHolders = "frees-unseen-holders",
    /// A consumer group's offset commit overwrites a pending offset reset.
    CommitsUndoResets = "commits-undo-resets",
    /// An ordered consumer skips a message that is waiting for a retry.
    PassesOverWaiting = "passes-over-waiting",
    /// Prefetched messages count as consumed before they are polled.
    CountsUnpolled = "counts-unpolled",
    /// The in-memory log tail grows without bound.
    KeepsWholeTail = "keeps-whole-tail",
    /// The voter set changes in one step, without joint consensus.
    SkipsJointConsensus = "skips-joint-consensus",
    /// A survivor or a standby is recovered, but consumers that were ahead of it are not rewound.
    RecoversStandbyUnmarked = "recovers-standby-unmarked",
    /// A member persists its old membership instead of the new one.
    ForgetsMembers = "forgets-members",
    /// Records are served from disk without checksum verification.
    ServesUnchecked = "serves-unchecked",
    /// A recreated topic's messages are not found in an extent that also holds those of its earlier incarnation.
    HidesNewLife = "hides-new-life",
    /// A pending message for a deleted topic is delivered to a new topic of the same name.
    DeliversToNextLife = "delivers-to-next-life",
    /// A consumer group that is deleted but keeps its offsets loses its unacked popped messages.
    ForgetsFlights = "forgets-flights",
    /// A leader with many topics registers only after a whole interval without topic changes.
    RegistersAfterPausesOnly = "registers-after-pauses-only",
    /// Only the leader of the first term raises a group to the lowest feature level that is written.
    RaisesInFirstTermOnly = "raises-in-first-term-only",
    /// Members with empty directories bootstrap a new group despite evidence that the group already exists.
    FoundsDespiteSigns = "founds-despite-signs",
    /// Members replicate with each other although their history ids differ.
    IgnoresHistories = "ignores-histories",
    /// Members of a history that a forced recovery has replaced are not fenced.
    FencesNobody = "fences-nobody",
    /// A member keeps its connection to a peer for as long as writes succeed.
    TrustsWrites = "trusts-writes",
    /// A block counts as archived although its upload failed, and nothing is read back.
    TrustsFailedUploads = "trusts-failed-uploads",
    /// Segments are deleted locally before they are archived.
    OffloadsUnarchived = "offloads-unarchived",
    /// Retention deletes unarchived segments although the disks have free space.
    RetainsUnarchived = "retains-unarchived",
    /// A leader prunes restore points that are younger than `archiveReservedTime`.
    PrunesEarly = "prunes-early",
    /// Queues start at the beginning of the local log, which hides archived messages.
    HidesArchived = "hides-archived",
    /// Archive pruning deletes segments whose messages are still retained.
    PrunesKeptSegments = "prunes-kept-segments",
    /// After a restore, the offsets of running consumers are not reset.
    RestoresWithoutResets = "restores-without-resets",
    /// A restore picks the newest readable run in the archive although the choice is ambiguous.
    GuessesRun = "guesses-run",
    /// A restore rehearsal writes to the real group's archive.
    RehearsalWrites = "rehearsal-writes",
    /// `backup verify` reads the objects, but does not plan their restore.
    VerifiesWithoutPlan = "verifies-without-plan",
    /// The first key of a key file wraps the others, even if it is older.
    WrapsByFileOrder = "wraps-by-file-order",
    /// A successor does not rank above the others that it knows of, so a second restore may not fence the first.
    RestoresWithoutTime = "restores-without-time",
    /// Segments are deleted locally after a successful upload, without reading the archived copy back.
    RemovesUnread = "removes-unread",
    /// An empty mount point is mistaken for the archive.
    TakesEmptyForArchive = "takes-empty-for-archive",
    /// The snapshots of an encrypted log are saved in plaintext.
    SavesPlainSnapshots = "saves-plain-snapshots",
    /// A leader encrypts with a key that other members may lack.
    EncryptsUnasked = "encrypts-unasked",
    /// A leader with an outdated key file encrypts with a key that the group has replaced.
    ReturnsToRetiredKey = "returns-to-retired-key",
    /// A duplicate output is stored although an in-flight entry already holds the output for the same input.
    MissesOutputsInFlight = "misses-outputs-in-flight",
    /// Retention drops the record of which inputs have been processed.
    ForgetsInputsEarly = "forgets-inputs-early",
    /// Deduplication ignores application-supplied keys.
    IgnoresDedupKeys = "ignores-dedup-keys",
    /// A message that has expired in its topic is still found by its id.
    ShowsExpired = "shows-expired",
    /// Retention does not wait until the messages that must be kept have been rewritten.
    RetainsBeforeCarry = "retains-before-carry",
    /// Compaction keeps superseded values.
    CarriesOldestValues = "carries-oldest-values",
    /// A consumer of a static topic moves to the next physical queue before it has drained the previous one.
    LeavesMovedQueueEarly = "leaves-moved-queue-early",
    /// A new leader does not know the routes of MQTT and AMQP.
    ForgetsRoutes = "forgets-routes",
    /// A gateway replies to its clients before its state change is committed.
    AnswersBeforeStep = "answers-before-step",
    /// The packet ids of messages that arrived with QoS 2 are not stored.
    ForgetsPacketIds = "forgets-packet-ids",
    /// An AMQP queue does not persist which of its deliveries are unacked.
    ForgetsUnacknowledged = "forgets-unacknowledged",
    /// Retention deletes messages that are still in an AMQP queue.
    RemovesQueued = "removes-queued",
    /// A running member repairs a damaged entry, but does not sync it.
    RepairsWithoutSync = "repairs-without-sync",
    /// The log's time stays ahead after the clocks were corrected.
    KeepsTimeAhead = "keeps-time-ahead",
    /// The leader's full disk removes messages early, although a majority has room.
    RemovesForOneDisk = "removes-for-one-disk",
    /// New voters shorten retention with files that nobody has edited.
    AdoptsUneditedFiles = "adopts-unedited-files",
    /// A name server's memory of an abandoned successor fences the real group for good.
    FencesByMemory = "fences-by-memory",
    /// Empty members bootstrap a group whose archive has runs.
    FoundsDespiteArchive = "founds-despite-archive",
    /// Retention removes the messages of an old restore point by their original age.
    ExpiresRestoredMoment = "expires-restored-moment",
    /// Members send each other no full packets unless they have large entries.
    SmallProbes = "small-probes",
    /// A follower that applies nothing keeps answering pulls from its own log.
    ServesWhileStalled = "serves-while-stalled",
    /// A pull fails at a message whose MQTT topic is denied, instead of skipping it.
    StopsAtDeniedMessage = "stops-at-denied-message",
    /// A request that has waited is answered under the rights that it had when it arrived.
    KeepsRightsWhileWaiting = "keeps-rights-while-waiting",
    /// The right to an AMQP queue opens all of its messages, wherever they were published.
    ReadsByQueue = "reads-by-queue",
    /// A direct reply needs a rule for its server-named queue.
    DeniesReplies = "denies-replies",
    /// An AMQP route is authorized only when it is declared.
    ForwardsUnchecked = "forwards-unchecked",
    /// An AMQP message is confirmed although its only route is denied.
    ConfirmsDeniedRoute = "confirms-denied-route",
    /// A new topic takes the messages of every AMQP queue of its name.
    BridgesAnyQueue = "bridges-any-queue",
    /// A member takes its name from its address, whatever its store holds.
    NamesByAddress = "names-by-address",
    /// A missing address counts as a mistake in the file, so the service is not restarted.
    GivesUpWithoutAddress = "gives-up-without-address",
    /// A member takes its first segment for the start of the group's log.
    BelievesOwnFiles = "believes-own-files",
    /// A name server knows no groups after its restart.
    ForgetsGroups = "forgets-groups",
    /// A retention key that the files lack takes its default.
    AdoptsAbsentKeys = "adopts-absent-keys",
    /// A timer is accepted although the log's time is hours ahead of it.
    AcceptsLateTimers = "accepts-late-timers",
    /// A subscription begins with its first commit, not with its first heartbeat.
    StartsAtFirstCommit = "starts-at-first-commit",
    /// A command for the cluster takes the registered groups for all groups.
    IgnoresAbsentGroups = "ignores-absent-groups",
    /// What one group has and another lacks counts as omitted there, even if it was deleted.
    RevivesDeleted = "revives-deleted",
    /// A restarted name server gives routes before its known groups are back.
    GivesPartialRoutes = "gives-partial-routes",
    /// An added broker group does not learn where consumer groups begin.
    AddsWithoutStarts = "adds-without-starts",
    /// Ordered keys move to other queues before their backlog is consumed.
    MovesKeysUndrained = "moves-keys-undrained",
    /// A member with accounts admits peers that do not prove the servers' secret.
    AdmitsStrangers = "admits-strangers",
    /// A server without accounts serves every address.
    TrustsEveryAddress = "trusts-every-address",
}

thread_local! {
    /// Thread-local because a simulation runs on a single thread.
    static INJECTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Selects the bug to inject. `None` disables injection.
pub fn inject(bug: Option<Bug>) {
    INJECTED.set(bug);
    raft_log::fault::BELIEVES_FILES.set(is_injected(Bug::ServesUnchecked));
    raft_log::fault::REPAIRS_WITHOUT_SYNC.set(is_injected(Bug::RepairsWithoutSync));
}

/// Returns whether this bug is being injected.
pub fn is_injected(bug: Bug) -> bool {
    INJECTED.get() == Some(bug)
}
