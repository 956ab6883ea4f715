//! Producer RPCs: send, end a transaction, and recall.

mod check;
mod recall;
mod send;
mod transactions;

pub(crate) use send::common_status;
pub use transactions::Producers;
