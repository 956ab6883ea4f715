//! The hash by which the broker filters messages on their tag.
//!
//! The hash equals Java's `String.hashCode` of the whole `TAGS` property, because clients compute the same number for
//! their subscriptions and compare it.

/// Returns the tag hash stored in a queue index entry: zero without a tag, otherwise Java's string hash, sign-extended.
pub fn tags_code(tags: &str) -> i64 {
    i64::from(java_string_hash(tags))
}

/// Java's `String.hashCode`: over UTF-16 code units, wrapping at 32 bits.
pub fn java_string_hash(text: &str) -> i32 {
    if text.is_ascii() {
        text.bytes().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
    } else {
        text.encode_utf16()
            .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
    }
}

/// The tags in a subscription text such as `TagA || TagB`, without blanks and empty parts.
pub fn split_expression(expression: &str) -> impl Iterator<Item = &str> {
    expression.split("||").map(str::trim).filter(|tag| !tag.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tag_hash_matches_java_string_hash_code() {
        // "TagA".hashCode() in Java.
        assert_eq!(tags_code("TagA"), 2_598_919);
        assert_eq!(tags_code(""), 0);
        // "中文".hashCode() and a pair of surrogates ("😀".hashCode()).
        assert_eq!(java_string_hash("中文"), 20_013 * 31 + 25_991);
        assert_eq!(java_string_hash("😀"), 0xD83D * 31 + 0xDE00);
        // Wraps to a negative number.
        assert_eq!(tags_code("zzzzzzzz"), i64::from(java_string_hash("zzzzzzzz")));
        assert!(tags_code("polygenelubricants") < 0);
    }

    #[test]
    fn tag_expressions_are_split_at_the_or_operator_and_trimmed() {
        let tags: Vec<_> = split_expression("TagA || TagB||  ||TagC ").collect();
        assert_eq!(tags, ["TagA", "TagB", "TagC"]);
    }
}
