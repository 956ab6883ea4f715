//! What happens to the process when its member must end.

use std::sync::Arc;

use raft_log::Fatal;

/// Called once when the member must end at once. The default exits the process.
pub type FatalHandler = Arc<dyn Fn(Fatal) + Send + Sync>;

/// Exits the process with the fatal condition's own code.
pub fn exit(fatal: Fatal) {
    std::process::exit(fatal.exit_code());
}
