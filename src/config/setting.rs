//! The types of settings, with their parsing and printing.
//!
//! Invariant: `parse(render(x)) == x`, so that a printed configuration can be used as a file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_net::balancers::Balancers;
use raftmq_net::networks::Networks;
use raftmq_protocol::credentials::{Credentials, Secret, ServerCredentials};

/// A type of configuration values.
pub trait Setting: Sized {
    /// Whether the text is a decimal number. If so, it is checked against the key's range before it is parsed.
    const NUMERIC: bool = false;
    /// Whether the value must not be logged or printed.
    const SECRET: bool = false;
    /// Parses the value. The error says what was expected.
    fn parse(text: &str) -> Result<Self, String>;
    /// Prints the value so that [`Setting::parse`] returns the same value.
    fn render(&self) -> String;
}

macro_rules! numeric {
    ($($number:ty),*) => {$(
        impl Setting for $number {
            const NUMERIC: bool = true;
            fn parse(text: &str) -> Result<Self, String> {
                text.parse().map_err(|_| "a whole number".to_owned())
            }
            fn render(&self) -> String {
                self.to_string()
            }
        }
    )*};
}
numeric!(u8, u16, u32, u64, usize, i32, i64);

/// A port whose default depends on the machine.
impl Setting for Option<u16> {
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(None);
        }
        text.parse().map(Some).map_err(|_| "a whole number from 0 to 65535".to_owned())
    }
    fn render(&self) -> String {
        self.as_ref().map(u16::to_string).unwrap_or_default()
    }
}

/// A switch whose default follows from other settings.
impl Setting for Option<bool> {
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() { Ok(None) } else { bool::parse(text).map(Some) }
    }
    fn render(&self) -> String {
        self.as_ref().map(bool::to_string).unwrap_or_default()
    }
}

impl Setting for bool {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err("true or false".to_owned()),
        }
    }
    fn render(&self) -> String {
        self.to_string()
    }
}

impl Setting for String {
    fn parse(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }
    fn render(&self) -> String {
        self.clone()
    }
}

impl Setting for PathBuf {
    fn parse(text: &str) -> Result<Self, String> {
        Ok(PathBuf::from(text))
    }
    fn render(&self) -> String {
        self.display().to_string()
    }
}

impl Setting for IpAddr {
    fn parse(text: &str) -> Result<Self, String> {
        text.parse().map_err(|_| "an IP address to listen on, 0.0.0.0 for all".to_owned())
    }
    fn render(&self) -> String {
        self.to_string()
    }
}

/// One `host:port`, or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(pub Option<String>);

impl Setting for Address {
    fn parse(text: &str) -> Result<Self, String> {
        match split_host_port(text) {
            _ if text.is_empty() => Ok(Address(None)),
            Some((host, _)) if !host.contains([';', ',', '/']) => {
                Ok(Address(Some(text.to_owned())))
            }
            _ => Err("one host:port with a port from 1 to 65535".to_owned()),
        }
    }
    fn render(&self) -> String {
        self.0.clone().unwrap_or_default()
    }
}

impl Setting for Networks {
    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
    }
    fn render(&self) -> String {
        self.to_string()
    }
}

impl Setting for Balancers {
    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
    }
    fn render(&self) -> String {
        self.0.to_string()
    }
}

/// `host:port;host:port`, in the order given.
impl Setting for Vec<String> {
    fn parse(text: &str) -> Result<Self, String> {
        let addresses = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        let addresses: Vec<String> = addresses.map(str::to_owned).collect();
        if addresses.iter().any(|address| split_host_port(address).is_none()) {
            return Err("host:port;host:port with ports from 1 to 65535".to_owned());
        }
        Ok(addresses)
    }
    fn render(&self) -> String {
        self.join(";")
    }
}

