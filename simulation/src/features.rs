//! The features that a seed switches on and off. With everything on, features would crowd each other out.
//!
//! Invariant: each feature has its own random stream, so a new feature changes only the runs that enable it.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use raftmq_state_machine::state::LEVEL_FLOOR;

use crate::dice::Dice;
use crate::faults::Kind;
use crate::parameters::Parameters;

macro_rules! features {
    ($($(#[$what:meta])* $feature:ident = $name:literal, $switch:expr;)*) => {
        /// An optional part of a run: a setting, a workload or an operator action.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Feature {
            $($(#[$what])* $feature,)*
        }

        impl Feature {
            /// All features. Each comes after those that it needs.
            pub const ALL: &'static [Feature] = &[$(Feature::$feature,)*];

            /// The name on the command line.
            pub fn name(self) -> &'static str {
                match self {
                    $(Feature::$feature => $name,)*
                }
            }

            fn switch(self) -> Switch {
                use Feature::*;
                use Switch::{Drawn, Follows, Needs};
                match self {
                    $($feature => $switch,)*
                }
            }
        }
    };
}

/// What decides whether a run has a feature.
enum Switch {
    /// Enabled at random in one of this many seeds.
    Drawn(u64),
    /// Enabled at random in one of this many runs that meet the condition.
    Needs(u64, fn(&Parameters) -> bool),
    /// Derived from other parameters.
    Follows(fn(&Parameters) -> bool),
}

features! {
    Transactions = "transactions", Follows(|it| it.transactions);
    Timers = "timers", Follows(|it| it.timers);
    Delays = "delays", Follows(|it| it.delayed_one_in > 0);
    Pop = "pop", Follows(|it| it.pop_consumers + it.lite_consumers > 0);
    LightQueues = "light-queues", Follows(|it| it.light_queues);
    QueueLocks = "queue-locks", Follows(|it| it.lockers + it.in_order > 0);
    Deletions = "deletions", Follows(|it| it.deletions);
    AsyncFlush = "async-flush", Follows(|it| it.flush_async);
    GroupAddress = "group-address", Follows(|it| it.more_settings.contains("groupAddress"));
    Members = "members", Follows(Parameters::changes_members);
    Recovery = "recovery", Follows(|it| it.epilogue == Some(Kind::Recovery));
    /// Shortens an hour of retention to [`HOUR_MS`], so that segments expire during the run.
    Turnover = "turnover", Needs(2, Parameters::may_expire_unconsumed);
    Encryption = "encryption", Drawn(2);
    KeyChange = "key-change", Needs(2, |it| it.has(Encryption));
    /// Archives the log to an object store that is slow, fails, and loses responses.
    Archive = "archive", Drawn(2);
    /// The object store also loses, corrupts and hides objects, and gets unmounted.
    LostObjects = "lost-objects", Needs(1, |it| it.has(Archive));
    Tiers = "tiers", Needs(2, |it| it.has(Archive) && it.may_expire_unconsumed());
    /// An operator prunes the archive. With [`Feature::Turnover`] the leader prunes it too.
    Pruning = "pruning", Needs(1, |it| it.has(Archive) && (it.has(Turnover) || it.has(Tiers) || it.lean));
    /// Segments are spread over several directories, one of which may be lost.
    Disks = "disks", Drawn(3);
    /// All clients authenticate, and users are created and deleted.
    Accounts = "accounts", Drawn(3);
    /// A user's password is rotated, and the servers are in the second round of a rotation of their secret.
    Rotation = "rotation", Needs(2, |it| it.has(Accounts));
    /// A machine outside the trusted networks sends requests, and poses as a member.
    Stranger = "stranger", Drawn(3);
    Aliases = "aliases", Needs(2, |it| !it.has(GroupAddress));
    /// A member that is shutting down keeps serving its clients for a while.
    Drain = "drain", Needs(2, |it| it.faults.contains(&Kind::Stop));
    /// Limits and intervals on which no guarantee depends have unusual values.
    Tuning = "tuning", Drawn(2);
    DifferingFiles = "differing-files", Drawn(3);
    /// An operator changes settings of the running group.
    GroupSettings = "group-settings", Drawn(3);
    /// The groups start at the last release's feature level, and raise it during the faults.
    RaisedLevel = "raised-level", Drawn(4);
    /// An operator retires the first broker group, and later undoes the retirement.
    Retirement = "retirement", Drawn(3);
    /// An operator adds the shared topics to the last broker group.
    AddedGroup = "added-group", Needs(2, |it| it.groups > 1);
    Compaction = "compaction", Drawn(2);
    /// A topic's `reserve.time` is shorter than the log's retention time.
    ShortTime = "short-time", Drawn(3);
    /// A topic's `reserve.time` is longer than the log's retention time.
    LongTime = "long-time", Drawn(2);
    /// A static topic, whose logical queue moves between broker groups if there are several.
    StaticTopic = "static-topic", Drawn(3);
    DedupKeys = "dedup-keys", Drawn(3);
    Outputs = "outputs", Drawn(3);
    /// Transactions and timers write to the shared topics.
    DeferredWrites = "deferred-writes", Drawn(2);
    Mqtt = "mqtt", Drawn(3);
    Amqp = "amqp", Drawn(3);
    /// The clients of MQTT and AMQP are ordinary users of two teams, and rules change.
    Teams = "teams", Needs(1, |it| it.has(Accounts) && (it.has(Mqtt) || it.has(Amqp)));
    Grpc = "grpc", Drawn(3);
    /// A low-traffic client with its own topic.
    Bystander = "bystander", Drawn(1);
    /// The run's final phase loses all machines and restores the group, up to three times.
    Restore = "restore", Needs(3, |it| it.has(Archive) && it.epilogue.is_some());
    /// The run's final phase deletes all topics, consumer groups and other resources.
    Cleanup = "cleanup", Needs(4, |it| !it.has(Restore) && it.epilogue.is_some());
    /// Membership changes also add standbys and switch over to them.
    Standbys = "standbys", Needs(2, Parameters::changes_members);
    /// The run's final phase makes some machines standbys, loses all voters, and force-recovers a standby.
    LostSite = "lost-site", Needs(3, |it| {
        it.epilogue.is_some() && !(it.flush_async || it.has(Restore) || it.has(Cleanup))
    });
    /// In the final phase, another program fills the leader's disk.
    ForeignData = "foreign-data", Needs(3, Parameters::keeps_log_in_epilogue);
    /// In the final phase, all clocks are hours ahead for some seconds.
    CorrectedClocks = "corrected-clocks", Needs(2, |it| it.keeps_log_in_epilogue() && !it.has_wrong_clocks());
    /// In the final phase, the operator recovers a member as a drill, and abandons it.
    Drill = "drill", Needs(2, |it| it.keeps_log_in_epilogue() && !it.has(Restore));
    /// The group keeps a year, and is switched, recovered or restored with files from before that.
    OlderFiles = "older-files", Needs(2, |it| it.has(Recovery) || it.has(Restore));
    /// The empty members start long before the restored one.
    SlowStart = "slow-start", Needs(2, |it| it.has(Restore));
    /// In the final phase, the disk of a consumer's member hangs.
    HungDisk = "hung-disk", Needs(3, Parameters::keeps_log_in_epilogue);
    /// In the final phase, the link between the leader and a consumer's member is cut.
    CutLink = "cut-link", Needs(4, Parameters::keeps_log_in_epilogue);
    /// In the final phase, all links lose packets.
    PacketLoss = "packet-loss", Needs(4, Parameters::keeps_log_in_epilogue);
    /// In the final phase, the leader's links to its peers drop large packets.
    SmallMtu = "small-mtu", Needs(4, Parameters::keeps_log_in_epilogue);
    /// In the final phase, the leader is slow or starved while another member or link has a fault too.
    TwoGreyFaults = "two-grey-faults", Needs(3, Parameters::keeps_log_in_epilogue);
    /// In the final phase, the leader holds the group's address, and the members host name servers.
    HeldSite = "held-site", Needs(3, Parameters::keeps_log_in_epilogue);
    /// In the final phase, one file of a member's store is deleted, and the member is asked to lead.
    MissingFile = "missing-file", Needs(1, Parameters::keeps_log_in_epilogue);
    /// In the final phase, the machines restart with each other's addresses, or get theirs late.
    ChangedAddresses = "changed-addresses", Needs(2, |it| {
        it.keeps_log_in_epilogue() && !(it.has(Disks) || it.has(Members))
    });
    /// In the final phase, the name server restarts together with a majority of empty members.
    EmptyMajority = "empty-majority", Needs(3, Parameters::keeps_log_in_epilogue);
    /// In the final phase, all clocks are ahead for hours, and an operator sets the log's time back.
    WrongForHours = "wrong-for-hours", Needs(2, |it| it.keeps_log_in_epilogue() && !it.has_wrong_clocks());
    /// In the final phase, the name of the retention key is mistyped in all files.
    MistypedKey = "mistyped-key", Needs(4, Parameters::keeps_log_in_epilogue);
    /// The leaders spread over the machines by themselves, instead of by `preferredLeaderId`.
    Balance = "balance", Needs(2, |it| it.groups > 1);
    /// In the final phase, an operator adds a group, changes the cluster while that group is away, and retires it.
    ClusterOperator = "cluster-operator", Needs(1, |it| {
        it.groups > 1 && !(it.ends_in_power_loss || it.lean || it.faults.contains(&Kind::FalseState))
    });
}

/// The simulated length of an hour of retention with [`Feature::Turnover`].
pub const HOUR_MS: usize = 8_000;

/// A set of randomly selectable features.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Features(BTreeSet<Feature>);

impl Features {
    /// Returns the features that a seed selects. A run enables only those whose conditions it meets.
    pub fn of(seed: u64) -> Features {
        let is_drawn = |feature: &Feature| match feature.switch() {
            Switch::Drawn(odds) | Switch::Needs(odds, _) => {
                Dice::of(seed, &format!("feature {}", feature.name())).one_in(odds)
            }
            Switch::Follows(_) => false,
        };
        Feature::ALL.iter().copied().filter(is_drawn).collect()
    }

    /// Returns the features of this set that a run does not have.
    pub fn missing_in(&self, parameters: &Parameters) -> Features {
        self.0.iter().copied().filter(|feature| !parameters.has(*feature)).collect()
    }

    /// Returns whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<Feature> for Features {
    fn from_iter<T: IntoIterator<Item = Feature>>(features: T) -> Features {
        Features(features.into_iter().collect())
    }
}

impl FromStr for Features {
    type Err = String;

    fn from_str(text: &str) -> Result<Features, String> {
        let all = Feature::ALL.iter().copied();
        let known: Features = all.filter(|it| !matches!(it.switch(), Switch::Follows(_))).collect();
        let named = |name| {
            let feature = known.0.iter().copied().find(|it| it.name() == name);
            feature.ok_or_else(|| format!("write none, or some of {known}"))
        };
        text.split(',').filter(|name| *name != "none").map(named).collect()
    }
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.0.iter().map(|it| it.name())).join(",");
        f.write_str(if self.is_empty() { "none" } else { &names })
    }
}

