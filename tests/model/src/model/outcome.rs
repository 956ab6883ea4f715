//! What a client knows about a call that it has made.

/// The difference between two clocks that the model tolerates.
pub const SKEW_MS: i64 = 100;

/// A time that is only known to lie between two others, such as that at which a broker handled a call.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Span {
    pub from_ms: i64,
    pub to_ms: i64,
}

impl Span {
    pub fn at(time_ms: i64) -> Span {
        Span { from_ms: time_ms, to_ms: time_ms }
    }

    pub fn plus(self, duration_ms: i64) -> Span {
        Span { from_ms: self.from_ms + duration_ms, to_ms: self.to_ms + duration_ms }
    }

    pub fn union(self, other: Span) -> Span {
        Span { from_ms: self.from_ms.min(other.from_ms), to_ms: self.to_ms.max(other.to_ms) }
    }

    /// Whether this time certainly comes before the other.
    pub fn is_before(self, other: Span) -> bool {
        self.to_ms + SKEW_MS < other.from_ms
    }
}

/// A rejection: a response stating that the call had no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    pub code: i32,
    pub remark: String,
}

#[derive(Debug, Clone)]
pub struct Outcome<T> {
    pub span: Span,
    /// The interval in which attempts with lost responses may have taken effect.
    pub doubt: Option<Span>,
    /// The response. `None` if the outcome is unknown, in which case `doubt` is set.
    pub answer: Option<Result<T, Rejection>>,
}

impl<T> Outcome<T> {
    /// Returns the interval in which any attempt may have taken effect.
    pub fn whole_span(&self) -> Span {
        self.doubt.map_or(self.span, |doubt| doubt.union(self.span))
    }

    pub fn success(&self) -> Option<&T> {
        self.answer.as_ref()?.as_ref().ok()
    }

    pub fn is_refused(&self) -> bool {
        matches!(self.answer, Some(Err(_)))
    }

    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Outcome<U> {
        let Outcome { span, doubt, answer } = self;
        Outcome { span, doubt, answer: answer.map(|answer| answer.map(convert)) }
    }
}
