//! Decodes message bodies for display, in the charset that the operator specifies.
//!
//! Invalid bytes are shown as replacement characters, never dropped.

use std::borrow::Cow;
use std::str::FromStr;

use encoding_rs::Encoding;

/// A charset by one of its names, such as `UTF-8` or `GBK`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Charset(&'static Encoding);

/// Error for an unknown charset name.
#[derive(Debug, thiserror::Error)]
#[error("{0} is not a known charset; use one such as UTF-8, GBK, Shift_JIS or ISO-8859-1")]
pub struct UnknownCharset(String);

impl FromStr for Charset {
    type Err = UnknownCharset;

    fn from_str(name: &str) -> Result<Charset, UnknownCharset> {
        let found = Encoding::for_label(name.as_bytes());
        found.map(Charset).ok_or_else(|| UnknownCharset(name.to_owned()))
    }
}

impl Charset {
    /// Decodes `bytes` in this charset.
    pub fn text(self, bytes: &[u8]) -> Cow<'_, str> {
        self.0.decode_without_bom_handling(bytes).0
    }
}

impl Default for Charset {
    fn default() -> Charset {
        Charset(encoding_rs::UTF_8)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_admin_cli_decodes_message_bodies_with_the_requested_charset() {
        let shown =
            |name: &str, bytes: &[u8]| name.parse::<Charset>().unwrap().text(bytes).into_owned();
        assert_eq!(shown("GBK", &[0xc4, 0xe3, 0xba, 0xc3]), "你好");
        assert_eq!(shown("gb2312", &[0xc4, 0xe3]), "你");
        assert_eq!(shown("UTF-8", "你\u{feff}好".as_bytes()), "你\u{feff}好");
        assert_eq!(shown("UTF-8", &[b'a', 0xff, b'b']), "a\u{fffd}b");
        assert_eq!(shown("ISO-8859-1", &[0xe9]), "é");
        assert!("EBCDIC-9".parse::<Charset>().is_err());
    }
}
