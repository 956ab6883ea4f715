//! Settings that all parts of a client share.

use std::time::Duration;

/// Settings of a [`super::Client`].
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// NameServer addresses, `host:port` each.
    pub name_servers: Vec<String>,
    /// Distinguishes the clients of one process; part of the client id.
    pub instance_name: String,
    /// Distinguishes clients of different sites of a company; part of the client id.
    pub unit_name: Option<String>,
    /// Default request timeout.
    pub request_timeout: Duration,
    /// The interval between heartbeats to every broker.
    pub heartbeat_interval: Duration,
    /// The interval between lookups of the routes in use.
    pub route_interval: Duration,
}

impl ClientOptions {
    /// The official clients' defaults. `name_servers` are separated by `;` or `,`.
    pub fn new(name_servers: &str) -> ClientOptions {
        let parts = name_servers.split([';', ',']).map(str::trim);
        ClientOptions {
            name_servers: parts.filter(|part| !part.is_empty()).map(str::to_owned).collect(),
            instance_name: "DEFAULT".to_owned(),
            unit_name: None,
            request_timeout: Duration::from_secs(3),
            heartbeat_interval: Duration::from_secs(30),
            route_interval: Duration::from_secs(30),
        }
    }

    /// Sets the instance name.
    #[must_use]
    pub fn with_instance_name(mut self, instance_name: impl Into<String>) -> ClientOptions {
        self.instance_name = instance_name.into();
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_server_list_is_split_at_separators_and_trimmed() {
        let options = ClientOptions::new("a:9876; b:9876;,");
        assert_eq!(options.name_servers, ["a:9876", "b:9876"]);
        assert!(ClientOptions::new("").name_servers.is_empty());
    }
}
