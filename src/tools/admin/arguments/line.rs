//! The whole command line of `raftmq admin`.
//!
//! Programs match on every variant of [`AdminCommand`], so it cannot grow. New commands go into [`AnyCommand`].

use clap::{Args, Subcommand};

use super::{AdminCommand, CommonArgs, help};

/// The command line of `raftmq admin`, with all commands.
#[derive(Debug, Clone, Args)]
#[command(help_template = help::TEMPLATE, after_help = help::commands::<AnyCommand>())]
#[non_exhaustive]
pub struct AdminLine {
    /// What to do.
    #[command(subcommand)]
    pub command: AnyCommand,
}

/// All commands.
#[derive(Debug, Clone, Subcommand)]
#[command(rename_all = "camelCase")]
#[non_exhaustive]
pub enum AnyCommand {
    /// The commands of 53e8eb0.
    #[command(flatten)]
    Released(Box<AdminCommand>),
    /// Waits until a group keeps its majority without a member.
    WaitUntilStoppable(StoppableArgs),
    /// Waits until a member, or every member, takes part and is in the routes.
    WaitUntilBack(BackArgs),
    /// Gives a new broker group the cluster's users, rights, groups and topics.
    ///
    /// What the group has already stays as it is, so the command can be repeated.
    AddBrokerGroup(AddBrokerGroupArgs),
    /// Stops the sends to a broker group for good, and says when it may go.
    ///
    /// Exits with 0 when nothing is left in it, and with 1 before.
    RetireBrokerGroup(RetireBrokerGroupArgs),
    /// Finds messages by a text in their bodies or by SQL92, or exports them.
    ///
    /// Prints each message when it is found; with -o json as one line of JSON.
    SearchMsg(SearchMsgArgs),
    /// The clients and queues of MQTT and AMQP.
    GatewayStatus(GatewayStatusArgs),
}

impl AnyCommand {
    /// A name server or, for a command that asks one broker only, that broker.
    pub(in crate::admin) fn somebody(&self) -> Option<String> {
        let common = match self {
            AnyCommand::Released(command) => return command.somebody(),
            AnyCommand::WaitUntilStoppable(a) => &a.wait.common,
            AnyCommand::WaitUntilBack(a) => &a.wait.common,
            AnyCommand::AddBrokerGroup(a) => &a.common,
            AnyCommand::RetireBrokerGroup(a) => &a.common,
            AnyCommand::SearchMsg(a) => &a.common,
            AnyCommand::GatewayStatus(a) => &a.common,
        };
        common.namesrv.clone()
    }

    /// Of which unit the command's client is.
    pub(in crate::admin) fn unit_name(&self) -> Option<&str> {
        match self {
            AnyCommand::Released(command) => command.unit_name(),
            _ => None,
        }
    }
}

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

/// Arguments of `gatewayStatus`.
#[derive(Debug, Clone, Args)]
pub struct GatewayStatusArgs {
    #[command(flatten)]
    pub common: CommonArgs,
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

/// Arguments of `searchMsg`.
#[derive(Debug, Clone, Args)]
pub struct SearchMsgArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Topic.
    #[arg(short = 't', long = "topic")]
    pub topic: String,
    /// Only messages whose body contains this text, in UTF-8.
    #[arg(long = "text", allow_hyphen_values = true)]
    pub text: Option<String>,
    /// Only messages whose properties this SQL92 expression selects, such as "TAGS = 'paid' AND amount > 100".
    #[arg(long = "sql", value_name = "EXPRESSION")]
    pub sql: Option<String>,
    /// Stored at or after this time: `now`, milliseconds since 1970, or `yyyy-MM-dd#HH:mm:ss:SSS` in UTC.
    #[arg(short = 'b', long = "beginTimestamp", value_name = "TIME")]
    pub begin: Option<String>,
    /// Stored before this time.
    #[arg(short = 'e', long = "endTimestamp", value_name = "TIME")]
    pub end: Option<String>,
    /// Stop after so many messages were found.
    #[arg(short = 'm', long = "maxNum", value_name = "COUNT")]
    pub messages_max: Option<u64>,
}
