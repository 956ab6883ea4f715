//! Lists the subcommands in a command's help under headings, in place of clap's one list.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Command, Subcommand};

/// The help template for a command whose `after_help` is [`by_heading`].
pub const TEMPLATE: &str = "{about-with-newline}\n{usage-heading} {usage}{after-help}\n{options}";

/// Renders each heading with the summaries of its commands, and then the heading "Options". `name_columns` is the
/// width of the column of names.
pub fn by_heading<C: Subcommand>(headings: &[(&str, &[&str])], name_columns: usize) -> StyledStr {
    let known = C::augment_subcommands(Command::new("raftmq"));
    let heading = *known.get_styles().get_header();
    let mut text = String::new();
    for (title, names) in headings {
        let _ = writeln!(text, "{heading}{title}:{heading:#}");
        for command in names.iter().filter_map(|name| known.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {:<name_columns$} {about}", command.get_name());
        }
        text.push('\n');
    }
    let _ = write!(text, "{heading}Options:{heading:#}");
    StyledStr::from(text)
}
