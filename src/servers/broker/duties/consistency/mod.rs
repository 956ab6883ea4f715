//! Checks that this member's state agrees with that of its group.

pub mod agreement;
pub mod comparison;
