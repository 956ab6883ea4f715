//! Compatibility re-exports: maps each public path of release 53e8eb0, other than the client, to the item's current
//! location.
//!
//! Invariant: no path is added or removed here. `tests/api` verifies that programs written for that release still
//! compile.

pub mod access {
    pub use raftmq_access::{
        Account, Accounts, Action, Authorizer as Guard, Caller, Decision, Denied, Need, Needs,
        Resource, ResourceKind, Rule,
    };

    pub mod account {
        pub use raftmq_access::account::{Account, AccountError, subject, user_of};
    }

    pub mod accounts {
        pub use raftmq_access::accounts::Accounts;
    }

    pub mod changes {
        pub use raftmq_access::changes::{
            ChangeError, NAME_BYTES_MAX, USERS_MAX, add_rules, create_user, remove_rules,
            update_user,
        };
    }

    pub mod guard {
        pub use raftmq_access::authorizer::{
            Authorizer as Guard, AuthorizerOptions as GuardOptions, Caller, Denied,
        };
    }

    pub mod needs {
        pub use raftmq_access::needs::{Need, Needs, of, to_change_cluster};
    }

    pub mod policy {
        pub use raftmq_access::policy::{
            Action, Decision, Resource, ResourceKind, Rule, RuleError, decide,
        };
    }

    pub mod quota {
        pub use raftmq_access::quota::{ASKED_BY, Allowance, Quotas};
    }
}

#[cfg(not(madsim))]
pub mod admin {
    pub use raftmq_admin::released::{AdminArgs, AdminCommand, run};
    pub use raftmq_admin::{BROKER_NAME_FLAG, BROKER_NAME_LONG_FLAG};
}

#[cfg(not(madsim))]
pub mod bench {
    pub use raftmq_bench::{BenchArgs, BenchCommand, run};
}

pub mod broker {
    pub use super::engine as group;
    pub use raftmq_broker::released::keep;
    #[cfg(not(madsim))]
    pub use raftmq_broker::released::run;
    pub use raftmq_broker::{Broker, BrokerError, DiskSpace, Distrust, Host, ThisMachine};
}

pub mod clock {
    pub use raftmq_base::clock::now_ms;
}

pub mod config {
    pub use raftmq_config::released::{
        BrokerConfig, Configuration, Finding, IMPORTANT_KEYS, MEMBER_KEYS, Remark, check_together,
    };
    pub use raftmq_config::{
        Allowed, CertificateFiles, ClientAuth, ConfigError, DelayLevels, DialSettings, Environment,
        FlushDiskType, Hours, KeyPassword, KeyPasswords, KeySpec, LOCKED_KEYS, MemberIds,
        MemberTls, MemoryShares, MetricsExporterType, NamesrvConfig, PeerAddress, Problem,
        Properties, PropertiesError, ProxyConfig, RESTART_KEYS, ROLE_FACTS, Setting, TlsMode,
        TlsProtocols, TlsRules, TlsSettings, effective, reference, replace_line, split_host_port,
    };
}

#[cfg(not(madsim))]
pub mod console {
    pub use raftmq_admin::console::{ConsoleArgs, run};
}

pub mod contained {
    pub use raftmq_base::contained::{Panicked, contained, end_on_panic};
}

pub mod engine {
    pub use raftmq_state_machine::released::{
        CommandOutcome, CommandReply, DeliveryOutcome, DeliveryProposal, DeliveryReply,
        DueMessages, Group, GroupOptions, GroupSequencer, KeyedProposal, MessagesProposal,
        NotedProposal, PlacedMessage, Proposal, SendOutcome, SendReply, StateSnapshot,
        TransactionOutcome, TransactionProposal, TransactionReply, newest_snapshot, open,
    };
    pub use raftmq_state_machine::{
        Advance, Arrival, Boundary, DEDUP_ATTRIBUTE, DedupLimits, DedupStatistics as DedupFigures,
        DiskUse, DueTimers as Timeline, EffectsSink, FetchLimits, FetchResult, FetchStatus,
        GroupMachine, GroupPending, GroupView, KeyQuery, KeyQueryResult, Mark, MessageKey,
        NewMessage, QueueBounds, RetentionSettings, Revival, SegmentAge, Stored, TimersAdvance,
        TimersRead, TimersToRewrite as OldTimers, TopicRef, TransactionChange, Verdict,
        WaitingTimer, Wanted, deduplicates, may_deduplicate, retain_position,
    };
}

#[cfg(not(madsim))]
pub mod front;

#[cfg(not(madsim))]
pub mod import {
    pub use raftmq_offline::import::{ImportArgs, run};
}

#[cfg(not(madsim))]
pub mod logging {
    pub use raftmq_daemon::logging::{LogError, Logging};
}

pub mod metrics {

    pub mod histogram {
        pub use raftmq_base::metrics::histogram::{Histogram, Snapshot, snapshot};
    }

    pub mod history {
        pub use raftmq_base::metrics::history::{
            Flow, SAMPLE_PERIOD, SAMPLE_PERIOD_MS, Span, Totals, Window,
        };
    }

