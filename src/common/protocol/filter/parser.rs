//! Parses an expression.
//!
//! From the lowest to the highest precedence: OR, AND, equality, order and the other tests, then signs and NOT. So `NOT
//! a = 1` means `(NOT a) = 1`, which is never true. `NOT (a = 1)` negates the comparison.

use super::expression::{Comparison, Expression, TextMatch};
use super::token::{Keyword, PositionedToken, Token, error_at, tokens};
use super::{DEPTH_MAX, FilterError, NAMES_MAX, OPERATORS_MAX};

/// Parses a text. Returns the expression and the properties that it names.
pub fn parse(text: &str) -> Result<(Expression, Vec<Box<str>>), FilterError> {
    let mut parser = Parser {
        text,
        tokens: tokens(text)?,
        at: 0,
        names: Vec::new(),
        operators: 0,
        depth: 0,
        chained: 0,
    };
    let begin = parser.at;
    let expression = parser.any()?;
    let expression = parser.condition(expression, begin)?;
    match parser.peek() {
        Token::End => Ok((expression, parser.names)),
        other => Err(parser.error(format!("expected AND, OR or the end, found {other}"))),
    }
}

struct Parser<'a> {
    text: &'a str,
    /// The tokens of the text. The last one is [`Token::End`].
    tokens: Vec<PositionedToken>,
    at: usize,
    names: Vec<Box<str>>,
    operators: usize,
    depth: usize,
    /// Number of comparisons whose operand is another comparison's result. They count towards the nesting depth.
    chained: usize,
}

