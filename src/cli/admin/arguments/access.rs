//! Arguments of the user, ACL and audit log commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::common::{BrokerSelectorArgs, CommonArgs};

/// Arguments of `createUser`.
#[derive(Debug, Clone, Args)]
pub struct CreateUserArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Name of the user, which clients give as their access key.
    #[arg(short = 'u', long = "username")]
    pub user: String,
    /// Password, which clients give as their secret key. Default: from a prompt, or the first line of standard input.
    #[arg(short = 'p', long = "password", env = "RAFTMQ_NEW_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Super (unrestricted) or Normal (restricted by ACLs).
    #[arg(short = 't', long = "userType", value_name = "TYPE")]
    pub kind: Option<String>,
}

/// Arguments of `updateUser`.
#[derive(Debug, Clone, Args)]
pub struct UpdateUserArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Name of the user.
    #[arg(short = 'u', long = "username")]
    pub user: String,
    /// New password. With --keepOldPassword, or with no other change, the default is a prompt or the first line of
    /// standard input.
    #[arg(short = 'p', long = "password", env = "RAFTMQ_NEW_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Super or Normal.
    #[arg(short = 't', long = "userType", value_name = "TYPE")]
    pub kind: Option<String>,
    /// enable or disable.
    #[arg(short = 's', long = "userStatus", value_name = "STATUS")]
    pub status: Option<String>,
    /// Let the replaced password stay valid for this long, such as 24h. Otherwise it ends at once.
    #[arg(long = "keepOldPassword", value_name = "DURATION", value_parser = kept_for)]
    pub keep_old_password: Option<Duration>,
    /// End the old password now.
    #[arg(long = "dropOldPassword", conflicts_with = "keep_old_password")]
    pub drop_old_password: bool,
}

fn kept_for(text: &str) -> Result<Duration, &'static str> {
    let duration = raftmq_cli_common::time::parse_duration(text).filter(|it| it.as_millis() > 0);
    duration.ok_or("write a duration with its unit, such as 24h")
}

/// Arguments of `deleteUser`, `getUser` and `userConnection`.
#[derive(Debug, Clone, Args)]
pub struct UserArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Name of the user.
    #[arg(short = 'u', long = "username")]
    pub user: String,
}

/// Arguments of `listUser`.
#[derive(Debug, Clone, Args)]
pub struct ListUserArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Only users whose name contains this.
    #[arg(short = 'f', long = "filter", default_value = "")]
    pub filter: String,
}

/// Arguments of `copyUser`.
#[derive(Debug, Clone, Args)]
pub struct CopyUserArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Source broker.
    #[arg(short = 'f', long = "fromBroker", value_name = "ADDR")]
    pub from: String,
    /// Destination broker.
    #[arg(short = 't', long = "toBroker", value_name = "ADDR")]
    pub to: String,
    /// Names of the users, separated by commas; all if none is given.
    #[arg(short = 'u', long = "username", value_delimiter = ',')]
    pub users: Vec<String>,
}

/// Arguments of `createAcl` and `updateAcl`.
#[derive(Debug, Clone, Args)]
pub struct UpdateAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// The user: User:NAME.
    #[arg(short = 's', long = "subject")]
    pub subject: String,
    /// Comma-separated resources: Topic:Orders, Group:shop*, Cluster:NAME or *.
    #[arg(short = 'r', long = "resources", value_delimiter = ',', required = true)]
    pub resources: Vec<String>,
    /// All, or some of Pub, Sub, Create, Update, Delete, Get, List, separated by commas.
    #[arg(short = 'a', long = "actions", value_delimiter = ',', required = true)]
    pub actions: Vec<String>,
    /// Comma-separated source addresses or networks. Default: any source.
    #[arg(short = 'i', long = "sourceIp", value_delimiter = ',', value_name = "ADDRS")]
    pub sources: Vec<String>,
    /// Allow or Deny.
    #[arg(short = 'd', long = "decision")]
    pub decision: String,
}

/// Arguments of `deleteAcl`.
#[derive(Debug, Clone, Args)]
pub struct DeleteAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// The user: User:NAME.
    #[arg(short = 's', long = "subject")]
    pub subject: String,
    /// Only the rules for this resource.
    #[arg(short = 'r', long = "resources", value_name = "RESOURCE")]
    pub resource: Option<String>,
}

/// Arguments of `getAcl`.
#[derive(Debug, Clone, Args)]
pub struct GetAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// The user: User:NAME.
    #[arg(short = 's', long = "subject")]
    pub subject: String,
}

/// Arguments of `listAcl`.
#[derive(Debug, Clone, Args)]
pub struct ListAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Only users whose subject contains this.
    #[arg(short = 's', long = "subject", default_value = "")]
    pub subject: String,
    /// Only resources whose name contains this.
    #[arg(short = 'r', long = "resource", default_value = "")]
    pub resource: String,
}

/// Arguments of `copyAcl`.
#[derive(Debug, Clone, Args)]
pub struct CopyAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// Source broker.
    #[arg(short = 'f', long = "fromBroker", value_name = "ADDR")]
    pub from: String,
    /// Destination broker.
    #[arg(short = 't', long = "toBroker", value_name = "ADDR")]
    pub to: String,
    /// The users, User:NAME, separated by commas; all if none is given.
    #[arg(short = 's', long = "subjects", value_delimiter = ',')]
    pub subjects: Vec<String>,
}

/// Arguments of `importAcl`.
#[derive(Debug, Clone, Args)]
pub struct ImportAclArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// RocketMQ 4's plain_acl.yml.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub file: PathBuf,
}

/// Arguments of `auditLog`.
#[derive(Debug, Clone, Args)]
pub struct AuditLogArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub place: BrokerSelectorArgs,
    /// Show this many of the newest changes of each group.
    #[arg(short = 'l', long = "last", default_value_t = 100, value_name = "COUNT")]
    pub last: u64,
    /// Follow new changes until Ctrl-C. With -o json, one line per change.
    #[arg(short = 'w', long = "watch")]
    pub watch: bool,
}
