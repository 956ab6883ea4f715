//! The command line of `raftmq mirror`.

use clap::Args;

/// Copies the messages and offsets of a running cluster into another one.
#[derive(Debug, Args)]
#[command(
    after_help = "Accounts: RAFTMQ_FROM_ACCESS_KEY and RAFTMQ_FROM_SECRET_KEY for the source,\n\
                        RAFTMQ_TO_ACCESS_KEY and RAFTMQ_TO_SECRET_KEY for the target."
)]
pub struct MirrorArgs {
    /// The name servers of the source, host:port;host:port.
    #[arg(long, value_name = "ADDRS")]
    pub(super) from: String,
    /// The name servers of the target.
    #[arg(long, value_name = "ADDRS")]
    pub(super) to: String,
    /// What copies call the source; its cluster name by default. Under another name, all is copied again.
    #[arg(long, value_name = "NAME")]
    pub(super) from_name: Option<String>,
    /// What copies call the target; its cluster name by default.
    #[arg(long, value_name = "NAME")]
    pub(super) to_name: Option<String>,
    /// Only these broker groups, each into the one named. By default all, into those of the same name.
    #[arg(long, value_name = "FROM=TO", value_delimiter = ',', value_parser = pair)]
    pub(super) brokers: Vec<(String, String)>,
    /// Only these topics. A name may end with *.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    pub(super) topics: Vec<String>,
    /// Counts these topics as complete, whatever the mirror has said that they lack. A name may end with *.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    pub(super) accept: Vec<String>,
    /// Also from the target to the source, so that clients can move in any order, and back.
    #[arg(long)]
    pub(super) both_ways: bool,
    /// Copies nothing: reads both sides, compares counts and checksums, and ends.
    #[arg(long)]
    pub(super) compare: bool,
    /// The source counts as drained only after so long without a new message.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub(super) quiet_seconds: u64,
    /// Prints each line as JSON.
    #[arg(long, default_value_if("output", "json", "true"))]
    pub(super) json: bool,
    /// The format; json is the same as --json.
    #[arg(id = "output", short, long, value_name = "FORMAT", value_parser = ["table", "json"])]
    _output: Option<String>,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (from, to) =
        text.split_once('=').ok_or("write two broker names, as in broker-a=RaftNode00")?;
    Ok((from.to_owned(), to.to_owned()))
}
