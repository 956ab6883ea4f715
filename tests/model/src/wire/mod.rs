//! RocketMQ's formats, as far as the calls need them.

pub mod frame;
pub mod proto;
pub mod record;
