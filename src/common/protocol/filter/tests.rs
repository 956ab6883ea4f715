//! Expressions and their results, from a table and at random.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use crate::properties::PropertiesBuilder;

const CASES: &str = include_str!("cases.txt");

fn outcome(expression: &str, properties: &[u8]) -> &'static str {
    match PropertyFilter::parse(expression) {
        Ok(filter) if filter.selects(properties) => "yes",
        Ok(_) => "no",
        Err(_) => "refused",
    }
}

#[test]
fn sql92_filters_select_the_same_messages_as_rocketmq() {
    let (mut properties, mut wrong, mut count) = (bytes::Bytes::new(), Vec::new(), 0);
    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (wanted, rest) = line.split_once(' ').unwrap_or((line, ""));
        if wanted == "message" {
            let mut builder = PropertiesBuilder::new();
            for (key, value) in rest.split(' ').map(|pair| pair.split_once('=').unwrap()) {
                builder.put(key, value);
            }
            properties = builder.build();
            continue;
        }
        count += 1;
        let found = outcome(rest, &properties);
        if found != wanted {
            wrong.push(format!("{found}: {line}"));
        }
    }
    assert!(count > 150, "{count} cases");
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn filter_parse_errors_give_the_cause_and_position() {
    for (text, character, message) in [
        ("a = ", 5, "expected a property or a value, found the end"),
        ("ä = 1", 1, "`ä` has no meaning here"),
        ("a = 'ä' b = 2", 9, "expected AND, OR or the end, found the name b"),
        ("a != 1", 3, "`!` has no meaning here; write <> for unequal"),
        ("a between 5 and 1", 11, "the lower bound comes first"),
        ("a = null", 5, "nothing equals NULL; write IS NULL"),
        ("a in (5)", 7, "expected a text in quotes, found the number 5"),
        ("b = 1 and a > 'x'", 15, "only numbers and properties can be compared by order"),
        ("a = 'x", 5, "this text has no closing quote"),
        ("a = 1 /* x", 7, "this comment has no end"),
    ] {
        let error = PropertyFilter::parse(text).unwrap_err();
        assert_eq!((error.character, error.message.as_str()), (character, message), "{text}");
    }
}

#[test]
fn a_filter_uses_the_last_value_of_a_duplicate_property() {
    assert_eq!(outcome("a = 2", b"a\x011\x02a\x012\x02"), "yes");
    assert_eq!(outcome("a = 1", b"a\x011\x02a\x012\x02"), "no");
}

#[test]
fn oversized_or_deeply_nested_filter_expressions_are_rejected() {
    let refused = |text: &str, why: &str| {
        let message = PropertyFilter::parse(text).unwrap_err().message;
        assert!(message.contains(why), "{message}");
    };
    let nested = |levels: usize| format!("{}a = 1{}", "(".repeat(levels), ")".repeat(levels));
    assert_eq!(outcome(&nested(DEPTH_MAX - 1), b"a\x011"), "yes");
    refused(&nested(DEPTH_MAX), "levels");
    refused(&"(".repeat(EXPRESSION_BYTES_MAX), "levels");
    refused(&"NOT ".repeat(10_000), "levels");
    refused(&"- ".repeat(10_000), "levels");
    refused(&format!("a{}", " = TRUE".repeat(500)), "levels");
    refused(&format!("a{}", " IS NULL".repeat(500)), "levels");
    let wide = |conditions: usize| vec!["a = 1"; conditions].join(" OR ");
    assert_eq!(outcome(&wide(OPERATORS_MAX / 2), b"a\x011"), "yes");
    refused(&wide(OPERATORS_MAX), "operators");
    let names = |count: usize| (0..count).map(|n| format!("a{n} = 1")).collect::<Vec<_>>();
    assert_eq!(outcome(&names(NAMES_MAX).join(" OR "), b"a0\x011"), "yes");
    refused(&names(NAMES_MAX + 1).join(" OR "), "properties");
    refused(&" ".repeat(EXPRESSION_BYTES_MAX + 1), "bytes");
}

/// Tokens that often form valid expressions in random order.
fn word() -> impl Strategy<Value = String> {
    let words = "a b ab 1 2.5 -1 1e400 99999999999999999999 'a' '1' '' ' = <> > >= < <= ( ) , + - NOT AND OR IN \
                 IS NULL TRUE FALSE BETWEEN CONTAINS STARTSWITH ENDSWITH /* */ -- ä \u{1}";
    prop::sample::select(words.split(' ').collect::<Vec<_>>()).prop_map(str::to_owned)
}

proptest! {
    #[test]
    fn the_filter_never_panics_on_arbitrary_text(
        text in any::<String>(), properties in prop::collection::vec(0u8..99, 0..60)
    ) {
        outcome(&text, &properties);
    }

    #[test]
    fn the_filter_never_panics_on_arbitrary_token_sequences(
        words in prop::collection::vec(word(), 0..12),
        values in prop::collection::vec("[a-b0-9.]{1,3}", 2),
    ) {
        let properties = format!("a\u{1}{}\u{2}b\u{1}{}", values[0], values[1]);
        outcome(&words.join(" "), properties.as_bytes());
        outcome(&words.concat(), properties.as_bytes());
    }
}
