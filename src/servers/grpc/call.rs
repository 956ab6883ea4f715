//! Parses the headers of a gRPC call: the caller's identity, address and deadline.
//!
//! Parsing headers never fails a call. Clients differ in which headers they send, and some send none.

use std::net::SocketAddr;

use http::HeaderMap;
use raftmq_net::remoting::Language;
use raftmq_protocol::body::ClientConnection;
use raftmq_protocol::{names, version};
use tokio::time::{Duration, Instant};

use super::access::CallSignature;
use super::wire::{Address, AddressScheme, Code, Endpoints, Resource, Status};

/// Timeout for calls without a `grpc-timeout` header.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);
/// Cap on a call's timeout. Clients set timeouts of decades on their streams.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// How long before the client's deadline the response must be ready, to allow for transit time.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(100);
/// RocketMQ 5.0.0, the first release with this protocol. Assumed for clients whose version is not a RocketMQ version.
const VERSION_MIN: i32 = 413;
/// Maximum length of a group name. It leaves space for the prefix of the group's retry topic.
const GROUP_BYTES_MAX: usize = 120;

/// A call's headers.
#[derive(Debug, Clone)]
pub struct Call {
    /// The name of the method.
    pub method: &'static str,
    /// The id that the client chose for itself; empty if it sent none.
    pub client_id: String,
    /// Whether this is the Node.js client, which supports fewer settings.
    pub is_node: bool,
    language: Language,
    version: i32,
    /// When the response must be ready.
    pub deadline: Instant,
    /// The client's address.
    pub peer: SocketAddr,
    /// The address that the client called.
    authority: Option<String>,
    /// The call's credentials and signature.
    pub signed: CallSignature,
    namespace: String,
}

impl Call {
    /// Reads the headers of a call.
    pub fn read(
        method: &'static str,
        headers: &HeaderMap,
        authority: Option<&str>,
        peer: SocketAddr,
    ) -> Call {
        // A call has few headers, so a scan is cheaper than normalizing and hashing the name.
        let text = |name: &str| headers.iter().find(|(it, _)| it.as_str() == name)?.1.to_str().ok();
        let language = text("x-mq-language").unwrap_or_default();
        let timeout = text("grpc-timeout").and_then(timeout).unwrap_or(TIMEOUT_DEFAULT);
        let timeout = timeout.min(TIMEOUT_MAX);
        Call {
            method,
            client_id: text("x-mq-client-id").unwrap_or_default().to_owned(),
            is_node: matches!(language, "HTTP" | "NODE_JS"),
            language: match language {
                "GOLANG" => Language::GO,
                "DOT_NET" => Language::from_name("DOTNET"),
                name => Language::from_name(name),
            },
            version: text("x-mq-client-version").and_then(version::number).unwrap_or(VERSION_MIN),
            deadline: Instant::now() + timeout.saturating_sub(TIMEOUT_MARGIN.min(timeout / 2)),
            peer,
            authority: authority.map(str::to_owned),
            signed: CallSignature::read(
                text("authorization").unwrap_or_default(),
                text("x-mq-date-time").unwrap_or_default(),
            ),
            namespace: text("x-mq-namespace").unwrap_or_default().to_owned(),
        }
    }

    /// The client's id.
    ///
    /// # Errors
    /// When the call has no client id.
    pub fn client_id(&self) -> Result<&str, Status> {
        if self.client_id.is_empty() {
            let text = "the call has no client id: send the header x-mq-client-id";
            return Err(Status::new(Code::ClientIdRequired, text));
        }
        Ok(&self.client_id)
    }

    /// Describes the client for admin connection listings.
    pub fn connection(&self) -> ClientConnection {
        ClientConnection {
            client_addr: self.peer.to_string(),
            client_id: self.client_id.clone(),
            language: self.language.name().to_owned(),
            version: self.version,
        }
    }

