//! Prints stored data as lines of text or JSON.
//!
//! Invariant: nothing that a client sent reaches the terminal as a control character.

use raftmq_base::output::{self, Unwritten, escaped};
use serde_json::Value;

use super::Format;

/// Lines are gathered up to this size, so that a long list takes few writes.
const GATHERED_BYTES: usize = 64 * 1024;

/// Standard output.
pub struct Terminal {
    format: Format,
    gathered: String,
}

impl Terminal {
    pub fn new(format: Format) -> Terminal {
        Terminal { format, gathered: String::new() }
    }

    /// Prints one item in the format that was asked for. Control characters in a line of text are escaped.
    pub fn print(
        &mut self,
        lines: impl FnOnce() -> Vec<String>,
        json: impl FnOnce() -> Value,
    ) -> Result<(), Unwritten> {
        let lines = match self.format {
            Format::Text => lines(),
            // Escaping keeps JSON valid: control characters occur only in strings, and the escapes are JSON-compatible.
            Format::Json => vec![json().to_string()],
        };
        for line in lines {
            self.gathered.push_str(&escaped(&line));
            self.gathered.push('\n');
        }
        if self.gathered.len() < GATHERED_BYTES { Ok(()) } else { self.flush() }
    }

    pub fn flush(&mut self) -> Result<(), Unwritten> {
        output::answer(std::mem::take(&mut self.gathered))
    }
}

/// Bytes in quotes, with `\xNN` for those that are not UTF-8. The text shows exactly which bytes they are.
pub fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => text.extend(character.escape_default()),
                _ => text.push(character),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text + "\""
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn terminal_output_escapes_control_characters_and_keeps_unicode_letters() {
        let body = ["订单 \"a\\b\"\n\u{1b}[2J\u{9b}\u{202e}".as_bytes(), &[0xff]].concat();
        assert_eq!(escaped(&quoted(&body)), r#""订单 \"a\\b\"\n\u001b[2J\u009b\u202e\xff""#);
    }

    #[test]
    fn json_escaped_for_the_terminal_parses_to_the_original_value() {
        let value = json!({ "k\u{7f}": "\\\u{9b}\u{1b}\u{202e}" });
        let line = escaped(&value.to_string());
        assert!(line.is_ascii());
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap(), value);
    }
}
