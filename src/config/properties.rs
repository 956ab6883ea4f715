//! Parses Java properties, the format of RocketMQ's configuration files.
//!
//! The result is what a Java program reads from the same file. Comments begin with `#` or `!`. Key and value are
//! separated by `=`, `:` or white space. A backslash at the end of a line continues it. `\uXXXX` is an escape. Of a
//! repeated key the last value counts; the repetition is reported, because its author usually looks at the earlier
//! line.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, UTF_8, UTF_16LE, mem};
use raftmq_base::text_file::lines_with_ends;
use thiserror::Error;

/// Why a text is not a properties file.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum PropertiesError {
    /// `\u` is not followed by four hexadecimal digits.
    #[error(
        "line {line}: \\u must be followed by four hexadecimal digits; write a backslash as \\\\"
    )]
    Escape {
        /// The number of the line, from one.
        line: usize,
    },
    /// A value has no key.
    #[error("line {line}: no key before the separator; write `key = value`")]
    NoKey {
        /// The number of the line, from one.
        line: usize,
    },
}

/// The keys and values of one properties text.
#[derive(Debug, Clone, Default, Eq)]
pub struct Properties {
    values: BTreeMap<String, String>,
    duplicates: Vec<String>,
    /// The numbers of the lines that are not plainly `key=value`. What is read as their key may be part of a secret.
    irregular_lines: BTreeMap<String, usize>,
}

impl PartialEq for Properties {
    fn eq(&self, other: &Properties) -> bool {
        self.values == other.values && self.duplicates == other.duplicates
    }
}

impl Properties {
    /// Parses `text`.
    pub fn parse(text: &str) -> Result<Properties, PropertiesError> {
        let mut properties = Properties::default();
        for (line, logical) in logical_lines(text) {
            let (key, value) = split(&logical);
            let is_plain = key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
                && logical[key.len()..].trim_start().starts_with('=')
                // Base64 ends with this character.
                && !value.trim().trim_matches('=').is_empty();
            let key = unescape(key).ok_or(PropertiesError::Escape { line })?;
            let value = unescape(value).ok_or(PropertiesError::Escape { line })?;
            if key.is_empty() {
                return Err(PropertiesError::NoKey { line });
            }
            if !is_plain {
                properties.irregular_lines.insert(key.clone(), line);
            }
            // RocketMQ trims values, although Java itself keeps trailing white space.
            if properties.values.insert(key.clone(), value.trim().to_owned()).is_some() {
                properties.duplicates.push(key);
            }
        }
        Ok(properties)
    }

    /// The value of `key`.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Sets `key`, and replaces the value from the text.
    pub fn set(&mut self, key: &str, value: &str) {
        self.values.insert(key.to_owned(), value.trim().to_owned());
    }

    pub(crate) fn remove(&mut self, key: &str) -> Option<String> {
        self.values.remove(key)
    }

    /// All keys and values, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// How a message may refer to an unknown key: by its name, or by its line if it may be part of a secret.
    pub(crate) fn mention(&self, key: &str) -> String {
        self.irregular_lines
            .get(key)
            .map_or_else(|| key.to_owned(), |line| format!("in line {line}"))
    }

    /// Keys that occur more than once in the text.
    pub fn duplicates(&self) -> &[String] {
        &self.duplicates
    }
}

/// Returns `text` with `key` set to `value`. Every line that sets the key is replaced; if there is none, a line is
/// appended. Comments and order stay, so a handwritten file survives a change at run time.
pub fn replace_line(text: &str, key: &str, value: &str) -> String {
    replace_escaped(text, key, &value.replace('\\', "\\\\"))
}

