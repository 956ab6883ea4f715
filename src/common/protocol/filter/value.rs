//! The values that an expression has for a message, and their comparison.

use std::cmp::Ordering;

/// The result of an expression or a part of one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Value<'a> {
    /// The value of a property that the message lacks.
    Null,
    /// The value of a property, or a text in the expression.
    Text(&'a [u8]),
    Integer(i64),
    Decimal(f64),
    Boolean(bool),
}

/// A text that is not a number was compared with a number. The message is then not selected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotANumber;

impl Value<'_> {
    /// Whether both values are equal. Null is never equal to anything.
    pub fn equals(self, other: Value<'_>) -> Result<bool, NotANumber> {
        match (self, other) {
            (Value::Text(one), Value::Text(other)) => Ok(one == other),
            (Value::Boolean(one), Value::Boolean(other)) => Ok(one == other),
            (Value::Text(text), Value::Boolean(boolean))
            | (Value::Boolean(boolean), Value::Text(text)) => {
                Ok(text.eq_ignore_ascii_case(b"true") == boolean)
            }
            // A number never equals a boolean, and null never equals anything.
            (Value::Boolean(_) | Value::Null, _) | (_, Value::Boolean(_) | Value::Null) => {
                Ok(false)
            }
            _ => Ok(self.order(other)? == Ordering::Equal),
        }
    }

    /// Compares two values as numbers.
    pub fn order(self, other: Value<'_>) -> Result<Ordering, NotANumber> {
        match (self, other) {
            (Value::Integer(one), Value::Integer(other)) => Ok(one.cmp(&other)),
            (Value::Text(text), Value::Integer(number)) => Ok(integer(text)?.cmp(&number)),
            (Value::Integer(number), Value::Text(text)) => Ok(number.cmp(&integer(text)?)),
            _ => Ok(self.decimal()?.total_cmp(&other.decimal()?)),
        }
    }

    fn decimal(self) -> Result<f64, NotANumber> {
        match self {
            Value::Decimal(number) => Ok(number),
            #[allow(clippy::cast_precision_loss, reason = "as Java widens a long")]
            Value::Integer(number) => Ok(number as f64),
            Value::Text(text) => decimal(text),
            Value::Boolean(_) | Value::Null => Err(NotANumber),
        }
    }
}

fn integer(text: &[u8]) -> Result<i64, NotANumber> {
    std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or(NotANumber)
}

/// Parses a decimal as Java does, except for the hexadecimal form. Blanks around the number and a type suffix are
/// allowed. `NaN` and `Infinity` are accepted only in this spelling.
fn decimal(text: &[u8]) -> Result<f64, NotANumber> {
    let text = std::str::from_utf8(text).map_err(|_| NotANumber)?;
    let text = text.trim_matches(|character| character <= ' ');
    match text.trim_start_matches(['+', '-']) {
        // Java has one NaN, which has no sign.
        "NaN" if text.len() <= 4 => return Ok(f64::NAN),
        "Infinity" => {}
        digits if !digits.starts_with(|first: char| first.is_ascii_digit() || first == '.') => {
            return Err(NotANumber);
        }
        _ => {}
    }
    let number = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    number.parse().map_err(|_| NotANumber)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sql_filters_parse_decimal_strings_as_java_does() {
        for (text, number) in [
            (" 1.5 ", Some(1.5)),
            ("-2", Some(-2.0)),
            ("+.5e1", Some(5.0)),
            ("5.", Some(5.0)),
            ("1.5f", Some(1.5)),
            ("2D", Some(2.0)),
            ("Infinity", Some(f64::INFINITY)),
            ("-Infinity", Some(f64::NEG_INFINITY)),
            ("", None),
            (".", None),
            ("1.5ff", None),
            ("infinity", None),
            ("inf", None),
            ("nan", None),
            ("--1", None),
            ("1 2", None),
            ("--NaN", None),
        ] {
            assert_eq!(decimal(text.as_bytes()).ok(), number, "{text:?}");
        }
        assert!(decimal(b"-NaN").is_ok_and(|number| number.is_nan() && number.is_sign_positive()));
        assert_eq!(decimal(&[0xff]), Err(NotANumber));
    }
}