/// A user name and secret. The secret is masked when rendered, so the value does not round-trip.
impl Setting for Option<Credentials> {
    const SECRET: bool = true;
    fn parse(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(None);
        }
        let expected = r#"{"accessKey":"NAME","secretKey":"SECRET"} or {"username":"NAME","password":"SECRET"}"#;
        let read = serde_json::from_str(text).ok();
        let is_whole = |read: &Credentials| {
            !read.access_key.trim().is_empty() && !read.secret_key.expose().trim().is_empty()
        };
        read.filter(is_whole).map(Some).ok_or_else(|| expected.to_owned())
    }
    fn render(&self) -> String {
        let Some(credentials) = self else { return String::new() };
        let name = serde_json::Value::from(credentials.access_key.as_str());
        format!(r#"{{"accessKey":{name},"secretKey":"{}"}}"#, Secret::MASK)
    }
}

/// Rendered like the credentials that sign, so that members in different rounds of a rotation show the same text.
impl Setting for Option<ServerCredentials> {
    const SECRET: bool = true;
    fn parse(text: &str) -> Result<Self, String> {
        if Option::<Credentials>::parse(text)?.is_none() {
            return Ok(None);
        }
        let expected =
            r#"{"accessKey":"NAME","secretKey":"SECRET","acceptedSecretKey":"ANOTHER-SECRET"}"#;
        // Ignoring a misspelt field would split the servers in the next round of a rotation.
        let fields: BTreeMap<String, serde_json::Value> =
            serde_json::from_str(text).unwrap_or_default();
        let is_misspelt = |it: &String| {
            it != "acceptedSecretKey" && it.to_ascii_lowercase().starts_with("accept")
        };
        if fields.keys().any(is_misspelt) {
            return Err(expected.to_owned());
        }
        let is_whole =
            |read: &ServerCredentials| read.secrets().all(|it| !it.expose().trim().is_empty());
        serde_json::from_str(text)
            .ok()
            .filter(is_whole)
            .map(Some)
            .ok_or_else(|| expected.to_owned())
    }
    fn render(&self) -> String {
        self.as_ref().map(|it| it.signing.clone()).render()
    }
}

/// A secret string. It is masked when rendered, so the value does not round-trip.
impl Setting for Secret {
    const SECRET: bool = true;
    fn parse(text: &str) -> Result<Self, String> {
        Ok(Secret::new(text))
    }
    fn render(&self) -> String {
        if self.expose().is_empty() { String::new() } else { Secret::MASK.to_owned() }
    }
}

/// Codes of requests, separated by `,`.
impl Setting for BTreeSet<i32> {
    fn parse(text: &str) -> Result<Self, String> {
        let codes = text.split([',', ';']).map(str::trim).filter(|code| !code.is_empty());
        codes
            .map(|code| code.parse().map_err(|_| "codes of requests: 105,106".to_owned()))
            .collect()
    }
    fn render(&self) -> String {
        let codes: Vec<String> = self.iter().map(i32::to_string).collect();
        codes.join(",")
    }
}

/// When a message counts as stored, and is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushDiskType {
    /// After a majority of the members has fsynced it.
    SyncFlush,
    /// After a majority of the members has it in memory.
    AsyncFlush,
}

impl Setting for FlushDiskType {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "SYNC_FLUSH" => Ok(FlushDiskType::SyncFlush),
            "ASYNC_FLUSH" => Ok(FlushDiskType::AsyncFlush),
            _ => Err("SYNC_FLUSH or ASYNC_FLUSH".to_owned()),
        }
    }
    fn render(&self) -> String {
        self.to_string()
    }
}

impl fmt::Display for FlushDiskType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FlushDiskType::SyncFlush => "SYNC_FLUSH",
            FlushDiskType::AsyncFlush => "ASYNC_FLUSH",
        })
    }
}

/// How metrics are exported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsExporterType {
    /// Metrics are not exported.
    Disable,
    /// Prometheus scrapes the metrics.
    Prom,
    /// RocketMQ's OTLP push exporter. Unsupported: no metrics are exported.
    OtlpGrpc,
    /// RocketMQ's log exporter. Unsupported: no metrics are exported.
    Log,
}

