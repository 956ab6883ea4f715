//! The `raftmq admin` commands as published in the Rust API. Callers match exhaustively, so the enum cannot grow.
//!
//! These types never change, and the binary itself does not use them.

use std::process::ExitCode;

use clap::error::{Error, ErrorKind};
use clap::{ArgMatches, Command, FromArgMatches, Subcommand};

use super::{AdminCommand as Current, *};

/// Frozen public API version of [`super::AdminArgs`].
#[derive(Debug, Clone, Args)]
#[command(about = "Arguments of `raftmq admin`", help_template = help::TEMPLATE)]
#[command(after_help = help::commands::<AdminCommand>())]
pub struct AdminArgs {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: AdminCommand,
}

/// See [`crate::run`].
pub fn run(arguments: AdminArgs) -> ExitCode {
    crate::run(super::AdminArgs { command: arguments.command.current() })
}

macro_rules! released_commands {
    ($($name:ident($arguments:ty),)*) => {
        /// Frozen public API version of [`Current`].
        #[derive(Debug, Clone)]
        pub enum AdminCommand {
            $($name($arguments),)*
        }

        impl AdminCommand {
            const NAMES: &[&str] = &[$(stringify!($name),)*];

            fn current(self) -> Current {
                match self {
                    $(Self::$name(arguments) => Current::$name(arguments),)*
                }
            }

            fn of(current: Current) -> Result<Self, Error> {
                match current {
                    $(Current::$name(arguments) => Ok(Self::$name(arguments)),)*
                    _ => Err(Error::new(ErrorKind::InvalidSubcommand)),
                }
            }
        }
    };
}

released_commands! {
    ClusterList(ClusterListArgs), TopicList(TopicListArgs), TopicRoute(TopicRouteArgs),
    TopicStatus(TopicStatusArgs), UpdateTopic(UpdateTopicArgs), UpdateTopicPerm(TopicPermissionArgs),
    DeleteTopic(DeleteTopicArgs), ConsumerProgress(ConsumerProgressArgs), TopicClusterList(TopicArgs),
    StatsAll(StatsAllArgs), BrokerConsumeStats(BrokerConsumeStatsArgs), UpdateSubGroup(UpdateSubGroupArgs),
    DeleteSubGroup(DeleteSubGroupArgs), ConsumerConnection(ConsumerConnectionArgs),
    ConsumerStatus(ConsumerStatusArgs), ProducerConnection(ProducerConnectionArgs),
    ResetOffsetByTime(ResetOffsetArgs), SkipAccumulatedMessage(SkipArgs), CloneGroupOffset(CloneOffsetArgs),
    BrokerStatus(BrokersArgs), HaStatus(HaStatusArgs), GetBrokerConfig(BrokersArgs),
    UpdateBrokerConfig(UpdateBrokerConfigArgs), WipeWritePerm(BrokerNameArgs), AddWritePerm(BrokerNameArgs),
    GetNamesrvConfig(NameServersArgs), UpdateNamesrvConfig(KeyValueArgs), UpdateKvConfig(UpdateKvArgs),
    DeleteKvConfig(DeleteKvArgs), SendMessage(SendMessageArgs), PrintMsg(PrintMsgArgs),
    PrintMsgByQueue(PrintMsgByQueueArgs), QueryMsgById(QueryMsgByIdArgs), QueryMsgByKey(QueryMsgByKeyArgs),
    QueryMsgByUniqueKey(QueryMsgByUniqueKeyArgs), QueryMsgByOffset(QueryMsgByOffsetArgs),
    QueryMsgTraceById(QueryMsgTraceByIdArgs), ResumeCheckHalfMessage(ResumeCheckHalfMessageArgs),
    GetSyncStateSet(SyncStateSetArgs), ElectMaster(ElectMasterArgs), GetControllerMetaData(ControllerArgs),
    GetControllerConfig(ControllersArgs), UpdateControllerConfig(UpdateControllerArgs),
    GetBrokerEpoch(BrokerEpochArgs), CheckMsgSendRt(CheckMsgSendRtArgs), ClusterRt(ClusterRtArgs),
    SendMsgStatus(SendMsgStatusArgs), ConsumeMessage(ConsumeMessageArgs), UpdateOrderConf(OrderConfArgs),
    AllocateMq(AllocateMqArgs), GetConsumerConfig(ConsumerConfigArgs), SetConsumeMode(ConsumeModeArgs),
    Producer(ProducerArgs), QueryCq(QueryCqArgs), CleanExpiredCq(UpkeepArgs), CleanUnusedTopic(UpkeepArgs),
    DeleteExpiredCommitLog(UpkeepArgs), UpdateTopicList(ListFileArgs), UpdateSubGroupList(ListFileArgs),
    ExportMetadata(ExportMetadataArgs), ExportConfigs(ExportConfigsArgs), RaftStatus(RaftStatusArgs),
    TransferLeader(TransferLeaderArgs), RaiseFeatureLevel(RaiseFeatureLevelArgs), AddMember(AddMemberArgs),
    RemoveMember(RemoveMemberArgs), ReplaceMember(ReplaceMemberArgs), CreateUser(CreateUserArgs),
    UpdateUser(UpdateUserArgs), DeleteUser(UserArgs), GetUser(UserArgs), ListUser(ListUserArgs),
    CopyUser(CopyUserArgs), CreateAcl(UpdateAclArgs), UpdateAcl(UpdateAclArgs), DeleteAcl(DeleteAclArgs),
    GetAcl(GetAclArgs), ListAcl(ListAclArgs), CopyAcl(CopyAclArgs), ImportAcl(ImportAclArgs),
    AuditLog(AuditLogArgs), Status(StatusArgs), Doctor(DoctorArgs),
}

impl FromArgMatches for AdminCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Self::of(Current::from_arg_matches(matches)?)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        let mut current = self.clone().current();
        current.update_from_arg_matches(matches)?;
        *self = Self::of(current)?;
        Ok(())
    }
}

impl Subcommand for AdminCommand {
    fn augment_subcommands(parent: Command) -> Command {
        with_released(parent, Current::augment_subcommands)
    }

    fn augment_subcommands_for_update(parent: Command) -> Command {
        with_released(parent, Current::augment_subcommands_for_update)
    }

    fn has_subcommand(name: &str) -> bool {
        Current::has_subcommand(name) && Self::NAMES.iter().any(|it| it.eq_ignore_ascii_case(name))
    }
}

fn with_released(parent: Command, augment: fn(Command) -> Command) -> Command {
    let all = augment(Command::new("admin"));
    parent
        .subcommands(all.get_subcommands().filter(|it| AdminCommand::has_subcommand(it.get_name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_frozen_public_admin_api_parses_released_subcommands_and_rejects_newer_ones() {
        let parser = AdminArgs::augment_args(Command::new("admin"));
        assert_eq!(parser.get_subcommands().count(), AdminCommand::NAMES.len());
        let parse = |name| {
            AdminArgs::from_arg_matches(&parser.clone().try_get_matches_from(["admin", name])?)
        };
        std::assert_matches!(parse("topicList").unwrap().command, AdminCommand::TopicList(_));
        assert!(parse("gatewayStatus").is_err());
    }
}
