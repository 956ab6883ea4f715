//! The tasks that a broker runs without being asked.

pub mod config_adoption;
pub mod consistency;
pub mod delivery;
pub mod registration;
pub mod retention;
pub mod role;
pub mod storage;