impl Parser<'_> {
    fn peek(&self) -> &Token {
        &self.tokens[self.at].0
    }

    /// Consumes the next token if it equals `wanted`.
    fn takes(&mut self, wanted: &Token) -> bool {
        let is_next = self.peek() == wanted;
        // No caller asks for `End`, so `at` stays within the tokens.
        self.at += usize::from(is_next);
        is_next
    }

    fn takes_keyword(&mut self, keyword: Keyword) -> bool {
        self.takes(&Token::Keyword(keyword))
    }

    fn expect(&mut self, wanted: Token) -> Result<(), FilterError> {
        if self.takes(&wanted) {
            return Ok(());
        }
        Err(self.error(format!("expected {wanted}, found {}", self.peek())))
    }

    /// An error at the next token.
    fn error(&self, message: impl Into<String>) -> FilterError {
        self.error_at(self.at, message)
    }

    fn error_at(&self, token: usize, message: impl Into<String>) -> FilterError {
        error_at(self.text, self.tokens[token].1, message)
    }

    fn operator(&mut self) -> Result<(), FilterError> {
        self.operators += 1;
        if self.operators > OPERATORS_MAX {
            return Err(self.error(format!("more than {OPERATORS_MAX} operators")));
        }
        Ok(())
    }

    /// Checks that an operand of AND, OR or NOT is a condition.
    fn condition(&self, operand: Expression, begin: usize) -> Result<Expression, FilterError> {
        match operand {
            Expression::Property(at) => Ok(Expression::BareProperty(at)),
            operand if operand.is_condition() => Ok(operand),
            _ => Err(self.error_at(begin, "this is a value, not a condition")),
        }
    }

    fn any(&mut self) -> Result<Expression, FilterError> {
        self.joined(Keyword::Or, Parser::all, Expression::Any)
    }

    fn all(&mut self) -> Result<Expression, FilterError> {
        self.joined(Keyword::And, Parser::equality, Expression::All)
    }

    fn joined(
        &mut self,
        by: Keyword,
        operand: fn(&mut Self) -> Result<Expression, FilterError>,
        join: fn(Vec<Expression>) -> Expression,
    ) -> Result<Expression, FilterError> {
        let begin = self.at;
        let first = operand(self)?;
        if *self.peek() != Token::Keyword(by) {
            return Ok(first);
        }
        let mut conditions = vec![self.condition(first, begin)?];
        while self.takes_keyword(by) {
            self.operator()?;
            let begin = self.at;
            let next = operand(self)?;
            conditions.push(self.condition(next, begin)?);
        }
        Ok(join(conditions))
    }

    fn equality(&mut self) -> Result<Expression, FilterError> {
        let begin = self.at;
        let mut left = self.comparison()?;
        for links in 0.. {
            let is_unequal = *self.peek() == Token::Symbol("<>");
            if is_unequal || *self.peek() == Token::Symbol("=") {
                self.at += 1;
                let right_begin = self.at;
                let right = self.comparison()?;
                self.check_equal(&left, begin, &right, right_begin)?;
                let equal = Expression::Equal(Box::new([left, right]));
                left = if is_unequal { Expression::Not(Box::new(equal)) } else { equal };
            } else if self.takes_keyword(Keyword::Is) {
                let negated = self.takes_keyword(Keyword::Not);
                self.expect(Token::Keyword(Keyword::Null))?;
                let is_null = Expression::IsNull(Box::new(left));
                left = if negated { Expression::Not(Box::new(is_null)) } else { is_null };
            } else {
                break;
            }
            self.link(links)?;
        }
        Ok(left)
    }

    fn comparison(&mut self) -> Result<Expression, FilterError> {
        let begin = self.at;
        let mut left = self.unary()?;
        for links in 0.. {
            left = match self.peek().clone() {
                Token::Symbol(symbol) => match comparison_of(symbol) {
                    Some(comparison) => self.ordered(left, begin, comparison)?,
                    None => return Ok(left),
                },
                Token::Keyword(Keyword::Not) => {
                    self.at += 1;
                    match self.test(left, begin, true)? {
                        Ok(tested) => tested,
                        Err(_) => {
                            let wanted = "expected IN, BETWEEN, CONTAINS, STARTSWITH or ENDSWITH";
                            return Err(self.error(format!("{wanted}, found {}", self.peek())));
                        }
                    }
                }
                _ => match self.test(left, begin, false)? {
                    Ok(tested) => tested,
                    Err(left) => return Ok(left),
                },
            };
            self.link(links)?;
        }
        unreachable!("an expression ends")
    }

    /// Counts a comparison that follows `links` others in a chain, with their result as its left
    /// operand.
    fn link(&mut self, links: usize) -> Result<(), FilterError> {
        self.operator()?;
        self.chained += usize::from(links > 0);
        self.check_depth()
    }

    fn check_depth(&self) -> Result<(), FilterError> {
        if self.depth + self.chained > DEPTH_MAX {
            return Err(self.error(format!("more than {DEPTH_MAX} nested levels")));
        }
        Ok(())
    }

    fn ordered(
        &mut self,
        left: Expression,
        begin: usize,
        comparison: Comparison,
    ) -> Result<Expression, FilterError> {
        self.at += 1;
        self.check_ordered(&left, begin)?;
        let right = self.orderable()?;
        Ok(Expression::Ordered(comparison, Box::new([left, right])))
    }

    /// Parses an operand of an order comparison.
    fn orderable(&mut self) -> Result<Expression, FilterError> {
        let begin = self.at;
        let operand = self.unary()?;
        self.check_ordered(&operand, begin)?;
        Ok(operand)
    }

    /// Parses a test that begins with a keyword. Returns `left` unchanged, as the inner error, if
    /// there is none.
    fn test(
        &mut self,
        left: Expression,
        begin: usize,
        negated: bool,
    ) -> Result<Result<Expression, Expression>, FilterError> {
        let Token::Keyword(keyword) = *self.peek() else { return Ok(Err(left)) };
        let how = match keyword {
            Keyword::Between => return self.between(left, begin, negated).map(Ok),
            Keyword::In => return self.one_of(&left, begin, negated).map(Ok),
            Keyword::Contains => TextMatch::Contains,
            Keyword::StartsWith => TextMatch::StartsWith,
            Keyword::EndsWith => TextMatch::EndsWith,
            _ => return Ok(Err(left)),
        };
        self.at += 1;
        let searched = self.quoted()?.into_boxed_str();
        Ok(Ok(Expression::Looks { operand: Box::new(left), how, searched, negated }))
    }

    fn between(
        &mut self,
        value: Expression,
        begin: usize,
        negated: bool,
    ) -> Result<Expression, FilterError> {
        self.at += 1;
        self.check_ordered(&value, begin)?;
        let low_begin = self.at;
        let low = self.orderable()?;
        self.expect(Token::Keyword(Keyword::And))?;
        let high = self.orderable()?;
        let is_reversed = match (&low, &high) {
            (Expression::Integer(low), Expression::Integer(high)) => low > high,
            #[allow(clippy::cast_precision_loss, reason = "as the values are compared")]
            (Expression::Integer(low), Expression::Decimal(high)) => *low as f64 > *high,
            #[allow(clippy::cast_precision_loss, reason = "as the values are compared")]
            (Expression::Decimal(low), Expression::Integer(high)) => *low > *high as f64,
            (Expression::Decimal(low), Expression::Decimal(high)) => low > high,
            _ => false,
        };
        if is_reversed && !negated {
            return Err(self.error_at(low_begin, "the lower bound comes first"));
        }
        let operands = Box::new([value, low, high]);
        Ok(if negated { Expression::NotBetween(operands) } else { Expression::Between(operands) })
    }

    fn one_of(
        &mut self,
        left: &Expression,
        begin: usize,
        negated: bool,
    ) -> Result<Expression, FilterError> {
        let Expression::Property(property) = *left else {
            return Err(self.error_at(begin, "the left side of IN must be a property"));
        };
        self.at += 1;
        self.expect(Token::Symbol("("))?;
        let mut texts = vec![self.quoted()?.into_boxed_str()];
        while self.takes(&Token::Symbol(",")) {
            texts.push(self.quoted()?.into_boxed_str());
        }
        self.expect(Token::Symbol(")"))?;
        texts.sort_unstable();
        texts.dedup();
        Ok(Expression::In { property, texts, negated })
    }

    fn quoted(&mut self) -> Result<String, FilterError> {
        let Token::Text(text) = self.peek() else {
            return Err(self.error(format!("expected a text in quotes, found {}", self.peek())));
        };
        let text = text.clone();
        self.at += 1;
        Ok(text)
    }

    fn unary(&mut self) -> Result<Expression, FilterError> {
        self.depth += 1;
        self.check_depth()?;
        let operand = self.signed();
        self.depth -= 1;
        operand
    }

    fn signed(&mut self) -> Result<Expression, FilterError> {
        if self.takes(&Token::Symbol("+")) {
            return self.unary();
        }
        if self.takes(&Token::Symbol("-")) {
            self.operator()?;
            return Ok(Expression::Negative(Box::new(self.unary()?)));
        }
        if self.takes_keyword(Keyword::Not) {
            self.operator()?;
            let begin = self.at;
            let operand = self.unary()?;
            return Ok(Expression::Not(Box::new(self.condition(operand, begin)?)));
        }
        self.primary()
    }

    fn primary(&mut self) -> Result<Expression, FilterError> {
        let found = match self.peek().clone() {
            Token::Text(text) => Expression::Text(text.into_boxed_str()),
            Token::Integer(number) => Expression::Integer(number),
            Token::Decimal(number) => Expression::Decimal(number),
            Token::Keyword(Keyword::True) => Expression::Boolean(true),
            Token::Keyword(Keyword::False) => Expression::Boolean(false),
            Token::Keyword(Keyword::Null) => Expression::Null,
            Token::Name(name) => Expression::Property(self.property_index(name)?),
            Token::Symbol("(") => {
                self.at += 1;
                let inner = self.any()?;
                self.expect(Token::Symbol(")"))?;
                return Ok(inner);
            }
            other => {
                return Err(self.error(format!("expected a property or a value, found {other}")));
            }
        };
        self.at += 1;
        Ok(found)
    }

    fn property_index(&mut self, name: String) -> Result<usize, FilterError> {
        if let Some(at) = self.names.iter().position(|known| **known == *name) {
            return Ok(at);
        }
        if self.names.len() == NAMES_MAX {
            return Err(self.error(format!("more than {NAMES_MAX} properties")));
        }
        self.names.push(name.into_boxed_str());
        Ok(self.names.len() - 1)
    }

    /// Checks an operand of a relational operator. Only numbers are ordered, and a property may hold a number.
    fn check_ordered(&self, operand: &Expression, begin: usize) -> Result<(), FilterError> {
        if matches!(operand, Expression::Text(_)) || operand.is_condition() {
            return Err(
                self.error_at(begin, "only numbers and properties can be compared by order")
            );
        }
        Ok(())
    }

    fn check_equal(
        &self,
        left: &Expression,
        begin: usize,
        right: &Expression,
        right_begin: usize,
    ) -> Result<(), FilterError> {
        for (operand, begin) in [(left, begin), (right, right_begin)] {
            if *operand == Expression::Null {
                return Err(self.error_at(begin, "nothing equals NULL; write IS NULL"));
            }
        }
        let is_number_or_text = |operand: &Expression| {
            matches!(operand, Expression::Text(_) | Expression::Integer(_) | Expression::Decimal(_))
        };
        if matches!(left, Expression::Boolean(_)) && is_number_or_text(right) {
            return Err(self.error_at(right_begin, "this is neither TRUE nor FALSE"));
        }
        Ok(())
    }
}

fn comparison_of(symbol: &str) -> Option<Comparison> {
    Some(match symbol {
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        _ => return None,
    })
}
