//! Code shared by all admin commands: output, errors and broker selection.

mod answer;
pub mod drain;
mod error;
pub mod known_groups;
mod place;
pub mod profile;
pub mod table;
pub mod time;

pub use answer::{complete, print, print_each, repeat};
pub use error::AdminError;
pub use place::{brokers, change_each, groups_of, one_broker_per_group, whole};

/// Returns the current settings of a topic or group, for an update to preserve. A user may have update permission
/// without read permission. The update then uses defaults, as mqadmin does.
pub fn settings_to_keep<T>(
    read: Result<Option<T>, raftmq_client::ClientError>,
) -> Result<Option<T>, AdminError> {
    use raftmq_protocol::code::response::{NO_PERMISSION, TOPIC_NOT_EXIST};
    match read {
        Err(error) if error.code() == Some(TOPIC_NOT_EXIST) => Ok(None),
        Err(error) if error.code() == Some(NO_PERMISSION) => {
            raftmq_base::output::diagnostic(format_args!(
                "no Get permission: unspecified settings are reset to their defaults"
            ));
            Ok(None)
        }
        read => Ok(read?),
    }
}

/// Warns about unknown attributes, which are stored as labels and have no effect.
pub fn warn_of_labels(changes: &std::collections::BTreeMap<String, String>) {
    for (change, value) in changes {
        if let Some(key) = change
            .strip_prefix('+')
            .filter(|key| raftmq_protocol::attributes::Attributes::is_label(key, value))
        {
            raftmq_base::output::diagnostic(format_args!(
                "{key:?} is no known attribute: it is stored as a label, without effect"
            ));
        }
    }
}
