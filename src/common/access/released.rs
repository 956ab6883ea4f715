//! Released names of methods that were renamed. raftmq itself does not use them.

use std::net::IpAddr;

use crate::{Authorizer, Caller, Principal};

impl Authorizer {
    /// The released name of [`Authorizer::principal`].
    pub fn asker(&self, caller: &Caller, code: i32, from: IpAddr) -> Principal {
        self.principal(caller, code, from)
    }
}
