//! Code shared by all admin commands: output, errors and broker selection.

mod answer;
pub mod drain;
mod error;
pub mod known_groups;
pub mod leader;
pub mod old_passwords;
mod place;
pub mod profile;
pub mod start;
pub mod table;
pub mod time;
mod update;

pub use answer::{abbreviated_list, complete, print, print_each, repeat};
pub use error::AdminError;
pub use place::{brokers, change_each, groups_of, one_broker_per_group, whole};
pub use update::{as_changes, settings_to_keep, warn_of_labels};
