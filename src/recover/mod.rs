//! `raftmq recover` and `raftmq init`: the two decisions about a group's history that only an operator can make.

// A simulation recovers stores, and has no command line.
#[cfg(not(madsim))]
mod command;
#[cfg_attr(madsim, allow(dead_code))]
mod survivor;

#[cfg(not(madsim))]
pub use command::{InitArgs, RecoverArgs, init, run};
pub use survivor::{RecoverError, Survivor};
