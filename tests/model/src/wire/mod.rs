//! The formats of the four protocols, as far as tests need them.

pub mod amqp;
pub mod frame;
pub mod mqtt;
pub mod proto;
pub mod record;