impl Setting for MetricsExporterType {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_uppercase().as_str() {
            "DISABLE" => Ok(MetricsExporterType::Disable),
            "PROM" => Ok(MetricsExporterType::Prom),
            "OTLP_GRPC" => Ok(MetricsExporterType::OtlpGrpc),
            "LOG" => Ok(MetricsExporterType::Log),
            _ => Err("DISABLE or PROM".to_owned()),
        }
    }
    fn render(&self) -> String {
        let name = match self {
            MetricsExporterType::Disable => "DISABLE",
            MetricsExporterType::Prom => "PROM",
            MetricsExporterType::OtlpGrpc => "OTLP_GRPC",
            MetricsExporterType::Log => "LOG",
        };
        name.to_owned()
    }
}

/// Hours of the day, each below 24.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hours(pub Vec<u8>);

impl Hours {
    /// Returns whether the list contains `hour`.
    pub fn contains(&self, hour: u8) -> bool {
        self.0.contains(&hour)
    }
}

impl Setting for Hours {
    fn parse(text: &str) -> Result<Self, String> {
        let hours = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        let hours: Result<Vec<u8>, _> = hours.map(str::parse::<u8>).collect();
        match hours {
            Ok(hours) if !hours.is_empty() && hours.iter().all(|hour| *hour < 24) => {
                Ok(Hours(hours))
            }
            _ => Err("hours of the day from 00 to 23, separated by `;`".to_owned()),
        }
    }
    fn render(&self) -> String {
        let hours: Vec<String> = self.0.iter().map(|hour| format!("{hour:02}")).collect();
        hours.join(";")
    }
}

/// Member ids such as `n0`, separated by `;`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MemberIds(pub Vec<String>);

impl Setting for MemberIds {
    fn parse(text: &str) -> Result<Self, String> {
        let ids = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        let ids: Vec<String> = ids.map(str::to_owned).collect();
        if ids.iter().any(|id| member_number(id).is_none()) {
            return Err("member ids, a letter and a number each: n0;n1".to_owned());
        }
        Ok(MemberIds(ids))
    }
    fn render(&self) -> String {
        self.0.join(";")
    }
}

/// One member of a broker group: `n0-host:port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerAddress {
    /// The member id, a letter and a number: `n0`.
    pub name: String,
    /// The number in the member id.
    pub number: u32,
    /// The host of its Raft transport.
    pub host: String,
    /// The port of its Raft transport.
    pub port: u16,
}

impl PeerAddress {
    /// The member's id in the Raft group: the number plus one, because Raft does not allow the id zero.
    pub fn raft_id(&self) -> u64 {
        u64::from(self.number) + 1
    }

    /// The address of the Raft transport, as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}:{}", self.name, self.host, self.port)
    }
}

impl Setting for Vec<PeerAddress> {
    fn parse(text: &str) -> Result<Self, String> {
        let peers = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        peers.map(|peer| parse_peer(peer).ok_or_else(|| peer_expected(peer))).collect()
    }
    fn render(&self) -> String {
        let peers: Vec<String> = self.iter().map(PeerAddress::to_string).collect();
        peers.join(";")
    }
}

fn peer_expected(peer: &str) -> String {
    let peer = super::error::without_secret(peer);
    format!("n0-host:port;n1-host:port;n2-host:port, and `{peer}` is not of that form")
}

fn parse_peer(text: &str) -> Option<PeerAddress> {
    let (name, address) = text.split_once('-')?;
    let number = member_number(name)?;
    let (host, port) = split_host_port(address)?;
    Some(PeerAddress { name: name.to_owned(), number, host: host.to_owned(), port })
}

/// The number in a member id such as `n0`: one letter, then digits.
pub fn member_number(name: &str) -> Option<u32> {
    let digits = name.strip_prefix(|c: char| c.is_ascii_alphabetic())?;
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    // The name server's broker id is the number plus one. Old clients have 32 bits for it.
    digits.parse().ok().filter(|number| *number < 1_000_000)
}

