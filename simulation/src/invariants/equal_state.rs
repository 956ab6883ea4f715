//! Members that have applied the same entries have the same state.

use std::collections::BTreeMap;

use super::Findings;

const INVARIANT: &str = "equal state at equal index";

/// The digest of the state at each index at which a member was observed.
#[derive(Default)]
pub struct EqualState {
    digests: BTreeMap<u64, (String, u32)>,
}

impl EqualState {
    /// Records a member's state digest, and compares it with the first one seen at that index.
    pub fn seen(&mut self, member: &str, applied: u64, digest: u32, findings: &Findings) {
        let (first, known) =
            self.digests.entry(applied).or_insert_with(|| (member.to_owned(), digest));
        if *known != digest {
            findings.report(
                INVARIANT,
                format!("at {applied} {first} has {known:08x} and {member} has {digest:08x}"),
            );
        }
    }

    /// Forgets the digests after an index, because different entries may be committed there.
    pub fn truncate_after(&mut self, index: u64) {
        self.digests.retain(|applied, _| *applied <= index);
    }

    /// The digest at an index, if a member was observed there.
    pub fn digest(&self, applied: u64) -> Option<u32> {
        self.digests.get(&applied).map(|(_, digest)| *digest)
    }

    /// The number of observed indexes.
    pub fn indexes(&self) -> usize {
        self.digests.len()
    }
}