/// Like [`replace_line`], for the bytes of a file. All other lines keep their bytes, whatever their encoding.
pub fn replace_line_in_file(bytes: &[u8], key: &str, value: &str) -> Vec<u8> {
    // Escapes are read the same way in every encoding.
    let escape = |unit| match u8::try_from(unit) {
        Ok(b'\\') => "\\\\".to_owned(),
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    let escaped = String::from_iter(value.encode_utf16().map(escape));
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let (mark, content) = bytes.split_at(mark_bytes);
    if encoding == UTF_8 {
        // Latin-1 maps each byte to one character and back.
        let changed = replace_escaped(&mem::decode_latin1(content), key, &escaped);
        return [mark, &mem::encode_latin1_lossy(&changed)].concat();
    }
    let changed = replace_escaped(&encoding.decode_without_bom_handling(content).0, key, &escaped);
    let bytes_of = if encoding == UTF_16LE { u16::to_le_bytes } else { u16::to_be_bytes };
    mark.iter().copied().chain(changed.encode_utf16().flat_map(bytes_of)).collect()
}

fn replace_escaped(text: &str, key: &str, escaped: &str) -> String {
    let first = lines_with_ends(text).next().unwrap_or_default();
    let end = Some(&first[without_end(first).len()..]).filter(|it| !it.is_empty()).unwrap_or("\n");
    let setting = format!("{key}={escaped}{end}");
    let (mut out, mut is_replaced) = (String::new(), false);
    let mut lines = lines_with_ends(text);
    while let Some(line) = lines.next() {
        let (mut whole, body) = (line.to_owned(), without_end(line).trim_start());
        let mut last = line;
        while !is_comment(body)
            && continues(without_end(last))
            && let Some(next) = lines.next()
        {
            whole.push_str(next);
            last = next;
        }
        let sets_key = split(body).0 == key;
        out.push_str(if sets_key { &setting } else { &whole });
        is_replaced |= sets_key;
    }
    if !out.is_empty() && !out.ends_with(['\r', '\n']) {
        out.push_str(end);
    }
    if !is_replaced {
        out.push_str(&setting);
    }
    out
}

fn without_end(line: &str) -> &str {
    line.trim_end_matches(['\r', '\n'])
}

/// Joins continued lines, and drops comments and empty lines. Each result carries the number of its first physical
/// line.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut result = Vec::new();
    let mut lines = lines_with_ends(text).map(without_end).enumerate();
    while let Some((index, line)) = lines.next() {
        // Editors on Windows put a byte order mark in front.
        let line = if index == 0 { line.trim_start_matches('\u{feff}') } else { line };
        let mut current = line.trim_start();
        if is_comment(current) {
            continue;
        }
        let mut logical = String::new();
        while continues(current) {
            logical.push_str(&current[..current.len() - 1]);
            current = lines.next().map_or("", |(_, next)| next.trim_start());
        }
        logical.push_str(current);
        if !logical.trim().is_empty() {
            result.push((index + 1, logical));
        }
    }
    result
}

fn is_comment(line: &str) -> bool {
    line.starts_with('#') || line.starts_with('!')
}

/// Whether the line continues on the next one: it ends with an odd number of backslashes.
fn continues(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// Splits a line at the first separator that is not escaped. The separator is white space, or one `=` or `:` with or
/// without white space around it.
fn split(line: &str) -> (&str, &str) {
    let is_space = |c: char| matches!(c, ' ' | '\t' | '\u{c}');
    let mut escaped = false;
    let end = line.find(|c: char| {
        let separates = !escaped && (matches!(c, '=' | ':') || is_space(c));
        escaped = !escaped && c == '\\';
        separates
    });
    let Some(end) = end else { return (line, "") };
    let (key, rest) = line.split_at(end);
    let rest = rest.trim_start_matches(is_space);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, rest.trim_start_matches(is_space))
}

