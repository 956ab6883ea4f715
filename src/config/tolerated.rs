//! Invalid values that RocketMQ tolerates. raftmq coerces them in the same way.
//!
//! Each coerced value is reported to the operator, with its replacement. Coercion applies only to files: an invalid
//! change at run time is rejected. So is an invalid switch for access or TLS.

use super::table::Allowed;
use super::{KeySpec, Properties, Warning, switches};

/// Keys whose out-of-range numbers are clamped.
const CLAMPED_KEYS: &[&str] = &[
    "diskMaxUsedSpaceRatio",
    "diskSpaceCleanForciblyRatio",
    "diskSpaceWarningLevelRatio",
    "registerNameServerPeriod",
];

/// Coerces tolerated invalid values as RocketMQ does.
pub(super) fn coerce_like_rocketmq(
    properties: &mut Properties,
    known: &'static [KeySpec],
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (spec, key) in known.iter().flat_map(|spec| spec.names().map(move |key| (spec, key))) {
        let value = properties.get(key).unwrap_or_default().to_owned();
        if let Some(counts_as) = counts_as(spec, &value) {
            properties.set(key, &counts_as);
            let value = super::error::without_secret(&value);
            warnings.push(Warning::CountsAs { key: key.to_owned(), value, counts_as });
        }
    }
    warnings
}

/// Returns the coerced value, or `None` if the value is used unchanged.
fn counts_as(spec: &KeySpec, value: &str) -> Option<String> {
    if value.is_empty() || switches::BOOLEANS.contains(&spec.key) {
        return None;
    }
    // Java takes every text other than `true` as false.
    if ["true", "false"].contains(&spec.default) {
        let is_plain = ["true", "false"].iter().any(|plain| value.eq_ignore_ascii_case(plain));
        return (!is_plain).then(|| "false".to_owned());
    }
    let Allowed::Between(least, most) = spec.allowed else { return None };
    let number = value.parse::<i64>().ok().filter(|_| CLAMPED_KEYS.contains(&spec.key))?;
    let nearest = number.clamp(least, most);
    (nearest != number).then(|| nearest.to_string())
}
