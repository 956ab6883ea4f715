//! The tasks that a broker runs without being asked.
//!
//! They are layers too, in this order: [`consistency`], [`storage`], [`registration`], [`config_adoption`], [`role`],
//! [`delivery`] and [`retention`].

pub mod config_adoption;
pub mod consistency;
pub mod delivery;
pub mod registration;
pub mod retention;
pub mod role;
pub mod storage;
