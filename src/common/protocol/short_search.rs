//! Byte search in short strings, such as header fields and properties. For these, the call to `memchr` takes longer
//! than the search.

/// Returns the index of the first byte that is one of `needles`. Searches eight bytes at a time.
#[inline(always)]
pub fn find<const N: usize>(haystack: &[u8], needles: [u8; N]) -> Option<usize> {
    let (words, rest) = haystack.as_chunks::<8>();
    for (number, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let hits =
            needles.iter().fold(0, |hits, needle| hits | zero_bytes(word ^ repeated(*needle)));
        if hits != 0 {
            return Some(8 * number + hits.trailing_zeros() as usize / 8);
        }
    }
    Some(8 * words.len() + rest.iter().position(|byte| needles.contains(byte))?)
}

/// A word of eight equal bytes.
#[inline]
const fn repeated(byte: u8) -> u64 {
    u64::from_ne_bytes([byte; 8])
}

/// Marks the top bit of each zero byte. Bytes above the first zero byte may be marked wrongly.
#[inline]
const fn zero_bytes(word: u64) -> u64 {
    word.wrapping_sub(repeated(0x01)) & !word & repeated(0x80)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn short_byte_search_agrees_with_memchr(
            bytes in prop::collection::vec(prop_oneof![0..12u8, 0x7F..0x84u8, any::<u8>()], 0..40)
        ) {
            prop_assert_eq!(super::find(&bytes, [2]), memchr::memchr(2, &bytes));
            prop_assert_eq!(super::find(&bytes, [1, 2]), memchr::memchr2(1, 2, &bytes));
        }
    }
}