    #[cfg(not(madsim))]
    pub mod http {
        pub use raftmq_broker::monitoring::{Answer, Site, serve};
    }

    pub mod text {
        pub use raftmq_base::metrics::text::{CONTENT_TYPE, Family, Kind, Labels, Page};
    }

    pub mod traffic {
        pub use raftmq_state_machine::traffic::{
            Gathered, GroupTraffic, SIZE_BOUNDS, TopicTraffic, Traffic,
        };
    }
}

#[cfg(not(madsim))]
pub mod mirror {
    pub use raftmq_mirror::{MirrorArgs, run};
}

pub mod namesrv {
    pub use raftmq_namesrv::{
        ConnectionId, Departure, KvError, NameServer, NamesrvError, ORDER_TOPIC_CONFIG, Outcome,
        RAFT_TERM, Registration, RouteTable, UnitTopics,
    };
}

pub mod open_files {
    pub use raftmq_base::open_files::OpenFiles;
    #[cfg(not(madsim))]
    pub use raftmq_base::open_files::{number_of, raise_limit};
}

pub mod output {
    pub use raftmq_base::output::{
        Unwritten, announce, answer, diagnostic as remark, has_colours, line,
    };
}

pub mod process {
    #[cfg(not(madsim))]
    pub use raftmq_base::process::number;
}

pub mod protocol;

#[cfg(not(madsim))]
pub mod quickstart {
    pub use raftmq_harness::quickstart::OWNED_FLAG;
    pub use raftmq_harness::quickstart::released::{QuickstartArgs, run};
}

pub mod remoting;

pub mod replication {
    pub use raftmq_replication::{
        ChangeError, FatalHandler, FlushMode, GroupDisks, Listen, MemberChange, MemberName,
        MendedLog, PeerState, PeerStatus, Replica, ReplicaHandle, ReplicaMetrics as ReplicaFigures,
        ReplicaOptions, ReplicaStatus, Role, ScrubPace, StartError, exit, handover_limit, mend_log,
        open_log,
    };

    pub mod machine {
        pub use raftmq_replication::machine::{
            ApplyOutcome, Committed, Machine, Refusal, Sequencer, Slot, Urgency, name_of,
        };
    }
}

#[cfg(not(madsim))]
pub mod sign_in {
    pub use raftmq_cli_common::sign_in::{SignInError, credentials};
}

#[cfg(not(madsim))]
pub mod spare_thread {
    pub use raftmq_daemon::spare_thread::keep;
}

pub mod state;

#[cfg(not(madsim))]
pub mod stop {
    pub use raftmq_daemon::stop::StopRequest;
}

pub mod store {
    pub use raftmq_state_machine::store::StoreError;

    pub mod checkpoint {
        pub use raftmq_state_machine::store::checkpoint::{
            Checkpoint, CheckpointStore, MemoryCheckpoint, SledCheckpoint, StateDigest, Tally,
            seal, unseal,
        };
    }

    pub mod extent {
        pub use raftmq_state_machine::store::extent::{
            EntryMark, ExtentFile, Extents, ExtentsOptions, FileFault, OpenExtent, QueueKey,
            RecordFacts, RecordSink, Unit, encode, forget_files, key_hash, store_timestamp_ms,
            topic_seed,
        };
    }

    pub mod files {
        pub use raftmq_state_machine::store::files::{DerivedFiles, DirectoryFiles};
    }

    pub mod hash {
        pub use raftmq_base::hash::{FastHasher, FastMap, hash_bytes};
    }

    pub mod log {
        pub use raftmq_state_machine::store::log::{CommittedLog, LogEntry, entry_at_or_below};
    }

    pub mod void {
        pub use raftmq_state_machine::store::void::VoidingLog;
    }

    pub mod worker {
        pub use raftmq_state_machine::store::worker::Worker;
    }
}

pub mod tls {
    #[cfg(not(madsim))]
    pub use raftmq_cli_common::tls_args::TlsArgs;
    #[cfg(not(madsim))]
    pub use raftmq_net::tls::CertificateError;
    pub use raftmq_net::tls::{Dialer, Members, Port, Stream, TlsError, ends_at_ms, socket};
}

#[cfg(not(madsim))]
pub mod watchdog {
    pub use raftmq_daemon::watchdog::{SUBCOMMAND, run, start};
}

#[cfg(not(madsim))]
pub mod hooks {}

#[cfg(madsim)]
pub mod hooks {
    pub use raftmq_base::hooks::buggify;

    pub mod mistake {
        pub use raftmq_base::hooks::injected_bug::{
            Bug as Mistake, inject as make, is_injected as made,
        };
    }

    pub mod mischief {
        pub use raftmq_replication::peer_faults::{
            FaultRates as Mischief, drop_large_packets, hide_ends, set, slow, stall, stop,
            unstalled_for,
        };
    }

    pub mod observe {
        pub use raftmq_namesrv::observe::{Mastery, take_masteries};
        pub use raftmq_replication::observe::{Held, Place, take_held};
        pub use raftmq_state_machine::observe::{take_applied, take_digests};
    }
}
