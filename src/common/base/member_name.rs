//! Names of a group's members.
//!
//! Operators see names such as `n0`, as in `dLegerSelfId`. The code uses raft ids, which start at 1 because raft
//! reserves 0.

use std::fmt::{Display, Formatter, Result};

/// A member's raft id, displayed as the member's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberName(pub u64);

impl MemberName {
    /// Parses a name such as `n0`.
    #[must_use]
    pub fn parse(name: &str) -> Option<MemberName> {
        let number = name.strip_prefix('n')?.parse::<u64>().ok()?;
        number.checked_add(1).map(MemberName)
    }

    /// The names of several members, with commas.
    pub fn list<'a>(ids: impl IntoIterator<Item = &'a u64>) -> String {
        Vec::from_iter(ids.into_iter().map(|id| MemberName(*id).to_string())).join(", ")
    }
}

impl Display for MemberName {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "n{}", self.0.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_member_names_map_to_raft_ids() {
        assert_eq!(MemberName(1).to_string(), "n0");
        assert_eq!(MemberName::parse("n2"), Some(MemberName(3)));
        for no_name in ["2", "n", "n-1", "n18446744073709551615", ""] {
            assert_eq!(MemberName::parse(no_name), None, "{no_name}");
        }
    }
}
