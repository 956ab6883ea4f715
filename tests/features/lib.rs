//! An empty crate whose dependencies have the features that tests need.
//!
//! Cargo unifies the features of all default members, so `cargo test` reuses what `cargo run` has built.
//!
//! Invariant: no crate imports this one. `cargo install` and `cargo build -p raftmq` build without these features.
