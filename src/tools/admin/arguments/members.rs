//! Arguments of the commands that change the members of a group.

use clap::Args;

use super::CommonArgs;

/// What all of these commands take.
#[derive(Debug, Clone, Args)]
pub struct ChangeArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Name of the broker group.
    #[arg(short = 'g', long = "brokerName", value_name = "NAME")]
    pub broker_name: String,
    /// Return when the change has begun. The group finishes it in any case.
    #[arg(long = "noWait")]
    pub no_wait: bool,
}

/// Arguments of `addMember` and `addStandby`.
#[derive(Debug, Clone, Args)]
pub struct AddMemberArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// The new member with its Raft address, such as n3-host:40911; several with semicolons.
    #[arg(short = 'm', long = "member", value_name = "MEMBER-ADDR")]
    pub member: String,
}

/// Arguments of `removeMember`.
#[derive(Debug, Clone, Args)]
pub struct RemoveMemberArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// The member that leaves, such as n1; several with semicolons.
    #[arg(short = 'm', long = "member", value_name = "MEMBER")]
    pub member: String,
}

/// Arguments of `replaceMember`.
#[derive(Debug, Clone, Args)]
pub struct ReplaceMemberArgs {
    #[command(flatten)]
    pub old: RemoveMemberArgs,
    /// The new member with its Raft address, such as n3-host:40911; several with semicolons.
    #[arg(long = "with", value_name = "MEMBER-ADDR")]
    pub with: String,
}

/// Arguments of `switchSite`.
#[derive(Debug, Clone, Args)]
pub struct SwitchSiteArgs {
    #[command(flatten)]
    pub change: ChangeArgs,
    /// The members that vote afterwards, such as 'n3;n4;n5'.
    #[arg(long = "to", value_name = "MEMBERS")]
    pub to: String,
}
