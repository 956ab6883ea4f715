//! Reads text files in the encodings that people use: UTF-8 with or without a byte order mark, UTF-16 with one, and
//! GBK.
//!
//! Every text that a Java program would read is accepted. Bytes in none of these encodings are read as Latin-1, as Java
//! does. So is text that is valid GBK only by chance.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use encoding_rs::{Encoding, GB18030, UTF_8};

/// The text of a file.
///
/// # Errors
/// When the file cannot be read, or does not contain text. The error says which.
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    let text = decode(&bytes)?;
    // Releases read Latin-1 as GBK, and have made a store under the misread name.
    let names_store = |(old, new): (&str, &str)| {
        old != new && old.split_once('=').is_some_and(|(_, it)| Path::new(it.trim()).is_dir())
    };
    if std::str::from_utf8(&bytes).is_err()
        && let Some(old) = GB18030.decode_without_bom_handling_and_without_replacement(&bytes)
        && old.lines().zip(text.lines()).any(names_store)
    {
        tracing::warn!(file = %path.display(), "read as GBK, because that names a directory that exists; save it as UTF-8");
        return Ok(old.into_owned());
    }
    Ok(text.into_owned())
}

/// Decodes the bytes of a file.
///
/// # Errors
/// When the bytes are not text.
pub fn decode(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    let no_text = |why| io::Error::new(io::ErrorKind::InvalidData, why);
    if let Some((encoding, mark_bytes)) = Encoding::for_bom(bytes).filter(|(of, _)| *of != UTF_8) {
        let text =
            encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark_bytes..]);
        return text.ok_or_else(|| {
            no_text("it begins as UTF-16 but is not valid UTF-16; save it as UTF-8")
        });
    }
    if bytes.contains(&0) {
        return Err(no_text(
            "it contains zero bytes, so it is not text, or UTF-16 without a byte order mark; save \
             it as UTF-8",
        ));
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Ok(Cow::Borrowed(text));
    }
    // GB18030 includes all of GBK.
    let chinese = GB18030.decode_without_bom_handling_and_without_replacement(bytes);
    Ok(chinese
        .filter(|_| looks_chinese(bytes))
        .unwrap_or_else(|| encoding_rs::mem::decode_latin1(bytes)))
}

/// An accented letter and the byte after it are mostly valid GBK too. But accents come alone or in pairs within a word,
/// and Chinese comes in longer runs or apart from letters.
fn looks_chinese(bytes: &[u8]) -> bool {
    let mut end = 0_usize;
    bytes.chunk_by(|a, b| a.is_ascii() == b.is_ascii()).any(|run| {
        let neighbours = [end.wrapping_sub(1), end + run.len()];
        let letters = neighbours
            .iter()
            .filter(|at| bytes.get(**at).is_some_and(u8::is_ascii_alphabetic))
            .count();
        end += run.len();
        match run {
            [..0x80, ..] | [_] => false,
            // These bytes begin the common characters, and are no lower-case letters in Latin-1.
            [..0xd8, _] => letters < 2,
            [_, _] => letters == 0,
            _ => true,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_utf16_gbk_and_latin1_text_is_decoded() {
        let utf_16 = |text: &str, bytes_of: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(bytes_of).collect()
        };
        let text = "# 删除文件\r\na=é😀\n";
        let marked = format!("\u{feff}{text}");
        assert_eq!(decode(text.as_bytes()).unwrap(), text);
        assert_eq!(decode(marked.as_bytes()).unwrap(), text);
        assert_eq!(decode(&utf_16(&marked, u16::to_le_bytes)).unwrap(), text);
        assert_eq!(decode(&utf_16(&marked, u16::to_be_bytes)).unwrap(), text);
        assert_eq!(decode(b"# \xc9\xbe\xb3\xfd\xce\xc4\xbc\xfe").unwrap(), "# 删除文件");
        assert_eq!(decode(b"# caf\xe9\na=1").unwrap(), "# café\na=1");
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn malformed_utf16_is_rejected_with_the_cause() {
        let cause = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert!(cause(b"a\0=\0b\0").contains("without a byte order mark"));
        assert!(cause(b"\xff\xfea\0\x00\xd8").contains("begins as UTF-16"));
    }

    #[test]
    fn accents_are_not_taken_for_chinese_nor_chinese_for_accents() {
        for text in ["a=Bestätigung", "Größe", "süß", "Übung", "ações", "AÇÕES", "señal", "20 °C"]
        {
            assert_eq!(decode(&encoding_rs::mem::encode_latin1_lossy(text)).unwrap(), text);
        }
        for text in ["a=/data/订单", "A区", "# 鑫", "my訂單queue"] {
            assert_eq!(decode(&GB18030.encode(text).0).unwrap(), text);
        }
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "an operator's file")]
    fn a_store_under_a_misread_name_is_still_found() {
        let dir = tempfile::tempdir().unwrap();
        let (file, line) = (
            dir.path().join("conf"),
            format!("storePathRootDir={}/Bestätigung", dir.path().display()),
        );
        let bytes = encoding_rs::mem::encode_latin1_lossy(&line);
        std::fs::write(&file, &bytes).unwrap();
        assert_eq!(read(&file).unwrap(), line);
        let misread = GB18030.decode(&bytes).0;
        std::fs::create_dir(misread.split_once('=').unwrap().1).unwrap();
        assert_eq!(read(&file).unwrap(), misread);
    }
}
