//! The result of an admin request that makes a client consume a given message immediately.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::fastjson::{self, BodyError};
use crate::lenient;

/// The client's response to `CONSUME_MESSAGE_DIRECTLY`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumedDirectly {
    /// Whether the consumption also commits the offset.
    pub auto_commit: bool,
    /// `CR_SUCCESS`, `CR_LATER`, `CR_THROW_EXCEPTION`, ...; `None` when the listener returns
    /// nothing.
    pub consume_result: Option<String>,
    /// Whether the client consumes in order.
    pub order: bool,
    /// Why the consumption failed.
    pub remark: Option<String>,
    /// How long the listener took, in milliseconds.
    #[serde(deserialize_with = "lenient::integer")]
    pub spent_time_mills: i64,
}

impl Default for ConsumedDirectly {
    fn default() -> Self {
        Self {
            auto_commit: true,
            consume_result: None,
            order: false,
            remark: None,
            spent_time_mills: 0,
        }
    }
}

impl ConsumedDirectly {
    /// Decodes a client's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "result of a direct consumption")
    }
}

/// The text that Java's `toString` gives.
impl fmt::Display for ConsumedDirectly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let or_null = |text: &Option<String>| text.clone().unwrap_or_else(|| "null".to_owned());
        write!(
            f,
            "ConsumeMessageDirectlyResult [order={}, autoCommit={}, consumeResult={}, remark={}, \
             spentTimeMills={}]",
            self.order,
            self.auto_commit,
            or_null(&self.consume_result),
            or_null(&self.remark),
            self.spent_time_mills
        )
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_consume_directly_result_decodes_and_prints_as_in_java() {
        let body =
            br#"{"autoCommit":true,"consumeResult":"CR_SUCCESS","order":false,"spentTimeMills":3}"#;
        assert_eq!(
            ConsumedDirectly::decode(body).unwrap().to_string(),
            "ConsumeMessageDirectlyResult [order=false, autoCommit=true, \
             consumeResult=CR_SUCCESS, remark=null, spentTimeMills=3]"
        );
    }
}