    /// Returns the broker-side name of a topic, including its namespace.
    ///
    /// # Errors
    /// When the name is invalid or names a system topic.
    pub fn topic(&self, topic: Option<&Resource>) -> Result<String, Status> {
        let name = self.full_name(topic);
        let illegal = |text: String| Err(Status::new(Code::IllegalTopic, text));
        match names::validate_topic(&name) {
            Err(error) => illegal(error.to_string()),
            Ok(()) if names::is_system_topic(&name) => {
                illegal(format!("topic {name} belongs to the system"))
            }
            Ok(()) => Ok(name),
        }
    }

    /// Returns the broker-side name of a consumer group, including its namespace.
    ///
    /// # Errors
    /// When the name is invalid or names a system group.
    pub fn group(&self, group: Option<&Resource>) -> Result<String, Status> {
        let name = self.full_name(group);
        let illegal = |text: String| Err(Status::new(Code::IllegalConsumerGroup, text));
        match names::validate_group(&name) {
            Err(error) => illegal(error.to_string()),
            Ok(()) if name.len() > GROUP_BYTES_MAX => {
                illegal(format!("the specified group is longer than {GROUP_BYTES_MAX} bytes"))
            }
            Ok(()) if names::is_system_group(&name) => {
                illegal(format!("group {name} belongs to the system"))
            }
            Ok(()) => Ok(name),
        }
    }

    /// Returns the endpoints to advertise to this client: those in its request, or else the address that it dialed.
    /// Only the client knows how it reaches the server, because a proxy or NAT may be in between.
    pub fn endpoints(&self, named: Option<Endpoints>) -> Result<Endpoints, Status> {
        if let Some(named) = named.filter(|named| !named.addresses.is_empty()) {
            let is_valid = |address: &Address| {
                !address.host.is_empty() && u16::try_from(address.port).is_ok_and(|port| port > 0)
            };
            if named.addresses.iter().all(is_valid) {
                return Ok(named);
            }
            let text = "endpoints has an address without host or port";
            return Err(Status::new(Code::IllegalAccessPoint, text));
        }
        let called = self.authority.as_deref().and_then(endpoints_of);
        called.ok_or_else(|| {
            Status::new(Code::IllegalAccessPoint, "name the server's address in endpoints")
        })
    }

    fn full_name(&self, resource: Option<&Resource>) -> String {
        let Some(resource) = resource else { return String::new() };
        let namespace = match self.namespace.as_str() {
            "" => resource.namespace.as_str(),
            namespace => namespace,
        };
        match namespace {
            "" => resource.name.clone(),
            namespace => format!("{namespace}%{}", resource.name),
        }
    }
}

/// Parses a `grpc-timeout` value such as `3000m`: at most eight digits and a unit.
fn timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u32 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(u64::from(number) * 3_600),
        "M" => Duration::from_secs(u64::from(number) * 60),
        "S" => Duration::from_secs(u64::from(number)),
        "m" => Duration::from_millis(u64::from(number)),
        "u" => Duration::from_micros(u64::from(number)),
        "n" => Duration::from_nanos(u64::from(number)),
        _ => return None,
    })
}

/// Parses `host:port`.
fn endpoints_of(authority: &str) -> Option<Endpoints> {
    let (host, port) = authority.rsplit_once(':')?;
    Some(endpoints_at(host, port.parse::<u16>().ok().filter(|port| *port > 0)?.into()))
}

