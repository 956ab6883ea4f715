//! Handles SIGBUS, which the kernel raises in a thread that touches an unreadable page of a mapped file.
//!
//! The process cannot continue, and only the signal handler knows which page failed. So the handler appends a line to a
//! note file in the same directory, fsyncs it, and exits with a dedicated code. The next startup checks the page before
//! it is read through a map (see `files::noted`). For an address outside our mapped files, the signal has its default
//! effect.
//!
//! Data that is read through memory maps:
//! - messages for consumers, which are copied from the map and then verified ([`crate::LogReader::read`]);
//! - the records of index files;
//! - the broker's extent files.
//!
//! Replication, apply and repair use read system calls, for which an unreadable page is an ordinary error.
//!
//! Invariant: the handler neither allocates nor locks, and calls only async-signal-safe functions.

use std::ffi::CStr;
use std::io;
use std::os::fd::RawFd;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use libc::{c_int, c_void, siginfo_t};

use super::watched::{self, FaultLocation, PATH_BYTES_MAX};
use crate::fatal::Fatal;

/// Name of the note file that records unreadable pages.
pub(crate) const NOTE: &CStr = c"unreadable";
/// Prefix of each line in the note file; the number is the format version. It is followed by the page's offset, its
/// length and the file name, separated by spaces.
pub(crate) const LINE_TITLE: &str = "page 1";

/// The system's page size, which is the unit in which mapped files are read.
static PAGE_BYTES: AtomicUsize = AtomicUsize::new(4096);

/// Installs the SIGBUS handler, once per process.
pub(super) fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // SAFETY: the call takes no pointers.
        let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        if let Ok(bytes @ 1..) = usize::try_from(page_bytes) {
            PAGE_BYTES.store(bytes, Ordering::Relaxed);
        }
        let handler: extern "C" fn(c_int, *mut siginfo_t, *mut c_void) = on_bus_error;
        if set_action(handler as usize, libc::SA_SIGINFO | libc::SA_ONSTACK) != 0 {
            let error = io::Error::last_os_error();
            tracing::warn!(
                %error,
                "unreadable pages of mapped files will not be recorded for repair at the next startup"
            );
        }
    });
}

fn set_action(handler: usize, flags: c_int) -> c_int {
    // SAFETY: an all-zero `sigaction` is valid (the default action). It outlives the call, which only reads it. The
    // handler's signature matches the flags.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler;
        action.sa_flags = flags;
        libc::sigaction(libc::SIGBUS, &raw const action, std::ptr::null_mut())
    }
}

/// Turns `EFAULT` from a system call, such as a socket write, into SIGBUS. If the buffer is a mapped file with an
/// unreadable page, the kernel fails the call without a signal. Touching the pages here raises the signal, so the
/// process exits as it does for any other reader.
pub fn touch_what_the_kernel_could_not_read<'a>(
    error: &io::Error,
    refused: impl IntoIterator<Item = &'a [u8]>,
) {
    if error.raw_os_error() != Some(libc::EFAULT) {
        return;
    }
    for bytes in refused {
        // Step by the smallest possible page size.
        let each = bytes.chunks(super::PAGE_BYTES as usize);
        each.for_each(|page| {
            std::hint::black_box((page[0], page[page.len() - 1]));
        });
    }
}

extern "C" fn on_bus_error(signal: c_int, info: *mut siginfo_t, _context: *mut c_void) {
    // SAFETY: the kernel passes a valid `info` to a handler installed with `SA_SIGINFO`.
    let (code, address) = unsafe { ((*info).si_code, (*info).si_addr() as usize) };
    let of_the_kernel = code > 0;
    if of_the_kernel && let Some(found) = watched::find(address) {
        end(&found);
    }
    // The address is not in our maps, so restore the default action. A real fault recurs on return; a signal sent by a
    // process is raised again.
    set_action(libc::SIG_DFL, 0);
    if !of_the_kernel {
        // SAFETY: the call takes no pointers.
        unsafe { libc::raise(signal) };
    }
}

