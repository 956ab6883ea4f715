//! Findings in Simplified Chinese. The translations in `chinese.txt` are model-written.
//!
//! The file has pairs of lines with an empty line between: an English text, in which `{0}`, `{1}` and so on stand for
//! any text, and its translation. The first pair that fits is taken.

const PAIRS: &str = include_str!("chinese.txt");

fn pairs() -> impl Iterator<Item = (&'static str, &'static str)> {
    PAIRS.trim_end().split("\n\n").filter_map(|pair| pair.split_once('\n'))
}

/// Translates a finding's text. Substituted values are translated recursively where possible.
pub(super) fn of(english: &str) -> Option<String> {
    let (values, chinese) =
        pairs().find_map(|(pattern, chinese)| Some((values(pattern, english)?, chinese)))?;
    let (mut text, mut rest) = (String::new(), chinese);
    while let Some((before, at, after)) = split_at_placeholder(rest) {
        let value = values.get(at).copied().unwrap_or_default();
        text.extend([before, of(value).as_deref().unwrap_or(value)]);
        rest = after;
    }
    Some(text + rest)
}

/// Splits `pattern` at its first placeholder into prefix, placeholder number and suffix.
fn split_at_placeholder(pattern: &str) -> Option<(&str, usize, &str)> {
    let (before, rest) = pattern.split_once('{')?;
    let (number, after) = rest.split_once('}')?;
    Some((before, number.parse().ok()?, after))
}

/// Matches `text` against `pattern` and returns the placeholder values.
fn values<'a>(pattern: &str, text: &'a str) -> Option<Vec<&'a str>> {
    let Some((before, _, mut pattern)) = split_at_placeholder(pattern) else {
        return (pattern == text).then(Vec::new);
    };
    let (mut values, mut text) = (Vec::new(), text.strip_prefix(before)?);
    while let Some((between, _, after)) = split_at_placeholder(pattern) {
        let (value, rest) = text.split_once(between)?;
        values.push(value);
        (pattern, text) = (after, rest);
    }
    values.push(text.strip_suffix(pattern)?);
    Some(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_chinese_translation_is_found_by_its_english_text_and_keeps_placeholders() {
        assert_eq!(pairs().count(), PAIRS.split("\n\n").count());
        let filled = |text: &str| text.replace('{', "<").replace('}', ">");
        for (english, chinese) in pairs() {
            assert_eq!(of(&filled(english)), Some(filled(chinese)));
            assert_eq!(english.matches('{').count(), chinese.matches('{').count(), "{english}");
        }
        assert_eq!(of("all is lost"), None);
    }
}
