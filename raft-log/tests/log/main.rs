//! Tests of the log through its public API. They are one program, because each program compiles the generic log anew.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod beside_raft;
mod cases;
mod checked_reads;
mod crash;
mod directories;
mod failures;
mod folders;
mod formats;
mod full_disk;
mod given_up;
mod given_up_sealed;
mod heard;
mod killed;
mod lost_ends;
mod memory;
mod missing_files;
mod real_disk;
mod recovery_state;
mod repair;
mod reuse;
mod scarce;
mod scrub;
mod snapshot_pieces;
mod stopped;
mod support;
mod unreadable;
