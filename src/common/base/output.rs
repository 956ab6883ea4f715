//! Command output: results go to standard output, diagnostics to standard error.
//!
//! Invariant: the process never panics on a closed pipe. `println!` does, so this crate's lints forbid it. Output can
//! contain client-supplied text, so all control characters except newlines and tabs are escaped.

use std::cell::RefCell;
use std::fmt::{Display, Write as _};
use std::io::{self, ErrorKind, Write};

tokio::task_local! {
    /// Captures standard output and standard error while a command runs for the console.
    static CAPTURED: RefCell<Captured>;
}

/// A command's captured output.
#[derive(Debug, Default)]
pub struct Captured {
    pub answer: String,
    pub diagnostics: Vec<String>,
}

/// Runs `work` and captures its output and diagnostics instead of printing them.
pub async fn captured<T>(work: impl Future<Output = T>) -> (T, Captured) {
    CAPTURED.scope(RefCell::default(), async { (work.await, CAPTURED.with(RefCell::take)) }).await
}

/// A failed write to standard output.
#[derive(Debug, thiserror::Error)]
#[error("the result could not be written to standard output: {0}")]
pub struct Unwritten(#[from] io::Error);

impl Unwritten {
    /// Whether the reader has closed the pipe, as `| head -1` does. This is not worth an error message.
    #[must_use]
    pub fn is_unread(&self) -> bool {
        self.0.kind() == ErrorKind::BrokenPipe
    }
}

/// Writes `text` to standard output and flushes it.
///
/// # Errors
/// When the reader is gone, or the file or terminal accepts no output. A caller that still has changes to make must
/// make them nevertheless.
pub fn answer(text: impl Display) -> Result<(), Unwritten> {
    let text = text.to_string();
    let kept = CAPTURED.try_with(|kept| kept.borrow_mut().answer.push_str(&text));
    kept.or_else(|_| write(&mut io::stdout().lock(), as_lines(&text)))
}

/// Writes text that contains terminal escape sequences, such as colours. The rest of the text must be [`escaped`].
///
/// # Errors
/// Same as [`answer`].
pub fn styled(text: &str) -> Result<(), Unwritten> {
    write(&mut io::stdout().lock(), text)
}

/// Like [`answer`], but appends a newline.
///
/// # Errors
/// Same as [`answer`].
pub fn line(line: impl Display) -> Result<(), Unwritten> {
    answer(format_args!("{line}\n"))
}

/// Prints a line and ignores errors, because a server must keep running when standard output is closed.
pub fn announce(text: impl Display) {
    let _ = line(text);
}

/// Writes a line to standard error. Errors are ignored.
pub fn diagnostic(line: impl Display) {
    if CAPTURED.try_with(|kept| kept.borrow_mut().diagnostics.push(line.to_string())).is_err() {
        let _ = writeln!(io::stderr().lock(), "{}", as_lines(&line.to_string()));
    }
}

/// Replaces each terminal control character with `\uXXXX`, which is also a valid JSON escape.
pub fn escaped(text: &str) -> String {
    escaped_except(text, &[])
}

fn as_lines(text: &str) -> String {
    escaped_except(text, &['\n', '\t'])
}

fn escaped_except(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_terminal_control(character) && !kept.contains(&character) {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Returns whether a character moves the cursor, starts an escape sequence or changes the text direction.
fn is_terminal_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether to write colours to an output. `NO_COLOR` forbids them, whatever its value.
#[must_use]
pub fn has_colours(is_terminal: bool) -> bool {
    is_terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Flushes, because scripts read the text from a pipe while this process runs.
fn write(out: &mut impl Write, text: impl Display) -> Result<(), Unwritten> {
    write!(out, "{text}")?;
    Ok(out.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_pipe_is_distinguished_from_a_full_disk() {
        let (reader, mut writer) = io::pipe().unwrap();
        write(&mut writer, "read").unwrap();
        drop(reader);
        assert!(write(&mut writer, "unread").unwrap_err().is_unread());
        let full = Unwritten(ErrorKind::StorageFull.into());
        assert!(!full.is_unread());
    }
}
