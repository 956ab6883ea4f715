//! Makes `rand` 0.8 deterministic, by deriving its entropy from the seed too.
//!
//! raft draws its election timeouts from `rand` 0.8, which asks the kernel through libc's function `syscall`.
//! The simulator intercepts only `getrandom`. The `syscall` below replaces libc's in the simulation's binaries.
//! It passes this one request to `getrandom` and all others to the kernel.
//!
//! Invariant: a run uses no entropy from the host.

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
compile_error!("the simulation closes the kernel's randomness on x86_64 Linux only");

use std::arch::asm;
use std::ffi::{c_int, c_long};

const SYS_GETRANDOM: c_long = 318;
/// The kernel returns an error as a negative number from -1 to -`ERRNO_MAX`.
const ERRNO_MAX: c_long = 4095;

unsafe extern "C" {
    fn getrandom(buffer: *mut u8, bytes: usize, flags: u32) -> isize;
    fn __errno_location() -> *mut c_int;
}

/// Replaces libc's `syscall`.
///
/// # Safety
/// As for libc's `syscall`: the arguments must be those that the call with this number takes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    if number == SYS_GETRANDOM {
        // SAFETY: the caller promised a buffer `a` of `b` bytes, which is what getrandom asks for.
        return unsafe { getrandom(a as *mut u8, b as usize, c as u32) } as c_long;
    }
    let result: c_long;
    // SAFETY: the kernel's calling convention on x86_64; it clobbers rcx and r11 besides rax, and
    // what it does to memory is the caller's promise.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    if (-ERRNO_MAX..0).contains(&result) {
        // SAFETY: libc gives each thread a valid `errno` location.
        unsafe { *__errno_location() = -result as c_int };
        return -1;
    }
    result
}
