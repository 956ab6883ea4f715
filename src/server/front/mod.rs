//! Front ends for protocols other than remoting. They turn calls into remoting requests to the brokers that lead.
//!
//! Invariant: a front end keeps nothing that must survive it. A client may continue with any other one.

pub mod grpc;
#[cfg(not(madsim))]
mod proxy;

#[cfg(not(madsim))]
pub use self::proxy::{Proxy, ProxyError};
