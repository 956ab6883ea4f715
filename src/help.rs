//! `raftmq --help`: lists the commands by task, as `raftmq admin --help` does.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Command, Subcommand};

/// Help template that replaces clap's command list with the one by task.
pub const TEMPLATE: &str = "{about-with-newline}\n{usage-heading} {usage}{after-help}\n{options}";

/// The tasks in the order in which a new user meets them.
const HEADINGS: [(&str, &[&str]); 7] = [
    ("Get started", &["quickstart", "completion"]),
    ("Send and read", &["produce", "consume", "topics", "groups"]),
    ("Run servers", &["broker", "namesrv", "proxy"]),
    ("Operate", &["admin", "console", "key", "disk"]),
    ("Back up and recover", &["backup", "restore", "inspect", "recover", "init"]),
    ("Migrate", &["import", "mirror"]),
    ("Test and measure", &["chaos", "bench"]),
];

/// Renders the command list by task, followed by the "Options" heading.
pub fn commands<C: Subcommand>() -> StyledStr {
    let known = C::augment_subcommands(Command::new("raftmq"));
    let heading = *known.get_styles().get_header();
    let mut text = String::new();
    for (title, names) in HEADINGS {
        let _ = writeln!(text, "{heading}{title}:{heading:#}");
        for command in names.iter().filter_map(|name| known.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {:<11} {about}", command.get_name());
        }
        text.push('\n');
    }
    let _ = write!(text, "{heading}Options:{heading:#}");
    StyledStr::from(text)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::CommandLine;

    #[test]
    fn help_begins_with_quickstart_and_lists_every_command_under_exactly_one_heading() {
        let program = CommandLine::command();
        let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
        let mut known = Vec::from_iter(visible.map(Command::get_name));
        known.sort_unstable();

        let help = CommandLine::command().render_help().to_string();
        let (commands, _options) = help.split_once("Options:").unwrap();
        let rows = commands.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let mut printed = Vec::from_iter(rows);
        assert_eq!(printed, HEADINGS.map(|(_, names)| names).concat(), "{help}");
        assert_eq!(printed[0], "quickstart");
        printed.sort_unstable();
        assert_eq!(printed, known);
    }
}
