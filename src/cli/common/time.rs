//! Parses a time on a command line.
//!
//! | written as | meaning |
//! |---|---|
//! | `now`, `-5m`, `90m`, `-2days`, `PT1H` | now, or that long before now, with or without the sign |
//! | `2027-01-31T12:00Z`, `2027-01-31T20:00+08:00` | that instant |
//! | `2027-01-31T12:00`, `2027-01-31`, `20270131` | in this machine's zone |
//! | `2027-01-31#12:00:00:000` | in UTC; this is mqadmin's form |
//! | `1801396800000` | milliseconds since 1970 |

use std::str::{FromStr, Split};
use std::time::Duration;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use raftmq_base::clock;

/// A time that a user has given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GivenTime {
    /// Milliseconds since 1970. An earlier time is 0, because requests give negative times other meanings.
    pub ms: i64,
    pub form: Form,
}

/// How a time was written. A command refuses the forms in which a mistake would go unnoticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Relative to now.
    Ago,
    /// A date and time that names its zone.
    WithZone,
    /// A date or a date and time that names no zone.
    WithoutZone,
    Milliseconds,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} is not a time; write now, a time ago such as -5m, an ISO time such as 2027-01-31T12:00, \
     yyyy-MM-dd#HH:mm:ss:SSS, or milliseconds since 1970"
)]
pub struct InvalidTime(String);

impl FromStr for GivenTime {
    type Err = InvalidTime;

    fn from_str(text: &str) -> Result<GivenTime, InvalidTime> {
        let (ms, form) = if let Ok(time) = text.parse::<Timestamp>() {
            (time.as_millisecond(), Form::WithZone)
        } else if let Some(ms) = local_ms(text).or_else(|| mqadmin_ms(text)) {
            (ms, Form::WithoutZone)
        } else if !text.starts_with('-')
            && let Ok(ms) = text.parse()
        {
            (ms, Form::Milliseconds)
        } else {
            let ago_ms = ago_ms(text).ok_or_else(|| InvalidTime(text.to_owned()))?;
            (clock::now_ms().saturating_sub(ago_ms), Form::Ago)
        };
        Ok(GivenTime { ms: ms.max(0), form })
    }
}

fn local_ms(text: &str) -> Option<i64> {
    let time = text.parse::<DateTime>().ok()?;
    Some(TimeZone::system().to_timestamp(time).ok()?.as_millisecond())
}

/// Reads `yyyy-MM-dd#HH:mm:ss:SSS`. As in Java, each field is a number of any length, so `:7` is 7 ms.
fn mqadmin_ms(text: &str) -> Option<i64> {
    const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
    let (date, time) = text.split_once('#')?;
    let (date, time) = (&mut date.split('-'), &mut time.split(':'));
    let day = Date::new(number(date)?, number(date)?, number(date)?).ok()?;
    let second = Time::new(number(time)?, number(time)?, number(time)?, 0).ok()?;
    let milliseconds = number::<i64>(time).filter(|number| (0..1_000).contains(number))?;
    if date.next().is_some() || time.next().is_some() {
        return None;
    }
    let seconds = day.to_datetime(second).duration_since(EPOCH).as_secs();
    (seconds >= 0).then_some(seconds * 1_000 + milliseconds)
}

fn number<N: FromStr>(fields: &mut Split<'_, char>) -> Option<N> {
    fields.next()?.parse().ok()
}

fn ago_ms(text: &str) -> Option<i64> {
    if text == "now" {
        return Some(0);
    }
    parse_duration(text.strip_prefix('-').unwrap_or(text))?.as_millis().try_into().ok()
}

/// Parses a length of time such as `90m`, `2days` or `PT1H`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    // jiff gives days, months and years no fixed length, and humantime knows no ISO durations.
    humantime::parse_duration(text)
        .ok()
        .or_else(|| Duration::try_from(text.parse::<SignedDuration>().ok()?).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> GivenTime {
        text.parse().expect(text)
    }

    #[test]
    fn absolute_times_have_their_value_and_form() {
        for (text, ms, form) in [
            ("1970-01-01T08:00:01+08:00", 1_000, Form::WithZone),
            ("2024-02-29T12:00:00.007Z", 1_709_208_000_007, Form::WithZone),
            ("1969-12-31T23:59:59.999Z", 0, Form::WithZone),
            ("2024-02-29#12:00:00:007", 1_709_208_000_007, Form::WithoutZone),
            ("2024-2-29#12:0:0:7", 1_709_208_000_007, Form::WithoutZone),
            ("1970-01-01#00:00:00:000", 0, Form::WithoutZone),
            ("9999-12-31#23:59:59:999", 253_402_300_799_999, Form::WithoutZone),
            ("1709208000007", 1_709_208_000_007, Form::Milliseconds),
            ("0", 0, Form::Milliseconds),
        ] {
            assert_eq!(parse(text), GivenTime { ms, form }, "{text}");
        }
    }

    #[test]
    fn an_iso_time_without_a_zone_is_local() {
        let midnight = DateTime::constant(2027, 1, 31, 0, 0, 0, 0);
        let ms = TimeZone::system().to_timestamp(midnight).unwrap().as_millisecond();
        for (text, ms) in [("2027-01-31", ms), ("20270131", ms), ("2027-01-31 00:01", ms + 60_000)]
        {
            assert_eq!(parse(text), GivenTime { ms, form: Form::WithoutZone }, "{text}");
        }
    }

    #[test]
    fn a_duration_counts_back_from_now_with_or_without_a_sign() {
        for (text, ago_ms) in [
            ("now", 0),
            ("-0", 0),
            ("-5m", 300_000),
            ("5m", 300_000),
            ("1h 30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("PT1H30M", 5_400_000),
            ("01:30:00", 5_400_000),
            ("-2days", 172_800_000),
            ("-1M", 2_630_016_000),
        ] {
            let (before, time, after) = (clock::now_ms(), parse(text), clock::now_ms());
            assert!((before..=after).contains(&(time.ms + ago_ms)), "{text}");
            assert_eq!(time.form, Form::Ago, "{text}");
        }
        assert_eq!(parse("-1000y").ms, 0);
    }

    #[test]
    fn invalid_dates_and_durations_without_a_unit_are_refused() {
        for wrong in [
            "2023-02-29#12:00:00:000",
            "2023-02-29",
            "2024-13-01#00:00:00:000",
            "2024-02-29#12:00:60:000",
            "2024-02-29#12:00:00:000:000",
            "2024-02-29#12:00:00:1000",
            "1969-12-31#23:59:59:999",
            "-5",
            "--5m",
            "#",
            "x",
            "",
        ] {
            assert_eq!(wrong.parse::<GivenTime>(), Err(InvalidTime(wrong.to_owned())));
        }
    }
}