/// Splits `host:port`; none when the host is empty or the port is zero.
pub fn split_host_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port: u16 = port.parse().ok().filter(|port| *port != 0)?;
    let plain = !host.is_empty() && !host.contains(char::is_whitespace);
    plain.then_some((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientAuth, TlsMode, TlsProtocols};

    fn round_trip<T: Setting + PartialEq + std::fmt::Debug>(text: &str) {
        let value = T::parse(text).unwrap();
        assert_eq!(T::parse(&value.render()).unwrap(), value);
    }

    #[test]
    fn setting_values_round_trip_through_render_and_parse() {
        round_trip::<Hours>("04;16");
        round_trip::<Vec<String>>(" a:1 ; b:2;");
        round_trip::<FlushDiskType>("ASYNC_FLUSH");
        round_trip::<Vec<PeerAddress>>("n0-a-b.c:1;n1-[::1]:2;");
        round_trip::<bool>("TRUE");
        round_trip::<Option<bool>>("");
        round_trip::<Option<bool>>("false");
        round_trip::<TlsMode>("Enforcing");
        round_trip::<ClientAuth>("OPTIONAL");
        round_trip::<TlsProtocols>("TLSv1.3, TLSv1.2");
        round_trip::<MetricsExporterType>("prom");
        round_trip::<MetricsExporterType>("OTLP_GRPC");
    }

    #[test]
    fn credentials_accept_both_json_forms_and_print_with_the_secret_masked() {
        let read = |text| Option::<Credentials>::parse(text);
        let one = read(r#"{"accessKey":"u","secretKey":"hidden"}"#).unwrap();
        assert_eq!(read(r#"{"username":"u","password":"hidden"}"#).unwrap(), one);
        assert_eq!(one.render(), r#"{"accessKey":"u","secretKey":"***"}"#);
        assert_eq!(read(""), Ok(None));
        for bad in ["u:hidden", r#"{"accessKey":"u"}"#, r#"{"accessKey":"u","secretKey":" "}"#] {
            assert!(read(bad).is_err(), "{bad}");
        }
        round_trip::<BTreeSet<i32>>("105, 106");
        assert!(BTreeSet::<i32>::parse("all").is_err());
    }

    #[test]
    fn the_servers_second_secret_is_read_and_refused_if_it_is_empty_or_misspelt() {
        let read = |more| {
            Option::<ServerCredentials>::parse(&format!(
                r#"{{"accessKey":"u","secretKey":"one",{more}}}"#
            ))
        };
        let both = read(r#""acceptedSecretKey":"two""#).unwrap();
        assert_eq!(both.render(), r#"{"accessKey":"u","secretKey":"***"}"#);
        assert_eq!(Vec::from_iter(both.unwrap().secrets().map(Secret::expose)), ["one", "two"]);
        assert!(
            read(r#""acceptedSecretKey":"""#).is_err()
                && read(r#""acceptSecretKey":"two""#).is_err()
        );
    }

    #[test]
    fn a_peer_parses_into_id_and_address_and_malformed_peers_are_rejected() {
        let peers = Vec::<PeerAddress>::parse("n0-127.0.0.1:40911;n12-my-host:40912").unwrap();
        assert_eq!(peers[1].name, "n12");
        assert_eq!(peers[1].raft_id(), 13);
        assert_eq!(peers[1].address(), "my-host:40912");
        for bad in ["n0", "n-a:1", "0-a:1", "n0-a", "n0-a:0", "n0-a:70000", "n0-:1", "nx1-a:1"] {
            assert!(Vec::<PeerAddress>::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn errors_for_invalid_config_values_state_the_allowed_values() {
        assert!(Hours::parse("24").unwrap_err().contains("00 to 23"));
        assert!(FlushDiskType::parse("sync").unwrap_err().contains("SYNC_FLUSH"));
        assert!(bool::parse("yes").is_err());
        assert!(Vec::<String>::parse("localhost").is_err());
    }
}
