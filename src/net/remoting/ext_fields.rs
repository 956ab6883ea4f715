//! The named fields of a header.
//!
//! Invariant: fields read from a header are ranges in it, not copies. The header and the added
//! fields are valid UTF-8. Of two fields with the same name the last one counts.

use std::fmt;

use bytes::Bytes;

use super::encode::ExtValue;

/// A field that is missing or has an unusable value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// A required field is missing.
    #[error("the request lacks the required field `{field}`")]
    Missing {
        /// Field name.
        field: &'static str,
    },
    /// The field's value cannot be read.
    #[error("the field `{field}` is `{value}`, which is not {expected}")]
    Invalid {
        /// Field name.
        field: &'static str,
        /// Field value, truncated if long.
        value: String,
        /// The expected kind of value.
        expected: &'static str,
    },
}

/// Byte ranges of a field's name and value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Field {
    pub(super) key_begin: u32,
    pub(super) key_end: u32,
    pub(super) value_begin: u32,
    pub(super) value_end: u32,
    /// Whether the ranges refer to `added` instead of `header`.
    pub(super) is_added: bool,
}

/// Named fields of a header, in order of appearance.
#[derive(Clone, Default)]
pub struct ExtFields {
    header: Bytes,
    added: Vec<u8>,
    fields: Vec<Field>,
}

impl ExtFields {
    /// Fields that were found in a header. The caller has checked that the header is valid UTF-8
    /// and that the ranges begin and end between characters.
    pub(super) fn from_header(header: Bytes, fields: Vec<Field>) -> Self {
        Self { header, added: Vec::new(), fields }
    }

    fn text(&self, field: &Field, begin: u32, end: u32) -> &str {
        let source: &[u8] = if field.is_added { &self.added } else { &self.header };
        std::str::from_utf8(&source[begin as usize..end as usize])
            .expect("headers are checked when read, and only text is added")
    }

    fn key_is(&self, field: &Field, key: &[u8]) -> bool {
        let source: &[u8] = if field.is_added { &self.added } else { &self.header };
        let name = &source[field.key_begin as usize..field.key_end as usize];
        // Field names in a send request are single letters. Comparing the first byte avoids a call per field.
        name.len() == key.len() && name.first() == key.first() && name == key
    }

    fn position(&self, key: &str) -> Option<usize> {
        self.fields.iter().rposition(|field| self.key_is(field, key.as_bytes()))
    }

    /// Value of a field.
    pub fn get(&self, key: &str) -> Option<&str> {
        let field = &self.fields[self.position(key)?];
        Some(self.text(field, field.value_begin, field.value_end))
    }

    /// Value of a required field.
    ///
    /// # Errors
    /// When the field is missing.
    pub fn require(&self, key: &'static str) -> Result<&str, FieldError> {
        self.get(key).ok_or(FieldError::Missing { field: key })
    }

    /// Value of a field that is a 32-bit integer. An empty value counts as absent.
    ///
    /// # Errors
    /// When the value is not such an integer.
    pub fn get_i32(&self, key: &'static str) -> Result<Option<i32>, FieldError> {
        self.get(key).map_or(Ok(None), |value| parse_i32(key, value))
    }

    /// Value of a field that is a 64-bit integer. An empty value counts as absent.
    ///
    /// # Errors
    /// When the value is not such an integer.
    pub fn get_i64(&self, key: &'static str) -> Result<Option<i64>, FieldError> {
        self.get(key).map_or(Ok(None), |value| parse_i64(key, value))
    }

    /// Value of a boolean field. An empty value counts as absent.
    ///
    /// # Errors
    /// When the value is not a boolean.
    pub fn get_bool(&self, key: &'static str) -> Result<Option<bool>, FieldError> {
        self.get(key).map_or(Ok(None), |value| parse_bool(key, value))
    }

    /// Sets a field, and replaces its former value.
    pub fn insert(&mut self, key: &str, value: impl ExtValue) {
        match self.position(key) {
            Some(position) => self.fields[position] = self.add(key, value),
            None => self.push(key, value),
        }
    }

    /// Adds a field that does not exist yet.
    pub(super) fn push(&mut self, key: &str, value: impl ExtValue) {
        if self.fields.capacity() == 0 {
            self.fields.reserve(16);
            self.added.reserve(256);
        }
        let field = self.add(key, value);
        self.fields.push(field);
    }

