//! Arguments of the commands that wait for members, and that add, retire or look at broker groups.

use clap::Args;

use super::CommonArgs;

/// What the commands take that wait for members.
#[derive(Debug, Clone, Args)]
pub struct WaitArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Exit with 1 after so many seconds, and say what is missing.
    #[arg(long = "timeout", value_name = "SECONDS", default_value_t = 600)]
    pub timeout_s: u32,
}

/// Arguments of `waitUntilStoppable`.
#[derive(Debug, Clone, Args)]
pub struct StoppableArgs {
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Name of the broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
    /// The member that is to stop, such as n1.
    #[arg(short = 'm', long = "member", value_name = "MEMBER")]
    pub member: String,
}

/// Arguments of `waitUntilBack`.
#[derive(Debug, Clone, Args)]
pub struct BackArgs {
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Only this broker group. Without it, every name server must answer too.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: Option<String>,
    /// Only this member of it, such as n1.
    #[arg(short = 'm', long = "member", value_name = "MEMBER", requires = "broker_name")]
    pub member: Option<String>,
}

/// Arguments of `addBrokerGroup`.
#[derive(Debug, Clone, Args)]
pub struct AddBrokerGroupArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Name of the new broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
    /// Copy what this group has. Without it, the topics are those that all other groups of the cluster have.
    #[arg(short = 'f', long = "from", value_name = "NAME")]
    pub from: Option<String>,
    /// Also the topics that are ordered, deduplicate or have lite topics. Their keys then move to other queues.
    #[arg(long = "allTopics")]
    pub all_topics: bool,
}

/// Arguments of `retireBrokerGroup`.
#[derive(Debug, Clone, Args)]
pub struct RetireBrokerGroupArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Name of the broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
    /// Return only when the group may go.
    #[arg(short = 'w', long = "wait")]
    pub wait: bool,
    /// Give up the messages of topics in which no consumer group has an offset, such as dead letters.
    #[arg(long = "ignoreUnread")]
    pub ignore_unread: bool,
    /// Give up compacted topics, those with a long reserve.time, logical queues, and the state of MQTT.
    #[arg(long = "ignoreKept")]
    pub ignore_kept: bool,
    /// Retire it although it has topics for which no other group takes sends.
    #[arg(long = "force")]
    pub force: bool,
    /// Let the group take sends again.
    #[arg(long = "undo", conflicts_with_all = ["wait", "ignore_unread", "ignore_kept", "force"])]
    pub undo: bool,
}
