//! The attributes by which a topic keeps its messages otherwise than the log does.

use super::properties::{self, KEYS};
use super::topic::TopicConfig;

/// The attribute that says for how long a topic keeps its messages.
pub const RESERVE_TIME: &str = "reserve.time";
/// The attribute that says whether a topic is compacted.
pub const CLEANUP_POLICY: &str = "cleanup.policy";
/// With `true`, the message deletes its key. Java's client cannot send the empty body that RocketMQ asks for.
pub const DELETED: &str = "RAFTMQ_DELETED";
/// The same, as rocketmq-streams says it.
const EMPTY_BODY: &str = "empty_body";

/// The milliseconds of a value of [`RESERVE_TIME`]: hours as in RocketMQ, or a number with `s`, `m`, `h` or `d`. Zero
/// stands for the log's time. None if the value is wrong.
pub fn parse_reserve_ms(value: &str) -> Option<i64> {
    if value == "-1" {
        return Some(0);
    }
    let units = [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400), ("", 3_600)];
    let (number, unit_s) =
        units.into_iter().find_map(|(unit, unit_s)| Some((value.strip_suffix(unit)?, unit_s)))?;
    let number: i64 = number.parse().ok().filter(|number| *number >= 0)?;
    Some(number.saturating_mul(unit_s * 1_000))
}

impl TopicConfig {
    /// For how long its attributes want messages kept, if not as long as the log.
    pub fn reserve_ms(&self) -> Option<i64> {
        parse_reserve_ms(self.attributes.get(RESERVE_TIME)?).filter(|ms| *ms > 0)
    }

    /// Whether its attributes want the newest message of each key kept.
    pub fn is_compacted(&self) -> bool {
        self.attributes.get(CLEANUP_POLICY).is_some_and(|it| it.eq_ignore_ascii_case("COMPACTION"))
    }
}

/// The key of a message in a compacted topic: all of its keys together.
pub fn compaction_key(properties: &[u8]) -> Option<&str> {
    properties::get(properties, KEYS)
}

/// Whether a message in a compacted topic deletes its key.
pub fn is_deletion(body: &[u8], properties: &[u8]) -> bool {
    let says = |name| properties::get(properties, name) == Some("true");
    body.is_empty() || says(DELETED) || says(EMPTY_BODY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_in_hours_unless_it_has_a_unit() {
        let times = ["2", "2h", "90s", "3m", "1d", "-1", "0"].map(parse_reserve_ms);
        assert_eq!(times, [7_200_000, 7_200_000, 90_000, 180_000, 86_400_000, 0, 0].map(Some));
        assert_eq!(parse_reserve_ms(&i64::MAX.to_string()), Some(i64::MAX));
        for wrong in ["", "h", "-2", "1.5", "5ms", "1 h", "soon"] {
            assert_eq!(parse_reserve_ms(wrong), None, "{wrong}");
        }
    }
}
