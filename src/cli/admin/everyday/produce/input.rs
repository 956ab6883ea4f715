//! Splits the input of `raftmq produce` into the texts of its messages: lines, or JSON objects.
//!
//! Objects may span lines and stand in arrays, as jq and Python write them. An array of any length takes no memory.

/// The largest body of 4 MiB, with each byte escaped in JSON.
const TEXT_BYTES_MAX: usize = 32 << 20;
const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
/// `jq --seq` writes it before each object.
const RECORD_SEPARATOR: u8 = 0x1e;

pub(super) type Problem = &'static str;

/// The text of one message.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Text {
    /// The line on which it begins, from one.
    pub line: u64,
    pub bytes: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Splitter {
    is_json: bool,
    line_breaks: u64,
    /// The text so far, and the line breaks before it.
    bytes: Vec<u8>,
    began_after: u64,
    has_begun: bool,
    is_in_array: bool,
    /// The open brackets of the current object.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The last byte of the object that is no white space.
    last: u8,
}

impl Splitter {
    pub(super) fn new(is_json: bool) -> Splitter {
        Splitter { is_json, ..Splitter::default() }
    }

    /// The line on which the current text begins.
    pub(super) fn line(&self) -> u64 {
        1 + if self.bytes.is_empty() { self.line_breaks } else { self.began_after }
    }

    /// Consumes `input` up to the end of the next text, or all of it.
    pub(super) fn next(&mut self, input: &mut &[u8]) -> Result<Option<Text>, Problem> {
        if !std::mem::replace(&mut self.has_begun, true) {
            if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] = input {
                return Err("this is UTF-16; pipe it through iconv -f UTF-16 -t UTF-8");
            }
            *input = input.strip_prefix(UTF8_MARK).unwrap_or(input);
        }
        while !input.is_empty() {
            if self.bytes.is_empty() {
                self.began_after = self.line_breaks;
            }
            let is_complete =
                if self.is_json { self.take_byte(input)? } else { self.take_line(input) };
            if self.bytes.len() > TEXT_BYTES_MAX {
                return Err("it is longer than any message");
            }
            if is_complete && !self.bytes.is_empty() {
                return Ok(Some(self.take()));
            }
        }
        Ok(None)
    }

    /// Returns the last line, if it has no line break.
    pub(super) fn end(&mut self) -> Result<Option<Text>, Problem> {
        match self.is_json && (self.depth > 0 || self.is_in_array) {
            true => Err("the input ends inside an object or an array: is it complete?"),
            false => Ok((!self.bytes.is_empty()).then(|| self.take())),
        }
    }

    fn take(&mut self) -> Text {
        Text { line: self.began_after + 1, bytes: std::mem::take(&mut self.bytes) }
    }

    fn take_line(&mut self, input: &mut &[u8]) -> bool {
        let end = memchr::memchr(b'\n', input);
        self.bytes.extend_from_slice(&input[..end.unwrap_or(input.len())]);
        *input = &input[end.map_or(input.len(), |end| end + 1)..];
        if end.is_some() {
            self.line_breaks += 1;
            self.bytes.pop_if(|last| *last == b'\r');
        }
        end.is_some()
    }

    fn take_byte(&mut self, input: &mut &[u8]) -> Result<bool, Problem> {
        let byte = *input.split_off_first().expect("it is not empty");
        self.line_breaks += u64::from(byte == b'\n');
        match (self.depth, byte) {
            (0, b'{') => self.depth = 1,
            (0, _) => return self.take_separator(byte).map(|()| false),
            (_, b'\n') if self.is_in_string => {
                return Err("a string is not closed on its line; JSON writes a line break as \\n");
            }
            _ if self.is_in_string => {
                self.is_in_string = byte != b'"' || self.is_escaped;
                self.is_escaped = byte == b'\\' && !self.is_escaped;
            }
            (_, b'"') => self.is_in_string = true,
            (_, b'{') if !matches!(self.last, b':' | b',' | b'[') => {
                return Err("an object is not closed before the next one begins");
            }
            (_, b'{' | b'[') => self.depth += 1,
            (_, b'}' | b']') => self.depth -= 1,
            _ => {}
        }
        if !byte.is_ascii_whitespace() {
            self.last = byte;
        }
        self.bytes.push(byte);
        Ok(self.depth == 0)
    }

    /// Takes a byte between two objects.
    fn take_separator(&mut self, byte: u8) -> Result<(), Problem> {
        match (byte, self.is_in_array) {
            (b'[', false) | (b']', true) => self.is_in_array = !self.is_in_array,
            (b',', true) | (RECORD_SEPARATOR, _) => {}
            _ if byte.is_ascii_whitespace() => {}
            _ => {
                return Err(
                    "with --json each message is an object such as {\"body\": \"text\"}, alone or in an array. \
                            Without --json each line is sent as it is",
                );
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits in chunks of three bytes, and returns each text after its line.
    fn split(is_json: bool, input: &str) -> Result<Vec<String>, Problem> {
        let (mut splitter, mut texts) = (Splitter::new(is_json), Vec::new());
        for mut chunk in input.as_bytes().chunks(3) {
            while let Some(text) = splitter.next(&mut chunk)? {
                texts.push(text);
            }
        }
        texts.extend(splitter.end()?);
        Ok(texts
            .iter()
            .map(|it| format!("{} {}", it.line, String::from_utf8_lossy(&it.bytes)))
            .collect())
    }

    #[test]
    fn empty_lines_are_skipped_and_counted() {
        assert_eq!(split(false, "\u{feff}abcde\r\n\r\n \nc").unwrap(), ["1 abcde", "3  ", "4 c"]);
    }

    #[test]
    fn objects_are_found_across_lines_and_in_arrays() {
        let input = "{\n \"a\": [{\"b\": \"}\\\"\\\\\"}]\n}\n  \n[{},\n{\"c\": 1}][]\x1e{}";
        let first = "1 {\n \"a\": [{\"b\": \"}\\\"\\\\\"}]\n}";
        assert_eq!(split(true, input).unwrap(), [first, "5 {}", "6 {\"c\": 1}", "6 {}"]);
    }

    #[test]
    fn what_is_no_complete_object_is_refused_with_its_cause() {
        for (input, cause) in [
            ("[\"order-1\", null]", "is an object"),
            ("\"text\"", "is an object"),
            ("[[{}]]", "is an object"),
            ("{\"a\": 1\n{}", "not closed before"),
            ("{\"a\": \"b\n", "not closed on its line"),
            ("[{}", "ends inside"),
        ] {
            assert!(split(true, input).unwrap_err().contains(cause), "{input}");
        }
    }
}
