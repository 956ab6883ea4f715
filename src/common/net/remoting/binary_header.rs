//! Decodes headers in the binary ROCKETMQ format.
//!
//! Invariant: every length is checked against the remaining bytes before it is used. A header whose
//! names and values are not valid UTF-8 is refused.

use std::ops::Range;

use bytes::BytesMut;
use bytestring::ByteString;

use super::command::{Language, RemotingCommand, SerializeType};
use super::ext_fields::{ExtFields, FIELDS_CAPACITY, Field};
use super::json_header::HeaderError;
use super::limits::EXT_FIELDS_MAX;

/// Reads a header. The values remain slices of the given bytes.
///
/// # Errors
/// When the header is malformed. The error says what is wrong, and where.
pub fn decode(mut header: BytesMut) -> Result<RemotingCommand, HeaderError> {
    let header_bytes = header.len();
    let mut reader = Reader { bytes: &mut header, at: 0 };
    let mut command = RemotingCommand::request(i32::from(i16::from_be_bytes(reader.array()?)));
    command.serialize_type = SerializeType::RocketMq;
    command.language = Language(reader.array::<1>()?[0]);
    command.version = i32::from(i16::from_be_bytes(reader.array()?));
    command.opaque = i32::from_be_bytes(reader.array()?);
    command.flag = i32::from_be_bytes(reader.array()?);
    let remark_length = reader.length4()?;
    let remark = reader.text(remark_length)?;
    let ext_length = reader.length4()?;
    if ext_length != header_bytes - reader.at {
        return reader.fail("the length of its fields is wrong");
    }
    let mut fields = Vec::with_capacity(FIELDS_CAPACITY);
    while reader.at < header_bytes {
        if fields.len() == EXT_FIELDS_MAX {
            return reader.fail("too many fields");
        }
        let key_length = i16::from_be_bytes(reader.array()?);
        let Ok(key_length) = usize::try_from(key_length) else {
            return reader.fail("a length is negative");
        };
        let key = reader.text(key_length)?;
        let value_length = reader.length4()?;
        fields.push(Field::new(key, reader.text(value_length)?));
    }
    let text = ByteString::try_from(header.freeze()).map_err(|error| HeaderError::Malformed {
        what: "a text is not UTF-8",
        at: error.valid_up_to(),
    })?;
    command.remark = (!remark.is_empty()).then(|| text[remark].to_owned());
    command.ext_fields = ExtFields::from_header(text, fields);
    Ok(command)
}

struct Reader<'a> {
    bytes: &'a mut [u8],
    at: usize,
}

impl Reader<'_> {
    fn fail<T>(&self, what: &'static str) -> Result<T, HeaderError> {
        Err(HeaderError::Malformed { what, at: self.at })
    }

    /// Takes the bytes of a number and zeroes them, so that one UTF-8 check of the header covers each of its texts.
    fn array<const N: usize>(&mut self) -> Result<[u8; N], HeaderError> {
        let Some(taken) = self.bytes[self.at..].first_chunk_mut::<N>() else {
            return self.fail("it ends too early");
        };
        self.at += N;
        Ok(std::mem::replace(taken, [0; N]))
    }

    fn length4(&mut self) -> Result<usize, HeaderError> {
        match usize::try_from(i32::from_be_bytes(self.array()?)) {
            Ok(length) => Ok(length),
            Err(_) => self.fail("a length is negative"),
        }
    }

    fn text(&mut self, length: usize) -> Result<Range<usize>, HeaderError> {
        if self.bytes.len() - self.at < length {
            return self.fail("it ends too early");
        }
        let begin = self.at;
        self.at += length;
        Ok(begin..self.at)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::remoting::encode::{HeaderParts, put_header};
    use proptest::prelude::*;

    #[test]
    fn a_binary_header_decodes_from_golden_bytes() {
        let header = BytesMut::from(
            &b"\x00\x11\x09\x01\xDF\x01\x02\x03\x04\x00\x00\x00\x01\x00\x00\x00\x02no\x00\x00\x00\x09\x00\x01k\x00\x00\x00\x02vv"[..],
        );
        let command = decode(header).unwrap();
        assert_eq!((command.code, command.version), (17, 479));
        assert_eq!(command.language, Language::GO);
        assert_eq!(command.opaque, 0x0102_0304);
        assert_eq!(command.remark.as_deref(), Some("no"));
        assert_eq!(command.ext_fields.iter().collect::<Vec<_>>(), [("k", "vv")]);
    }

    #[test]
    fn a_utf8_character_split_across_field_name_and_value_is_rejected() {
        let fields = b"\0\0\0\x08\0\x01\xC3\0\0\0\x01\xA4";
        let header = BytesMut::from_iter([0; 17].iter().chain(fields));
        assert_eq!(
            decode(header).unwrap_err(),
            HeaderError::Malformed { what: "a text is not UTF-8", at: 23 }
        );
    }

    proptest! {
        #[test]
        fn a_binary_header_round_trips(
            fields in prop::collection::btree_map("[a-z]{1,9}", any::<String>(), 0..8),
            remark in prop::option::of("[a-z]{1,9}"),
            code in any::<i16>(),
            opaque in any::<i32>(),
        ) {
            let mut out = BytesMut::new();
            let parts = HeaderParts::response(i32::from(code), opaque, remark.as_deref());
            put_header(&mut out, SerializeType::RocketMq, &parts, |ext| {
                fields.iter().for_each(|(key, value)| ext.put(key, value));
            });
            let command = decode(out).unwrap();
            prop_assert_eq!((command.code, command.opaque), (i32::from(code), opaque));
            prop_assert_eq!(&command.remark, &remark);
            let read: std::collections::BTreeMap<_, _> =
                command.ext_fields.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            prop_assert_eq!(read, fields);
        }

        #[test]
        fn decoding_arbitrary_binary_headers_never_panics(bytes in prop::collection::vec(0u8..4, 0..60)) {
            let _ = decode(BytesMut::from(&bytes[..]));
        }
    }
}
