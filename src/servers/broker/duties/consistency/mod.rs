//! Checks that this member's state agrees with that of its group.

use std::sync::Arc;

use self::agreement::Agreement;
use crate::member::Member;

pub mod agreement;
pub mod comparison;

/// A member, and what is known of its state's agreement with the others'.
pub struct Consistency {
    pub member: Arc<Member>,
    pub agreement: Agreement,
}

impl Consistency {
    pub fn new(member: Arc<Member>, agreement: Agreement) -> Consistency {
        Consistency { member, agreement }
    }
}
