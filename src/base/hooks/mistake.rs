//! Mistakes that a simulation has the broker make, to show that its checks would find them. The macro `mistake!` marks
//! where each is made.

use std::cell::Cell;

macro_rules! mistakes {
    ($($(#[$what:meta])* $mistake:ident = $name:literal,)*) => {
        /// What can be done wrong.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mistake {
            $($(#[$what])* $mistake,)*
        }

        impl Mistake {
            /// All of them.
            pub const ALL: &'static [Mistake] = &[$(Mistake::$mistake,)*];

            /// As a simulation's command line has it.
            pub fn name(self) -> &'static str {
                match self {
                    $(Mistake::$mistake => $name,)*
                }
            }
        }
    };
}

mistakes! {
    /// A member reports entries as stored before it synced them.
    ReportsBeforeSync = "reports-before-sync",
    /// A member's vote leaves before it is durable.
    VotesBeforeSync = "votes-before-sync",
    /// A leader answers a send when an entry of another leader took its index.
    AnswersForAnother = "answers-for-another",
    /// A leader gives out offsets before it has applied what earlier terms left.
    ServesTooEarly = "serves-too-early",
    /// A leader goes on with the offsets of its earlier term.
    KeepsOldOffsets = "keeps-old-offsets",
    /// Applying an entry reads the clock.
    AppliesWithClock = "applies-with-clock",
    /// A checkpoint is used whatever the log holds.
    TrustsCheckpoint = "trusts-checkpoint",
    /// A checkpoint is used whatever became of its pieces.
    BelievesCheckpoint = "believes-checkpoint",
    /// A leader serves without having its state compared.
    ServesUnconfirmed = "serves-unconfirmed",
    /// A member that lost its disk takes part as if nothing had happened.
    LostDiskVotesAtOnce = "lost-disk-votes-at-once",
    /// A member takes an older copy of its directory for the newest one.
    BelievesOlderCopies = "believes-older-copies",
    /// A member takes an end of its log that its disk cannot read for a torn one, cuts it and goes on voting.
    CutsUnreadableTail = "cuts-unreadable-tail",
    /// A member ends that cannot read the snapshot at which its log begins.
    EndsWithoutSnapshot = "ends-without-snapshot",
    /// Indexes that are missing at a start are begun with nothing in them.
    LeavesIndexesEmpty = "leaves-indexes-empty",
    /// What an earlier process ended by, because it could not be read, is passed over in derived files.
    PassesOverNotes = "passes-over-notes",
    /// A checkpoint or snapshot comes back without the consumers' offsets.
    RestoresHalf = "restores-half",
    /// Now and then a record does not get into the consume queue.
    LosesUnits = "loses-units",
    /// Now and then a message does not get into a light queue that it names.
    LosesLightUnits = "loses-light-units",
    /// The name server takes any registration, whatever its term.
    RegistersWithoutTerm = "registers-without-term",
    /// A leader stamps messages by its clock even when that went back.
    TimeGoesBack = "time-goes-back",
    /// A leader's time is what its own clock shows, whatever the others' show.
    GoesByOwnClock = "goes-by-own-clock",
    /// A consumer's progress is answered before it is in the log.
    AnswersCommitEarly = "answers-commit-early",
    /// Delayed messages are delivered, and their level moves on in a later entry.
    DeliversBeforeAdvance = "delivers-before-advance",
    /// Delayed messages are due when half their delay has passed.
    DeliversEarly = "delivers-early",
    /// A leader has producers asked about transactions when its own clock says so.
    ChecksByOwnClock = "checks-by-own-clock",
    /// Timers are delivered some seconds before their time.
    DeliversTimersEarly = "delivers-timers-early",
    /// Popped messages are delivered again some seconds before they are visible.
    RevivesEarly = "revives-early",
    /// The acknowledgement of a popped message is answered before it is in the log.
    AnswersAckEarly = "answers-ack-early",
    /// A message that was sent back counts as taken although nobody knows whether it was stored.
    TakesBackUnknown = "takes-back-unknown",
    /// A transaction's message is committed, and the transaction ends in a later entry.
    CommitsBeforeEnding = "commits-before-ending",
    /// A transaction that its producer rolls back is committed.
    CommitsRollbacks = "commits-rollbacks",
    /// A topic that deduplicates stores copies.
    StoresCopies = "stores-copies",
    /// A queue's lock goes to whoever asks.
    LocksHeldQueues = "locks-held-queues",
    /// Leases of queues' locks are measured by wall clocks.
    LeasesByWallClock = "leases-by-wall-clock",
    /// A leader takes a holder that it has not heard of for gone.
    FreesUnseenHolders = "frees-unseen-holders",
    /// What a group commits undoes a reset that stands.
    CommitsUndoResets = "commits-undo-resets",
    /// A message wanted later is passed over where messages are consumed in order.
    PassesOverWaiting = "passes-over-waiting",
    /// What was fetched counts as consumed before it is polled.
    CountsUnpolled = "counts-unpolled",
    /// The newest entries stay in memory, however many they are.
    KeepsWholeTail = "keeps-whole-tail",
    /// The voters of a group change in one step.
    SkipsJointConsensus = "skips-joint-consensus",
    /// A standby becomes the group, and consumers that were ahead of it are not sent back.
    RecoversStandbyUnmarked = "recovers-standby-unmarked",
    /// A member stores the membership that it had, instead of the one that it adopts.
    ForgetsMembers = "forgets-members",
    /// Records leave their files unchecked.
    ServesUnchecked = "serves-unchecked",
    /// The messages of a topic that was created again are not found in the extent that holds its earlier ones.
    HidesNewLife = "hides-new-life",
    /// A message that waits for a topic that is deleted comes to the next topic of that name.
    DeliversToNextLife = "delivers-to-next-life",
    /// A group that is deleted and keeps its offsets forgets the messages that it has popped.
    ForgetsFlights = "forgets-flights",
    /// A leader with many topics registers only when none has changed for a whole period.
    RegistersAfterPausesOnly = "registers-after-pauses-only",
    /// Only the leader of the first term raises a new group's feature level.
    RaisesInFirstTermOnly = "raises-in-first-term-only",
    /// Members with empty directories found a group although something shows that it exists.
    FoundsDespiteSigns = "founds-despite-signs",
    /// Members take part with each other, whatever their histories are.
    IgnoresHistories = "ignores-histories",
    /// Members go on in a history that a forced recovery has replaced.
    FencesNobody = "fences-nobody",
    /// A member keeps its connection to a peer for as long as writes succeed.
    TrustsWrites = "trusts-writes",
    /// A block counts as archived although its upload failed, and nothing is read back.
    TrustsFailedUploads = "trusts-failed-uploads",
    /// Segments leave the disks before the archive has them.
    OffloadsUnarchived = "offloads-unarchived",
    /// Retention removes segments that the archive lacks, although the disks have room.
    RetainsUnarchived = "retains-unarchived",
    /// A leader prunes moments that are younger than `archiveReservedTime`.
    PrunesEarly = "prunes-early",
    /// Queues begin where the local log does.
    HidesArchived = "hides-archived",
    /// Pruning removes segments whose messages the group keeps.
    PrunesKeptSegments = "prunes-kept-segments",
    /// After a restore, running consumers go on where they were.
    RestoresWithoutResets = "restores-without-resets",
    /// A restore takes the newest run that it can read, although another one may be meant.
    GuessesRun = "guesses-run",
    /// The rehearsal of a restore writes to the real group's archive.
    RehearsalWrites = "rehearsal-writes",
    /// `backup verify` reads the objects, but does not plan their restore.
    VerifiesWithoutPlan = "verifies-without-plan",
    /// The first key of a key file wraps the others, even if it is older.
    WrapsByFileOrder = "wraps-by-file-order",
    /// A second restore does not fence the first one.
    RestoresWithoutTime = "restores-without-time",
    /// Segments leave the disks because their upload succeeded once.
    RemovesUnread = "removes-unread",
    /// An empty mount point passes for the archive.
    TakesEmptyForArchive = "takes-empty-for-archive",
    /// The snapshots of an encrypted log are plain.
    SavesPlainSnapshots = "saves-plain-snapshots",
    /// A leader encrypts with a key that other members may lack.
    EncryptsUnasked = "encrypts-unasked",
    /// A leader with an outdated key file encrypts with a key that the group has replaced.
    ReturnsToRetiredKey = "returns-to-retired-key",
    /// An output is stored although an entry in flight holds the output of the same input.
    MissesOutputsInFlight = "misses-outputs-in-flight",
    /// Retention forgets all inputs that are done.
    ForgetsInputsEarly = "forgets-inputs-early",
    /// An application's key does not count for deduplication.
    IgnoresDedupKeys = "ignores-dedup-keys",
    /// A message that has expired in its topic is still found by its id.
    ShowsExpired = "shows-expired",
    /// Retention does not wait until messages that are to stay were carried.
    RetainsBeforeCarry = "retains-before-carry",
    /// Compaction keeps the values that were replaced.
    CarriesOldestValues = "carries-oldest-values",
    /// A consumer of a static topic goes on in the next physical queue before it has read the former one.
    LeavesMovedQueueEarly = "leaves-moved-queue-early",
    /// A new leader does not know the routes of MQTT and AMQP.
    ForgetsRoutes = "forgets-routes",
    /// A gateway answers its clients before its step is committed.
    AnswersBeforeStep = "answers-before-step",
    /// The packet ids of messages that arrived with QoS 2 are not stored.
    ForgetsPacketIds = "forgets-packet-ids",
    /// A queue of AMQP does not store which of its deliveries are unacknowledged.
    ForgetsUnacknowledged = "forgets-unacknowledged",
    /// Retention removes messages that wait in a queue of AMQP.
    RemovesQueued = "removes-queued",
}

thread_local! {
    /// A simulation lives on one thread.
    static MADE: Cell<Option<Mistake>> = const { Cell::new(None) };
}

/// Has this mistake made from now on, or none.
pub fn make(mistake: Option<Mistake>) {
    MADE.set(mistake);
    raft_log::fault::BELIEVES_FILES.set(made(Mistake::ServesUnchecked));
}

/// Whether this mistake is to be made.
pub fn made(mistake: Mistake) -> bool {
    MADE.get() == Some(mistake)
}
