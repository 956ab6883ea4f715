//! The version of the peer protocol that two members speak with each other.
//!
//! During an upgrade the members of one group may run different versions of this program. Each member sends the range
//! of protocol versions that it speaks in its handshake, and both use the highest version that they share.
//!
//! Both ends of a connection choose the same version, because they know both ranges.

use std::fmt;

/// The versions that this program speaks.
pub(super) const SUPPORTED: Versions = Versions { least: PROTOCOL_VERSION, most: PROTOCOL_VERSION };

/// The handshake's `version` field, for as long as it is the lowest supported version. Members of the first release
/// support only this version, send no range, and reject any other `version`.
pub(super) const PROTOCOL_VERSION: u32 = 2;

/// A range of protocol versions, both bounds included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Versions {
    pub least: u32,
    pub most: u32,
}

impl Versions {
    /// The range in a handshake. A handshake without a range means its `version` alone.
    pub fn said(version: u32, least: u32, most: u32) -> Versions {
        match most {
            0 => Versions { least: version, most: version },
            _ => Versions { least, most },
        }
    }

    /// The highest version that both speak, if there is one.
    pub fn shared_with(self, other: Versions) -> Option<u32> {
        let highest = self.most.min(other.most);
        (highest >= self.least.max(other.least)).then_some(highest)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.least == self.most {
            true => write!(formatter, "{}", self.most),
            false => write!(formatter, "{} to {}", self.least, self.most),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_negotiate_the_highest_common_protocol_version() {
        let first_release = Versions::said(2, 0, 0);
        assert_eq!(first_release, Versions { least: 2, most: 2 });
        let (next, later) = (Versions::said(2, 2, 4), Versions::said(3, 3, 5));
        for (one, other, shared) in [
            (SUPPORTED, first_release, Some(2)),
            (SUPPORTED, next, Some(2)),
            (next, later, Some(4)),
            (first_release, later, None),
        ] {
            assert_eq!(one.shared_with(other), shared, "{one} and {other}");
            assert_eq!(other.shared_with(one), shared, "{other} and {one}");
        }
        assert_eq!(
            (later.to_string(), SUPPORTED.to_string()),
            ("3 to 5".to_owned(), "2".to_owned())
        );
    }
}
