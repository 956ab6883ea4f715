//! The simulation's allocator. A run makes many small allocations on one thread.
//!
//! Invariant: the allocator does not change what a run does.

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;
