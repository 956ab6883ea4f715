//! What the black-box tests share: processes of the built program, and a client.
//!
//! The client is a second, small implementation of the wire format, so an error of the library cannot hide itself.

#![allow(dead_code, reason = "each of the two test programs uses a part")]

pub mod accounts;
pub mod admin;
pub mod certificates;
pub mod cluster;
pub mod damage;
pub mod deployment;
pub mod disk;
pub mod every_feature;
pub mod failover;
pub mod fleet;
pub mod gateways;
pub mod grpc;
pub mod line;
pub mod load;
pub mod nodes;
pub mod official;
pub mod plan;
pub mod poll;
pub mod pop;
pub mod ports;
pub mod process;
pub mod restless;
pub mod s3;
pub mod steady;
pub mod steady_clients;
pub mod wire;