impl Parameters {
    /// Whether the run has a feature.
    pub fn has(&self, feature: Feature) -> bool {
        match feature.switch() {
            Switch::Follows(has) => has(self),
            Switch::Drawn(_) | Switch::Needs(..) => self.features.0.contains(&feature),
        }
    }

    fn keeps_log_in_epilogue(&self) -> bool {
        matches!(self.epilogue, Some(Kind::WrongFiles | Kind::Recovery | Kind::Restore))
    }

    /// Enables each wanted feature whose condition the run meets.
    pub fn with(mut self, wanted: &Features) -> Parameters {
        use raftmq_base::hooks::threshold::Threshold::{BootstrapLevel, HourMs};
        for feature in &wanted.0 {
            if matches!(feature.switch(), Switch::Needs(_, is_met) if !is_met(&self)) {
                continue;
            }
            self.features.0.insert(*feature);
            self.retention |= matches!(feature, Feature::Turnover | Feature::Tiers);
            match feature {
                Feature::Turnover => self.thresholds.push((HourMs, HOUR_MS)),
                Feature::RaisedLevel => {
                    self.thresholds.push((BootstrapLevel, LEVEL_FLOOR as usize))
                }
                Feature::Restore => self.epilogue = Some(Kind::Restore),
                Feature::LostSite => self.epilogue = Some(Kind::Recovery),
                Feature::Cleanup => self.epilogue = Some(Kind::Cleanup),
                _ => {}
            }
        }
        self
    }
}