fn unescape(text: &str) -> Option<String> {
    let mut out = String::with_capacity(text.len());
    // Escapes are UTF-16, in which a character beyond the first plane takes two units.
    let mut units = Vec::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let escaped = if c == '\\' { rest.next() } else { None };
        if escaped == Some('u') {
            let digits: String = rest.by_ref().take(4).collect();
            if digits.len() != 4 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                return None;
            }
            units.push(u16::from_str_radix(&digits, 16).ok()?);
            continue;
        }
        out.push_str(&String::from_utf16_lossy(&units));
        units.clear();
        match (c, escaped) {
            ('\\', Some('n')) => out.push('\n'),
            ('\\', Some('t')) => out.push('\t'),
            ('\\', Some('r')) => out.push('\r'),
            ('\\', Some('f')) => out.push('\u{c}'),
            ('\\', other) => out.extend(other),
            (plain, _) => out.push(plain),
        }
    }
    out.push_str(&String::from_utf16_lossy(&units));
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parser_accepts_java_properties_syntax() {
        let cases: &[(&str, &[(&str, &str)])] = &[
            ("a=1", &[("a", "1")]),
            ("  a = 1  \r\n", &[("a", "1")]),
            ("a:1\nb 2\nc\t=\t3", &[("a", "1"), ("b", "2"), ("c", "3")]),
            ("# a=1\n! b=2\n\n   # c=3", &[]),
            ("a=1\\\n   2\\\n3", &[("a", "123")]),
            ("a=x\\\\\nb=2", &[("a", "x\\"), ("b", "2")]),
            ("a=b=c:d", &[("a", "b=c:d")]),
            ("path=C\\:\\\\x", &[("path", "C:\\x")]),
            ("k\\=ey=v", &[("k=ey", "v")]),
            ("a=\\u0041\\tb", &[("a", "A\tb")]),
            ("a=\\u6d4B\\ud83d\\ude00!", &[("a", "测😀!")]),
            ("# old Mac\ra=1\r\rb=2\\\r  3\r", &[("a", "1"), ("b", "23")]),
            ("a", &[("a", "")]),
            ("a=1\na=2", &[("a", "2")]),
            ("\u{feff}a=1", &[("a", "1")]),
            ("a=trailing\\", &[("a", "trailing")]),
            ("n=x # no comment here", &[("n", "x # no comment here")]),
        ];
        for (text, expected) in cases {
            let properties = Properties::parse(text).unwrap();
            assert_eq!(&properties.iter().collect::<Vec<_>>(), expected, "{text:?}");
        }
    }

    #[test]
    fn a_parse_error_reports_its_line_number() {
        let escape = Properties::parse("a=1\n\nb=\\u12");
        assert_eq!(escape, Err(PropertiesError::Escape { line: 3 }));
        assert!(Properties::parse("a=\\u+041").is_err());
        assert_eq!(Properties::parse("a=1\n=2"), Err(PropertiesError::NoKey { line: 2 }));
    }

    #[test]
    fn the_properties_parser_reports_duplicate_keys() {
        let properties = Properties::parse("a=1\nb=1\na=2").unwrap();
        assert_eq!(properties.duplicates(), ["a"]);
    }

    #[test]
    fn replacing_a_key_in_a_config_file_preserves_the_other_lines() {
        let text = "# mine\na=1\nb=2\\\n  3\nc=4\n";
        assert_eq!(replace_line(text, "b", "9"), "# mine\na=1\nb=9\nc=4\n");
        assert_eq!(replace_line(text, "d", "5"), format!("{text}d=5\n"));
        let properties = Properties::parse(&replace_line("", "p", "C:\\x")).unwrap();
        assert_eq!(properties.get("p"), Some("C:\\x"));
    }

    #[test]
    fn replacing_a_key_keeps_the_other_bytes_in_every_encoding() {
        let replaced = |bytes: &[u8]| replace_line_in_file(bytes, "a", "é\\");
        assert_eq!(
            replaced(b"# \xc9\xbe\x95\\\r\na=1\r\nb=\\\n a\n# caf\xe9\n"),
            b"# \xc9\xbe\x95\\\r\na=\\u00e9\\\\\r\nb=\\\n a\n# caf\xe9\n"
        );
        let (before, after) = ("\u{feff}a=1\nb=订单\n", "\u{feff}a=\\u00e9\\\\\nb=订单\n");
        assert_eq!(replaced(before.as_bytes()), after.as_bytes());
        for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
            let utf_16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(bytes_of));
            assert_eq!(replaced(&utf_16(before)), utf_16(after));
        }
        assert_eq!(Properties::parse(after).unwrap().get("a"), Some("é\\"));
    }
}
