//! Process-level support for servers: logging, stop signals, a watchdog and a spare thread.

pub mod logging;
pub mod spare_thread;
pub mod stop;
pub mod watchdog;
