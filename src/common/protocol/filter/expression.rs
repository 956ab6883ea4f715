//! A parsed expression, and its evaluation for a message.
//!
//! Evaluation uses three-valued logic. A comparison with a missing property is neither TRUE nor FALSE, and the same
//! holds for conditions that depend on it.

use std::cmp::Ordering;

use memchr::memmem;

use super::named::Values;
use super::value::{NotANumber, Value};

/// An expression, or a part of one.
#[derive(Debug, Clone, PartialEq)]
pub enum Expression {
    Text(Box<str>),
    Integer(i64),
    Decimal(f64),
    Boolean(bool),
    Null,
    /// A property, by its index in [`PropertyFilter`](super::PropertyFilter)'s names.
    Property(usize),
    /// A property used as a condition. Its value is a string, which is never TRUE.
    BareProperty(usize),
    Negative(Box<Expression>),
    Not(Box<Expression>),
    All(Vec<Expression>),
    Any(Vec<Expression>),
    IsNull(Box<Expression>),
    Equal(Box<[Expression; 2]>),
    Ordered(Comparison, Box<[Expression; 2]>),
    /// A value with its lower and upper bound, both included.
    Between(Box<[Expression; 3]>),
    NotBetween(Box<[Expression; 3]>),
    /// Whether a property is one of these texts. They are sorted.
    In {
        property: usize,
        texts: Vec<Box<str>>,
        negated: bool,
    },
    /// Whether a text contains, begins with or ends with another. If the operand is missing or not a text, the result
    /// is FALSE, also when negated.
    Looks {
        operand: Box<Expression>,
        how: TextMatch,
        searched: Box<str>,
        negated: bool,
    },
}

/// A relational operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

/// The kind of substring match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextMatch {
    Contains,
    StartsWith,
    EndsWith,
}

impl Comparison {
    fn accepts(self, order: Ordering) -> bool {
        match self {
            Comparison::Greater => order.is_gt(),
            Comparison::GreaterOrEqual => order.is_ge(),
            Comparison::Less => order.is_lt(),
            Comparison::LessOrEqual => order.is_le(),
        }
    }
}

impl Expression {
    /// Whether the expression's result is TRUE, FALSE or NULL.
    pub fn is_condition(&self) -> bool {
        !matches!(
            self,
            Expression::Text(_)
                | Expression::Integer(_)
                | Expression::Decimal(_)
                | Expression::Property(_)
                | Expression::Negative(_)
        )
    }

    /// Evaluates the expression for a message. `values` has the message's values of the named
    /// properties.
    pub fn evaluate<'a>(&'a self, values: &Values<'a>) -> Result<Value<'a>, NotANumber> {
        let property = |at: usize| values.get(at).map_or(Value::Null, Value::Text);
        Ok(match self {
            Expression::Text(text) => Value::Text(text.as_bytes()),
            Expression::Integer(number) => Value::Integer(*number),
            Expression::Decimal(number) => Value::Decimal(*number),
            Expression::Boolean(boolean) => Value::Boolean(*boolean),
            Expression::Null => Value::Null,
            Expression::Property(at) => property(*at),
            Expression::BareProperty(at) => match property(*at) {
                Value::Null => Value::Null,
                _ => Value::Boolean(false),
            },
            Expression::Negative(operand) => match operand.evaluate(values)? {
                Value::Integer(number) => Value::Integer(number.wrapping_neg()),
                Value::Decimal(number) => Value::Decimal(-number),
                _ => Value::Null,
            },
            Expression::Not(operand) => match operand.evaluate(values)? {
                Value::Boolean(boolean) => Value::Boolean(!boolean),
                _ => Value::Null,
            },
            Expression::All(conditions) => {
                decided_by(false, conditions.iter().map(|one| one.evaluate(values)))?
            }
            Expression::Any(conditions) => {
                decided_by(true, conditions.iter().map(|one| one.evaluate(values)))?
            }
            Expression::IsNull(operand) => Value::Boolean(operand.evaluate(values)? == Value::Null),
            Expression::Equal(operands) => {
                let [left, right] = &**operands;
                equal(left.evaluate(values)?, right.evaluate(values)?)?
            }
            Expression::Ordered(comparison, operands) => {
                let [left, right] = &**operands;
                ordered(left.evaluate(values)?, *comparison, right.evaluate(values)?)?
            }
            Expression::Between(operands) => {
                let [value, low, high] = &**operands;
                let value = value.evaluate(values)?;
                let bounds = [(Comparison::GreaterOrEqual, low), (Comparison::LessOrEqual, high)];
                let within = |(comparison, bound): (Comparison, &'a Expression)| {
                    ordered(value, comparison, bound.evaluate(values)?)
                };
                decided_by(false, bounds.into_iter().map(within))?
            }
            Expression::NotBetween(operands) => {
                let [value, low, high] = &**operands;
                let value = value.evaluate(values)?;
                let bounds = [(Comparison::Less, low), (Comparison::Greater, high)];
                let beyond = |(comparison, bound): (Comparison, &'a Expression)| {
                    ordered(value, comparison, bound.evaluate(values)?)
                };
                decided_by(true, bounds.into_iter().map(beyond))?
            }
            Expression::In { property: at, texts, negated } => match values.get(*at) {
                Some(value) => {
                    let found = texts.binary_search_by(|text| text.as_bytes().cmp(value)).is_ok();
                    Value::Boolean(found != *negated)
                }
                None => Value::Null,
            },
            Expression::Looks { operand, how, searched, negated } => {
                let Value::Text(text) = operand.evaluate(values)? else {
                    return Ok(Value::Boolean(false));
                };
                let searched = searched.as_bytes();
                let found = match how {
                    TextMatch::Contains => memmem::find(text, searched).is_some(),
                    TextMatch::StartsWith => text.starts_with(searched),
                    TextMatch::EndsWith => text.ends_with(searched),
                };
                Value::Boolean(!searched.is_empty() && found != *negated)
            }
        })
    }
}

/// Evaluates AND (`decisive` is FALSE) or OR (`decisive` is TRUE). The first condition with the decisive result
/// decides, and the rest is not evaluated. If there is none, one NULL makes the result NULL.
fn decided_by<'a>(
    decisive: bool,
    results: impl Iterator<Item = Result<Value<'a>, NotANumber>>,
) -> Result<Value<'a>, NotANumber> {
    let mut all_known = true;
    for result in results {
        match result? {
            Value::Boolean(result) if result == decisive => return Ok(Value::Boolean(decisive)),
            Value::Boolean(_) => {}
            _ => all_known = false,
        }
    }
    Ok(if all_known { Value::Boolean(!decisive) } else { Value::Null })
}

/// RocketMQ's equality for operands that may be missing. Two missing operands are equal. A known left operand is
/// unequal to a missing right one.
fn equal<'a>(left: Value<'a>, right: Value<'a>) -> Result<Value<'a>, NotANumber> {
    Ok(match (left, right) {
        (Value::Null, Value::Null) => Value::Boolean(true),
        (Value::Null, _) => Value::Null,
        _ => Value::Boolean(left.equals(right)?),
    })
}

fn ordered<'a>(
    left: Value<'a>,
    comparison: Comparison,
    right: Value<'a>,
) -> Result<Value<'a>, NotANumber> {
    if left == Value::Null || right == Value::Null {
        return Ok(Value::Null);
    }
    Ok(Value::Boolean(comparison.accepts(left.order(right)?)))
}
