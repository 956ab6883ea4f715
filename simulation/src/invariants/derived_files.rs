//! Indexes of closed extents are, byte for byte, what the log gives.
//!
//! Checked when the members are at rest: each index is built again and compared.

use raftmq_engine::store::StoreError;
use raftmq_server::broker::group::GroupView;

use super::Findings;

const INVARIANT: &str = "derived files follow from the log";

/// Whether the log cannot be read as a whole because a part of it is being repaired. This check itself finds
/// damage that no reader has met yet. A process that meets an unreadable page this way is about to end.
pub fn is_being_mended(view: &GroupView) -> bool {
    matches!(view.derived_differences(), Err(StoreError::Damaged { .. }))
}

/// Builds a member's indexes again and compares them.
pub fn check(member: &str, view: &GroupView, findings: &Findings) {
    match view.derived_differences() {
        Ok(differences) if differences.is_empty() => {}
        Ok(differences) => {
            let what = format!("{member}: the indexes of extents {differences:?} differ");
            findings.report(INVARIANT, what);
        }
        Err(error) => findings.report(INVARIANT, format!("{member}: {error}")),
    }
}
