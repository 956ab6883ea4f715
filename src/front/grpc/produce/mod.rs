//! What producers call: sends, the end of transactions, recalls.

mod check;
mod recall;
mod send;
mod transactions;

pub(in crate::grpc) use send::common_status;
pub use transactions::Producers;
