//! What a server needs as a process: its log, its reasons to stop, a watchdog and a spare thread.

pub mod logging;
pub mod spare_thread;
pub mod stop;
pub mod watchdog;
