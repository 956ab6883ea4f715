//! Arguments of the commands that change the members of a group.

use std::path::PathBuf;

use clap::Args;

use super::CommonArgs;

/// Arguments shared by the membership commands.
#[derive(Debug, Clone, Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Name of the broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
    /// Return once the change has started. It completes in the background.
    #[arg(long = "noWait")]
    pub no_wait: bool,
}

/// Arguments of `addMember` and `addStandby`.
#[derive(Debug, Clone, Args)]
pub struct AddMemberArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// New members with Raft addresses, such as n3-host:40911, separated by semicolons.
    #[arg(short = 'm', long = "member", value_name = "MEMBER-ADDR")]
    pub member: String,
}

/// Arguments of `removeMember`.
#[derive(Debug, Clone, Args)]
pub struct RemoveMemberArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// Members to remove, such as n1, separated by semicolons.
    #[arg(short = 'm', long = "member", value_name = "MEMBER")]
    pub member: String,
}

/// Arguments of `replaceMember`.
#[derive(Debug, Clone, Args)]
pub struct ReplaceMemberArgs {
    #[command(flatten)]
    pub old: RemoveMemberArgs,
    /// New members with Raft addresses, such as n3-host:40911, separated by semicolons.
    #[arg(long = "with", value_name = "MEMBER-ADDR")]
    pub with: String,
}

/// Arguments of `syncMembers`.
#[derive(Debug, Clone, Args)]
pub struct SyncMembersArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Directory with a config file for each broker group.
    #[arg(short = 'f', long = "configDir", value_name = "DIR")]
    pub directory: PathBuf,
    /// Carry out the plan, and wait until the new members have caught up.
    #[arg(long = "apply")]
    pub apply: bool,
}

/// Arguments of `switchSite`.
#[derive(Debug, Clone, Args)]
pub struct SwitchSiteArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// The new voters, such as 'n3;n4;n5'.
    #[arg(long = "to", value_name = "MEMBERS")]
    pub to: String,
    /// Go on although the check finds a loss.
    #[arg(long = "force")]
    pub force: bool,
}

/// Arguments of the commands that name only a broker group.
#[derive(Debug, Clone, Args)]
pub struct BrokerGroupArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Name of the broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
}
