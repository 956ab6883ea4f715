//! The items of `raftmq::state`.

pub use raftmq_state_machine::released::{Command, CommandBatch, Kind};
pub use raftmq_state_machine::state::{
    AckedBatch, BatchId, Change, ChangeInvisibleTime, CommittedOffset, DefaultTopics, Effects,
    GroupLocks, GroupQueue, Groups, LEVEL, LIGHT_QUEUE_ID, LOCK_BELIEF_MS, LOCK_LIFE_MS,
    LightQueue, LightQueues, Locks, Misfit, Offsets, POP_MESSAGES_MAX, PopMessages, Popped,
    PoppedBatch, PoppedInOrder, QueueLock, QueueName, QueueOffsets, QueueProgress, QueueRun,
    RequestModes, Schedule, SetRequestMode, SnapshotError, State, TimerPlace, TimerProgress,
    Timers, Topic, Topics, Transaction, Transactions, VoidEntries, default_groups, default_topics,
    schedule_topic, trace_topic,
};

pub mod audit {
    pub use raftmq_state_machine::state::audit::{
        Audit, AuditRecord, RECORDS_BYTES_MAX, RECORDS_MAX,
    };
}

pub mod command {
    pub use raftmq_state_machine::released::{Command, CommandBatch, Kind};
    pub use raftmq_state_machine::state::command::{
        AckMessages, AckedBatch, AdvanceSchedule, AdvanceTimers, ChangeInvisibleTime,
        CheckTransactions, CommitOffsets, CommittedOffset, DeleteGroup, DeleteTopic,
        EndTransaction, EnterLightQueues, ForgetLightQueues, ForgetTopics, GroupSettings,
        KeepTransaction, LockQueues, OpenTransaction, PopMessages, QueueName, RaiseLevel,
        RecallTimers, ReleaseLocks, Retain, SetAccount, SetRequestMode, TimerMark, TopicSettings,
    };
}

pub mod level {
    pub use raftmq_state_machine::state::level::{
        ACCOUNTS, AUDIT, CONTINUES_QUEUES, DEDUPLICATION, LARGE_MESSAGES, LEVEL, LIGHT_QUEUES,
        LITE_TOPICS, MEMBERSHIP, MIRRORS, POP, QUEUE_BEGINS, TIMERS, TRANSACTIONS,
    };
}

pub mod payload {
    pub use raftmq_state_machine::released::{Payload, begin, parse};
    pub use raftmq_state_machine::state::payload::{
        PREFIX_BYTES, PayloadError, entering_light_queues, level, prefix,
    };
}
