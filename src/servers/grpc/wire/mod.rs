//! The messages of the service `apache.rocketmq.v2.MessagingService`, as its clients encode them.
//!
//! Invariant: field numbers and numbers of enum values never change. Fields that this server does not use are left out:
//! they are skipped when they arrive.

mod calls;
mod code;
mod message;
mod settings;

pub use calls::*;
pub use code::Code;
pub use message::*;
pub use settings::*;

/// The service's URL path prefix, which the method name follows.
pub const SERVICE: &str = "/apache.rocketmq.v2.MessagingService/";

impl Status {
    pub fn ok() -> Status {
        Status::new(Code::Ok, "OK")
    }

    /// A status with its explanation.
    pub fn new(code: Code, message: impl Into<String>) -> Status {
        Status { code: code.into(), message: message.into() }
    }

    /// Whether this is success.
    pub fn is_ok(&self) -> bool {
        self.code == i32::from(Code::Ok)
    }
}

impl Resource {
    /// A topic or group without a namespace.
    pub fn named(name: impl Into<String>) -> Resource {
        Resource { namespace: String::new(), name: name.into() }
    }
}

impl Timestamp {
    /// From milliseconds since the Unix epoch.
    pub fn from_ms(ms: i64) -> Timestamp {
        let nanos = i32::try_from(ms.rem_euclid(1_000) * 1_000_000).unwrap_or_default();
        Timestamp { seconds: ms.div_euclid(1_000), nanos }
    }

    /// Milliseconds since the Unix epoch.
    pub fn to_ms(self) -> i64 {
        self.seconds.saturating_mul(1_000).saturating_add(i64::from(self.nanos) / 1_000_000)
    }
}

impl Duration {
    pub fn from_ms(ms: i64) -> Duration {
        let Timestamp { seconds, nanos } = Timestamp::from_ms(ms);
        Duration { seconds, nanos }
    }

    pub fn to_ms(self) -> i64 {
        Timestamp { seconds: self.seconds, nanos: self.nanos }.to_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protobuf_timestamps_and_durations_round_trip_milliseconds() {
        for ms in [0, 1, 999, 1_000, 1_700_000_000_123, -1, -1_001] {
            assert_eq!(Timestamp::from_ms(ms).to_ms(), ms);
            assert_eq!(Duration::from_ms(ms).to_ms(), ms);
        }
        assert_eq!(Timestamp { seconds: i64::MAX, nanos: 0 }.to_ms(), i64::MAX);
    }
}