pub(super) fn endpoints_at(host: &str, port: i32) -> Endpoints {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let scheme = match host.parse::<std::net::IpAddr>() {
        Ok(std::net::IpAddr::V4(_)) => AddressScheme::Ipv4,
        Ok(std::net::IpAddr::V6(_)) => AddressScheme::Ipv6,
        Err(_) => AddressScheme::DomainName,
    };
    Endpoints { scheme: scheme.into(), addresses: vec![Address { host: host.to_owned(), port }] }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(headers: &[(&'static str, &'static str)], authority: Option<&str>) -> Call {
        let pairs = headers.iter().map(|(name, value)| {
            (http::HeaderName::from_static(name), http::HeaderValue::from_static(value))
        });
        Call::read("Heartbeat", &pairs.collect(), authority, "127.0.0.1:1".parse().unwrap())
    }

    #[test]
    fn grpc_timeouts_are_parsed_with_their_unit_and_capped() {
        assert_eq!(timeout("3000m"), Some(Duration::from_secs(3)));
        assert_eq!(timeout("99999999H"), Some(Duration::from_secs(99_999_999 * 3_600)));
        assert_eq!(timeout("5000000u"), Some(Duration::from_secs(5)));
        assert_eq!([timeout(""), timeout("S"), timeout("3"), timeout("-1S")], [None; 4]);
        let soon = Instant::now() + TIMEOUT_MAX;
        assert!(call(&[("grpc-timeout", "99999999H")], None).deadline <= soon);
    }

    #[test]
    fn client_language_and_version_are_read_from_grpc_headers() {
        let seen = |language, version| {
            let headers = [("x-mq-language", language), ("x-mq-client-version", version)];
            let connection = call(&headers, None).connection();
            (connection.language, version::description(connection.version))
        };
        assert_eq!(seen("JAVA", "5.2.2"), ("JAVA".to_owned(), "V5_2_2".to_owned()));
        assert_eq!(seen("GOLANG", "5.1.4"), ("GO".to_owned(), "V5_1_4".to_owned()));
        assert_eq!(seen("HTTP", "1.0.8"), ("HTTP".to_owned(), "V5_0_0".to_owned()));
        assert_eq!(seen("COBOL", ""), ("OTHER".to_owned(), "V5_0_0".to_owned()));
    }

    #[test]
    fn a_namespace_prefixes_topic_and_group_names() {
        let orders = Resource::named("Orders");
        let within = Resource { namespace: "shop".to_owned(), ..orders.clone() };
        let plain = call(&[], None);
        assert_eq!(plain.topic(Some(&orders)).unwrap(), "Orders");
        assert_eq!(plain.topic(Some(&within)).unwrap(), "shop%Orders");
        let named = call(&[("x-mq-namespace", "bank")], None);
        assert_eq!(named.topic(Some(&within)).unwrap(), "bank%Orders");
        assert_eq!(named.group(Some(&orders)).unwrap(), "bank%Orders");
    }

    #[test]
    fn illegal_topic_and_group_names_are_rejected_with_their_status_codes() {
        let plain = call(&[], None);
        for bad in ["", "a b", "TBW102", "rmq_sys_wheel_timer", &"t".repeat(128)] {
            let refused = plain.topic(Some(&Resource::named(bad))).unwrap_err();
            assert_eq!(refused.code, i32::from(Code::IllegalTopic), "{bad}");
        }
        for bad in ["", "CID_RMQ_SYS_x", &"g".repeat(121)] {
            let refused = plain.group(Some(&Resource::named(bad))).unwrap_err();
            assert_eq!(refused.code, i32::from(Code::IllegalConsumerGroup), "{bad}");
        }
        assert_eq!(plain.topic(None).unwrap_err().code, i32::from(Code::IllegalTopic));
    }

    #[test]
    fn advertised_endpoints_are_the_addresses_that_the_client_dialed() {
        let address = |host: &str, port| Address { host: host.to_owned(), port };
        let named = |addresses| Endpoints { scheme: AddressScheme::Ipv4.into(), addresses };
        let both = named(vec![address("10.0.0.1", 8081), address("10.0.0.2", 8081)]);
        let called = call(&[], Some("broker.example:8081"));
        assert_eq!(called.endpoints(Some(both.clone())).unwrap(), both);
        let own = called.endpoints(None).unwrap();
        assert_eq!(own.scheme, i32::from(AddressScheme::DomainName));
        assert_eq!(own.addresses, [address("broker.example", 8081)]);
        let v6 = call(&[], Some("[::1]:8081")).endpoints(None).unwrap();
        assert_eq!((v6.scheme, v6.addresses[0].host.as_str()), (2, "::1"));
        let bad = called.endpoints(Some(named(vec![address("", 0)]))).unwrap_err();
        assert_eq!(bad.code, i32::from(Code::IllegalAccessPoint));
        assert!(call(&[], None).endpoints(None).is_err());
    }
}
