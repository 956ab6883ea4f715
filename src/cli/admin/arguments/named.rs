//! Distinguishes flags given on the command line from flags left at their defaults.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};

/// The names of the fields whose flags were given. It adds no flag itself.
#[derive(Debug, Clone)]
pub struct NamedFlags(Vec<String>);

impl NamedFlags {
    pub fn has(&self, field: &str) -> bool {
        self.0.iter().any(|named| named == field)
    }
}

impl FromArgMatches for NamedFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let named = matches
            .ids()
            .filter(|id| matches.value_source(id.as_str()) == Some(ValueSource::CommandLine));
        Ok(NamedFlags(named.map(ToString::to_string).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

impl Args for NamedFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