    fn add(&mut self, key: &str, value: impl ExtValue) -> Field {
        let key_begin = self.added.len();
        self.added.extend_from_slice(key.as_bytes());
        let value_begin = self.added.len();
        value.with_text(|text| self.added.extend_from_slice(text.as_bytes()));
        let at = |offset: usize| u32::try_from(offset).expect("fields are far shorter than 4 GiB");
        Field {
            key_begin: at(key_begin),
            key_end: at(value_begin),
            value_begin: at(value_begin),
            value_end: at(self.added.len()),
            is_added: true,
        }
    }

    /// Removes a field.
    pub fn remove(&mut self, key: &str) {
        while let Some(position) = self.position(key) {
            self.fields.remove(position);
        }
    }

    /// All fields in order of appearance.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        // A JSON header is valid text as a whole. One check of the whole replaces a check of each
        // part.
        let whole = std::str::from_utf8(&self.header).ok();
        let part = move |field: &Field, begin: u32, end: u32| {
            let sliced = match whole {
                Some(whole) if !field.is_added => whole.get(begin as usize..end as usize),
                _ => None,
            };
            sliced.unwrap_or_else(|| self.text(field, begin, end))
        };
        self.fields.iter().map(move |field| {
            let key = part(field, field.key_begin, field.key_end);
            (key, part(field, field.value_begin, field.value_end))
        })
    }

    /// Number of fields.
    pub fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns an upper bound on the total size of all names and values.
    pub fn bytes(&self) -> usize {
        self.header.len() + self.added.len()
    }

    /// Whether there are no fields.
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// A copy of the fields with its own memory.
    #[must_use]
    pub fn detached(&self) -> Self {
        let mut copy = Self::default();
        for (key, value) in self.iter() {
            copy.insert(key, value);
        }
        copy
    }
}

impl fmt::Debug for ExtFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

fn invalid(field: &'static str, value: &str, expected: &'static str) -> FieldError {
    FieldError::Invalid { field, value: value.chars().take(64).collect(), expected }
}

/// Parses an integer field. An empty text counts as absent.
pub(super) fn parse_i32(field: &'static str, value: &str) -> Result<Option<i32>, FieldError> {
    if value.is_empty() {
        return Ok(None);
    }
    let read = value.parse().or_else(|_| value.trim().parse());
    read.map(Some).map_err(|_| invalid(field, value, "a 32-bit integer"))
}

/// Parses an integer field. An empty text counts as absent.
pub(super) fn parse_i64(field: &'static str, value: &str) -> Result<Option<i64>, FieldError> {
    if value.is_empty() {
        return Ok(None);
    }
    let read = value.parse().or_else(|_| value.trim().parse());
    read.map(Some).map_err(|_| invalid(field, value, "a 64-bit integer"))
}

/// Parses a boolean field. An empty text counts as absent. The C++ client writes `1` and `0`: if
/// `1` were not true, its batch would be stored as one message with an unreadable body.
pub(super) fn parse_bool(field: &'static str, value: &str) -> Result<Option<bool>, FieldError> {
    match value {
        "" => Ok(None),
        "true" | "1" => Ok(Some(true)),
        "false" | "0" => Ok(Some(false)),
        _ if value.eq_ignore_ascii_case("true") => Ok(Some(true)),
        _ if value.eq_ignore_ascii_case("false") => Ok(Some(false)),
        _ => Err(invalid(field, value, "`true` or `false`")),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn inserted_fields_replace_each_other() {
        let mut fields = ExtFields::default();
        fields.insert("queueId", 3);
        fields.insert("topic", "T");
        fields.insert("queueId", 4i64);
        fields.insert("batch", true);
        assert_eq!(
            fields.iter().collect::<Vec<_>>(),
            [("queueId", "4"), ("topic", "T"), ("batch", "true")]
        );
        assert_eq!(fields.get_i32("queueId"), Ok(Some(4)));
        assert_eq!(fields.get_bool("batch"), Ok(Some(true)));
        assert_eq!(parse_bool("batch", "1"), Ok(Some(true)));
        assert_eq!(parse_bool("unitMode", "0"), Ok(Some(false)));
        fields.remove("topic");
        assert_eq!(fields.require("topic"), Err(FieldError::Missing { field: "topic" }));
        assert_eq!(fields.detached().iter().count(), 2);
    }

    #[test]
    fn errors_name_the_field() {
        let mut fields = ExtFields::default();
        fields.insert("queueId", "x");
        fields.insert("flag", "");
        assert_eq!(
            fields.get_i32("queueId").unwrap_err().to_string(),
            "the field `queueId` is `x`, which is not a 32-bit integer"
        );
        assert_eq!(fields.get_i64("flag"), Ok(None));
        assert_eq!(fields.get_i64("absent"), Ok(None));
        assert!(fields.get_bool("queueId").is_err());
    }
}