/// Records the unreadable page in the note file, reports it on stderr, and exits.
fn end(found: &FaultLocation) -> ! {
    static ENDING: AtomicBool = AtomicBool::new(false);
    while ENDING.swap(true, Ordering::Relaxed) {
        // Another thread is already exiting the process.
        // SAFETY: the call takes no pointers.
        unsafe { libc::pause() };
    }
    let page_bytes = PAGE_BYTES.load(Ordering::Relaxed);
    let offset = found.offset - found.offset % page_bytes;
    let noted = record_unreadable_page(found, offset, page_bytes);
    // If the disk cannot even write the note, a restart will not help.
    let fatal = if noted { Fatal::PageUnreadable } else { Fatal::DiskFailed };
    let mut line = Line::new();
    line.push(b"raftmq: the disk cannot read ").number(page_bytes).push(b" bytes at byte ");
    line.number(offset).push(b" of ").push(found.path());
    line.push(if noted { b"; noted beside it. " } else { b", nor note that beside it. " });
    line.push(b"Exit code ").number(fatal.exit_code().unsigned_abs() as usize).push(b": ");
    line.push(fatal.advice().as_bytes()).push(b"\n");
    write(libc::STDERR_FILENO, line.bytes());
    // SAFETY: `_exit` does not return and runs no exit handlers.
    unsafe { libc::_exit(fatal.exit_code()) }
}

/// Appends the unreadable page to the note file. Returns whether the note is durable.
fn record_unreadable_page(found: &FaultLocation, offset: usize, bytes: usize) -> bool {
    let mut line = Line::new();
    // Start with a newline, because the previous line may be torn.
    line.push(b"\n").push(LINE_TITLE.as_bytes()).push(b" ").number(offset).push(b" ");
    line.number(bytes).push(b" ").push(found.name()).push(b"\n");
    let flags = libc::O_WRONLY | libc::O_CREAT | libc::O_APPEND | libc::O_CLOEXEC;
    // SAFETY: the name is NUL-terminated and static.
    let note = unsafe { libc::openat(found.dir, NOTE.as_ptr(), flags, 0o644) };
    // The file is not closed, because the process is about to exit.
    note >= 0 && write(note, line.bytes()) && sync(note) && sync(found.dir)
}

fn sync(file: RawFd) -> bool {
    // SAFETY: the call takes no pointers.
    unsafe { libc::fsync(file) == 0 }
}

fn write(file: RawFd, mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        // SAFETY: address and length are those of a slice.
        let written = unsafe { libc::write(file, bytes.as_ptr().cast(), bytes.len()) };
        match usize::try_from(written) {
            Ok(written @ 1..) => bytes = bytes.get(written..).unwrap_or_default(),
            _ => return false,
        }
    }
    true
}

/// A line of text on the stack. Excess text is truncated.
struct Line {
    bytes: [u8; Line::BYTES_MAX],
    used: usize,
}

impl Line {
    const BYTES_MAX: usize = PATH_BYTES_MAX + 512;

    fn new() -> Line {
        Line { bytes: [0; Line::BYTES_MAX], used: 0 }
    }

    fn push(&mut self, text: &[u8]) -> &mut Line {
        let room = &mut self.bytes[self.used..];
        let taken = text.len().min(room.len());
        room[..taken].copy_from_slice(&text[..taken]);
        self.used += taken;
        self
    }

    fn number(&mut self, number: usize) -> &mut Line {
        let mut digits = [0; 20];
        let (mut at, mut left) = (digits.len(), number);
        loop {
            at -= 1;
            digits[at] = b'0' + (left % 10) as u8;
            left /= 10;
            if left == 0 {
                break;
            }
        }
        self.push(&digits[at..])
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.used]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sigbus_handlers_message_buffer_formats_numbers_and_truncates_long_text() {
        let mut line = Line::new();
        line.push(b"a ").number(0).push(b" ").number(usize::MAX);
        assert_eq!(line.bytes(), format!("a 0 {}", usize::MAX).as_bytes());
        line.push(&[b'x'; 2 * Line::BYTES_MAX]).number(7);
        assert_eq!(line.bytes().len(), Line::BYTES_MAX);
    }
}
